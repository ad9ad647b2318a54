"""Brings a transactional id into the state that a case needs."""

# ruff: noqa: C408  # the fields of requests read best as keywords

from scene import TIMEOUT_MS, Fields, Scene

LONG_MS = 900_000  # the highest timeout; no transaction reaches it during the check
V1, V2 = 4, 5  # versions of EndTxn


class Producer:
    """A producer with a new transactional id. Its methods prepare a state, and wait until the markers are written."""

    def __init__(self, scene: Scene, timeout_ms: int = LONG_MS) -> None:
        self._scene = scene
        self.name, self._timeout_ms = scene.new_name(), timeout_ms
        self.fields = self.successor()

    def successor(self) -> Fields:
        """Let another producer take the transactional id, and return its fields."""
        request = dict(transactional_id=self.name, transaction_timeout_ms=self._timeout_ms)
        given = self._scene.until(lambda answer: not answer.error_code, "InitProducerId", **request)
        return dict(transactional_id=self.name, producer_id=given.producer_id, producer_epoch=given.producer_epoch)

    def fenced(self) -> "Producer":
        self.successor()
        return self

    def adding(self, topic: str, *more: Fields, **changes: object) -> Fields:
        fields = dict(self.fields, topics=[dict(name=topic, partitions=[0]), *more]) | changes
        return {f"v3_and_below_{name}": value for name, value in fields.items()}

    def added(self, topic: str) -> "Producer":
        self._scene.ask("AddPartitionsToTxn", **self.adding(topic))
        return self

    def with_group(self, group: str) -> "Producer":
        self._scene.ask("AddOffsetsToTxn", group_id=group, **self.fields)
        return self

    def writing(self, topic: str, *, transactional: bool = True, **header: int) -> Fields:
        numbers = {name: self.fields[name] for name in ("producer_id", "producer_epoch")} | {"base_sequence": 0}
        records = self._scene.batch(transactional=transactional, **(numbers | header))
        data = [dict(name=topic, partition_data=[dict(records=records)])]
        return dict(transactional_id=self.name, acks=-1, timeout_ms=TIMEOUT_MS, topic_data=data)

    def written(self, topic: str) -> "Producer":
        self._scene.ask("Produce", 11, **self.added(topic).writing(topic))
        return self

    def ended(self, *, commit: bool, version: int = V1) -> "Producer":
        self._scene.ask("EndTxn", version, committed=commit, **self.fields)
        return self.complete()

    def complete(self) -> "Producer":
        self._scene.until(
            lambda found: found.transaction_states[0].transaction_state.startswith("Complete"),
            "DescribeTransactions",
            transactional_ids=[self.name],
        )
        return self
