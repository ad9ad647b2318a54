"""`simulate --history FILE`: check whether one log per partition can explain what clients saw."""

from pathlib import Path

from ...simulation.analysis import analyse
from ...simulation.history import read
from ..common.arguments import WrongUsage
from ..common.output import as_json as print_json


def judge_file(path: str, *, as_json: bool) -> int:
    """Check the history in a file. Return 1 if it has anomalies."""
    try:
        verdict = analyse(read(Path(path)))
    except OSError as error:
        raise WrongUsage(f"{path} cannot be read: {error.strerror}") from None
    except ValueError as error:
        raise WrongUsage(f"{path} is not a history: {error}") from None
    if as_json:
        anomalies = [{"kind": found.kind, "key": found.key, "sentence": found.sentence} for found in verdict.anomalies]
        print_json({"valid": not anomalies, "counts": verdict.counts, "anomalies": anomalies})
    else:
        for anomaly in verdict.anomalies:
            print(f"{anomaly.kind}: {anomaly.sentence}")
        print(", ".join(f"{name} {count}" for name, count in sorted(verdict.counts.items())))
    return 1 if verdict.anomalies else 0
