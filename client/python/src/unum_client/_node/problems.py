"""A node's current problems. Each is logged when it starts and when it ends, however often it recurs in between."""

import logging
import threading
import traceback
from typing import NamedTuple

from ..errors import Error
from .masking import mask_credentials

_LOG = logging.getLogger("unum_client")

# The server's limit for the cause of a stale table or a rejected value.
CAUSE_BYTES_MAX = 1024
NOTES_MAX = 64


def describe(error: BaseException) -> str:
    """The cause of an error, fit for a log or a table."""
    # `traceback` copes with a `__str__` that raises.
    text = str(error) if isinstance(error, Error) else "".join(traceback.format_exception_only(error)).strip()
    return mask_credentials(text).encode(errors="replace")[:CAUSE_BYTES_MAX].decode(errors="ignore")


class Topic(NamedTuple):
    """Something that can fail, with the log messages for the start and the end of its problem."""

    started: str
    ended: str


PUSH = Topic("cannot push; retrying in the background", "pushes succeed again")
CERTIFICATES = Topic("cannot reload the certificates; keeping the current ones", "certificates are valid again")
SETTINGS = Topic("cannot receive settings", "settings are received again")
SETTINGS_FILE = Topic("ignoring the settings file", "the settings file is up to date again")
WORKERS = Topic("cannot remove the nodes of ended workers", "the nodes of ended workers are removed again")
EVENT_LOOP = Topic("suspending pushes", "the event loop runs again")


def table_topic(name: str) -> Topic:
    return Topic(f"cannot publish table {name}", f"table {name} is published again")


class Problem(NamedTuple):
    cause: str
    kind: str


class Problems:
    def __init__(self, node: str, stopping: threading.Event) -> None:
        self.node = node
        self._stopping = stopping
        self._current: dict[Topic, Problem] = {}
        self._notes: set[str] = set()

    def cause(self, topic: Topic) -> str | None:
        problem = self._current.get(topic)
        return problem.cause if problem else None

    def begin(self, topic: Topic, cause: str, error: BaseException | None = None, *, kind: str = "") -> None:
        """Records a problem, and logs it unless it is the current one's kind. `error` adds a traceback to the log."""
        before = self._current.get(topic)
        if before is None or before.kind != kind:
            self.warn(f"{topic.started}: {cause}", error)
        self._current[topic] = Problem(cause, kind)

    def end(self, topic: Topic) -> None:
        # At the level of its start, or a log of warnings would show a problem that never ends.
        if self._current.pop(topic, None):
            self.warn(topic.ended)

    def note(self, message: str) -> None:
        """Logs a warning the first time."""
        if message not in self._notes and len(self._notes) < NOTES_MAX:
            self._notes.add(message)
            self.warn(message)

    def warn(self, message: str, error: BaseException | None = None) -> None:
        # A daemon thread that writes to stderr while the interpreter exits can abort the process.
        if not self._stopping.is_set():
            _LOG.warning("node %s: %s", self.node, message, exc_info=error)
