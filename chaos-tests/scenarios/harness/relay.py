"""A TCP proxy on loopback, which stands for a load balancer or for a replica that fails."""

import select
import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from .cluster import HOST

CHUNK_BYTES = 65536
POLL_PAUSE_S = 0.02


class Relay(socketserver.ThreadingTCPServer):
    """Forwards connections to `target`. While that is None, it closes them."""

    def __init__(self, target: str | None) -> None:
        super().__init__((HOST, 0), socketserver.BaseRequestHandler)
        self.address = f"{HOST}:{self.server_address[1]}"
        self.target = target
        # When each connection arrived, by the monotonic clock.
        self.arrivals: list[float] = []

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        self.arrivals.append(time.monotonic())
        if not (target := self.target):
            return
        host, port = target.split(":")
        # Either side may reset its connection, which ends the other too.
        with suppress(ConnectionError), socket.create_connection((host, int(port))) as upstream:
            self._forward({request: upstream, upstream: request})

    def _forward(self, peers: dict[socket.socket, socket.socket]) -> None:
        for connection in peers:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while self.target:
            readable, _, _ = select.select(list(peers), [], [], POLL_PAUSE_S)
            for source in readable:
                if not (data := source.recv(CHUNK_BYTES)):
                    return
                peers[source].sendall(data)


@contextmanager
def relay_to(target: str | None) -> Iterator[Relay]:
    with Relay(target) as relay:
        threading.Thread(target=relay.serve_forever, args=[POLL_PAUSE_S]).start()
        try:
            yield relay
        finally:
            relay.target = None
            relay.shutdown()
