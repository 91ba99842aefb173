"""The connection that a node keeps open between its calls."""

import os
import ssl
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPResponse

# Changes to a program's own `SSLContext`, and to DNS, reach only new connections.
AGE_MAX_S = 300.0


@dataclass
class Connection:
    http: HTTPConnection
    replica: int
    tls: ssl.SSLContext | None
    opened_at: float = field(default_factory=time.monotonic)

    def is_usable(self) -> bool:
        """Also looks for a close, because a write after it raises SIGPIPE, which not every program ignores."""
        if time.monotonic() - self.opened_at >= AGE_MAX_S:
            return False
        try:
            self.http.sock.setblocking(False)
            self.http.sock.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
        return False


def is_reusable_after(response: HTTPResponse) -> bool:
    """Whether an open response has been read to its end, and leaves its connection open."""
    is_complete = response.isclosed() if response.chunked else response.length == 0
    return is_complete and not response.will_close


class KeepAlive:
    """Holds at most one idle connection. A thread that takes it owns it, and another thread then opens its own."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._idle: Connection | None = None
        self._is_closed = False

    def take(self, replica: int, tls: ssl.SSLContext | None) -> Connection | None:
        """Returns the idle connection if it fits, and otherwise closes it. Renewed certificates have a new `tls`."""
        with self._lock:
            idle, self._idle = self._idle, None
        if idle is None or (idle.replica == replica and idle.tls is tls and idle.is_usable()):
            return idle
        idle.http.close()
        return None

    def keep(self, connection: Connection) -> None:
        self._replace(connection)

    def drop(self) -> None:
        self._replace(None)

    def close(self) -> None:
        """A connection that is in use is closed when its call ends."""
        self._is_closed = True
        self.drop()

    def close_inherited(self) -> None:
        """Closes a forked child's descriptor. It avoids the lock and OpenSSL, which a parent's thread may have held."""
        if self._idle:
            with suppress(OSError):
                os.close(self._idle.http.sock.detach())

    def _replace(self, connection: Connection | None) -> None:
        with self._lock:
            if not self._is_closed or connection is None:
                connection, self._idle = self._idle, connection
        if connection:
            connection.http.close()
