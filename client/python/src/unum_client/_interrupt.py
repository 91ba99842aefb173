"""Ends a blocked read or a pause from another thread."""

import os
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress


class Interrupt:
    """Once set, it fails the current request and all later ones. A request that is connecting fails afterwards."""

    def __init__(self) -> None:
        self.is_set = False
        # Its lock is reentrant, so a signal handler may call `set`.
        self._changed = threading.Condition()
        # A second descriptor, because the reading thread may close its own at any time.
        self._socket: socket.socket | None = None
        self._pid = os.getpid()

    def set(self) -> None:
        with self._changed:
            self.is_set = True
            self._changed.notify_all()
            # TLS may still write, which must not raise SIGPIPE.
            self._shut_down(socket.SHUT_RD)

    def sleep(self, seconds: float) -> None:
        with self._changed:
            self._changed.wait_for(lambda: self.is_set, seconds)

    @contextmanager
    def request(self) -> Iterator[Callable[[socket.socket], None]]:
        """Encloses one `Transport.post`, and yields its `on_connect`."""
        try:
            yield self._attach
        finally:
            with self._changed:
                # Closing is not enough while a forked child has the descriptor.
                self._shut_down(socket.SHUT_RDWR)
                self._close()

    def close_inherited(self) -> None:
        """Runs in a forked child, and leaves the parent's connection intact."""
        self._changed = threading.Condition()
        self._close()

    def _attach(self, connection: socket.socket) -> None:
        with self._changed:
            self._pid = os.getpid()
            self._socket = socket.fromfd(connection.fileno(), connection.family, connection.type)
            if self.is_set:
                raise ConnectionAbortedError("the request was interrupted")

    def _shut_down(self, how: int) -> None:
        if self._socket and self._pid == os.getpid():
            # It fails if the peer has closed the connection.
            with suppress(OSError):
                self._socket.shutdown(how)

    def _close(self) -> None:
        if self._socket:
            self._socket.close()
            self._socket = None
