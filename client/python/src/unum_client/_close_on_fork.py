"""Connections that end with their process, because no forked child keeps them open."""

import os
import socket
import ssl
import threading
import weakref
from contextlib import suppress

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()
# A fork waits for it, so that a child knows every such socket that it inherits.
_creating = threading.RLock()


def connect(host: str, port: int, tls: ssl.SSLContext | None, timeout_s: float) -> socket.socket:
    """Like `socket.create_connection`, which does not reveal its socket while it connects."""
    failure = OSError(f"{host} has no address")
    for family, _, _, _, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
        connection = None
        try:
            connection = _create(family, host, tls)
            connection.settimeout(timeout_s)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.connect(address)
        except OSError as error:
            failure = error
            if connection:
                connection.close()
        else:
            return connection
    raise failure


def _create(family: socket.AddressFamily, host: str, tls: ssl.SSLContext | None) -> socket.socket:
    with _creating:
        connection = socket.socket(family)
        if tls:
            # The wrapper takes over the descriptor. Its handshake is part of `connect`.
            with connection:
                connection = tls.wrap_socket(connection, server_hostname=host)
        _sockets.add(connection)
    return connection


def _close_in_child() -> None:
    """A shutdown would end the parent's connection. It avoids OpenSSL, which a parent's thread may have locked."""
    global _creating
    _creating = threading.RLock()
    for connection in list(_sockets):
        # It fails if the socket was closed before.
        with suppress(OSError):
            os.close(connection.detach())
    _sockets.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: _creating.acquire(),
        after_in_parent=lambda: _creating.release(),
        after_in_child=_close_in_child,
    )
