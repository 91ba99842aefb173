"""Waits for conditions."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

WAIT_TIMEOUT_S = 30.0
POLL_PAUSE_S = 0.05


def until(poll: Callable[[], T | None], timeout_s: float = WAIT_TIMEOUT_S) -> T:
    """Returns the first true result."""
    deadline = time.monotonic() + timeout_s
    while not (result := poll()):
        assert time.monotonic() < deadline, f"still {result!r} after {timeout_s} s"
        time.sleep(POLL_PAUSE_S)
    return result


def reaches(poll: Callable[[], object], expected: object, timeout_s: float = WAIT_TIMEOUT_S) -> None:
    deadline = time.monotonic() + timeout_s
    while (result := poll()) != expected:
        assert time.monotonic() < deadline, f"still {result!r} instead of {expected!r} after {timeout_s} s"
        time.sleep(POLL_PAUSE_S)


def stays(poll: Callable[[], object], expected: object, duration_s: float) -> None:
    """Checks that something does not happen. A busy machine can hide a fault from it, but cannot fail it."""
    deadline = time.monotonic() + duration_s
    while time.monotonic() < deadline:
        result = poll()
        assert result == expected, f"{expected!r} has changed to {result!r}"
        time.sleep(POLL_PAUSE_S)
