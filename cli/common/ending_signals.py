"""SIGTERM and SIGHUP end a command in the same orderly way as Ctrl-C."""

import signal
from typing import NoReturn


def interrupt_on_ending_signals() -> None:
    """Raise KeyboardInterrupt for these signals from now on. SIGHUP stays ignored if `nohup` has set that."""
    signal.signal(signal.SIGTERM, _interrupt)
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
        signal.signal(signal.SIGHUP, _interrupt)


def _interrupt(number: int, frame: object) -> NoReturn:
    raise KeyboardInterrupt
