"""The thread that follows a node's stream of settings, and reports their outcomes."""

import json
import socket
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http.client import HTTPResponse
from pathlib import Path
from typing import Any

from .._transport import BACKOFF_MIN_S, JITTER, NoResponseError, error_of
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
        self._is_closed = self._is_interrupted = False
        self._replica = 0
        # A second descriptor of the open stream, with which another thread ends the read.
        self._socket: socket.socket | None = None
        self._revision = self._failures = self._pushes_while_failing = 0
        self._backoff_s = BACKOFF_MIN_S
        self._published = self._desired.values()

    def pushed(self, session: Session) -> None:
        """Follows the pushes to their replica, because one that is cut off keeps its stream open."""
        with self._changed:
            self._pushes_while_failing += self._failures > 0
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
            replica = self._replica
            try:
                self._follow(session, replica)
            except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
                self._failed(replica, error)
            with self._changed:
                self._disconnect()
                if not self._is_closed:
                    self._changed.wait(self._backoff_s * JITTER.uniform(0.5, 1))
            self._backoff_s = min(2 * self._backoff_s, self._options.retry_pause_s)
        self._desired.close()

    def _next_session(self) -> Session | None:
        with self._changed:
            self._changed.wait_for(lambda: self._session or self._is_closed)
            self._is_interrupted = False
            return self._session

    def _failed(self, replica: int, error: Exception) -> None:
        replicas = len(self._api.transport.addresses)
        with self._changed:
            if self._is_interrupted:
                return
            self._failures += 1
            is_lasting = self._failures > replicas and self._pushes_while_failing >= PUSHES_WHILE_FAILING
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
                self._backoff_s = BACKOFF_MIN_S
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
            self._api.call("/v1/config/report", to_json({"node": session.key, "reports": reports}))
            for report in reports:
                del unsent[report["key"]]
