"""One request to `/v1/follow`."""

import os
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from .._interrupt import Interrupt
from .._transport import CLUSTER_HEADER, Transport
from ..errors import Error
from .events import read_event
from .result import Position, advance

# A replica confirms an unchanged result about every 10 seconds.
SILENCE_TIMEOUT_S = 15.0


@dataclass(frozen=True, kw_only=True)
class Request:
    """What to follow, and where."""

    body: bytes
    # Only `/v1/follow` refuses a statement that writes.
    is_read: bool
    row: type | None
    timeout_s: float
    # A node's transport changes when it starts or stops.
    transport: Callable[[], Transport]


class Stream:
    def __init__(self, request: Request, replica: int) -> None:
        self.replica = replica
        self.interrupt = Interrupt()
        # Where the next stream can resume.
        self.position: Position | None = None
        self.has_delivered = False
        self._request = request
        self._socket: socket.socket | None = None

    def read(self, deliver: Callable[["Stream", Position], None]) -> None:
        """Resumes at `position`, and delivers each event until the stream fails or is interrupted."""
        try:
            with self.interrupt.request() as attach:
                self._read(attach, deliver)
        except Error as error:
            if error.status == 400 or isinstance(error.__cause__, ValueError):
                # The position may be the cause, and a snapshot does not depend on it.
                self.position = None
            raise

    def _read(self, attach: Callable[[socket.socket], None], deliver: Callable[["Stream", Position], None]) -> None:
        def on_connect(connection: socket.socket) -> None:
            self._socket = connection
            attach(connection)

        request = self._request
        transport = request.transport()
        if self.position and self.position.cluster != transport.cluster:
            self.position = None
        headers = {"Last-Event-ID": self.position.event_id} if self.position else {}
        with transport.post(
            self.replica, "/v1/follow", request.body, headers, request.timeout_s, on_connect=on_connect
        ) as response:
            if self._socket:
                self._socket.settimeout(SILENCE_TIMEOUT_S)
            cluster = response.headers.get(CLUSTER_HEADER)
            while not self.interrupt.is_set:
                position = advance(self.position, read_event(response), cluster, request.row)
                deliver(self, position)
                self.position = position
                self.has_delivered = True

    def close_inherited(self) -> None:
        """Closes a forked child's descriptors. It avoids OpenSSL, whose locks a parent's thread may have held."""
        self.interrupt.close_inherited()
        if self._socket:
            with suppress(OSError):
                os.close(self._socket.detach())
