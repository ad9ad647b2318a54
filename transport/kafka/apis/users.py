"""DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554).

A user that has only keys for native clients does not exist for these requests.
"""

from __future__ import annotations

from collections import Counter
from functools import partial

from ....actors.errors import ErrorCode
from ....actors.messages.security import AlterUser, Scram
from ....actors.metadata.scram_keys import credential_of_salted
from ..gateway import Change, apply_changes
from ..messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from ..messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)
from ..request_context import RequestContext
from .topics import kafka_result

_NO_USER = ErrorCode.RESOURCE_NOT_FOUND, "There is no such user, or it has no password."
_TWICE = ErrorCode.DUPLICATE_RESOURCE, "The user is named twice in the request."

Alteration = ScramCredentialDeletion | ScramCredentialUpsertion


async def describe_user_scram_credentials(
    request: DescribeUserScramCredentialsRequest, context: RequestContext
) -> DescribeUserScramCredentialsResponse:
    users = context.view.image.security.users
    times = Counter(user.name for user in request.users or ())

    def described(name: str) -> DescribeUserScramCredentialsResult:
        if times[name] > 1:
            return DescribeUserScramCredentialsResult(name, *_TWICE)
        if name not in users or not users[name].credentials:
            return DescribeUserScramCredentialsResult(name, *_NO_USER)
        known = [CredentialInfo(each.scram, each.iterations) for each in users[name].credentials]
        return DescribeUserScramCredentialsResult(name, ErrorCode.NONE, None, known)

    names = list(times) or sorted(name for name, user in users.items() if user.credentials)
    return DescribeUserScramCredentialsResponse(0, 0, None, await context.in_slices(map(described, names)))


async def alter_user_scram_credentials(
    request: AlterUserScramCredentialsRequest, context: RequestContext
) -> AlterUserScramCredentialsResponse:
    """As in Kafka, a request changes only one credential of each user."""
    asked: list[Alteration] = [*request.deletions, *request.upsertions]
    times, by_user = Counter(each.name for each in asked), {each.name: each for each in asked}
    checked = await context.in_slices(_TWICE if times[name] > 1 else _change(each) for name, each in by_user.items())
    results = map(kafka_result, await apply_changes(context, [each for each in checked if isinstance(each, Change)]))
    return AlterUserScramCredentialsResponse(
        results=[
            AlterUserScramCredentialsResult(name, *(next(results) if isinstance(each, Change) else each))
            for name, each in zip(by_user, checked, strict=True)
        ]
    )


def _change(asked: Alteration) -> Change | tuple[ErrorCode, str]:
    """Return the request to the controller, or the error."""
    try:
        scram = Scram(asked.mechanism)
    except ValueError:
        known = " or ".join(f"{scram.value} for {scram.mechanism}" for scram in Scram)
        return ErrorCode.UNSUPPORTED_SASL_MECHANISM, f"The mechanism is {asked.mechanism}, expected {known}."
    if isinstance(asked, ScramCredentialDeletion):
        return Change("the user", partial(AlterUser, name=asked.name, deleted=[scram]))
    if not asked.salted_password:
        return ErrorCode.UNACCEPTABLE_CREDENTIAL, "The salted password is empty."
    credential = credential_of_salted(scram, asked.salted_password, asked.salt, asked.iterations)
    return Change("the user", partial(AlterUser, name=asked.name, credentials=[credential]))
