"""The thread that gets a node's settings: first by a read, and then under a lease from the stream."""

import json
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPResponse
from typing import Any

from .._attempts import is_overload
from .._backoff import Backoff
from .._transport import NoResponseError, error_of
from ..errors import Error
from .config_requests import ConfigRequests
from .desired import Desired
from .lease import Api, is_outage
from .options import Options
from .problems import SETTINGS, Problems, describe
from .settings_file import SettingsFile
from .tables import to_json

# Three heartbeats.
SILENCE_TIMEOUT_S = 30.0
# A replica that fails ends all its streams at once.
PAUSE_MIN_S = 0.2
# One line has all of a node's values. They fit, because the default quota for its table of settings is 32 MiB.
LINE_BYTES_MAX = 128 << 20
REPORTS_MAX = 256
# A failing stream is a problem of its own only if this many pushes succeed meanwhile. Otherwise it is the outage.
PUSHES_WHILE_FAILING = 2


@dataclass(frozen=True, eq=False)
class Session:
    """A lease, from its first accepted push on. Earlier messages would lack the inherited values."""

    key: Mapping[str, str]
    epoch: int | None
    revision: int


@dataclass(frozen=True)
class Read:
    """A request to read and apply the current values once."""

    key: Mapping[str, str]
    ended: threading.Event = field(default_factory=threading.Event)


class Stream:
    def __init__(
        self,
        api: Api,
        options: Options,
        desired: Desired,
        file: SettingsFile | None,
        problems: Problems,
        push: Callable[[], object],
        on_read: Callable[[], object],
        on_message: Callable[[], object],
    ) -> None:
        self._api = api
        self._desired = desired
        self._file = file
        self._problems = problems
        self._push = push
        self._on_read = on_read
        self._on_message = on_message
        self._requests = ConfigRequests(api, options, problems)
        # The thread of the settings file applies values too.
        self._applying = threading.Lock()
        self._changed = threading.Condition()
        self._session: Session | None = None
        self._wanted_read: Read | None = None
        self._is_closed = self._is_interrupted = self._has_pushed = False
        self._replica = 0
        # A second descriptor of the open stream, with which another thread ends the read.
        self._socket: socket.socket | None = None
        self._revision = self._failures = self._pushes_while_failing = 0
        self._backoff, self._report_backoff = Backoff(options.interval_s), Backoff(options.interval_s)
        # The values in the node's last push, or None if they are unknown.
        self._published: list[object] | None = desired.values()

    def request_read(self, key: Mapping[str, str]) -> threading.Event:
        """The event is set when the values are applied, the read has failed, or the stream was closed before it."""
        with self._changed:
            self._wanted_read = Read(key)
            if self._is_closed:
                self._wanted_read.ended.set()
            self._changed.notify_all()
            return self._wanted_read.ended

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
            if self._wanted_read:
                self._wanted_read.ended.set()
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
        read_revision = 0
        while task := self._next_task():
            if isinstance(task, Read):
                read_revision = self._apply_read(task)
                continue
            if task is not known:
                # Only a read tells which secrets are missing.
                if known is None and not read_revision:
                    read_revision = self._apply_read(Read(task.key))
                known = task
                # A slow read can be newer than the first push, and a lagging replica must not undo it.
                self._revision = max(task.revision, read_revision)
                read_revision = 0
                self._desired.forget()
            replica, delay_s = self._replica, 0.0
            try:
                self._follow(task, replica)
            except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
                self._failed(replica, error)
                delay_s = error._delay_s if isinstance(error, Error) else 0.0
            self._pause(delay_s)
        self._desired.close()

    def apply_file(self, texts: Mapping[str, str]) -> None:
        with self._applying:
            if not self._is_closed:
                self._desired.apply_file(texts)
                self._published = None

    def _apply_read(self, read: Read) -> int:
        """Returns the revision of the values, or 0. After a failure, the next read or the stream brings them."""
        try:
            reply = self._requests.read(read.key, self._desired.keys)
            if self._is_closed:
                return 0
            with self._applying:
                self._desired.apply_read(reply)
            if self._desired.values() != self._published:
                self._published = None
            self._save()
            self._problems.end(SETTINGS)
            self._on_read()
            return int(reply["revision"])
        except Exception as error:  # noqa: BLE001 - this thread must outlive any failure
            if not is_outage(error):
                self._problems.begin(SETTINGS, describe(error))
            return 0
        finally:
            read.ended.set()

    def _save(self) -> None:
        if self._file and self._desired.is_answered:
            self._file.save(rejected=frozenset(self._desired.errors()))

    def _pause(self, delay_s: float) -> None:
        """Waits for at least `delay_s`, and then until the backoff ends, a push has succeeded or a read is wanted."""
        backoff, now = self._backoff, time.monotonic()
        backoff.fail(now, now, max(delay_s, PAUSE_MIN_S))
        with self._changed:
            self._disconnect()
            self._changed.wait_for(lambda: self._is_closed, backoff.allowed_at - time.monotonic())
            self._changed.wait_for(
                lambda: self._is_closed or self._has_pushed or self._wanted_read, backoff.retry_at - time.monotonic()
            )

    def _next_task(self) -> Read | Session | None:
        with self._changed:
            self._changed.wait_for(lambda: self._wanted_read or self._session or self._is_closed)
            if self._is_closed:
                return None
            task = self._wanted_read or self._session
            self._wanted_read = None
            self._is_interrupted = self._has_pushed = False
            return task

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

    def _follow(self, session: Session, replica: int) -> None:
        body = self._requests.watch_body(session.key)
        message = None
        post = self._api.transport.post
        with post(replica, "/v1/config/watch", body, {}, SILENCE_TIMEOUT_S, on_connect=self._connected) as response:
            while True:
                message = self._next_message(response) or message
                # A buffered message must not change the settings after a stop or the loss of the lease.
                if self._is_interrupted:
                    return
                # Another epoch's message describes another process.
                if message and message["epoch"] == session.epoch:
                    with self._applying:
                        self._desired.follow(message)
                    self._save()
                    self._on_message()
                    self._report(session)
                with self._changed:
                    self._failures = self._pushes_while_failing = 0
                self._backoff.reset()
                self._problems.end(SETTINGS)

    def _next_message(self, response: HTTPResponse) -> dict[str, Any] | None:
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
