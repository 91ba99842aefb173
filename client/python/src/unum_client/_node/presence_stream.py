"""One request to `/v1/ingest/presence`, whose response stays open."""

import json
import socket
import ssl
import time
from collections.abc import Mapping
from contextlib import ExitStack, suppress

from .._transport import Transport
from .tables import to_json

# Three heartbeats.
SILENCE_TIMEOUT_S = 180.0
REPLY_BYTES_MAX = 1024
# The end of a chunked response.
LAST_CHUNK = b"0\r\n\r\n"


class PresenceStream:
    """If `is_watched`, the replica takes the closing of this stream for a crash, unless a newer one opens."""

    def __init__(self, transport: Transport, replica: int, request: Mapping[str, object], timeout_s: float) -> None:
        deadline = time.monotonic() + timeout_s
        connection = transport.connect(replica, timeout_s, closes_on_fork=True)
        self.replica = replica
        self.socket: socket.socket = connection.http.sock
        self._tail = b""

        with ExitStack() as stack:
            stack.callback(connection.http.close)
            body = to_json({**request, "local_address": _local_address(self.socket)})
            left_s = max(deadline - time.monotonic(), 0.001)
            post = transport.post(replica, "/v1/ingest/presence", body, {}, left_s, grace=0, connection=connection)
            reply = json.loads(stack.enter_context(post).readline(REPLY_BYTES_MAX))
            self.is_watched = bool(reply["watched"])
            self.socket.setblocking(False)
            self._stack = stack.pop_all()
        self.silent_at = time.monotonic() + SILENCE_TIMEOUT_S

    @property
    def has_ended_orderly(self) -> bool:
        """Whether the replica has ended the response, as at its shutdown. It then suspects nothing."""
        return self._tail == LAST_CHUNK

    def poll(self) -> bool:
        """Reads the heartbeats that have arrived, and returns whether the stream is still open."""
        try:
            # The HTTP parser would block on a part of a chunk.
            while received := self.socket.recv(REPLY_BYTES_MAX):
                self._tail = (self._tail + received)[-len(LAST_CHUNK) :]
                self.silent_at = time.monotonic() + SILENCE_TIMEOUT_S
        except (BlockingIOError, ssl.SSLWantReadError):
            return time.monotonic() < self.silent_at and not self.has_ended_orderly
        except OSError:
            pass
        return False

    def close(self) -> None:
        # Closing is not enough if a child was forked without Python's hooks.
        with self._stack, suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


def _local_address(connection: socket.socket) -> str:
    ip, port, *_ = connection.getsockname()
    if connection.family == socket.AF_INET6:
        # The replica does not compare the zone of a link-local address.
        return f"[{ip.partition('%')[0]}]:{port}"
    return f"{ip}:{port}"
