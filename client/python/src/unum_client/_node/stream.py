"""The thread that follows a node's stream of settings, and reports their outcomes."""

import json
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http.client import HTTPResponse
from pathlib import Path
from typing import Any

from .._attempts import is_overload
from .._backoff import Backoff
from .._transport import NoResponseError, error_of
from ..errors import Error
from .desired import Desired
from .lease import Api
from .options import Options
from .problems import SETTINGS, Problems, describe
from .secret import KEY_FILE, opening_key
from .setting import Setting
from .tables import to_json

# Three heartbeats.
SILENCE_TIMEOUT_S = 30.0
# A replica that fails ends all its streams at once.
PAUSE_MIN_S = 0.2
LINE_BYTES_MAX = 16 << 20
REPORTS_MAX = 256
# A failing stream is a problem of its own only if this many pushes succeed meanwhile. Otherwise it is the outage.
PUSHES_WHILE_FAILING = 2


@dataclass(frozen=True, eq=False)
class Session:
    """A lease, from its first accepted push on. Earlier messages would lack the inherited values."""

    key: Mapping[str, str]
    revision: int


class Stream:
    def __init__(
        self,
        api: Api,
        options: Options,
        settings: Mapping[str, Setting[Any]],
        problems: Problems,
        push: Callable[[], object],
        on_ready: Callable[[], object],
    ) -> None:
        self._api, self._options, self._problems = api, options, problems
        self._push, self._on_ready = push, on_ready
        self._desired = Desired(settings, problems)
        self._changed = threading.Condition()
        self._session: Session | None = None
        self._is_closed = self._is_interrupted = self._has_pushed = False
        self._replica = 0
        # A second descriptor of the open stream, with which another thread ends the read.
        self._socket: socket.socket | None = None
        self._revision = self._failures = self._pushes_while_failing = 0
        self._backoff, self._report_backoff = Backoff(options.interval_s), Backoff(options.interval_s)
        self._published = self._desired.values()

    def pushed(self, session: Session) -> None:
        """Follows the pushes to their replica, because one that is cut off keeps its stream open."""
        with self._changed:
            self._pushes_while_failing += self._failures > 0
            self._has_pushed = True
            self._changed.notify_all()
            replica = self._api.transport.preferred
            if session is not self._session or replica != self._replica:
                self._session, self._replica = session, replica
                self._interrupt()

    def push_failed(self, *, has_lease: bool) -> None:
        with self._changed:
            self._failures = self._pushes_while_failing = 0
            if not has_lease:
                self._session = None
                self._interrupt()

    def close(self) -> None:
        with self._changed:
            self._is_closed, self._session = True, None
            self._interrupt()

    def _interrupt(self) -> None:
        self._is_interrupted = True
        self._changed.notify_all()
        if self._socket:
            # It fails if the peer has closed the connection. TLS may still write, which must not raise SIGPIPE.
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RD)

    def run(self) -> None:
        known = None
        while session := self._next_session():
            if session is not known:
                known, self._revision = session, session.revision
                self._desired.forget()
            replica, delay_s = self._replica, 0.0
            try:
                self._follow(session, replica)
            except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
                self._failed(replica, error)
                delay_s = error._delay_s if isinstance(error, Error) else 0.0
            self._pause(delay_s)
        self._desired.close()

    def _pause(self, delay_s: float) -> None:
        """Waits for at least `delay_s`, and then until the backoff ends or a push has succeeded."""
        backoff, now = self._backoff, time.monotonic()
        backoff.fail(now, now, max(delay_s, PAUSE_MIN_S))
        with self._changed:
            self._disconnect()
            self._changed.wait_for(lambda: self._is_closed, backoff.allowed_at - time.monotonic())
            self._changed.wait_for(lambda: self._is_closed or self._has_pushed, backoff.retry_at - time.monotonic())

    def _next_session(self) -> Session | None:
        with self._changed:
            self._changed.wait_for(lambda: self._session or self._is_closed)
            self._is_interrupted = self._has_pushed = False
            return self._session

    def _failed(self, replica: int, error: Exception) -> None:
        replicas = len(self._api.transport.addresses)
        with self._changed:
            if self._is_interrupted:
                return
            self._failures += 1
            is_lasting = self._failures > replicas and self._pushes_while_failing >= PUSHES_WHILE_FAILING
            if not (isinstance(error, Error) and is_overload(error)) or self._backoff.leaves_overloaded_replica():
                self._replica = (replica + 1) % replicas
        if is_lasting:
            self._problems.begin(SETTINGS, describe(error))

    def _connected(self, connection: socket.socket) -> None:
        with self._changed:
            self._socket = socket.fromfd(connection.fileno(), connection.family, connection.type)
            if self._is_interrupted:
                self._interrupt()

    def _disconnect(self) -> None:
        if self._socket:
            # Closing is not enough while a forked child has the descriptor.
            with self._socket, suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)
            self._socket = None

    def _request(self, session: Session) -> bytes:
        request = {"node": session.key, "in_memory": True}
        certs = self._options.certs
        if certs is None:
            return to_json(request)
        try:
            key = opening_key(certs if isinstance(certs, Path) else None)
        except OSError as error:
            remedy = f"create it with `openssl genpkey -algorithm x25519 -out {KEY_FILE}`"
            cause = f"cannot keep {KEY_FILE} in {certs} ({error.strerror})"
            self._problems.note(f"{cause}, so secret settings must be set again after a restart; {remedy}")
            key = opening_key(None)
        return to_json(request | {"opening_key": key})

    def _follow(self, session: Session, replica: int) -> None:
        body, message = self._request(session), None
        post = self._api.transport.post
        with post(replica, "/v1/config/watch", body, {}, SILENCE_TIMEOUT_S, on_connect=self._connected) as response:
            while True:
                message = self._read(response) or message
                # Removing the node empties its lists, which must not reset the settings of a program that is exiting.
                if self._is_interrupted:
                    return
                if message:
                    self._desired.follow(message)
                    self._on_ready()
                    self._report(session)
                with self._changed:
                    self._failures = self._pushes_while_failing = 0
                self._backoff.reset()
                self._problems.end(SETTINGS)

    def _read(self, response: HTTPResponse) -> dict[str, Any] | None:
        """Returns the next message, or None for a heartbeat."""
        line = response.readline(LINE_BYTES_MAX)
        if not line.endswith(b"\n"):
            raise NoResponseError("the replica ended the stream of settings")
        if line.isspace():
            return None
        message: dict[str, Any] = json.loads(line)
        if "error" in message:
            raise error_of(message["error"])
        if message["revision"] < self._revision:
            raise Error(f"the replica is at revision {message['revision']}, behind {self._revision}")
        self._revision = message["revision"]
        return message

    def _report(self, session: Session) -> None:
        """Pushes first, so that `SET CONFIG … WAIT` returns only once queries show the value."""
        if (values := self._desired.values()) != self._published:
            self._push()
            self._published = values
        unsent = self._desired.unsent
        while reports := list(unsent.values())[:REPORTS_MAX]:
            body = to_json({"node": session.key, "reports": reports})
            self._api.call("/v1/config/report", body, self._report_backoff)
            for report in reports:
                del unsent[report["key"]]
