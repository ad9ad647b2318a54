"""The usual remedy for each finding, in the words of the client's library."""

from typing import NamedTuple

from .plan import LATE_ACK, Fault
from .verdict import Verdict


class _Words(NamedTuple):
    idempotence: str
    failed_commit: str
    delivery: str  # how an application learns the fate of a write
    transaction: str


_OTHER = _Words(
    "turn the producer's idempotence on, with acks from all replicas",
    "the error of a commit",
    "check the result of each write",
    "the producer's transaction",
)
_WORDS = {  # by `Request.library`
    "confluent-kafka": _Words(
        'set "enable.idempotence": True',
        "KafkaException around commit()",
        "check the error in on_delivery, because flush() does not report it",
        "send_offsets_to_transaction()",
    ),
    "librdkafka": _OTHER._replace(
        idempotence="set enable.idempotence=true", delivery="check the error in each delivery report"
    ),
    "aiokafka": _Words(
        "set enable_idempotence=True",
        "CommitFailedError and IllegalStateError around commit()",
        "await send_and_wait(), or the future that send() returns",
        "send_offsets_to_transaction()",
    ),
    "kafka-python": _Words(
        'set enable_idempotence=True and acks="all"',
        "CommitFailedError and RebalanceInProgressError around commit()",
        "call get() on the future that send() returns",
        "send_offsets_to_transaction()",
    ),
    "java": _Words(
        "set enable.idempotence=true and acks=all",
        "CommitFailedException and RebalanceInProgressException around commitSync()",
        "call get() on the future that send() returns",
        "sendOffsetsToTransaction()",
    ),
}


def remedy(fault: Fault, verdict: Verdict) -> str:
    assert verdict.request is not None, "a finding has hit a request"
    words, body = _WORDS.get(verdict.request.library, _OTHER), verdict.request.body
    if verdict.kind == "loss":
        if body.get("acks") == 0:
            return f"do not use acks=0, and {words.idempotence}"
        return f"commit only after the write has succeeded: {words.delivery}"
    if not fault.at_commit:
        if verdict.kind != "repeat":
            return f"leave the client's retries on, and {words.idempotence}"
        idempotent = any(
            data["records"] and data["records"]["producer_id"] >= 0
            for topic in body["topic_data"]
            for data in topic["partition_data"]
        )
        own_retry = "do not send again after a timeout or error: idempotence covers only the client's own retries"
        return own_retry if idempotent or fault is LATE_ACK else words.idempotence
    if verdict.kind == "repeat":
        return f"skip records that were handled before, or commit the offsets with {words.transaction}"
    if verdict.request.api == "TxnOffsetCommit":
        return "abort the transaction, go back to the committed offsets, and keep polling"
    return f"catch {words.failed_commit}, and keep polling: the client joins its group again"
