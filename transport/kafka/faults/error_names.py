"""The names of the errors that a fault can answer with."""

from ....actors.errors import ErrorCode

ERRORS = {  # applications must handle these too, whether or not this cluster has a reason to send them
    "NETWORK_EXCEPTION": 13,
    "TOPIC_AUTHORIZATION_FAILED": 29,
    "GROUP_AUTHORIZATION_FAILED": 30,
    "CLUSTER_AUTHORIZATION_FAILED": 31,
    "TOPIC_DELETION_DISABLED": 73,
} | {error.name: error.value for error in ErrorCode if error is not ErrorCode.NONE}


def error_name(code: int) -> str:
    """Return Kafka's name of an error, or its number if the name is not known here."""
    return next((name for name, known in ERRORS.items() if known == code), f"error {code}")
