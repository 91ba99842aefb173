"""A node's current problems. Each is logged when it starts and when it ends, however often it recurs in between."""

import logging
import threading
import traceback

from ..errors import Error
from .secret import mask_passwords

_LOG = logging.getLogger("unum_client")

# The server's limit for the cause of a stale table or a rejected value.
CAUSE_BYTES_MAX = 1024
NOTES_MAX = 64


def describe(error: BaseException) -> str:
    """The cause of an error, fit for a log or a table."""
    # `traceback` copes with a `__str__` that raises.
    text = str(error) if isinstance(error, Error) else "".join(traceback.format_exception_only(error)).strip()
    return mask_passwords(text).encode(errors="replace")[:CAUSE_BYTES_MAX].decode(errors="ignore")


class Problems:
    def __init__(self, node: str, stopping: threading.Event) -> None:
        self.node = node
        self._stopping = stopping
        self._current: dict[str, str] = {}
        self._notes: set[str] = set()

    def messages(self) -> list[str]:
        return list(self._current.copy().values())

    def begin(self, subject: str, message: str, error: BaseException | None = None) -> None:
        """Records a problem. `error` adds a traceback to the log."""
        if subject not in self._current:
            self.log(logging.WARNING, message, error)
        self._current[subject] = message

    def end(self, subject: str, message: str) -> None:
        # At the level of its start, or a log of warnings would show a problem that never ends.
        if self._current.pop(subject, None):
            self.log(logging.WARNING, message)

    def note(self, message: str) -> None:
        """Logs a warning the first time."""
        if message not in self._notes and len(self._notes) < NOTES_MAX:
            self._notes.add(message)
            self.log(logging.WARNING, message)

    def log(self, level: int, message: str, error: BaseException | None = None) -> None:
        # A daemon thread that writes to stderr while the interpreter exits can abort the process.
        if not self._stopping.is_set():
            _LOG.log(level, "node %s: %s", self.node, message, exc_info=error)
