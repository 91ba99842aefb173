"""A client that knows one address, such as a Service or a load balancer, whose backend comes and goes."""

import socket
import ssl
import threading
import time
from contextlib import contextmanager, suppress

import pytest

from unum_client import Client, errors

OUTAGE_S = 0.5


def forward(source, target):
    with suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextmanager
def recovering_proxy(endpoint, accepts):
    """A TCP proxy that at first refuses connections or, if it `accepts`, closes them."""
    host, port = endpoint.rsplit(":", 1)
    recovers_at = time.monotonic() + OUTAGE_S

    def serve():
        time.sleep(0 if accepts else OUTAGE_S)
        with suppress(OSError):
            listener.listen()
            while True:
                with listener.accept()[0] as client:
                    if time.monotonic() < recovers_at:
                        client.recv(1 << 16)
                        continue
                    with socket.create_connection((host, int(port))) as replica:
                        threading.Thread(target=forward, args=(client, replica), daemon=True).start()
                        forward(replica, client)

    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        threading.Thread(target=serve, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def watch_once(client):
    with client.watch("SELECT 1 AS n") as batches:
        return next(batches).rows


@pytest.mark.parametrize("accepts", [False, True], ids=["refused", "closed"])
@pytest.mark.parametrize(
    ("call", "expected"),
    [
        (lambda client: client.query("SELECT 1 AS n").rows, [{"n": 1}]),
        (lambda client: client.push("app/proxied", "proxied", [{"n": 1}]).rows, 1),
        (watch_once, [{"n": 1}]),
    ],
    ids=["query", "push", "watch"],
)
def test_call_outlasts_an_outage(endpoint, certs, accepts, call, expected):
    with recovering_proxy(endpoint, accepts) as address:
        assert call(Client(address, certs=certs, retry_for=30)) == expected


def test_by_default_only_a_client_that_has_reached_the_cluster_retries(endpoint, certs):
    with recovering_proxy(endpoint, accepts=False) as address, pytest.raises(errors.OperationalError, match="refused"):
        Client(address, certs=certs).query("SELECT 1")
    client = Client(endpoint, certs=certs)
    client.query("SELECT id FROM nodes")
    with recovering_proxy(endpoint, accepts=False) as address:
        client._transport.addresses = Client(address)._transport.addresses
        assert client.query("SELECT 1 AS n").rows == [{"n": 1}]


def test_refused_write_fails_after_retry_for_with_a_known_outcome():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        began = time.monotonic()
        with pytest.raises(errors.OperationalError, match="refused") as failed:
            Client(f"127.0.0.1:{closed.getsockname()[1]}", retry_for=OUTAGE_S).query("DROP ROLE IF EXISTS absent")
    assert time.monotonic() - began >= OUTAGE_S
    assert not isinstance(failed.value, errors.OutcomeUnknownError)


def test_untrusted_certificate_is_not_retried(endpoint):
    began = time.monotonic()
    with pytest.raises(errors.OperationalError, match="CERTIFICATE_VERIFY_FAILED"):
        Client(endpoint, certs=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), retry_for=60).query("SELECT 1")
    assert time.monotonic() - began < 30
