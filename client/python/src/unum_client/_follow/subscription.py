"""The threads behind a follower, and the state that they share with the program.

One thread reads the active stream, and replaces it when it fails. To confirm a revision, a second thread opens a
candidate. Its first event makes it the active stream, and the first thread ends. A failed candidate changes nothing.
Until the first result, a further thread looks for a stale one.
"""

import logging
import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any

from .._backoff import JITTER
from ..errors import Error, InterfaceError, OperationalError
from .restores import MovingTransport
from .result import LiveResult, Position, without_frames
from .retries import Retries
from .stale import read_without_quorum
from .stream import Request, Stream

_LOG = logging.getLogger("unum_client")

# How long the active stream gets to deliver a revision. It doubles, because the revision may not exist yet.
CONFIRM_PAUSE_MIN_S, CONFIRM_PAUSE_MAX_S = 0.02, 1.0
# How long a new follower waits for a current result before it asks for a stale one. It outlasts an election.
STALE_AFTER_S = 3.0

_OPEN: set["Subscription"] = set()


class Subscription:
    def __init__(self, request: Request) -> None:
        # The program reads these two without the lock.
        self.result: LiveResult[Any] | None = None
        self.error: Error | None = None
        self._transport = MovingTransport(request.transport)
        self._request = replace(request, transport=self._transport.get)
        self._endpoint_count = len(request.transport().addresses)
        # Its lock is reentrant, so a signal handler or a finalizer may call `close`.
        self._changed = threading.Condition()
        self._is_closed = False
        self._position: Position | None = None
        self._active: Stream | None = None
        self._candidate: Stream | None = None
        self._candidate_retries = Retries(self._endpoint_count)
        self._candidate_failures = 0
        self._candidate_allowed_at = 0.0
        self._has_warned = False
        _OPEN.add(self)

    def ensure_started(self) -> None:
        """Starts the thread, unless this process has one."""
        if self._active or self._is_closed:
            return
        with self._changed:
            if self._active or self._is_closed:
                return
            try:
                self._active = self._start(JITTER.randrange(self._endpoint_count))
            except RuntimeError as error:
                self._set_error(OperationalError(f"cannot start the follower's thread: {error}"))
                return
            if self._request.is_read and not self._position:
                # Without this thread, the follower only waits for a quorum.
                with suppress(RuntimeError):
                    threading.Thread(target=self._start_stale, name="unum follow", daemon=True).start()

    def close(self) -> None:
        if self._is_closed:
            return
        with self._changed:
            self._is_closed = True
            self._set_error(InterfaceError("the follower is closed"))
            for stream in filter(None, (self._active, self._candidate)):
                stream.interrupt.set()
        _OPEN.discard(self)

    def wait(self, is_wanted: Callable[[LiveResult[Any]], bool], timeout_s: float) -> LiveResult[Any] | None:
        def wanted() -> LiveResult[Any] | None:
            result = self.result
            if result and is_wanted(result):
                return result
            if self._is_closed:
                raise InterfaceError("the follower is closed")
            return None

        self.ensure_started()
        if result := wanted():
            return result
        with self._changed:
            return self._changed.wait_for(wanted, min(timeout_s, threading.TIMEOUT_MAX))

    def wait_for_revision(self, revision: int, timeout_s: float) -> LiveResult[Any] | None:
        def has_revision(result: LiveResult[Any]) -> bool:
            return result.revision >= revision and self._is_own(result._cluster)

        deadline = time.monotonic() + timeout_s
        pause_s = CONFIRM_PAUSE_MIN_S
        while not (result := self.wait(has_revision, min(pause_s, deadline - time.monotonic()))):
            # Also at the deadline, or a program that polls with a short timeout would wait for a progress event.
            if self._open_candidate(revision):
                pause_s = min(2 * pause_s, CONFIRM_PAUSE_MAX_S)
            if time.monotonic() >= deadline:
                break
        return result

    def wait_until_empty(self, revision: int, timeout_s: float) -> LiveResult[Any] | None:
        deadline = time.monotonic() + timeout_s
        if not self.wait_for_revision(revision, timeout_s):
            return None
        return self.wait(lambda result: result.is_current and not result.rows, deadline - time.monotonic())

    def _is_own(self, cluster: str | None) -> bool:
        return self._request.transport().cluster in (None, cluster)

    def _open_candidate(self, revision: int) -> bool:
        with self._changed:
            if self._is_closed or not self._active or self._candidate or time.monotonic() < self._candidate_allowed_at:
                return False
            # Another stream cannot help if the revision has arrived with rows that do not decode.
            if self._position and self._position.revision >= revision and self._is_own(self._position.cluster):
                return False
            self._candidate_allowed_at = time.monotonic() + CONFIRM_PAUSE_MIN_S
            # Without a thread, the next progress event brings the revision.
            with suppress(RuntimeError):
                self._candidate = self._start((self._active.replica + self._candidate_failures) % self._endpoint_count)
            return True

    def _start(self, replica: int) -> Stream:
        stream = Stream(self._request, replica)
        stream.position = self._position
        threading.Thread(target=self._run, args=([stream],), name="unum follow", daemon=True).start()
        return stream

    def _run(self, first: list[Stream]) -> None:
        # A thread keeps its arguments alive, and a stream its rows.
        stream = first.pop()
        retries = Retries(self._endpoint_count)
        while error := self._read(stream):
            if stream.has_delivered:
                retries = Retries(self._endpoint_count)
            successor = self._replace(stream, error)
            if not successor:
                return
            retry = retries.record(error)
            if retry.found_only_other_cluster:
                self._transport.move()
            # A failover that succeeds at once is not worth a warning.
            if retry.pause_s and not stream.has_delivered:
                self._log(error)
            stream = successor
            stream.interrupt.sleep(retry.pause_s)

    def _start_stale(self) -> None:
        """Gives a follower that has no result one that is not current, while the cluster has no quorum."""

        def is_settled() -> bool:
            return bool(self._position or self.result or self._is_closed)

        while True:
            with self._changed:
                if self._changed.wait_for(is_settled, STALE_AFTER_S):
                    return
            # A replica that finds fault with the request would do so again.
            if self.error and (self.error.status or 503) < 500:
                continue

            result = read_without_quorum(self._request)
            with self._changed:
                if result and not is_settled():
                    error = OperationalError("the cluster has no quorum, so these rows may be of any age")
                    self.result = replace(result, error=error)
                    self._set_error(error)

    def _read(self, stream: Stream) -> Error | None:
        """Returns why the stream failed, or None if it is no longer needed."""
        try:
            if not stream.interrupt.is_set:
                stream.read(self._deliver)
        except Error as error:
            return without_frames(error)
        except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
            return OperationalError(f"cannot read the replica's response: {error!r:.200}")
        return None

    def _replace(self, stream: Stream, error: Error) -> Stream | None:
        """Records a failure, and returns the stream that this thread reads next."""
        with self._changed:
            if stream is self._candidate:
                self._candidate = None
                self._candidate_failures += 1
                self._candidate_allowed_at = time.monotonic() + self._candidate_retries.record(error).pause_s
            if self._is_closed or stream is not self._active:
                return None
            self._set_error(error)
            self._active = Stream(self._request, (stream.replica + 1) % self._endpoint_count)
            self._active.position = stream.position
            return self._active

    def _deliver(self, stream: Stream, position: Position) -> None:
        with self._changed:
            if self._is_closed or stream.interrupt.is_set:
                stream.interrupt.set()
                return
            if not self._is_own(position.cluster):
                raise OperationalError("the node has moved to another cluster")
            held = self._position
            if held and held.cluster == position.cluster and position.revision < held.revision:
                if stream is not self._candidate:
                    raise OperationalError(f"the replica is at revision {position.revision}, behind {held.revision}")
                # The active stream has overtaken it.
                self._candidate = None
                stream.interrupt.set()
                return
            if not stream.has_delivered:
                self._activate(stream)
            self._publish(position)
        self._log(position.outcome if isinstance(position.outcome, Error) else None)

    def _activate(self, stream: Stream) -> None:
        # This also ends a candidate that is waiting for the frozen replica which the active stream has just left.
        for other in (self._active, self._candidate):
            if other and other is not stream:
                other.interrupt.set()
        self._active = stream
        self._candidate = None
        self._candidate_retries = Retries(self._endpoint_count)
        self._candidate_failures = 0
        self._candidate_allowed_at = min(self._candidate_allowed_at, time.monotonic() + CONFIRM_PAUSE_MIN_S)

    def _publish(self, position: Position) -> None:
        self._position = position
        self._request.transport().observe(position.revision, position.cluster)
        if isinstance(position.outcome, Error):
            self._set_error(position.outcome)
        else:
            self.error = None
            self.result = position.outcome
            self._changed.notify_all()

    def _set_error(self, error: Error) -> None:
        if self.result:
            self.result = replace(self.result, error=error)
        self.error = error
        self._changed.notify_all()

    def _log(self, error: Error | None) -> None:
        """Logs the start and the end of a problem."""
        if error and not self._has_warned:
            _LOG.warning("cannot follow a query; retrying in the background: %s", error)
        elif self._has_warned and not error:
            _LOG.info("a followed query is current again")
        self._has_warned = error is not None

    def reset_after_fork(self) -> None:
        """The child starts its thread at its first use of the follower, because most children never use it."""
        self._changed = threading.Condition()
        for stream in filter(None, (self._active, self._candidate)):
            stream.close_inherited()
        self._active = self._candidate = None


def _after_fork() -> None:
    for subscription in list(_OPEN):
        subscription.reset_after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
