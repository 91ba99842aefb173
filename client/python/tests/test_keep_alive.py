"""A node's connections: to a real replica through a proxy, and to scripted replicas that fail on demand."""

import gc
import json
import os
import shutil
import socket
import socketserver
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from unum_client import Node, OperationalError, Setting

pytestmark = pytest.mark.filterwarnings("error::ResourceWarning", "error::pytest.PytestUnraisableExceptionWarning")

REPLIES = {
    "register": {"epoch": 1},
    "publish": {"feature_level": 5, "accepted": {"revision": 1, "refused": [], "notes": []}},
    "release": {"released": True},
}
WITHOUT_PRESENCE = "from unum_client._node import presence\npresence.Presence.follow = lambda *_: None\n"
NOT_WRITTEN = {"reason": "PUSH_UNAVAILABLE_REASON_NOT_WRITTEN", "message": "no leader", "retry_after_ms": 0}


@pytest.fixture(autouse=True)
def without_presence(monkeypatch):
    """These tests count connections, and a presence stream has one of its own."""
    monkeypatch.setattr("unum_client._node.presence.Presence.follow", lambda *_: None)


def until(poll):
    deadline = time.monotonic() + 30
    while not poll():
        assert time.monotonic() < deadline
        time.sleep(0.01)


class Server(socketserver.ThreadingTCPServer):
    """`accepted` and `open` have the clients' sockets. `faults` are the handlers of the next requests."""

    daemon_threads = True

    def __init__(self, handler):
        super().__init__(("127.0.0.1", 0), handler)
        self.endpoint = f"127.0.0.1:{self.server_address[1]}"
        self.accepted, self.open, self.calls, self.faults = [], set(), [], []

    def process_request(self, request, address):
        self.accepted.append(request)
        self.open.add(request)
        super().process_request(request, address)

    def close_request(self, request):
        super().close_request(request)
        self.open.discard(request)


@contextmanager
def serving(handler):
    with Server(handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server
        finally:
            server.shutdown()


def forward(source, target):
    with suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def proxy(endpoint):
    def relay(client, *_):
        with socket.create_connection(tuple(endpoint.rsplit(":", 1))) as replica:
            responses = threading.Thread(target=forward, args=(replica, client), daemon=True)
            responses.start()
            forward(client, replica)
            responses.join()

    with serving(relay) as server:
        yield server


class Scripted(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.call = self.path.rpartition("/")[2]
        self.server.calls.append((self.call, self.server.accepted.index(self.request)))
        (self.server.faults.pop(0) if self.server.faults else Scripted.reply)(self)

    def reply(self, document=None, status=200, headers=None):
        body = json.dumps(document or REPLIES[self.call]).encode()
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def refuse(self, status=503, delay_s=1):
        headers = {"Content-Type": "application/problem+json", "Retry-After": delay_s}
        self.reply({"status": status, "detail": "not now"}, status, headers)

    def hang_up(self):
        self.close_connection = True

    def ignore(self):
        pass

    def log_message(self, *_):
        pass


@pytest.fixture
def replica():
    with serving(Scripted) as server:
        yield server


@pytest.fixture
def other():
    with serving(Scripted) as server:
        yield server


@pytest.fixture
def name():
    return f"keep_alive_{os.urandom(4).hex()}"


@pytest.fixture
def start(name):
    """Starts nodes that have pushed once, and push again only when asked."""
    with ExitStack() as stack:

        def start_node(*servers, setting=None, **options):
            options = {"interval": 600, "stop_timeout": 10, "remove_on_stop": True, **options}
            node = Node([server.endpoint for server in servers], name, "a", **options)
            if setting:
                node.setting("level", setting)
            stack.callback(node.stop)
            assert node.start(wait=30).status().is_publishing
            return node

        yield start_node


def run(program, *arguments):
    """Requires a clean exit without warnings."""
    environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[1] / "src")}
    command = [sys.executable, "-B", "-Walways::ResourceWarning", "-c", WITHOUT_PRESENCE + program, *arguments]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_all_calls_share_a_connection_that_the_stop_closes(proxy, start, client, certs, name):
    node = start(proxy, certs=certs, setting=Setting("info"))
    client.query(f"SET CONFIG {name} level = 'debug' WAIT")
    # The report's reply may still be on its way, and a concurrent call would open another connection.
    until(lambda: node._publisher and not node._publisher._desired.unsent)
    node.push_now()
    node.stop()
    statuses = client.query("SELECT status FROM last_known.nodes WHERE node_type = ?", [name])
    assert statuses.rows == [{"status": "removed"}]
    # The other one is the stream of settings.
    assert len(proxy.accepted) == 2
    until(lambda: not proxy.open)
    gc.collect()


def test_connection_that_was_closed_while_idle_is_replaced(proxy, other, start, certs):
    node = start(proxy, other, certs=certs)
    proxy.accepted[0].shutdown(socket.SHUT_RDWR)
    node.push_now()
    node.push_now()
    assert (len(proxy.accepted), len(other.accepted)) == (2, 0)


def test_renewed_certificate_replaces_the_connection(proxy, start, certs, tmp_path):
    directory = shutil.copytree(certs, tmp_path / "certs")
    node = start(proxy, certs=directory)
    assert len(proxy.accepted) == 1
    # This identity may not publish the node.
    shutil.copytree(os.environ["TEST_NODE_CERTS"], directory, dirs_exist_ok=True)
    with pytest.raises(OperationalError, match="the push failed"):
        node.push_now()


def test_forked_child_leaves_its_parents_connection_alone(proxy, certs, name):
    program = """
import gc, os, sys
from unum_client import Node
endpoint, certs, name = sys.argv[1:]
node = Node(endpoint, name, "a", certs=certs, interval=600, workers=True, stop_timeout=10).start(wait=30)
descriptor = node._publisher._api.keep_alive._idle.http.sock.fileno()
if not os.fork():
    assert not os.path.exists(f"/dev/fd/{descriptor}")
    node.start().push_now()
    gc.collect()
    sys.exit()
assert os.wait()[1] == 0
node.push_now()
"""
    run(program, proxy.endpoint, certs, name)
    assert len(proxy.accepted) == 2


def test_closed_connection_raises_no_sigpipe(replica):
    def reply_and_close(handler):
        handler.reply()
        handler.hang_up()

    replica.faults = [Scripted.reply, reply_and_close]
    program = """
import signal, sys, time
from unum_client import Node
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
node = Node(sys.argv[1], "web", "a", interval=600, stop_timeout=10).start(wait=30)
time.sleep(0.2)
node.push_now()
"""
    run(program, replica.endpoint)
    assert replica.calls == [("register", 0), ("publish", 0), ("publish", 1), ("release", 1)]


def test_old_connection_is_not_reused(replica, start, monkeypatch):
    node = start(replica)
    monkeypatch.setattr("unum_client._keep_alive.AGE_MAX_S", 0.05)
    time.sleep(0.05)
    node.push_now()
    assert replica.calls == [("register", 0), ("publish", 0), ("publish", 1)]


@pytest.mark.parametrize(("closes", "failovers"), [(1, 0), (2, 1)])
def test_close_before_the_response_is_a_failure_only_on_a_new_connection(replica, other, start, closes, failovers):
    node = start(replica, other)
    replica.faults = [Scripted.hang_up] * closes
    node.push_now()
    assert replica.calls[2:] == [("publish", 0), ("publish", 1)]
    assert len(other.calls) == failovers


@pytest.mark.parametrize(
    "fault",
    [
        Scripted.refuse,
        Scripted.ignore,
        lambda handler: handler.reply({"unavailable": NOT_WRITTEN}),
        lambda handler: handler.reply(
            {"feature_level": 5, "refused": {"lease_lost": False, "message": "over a quota"}}
        ),
        lambda handler: handler.reply(headers={"Content-Length": 1000}),
        lambda handler: handler.reply(headers={"Connection": "close"}),
    ],
    ids=["503", "timeout", "unavailable", "refused", "incomplete", "close"],
)
def test_connection_is_not_reused_after(replica, start, monkeypatch, fault):
    node = start(replica)
    monkeypatch.setattr("unum_client._node.lease.ATTEMPT_TIMEOUT_S", 1)
    replica.faults = [fault]
    with suppress(OperationalError):
        node.push_now()
    node.push_now()
    assert replica.calls[2:4] == [("publish", 0), ("publish", 1)]


def test_connection_in_use_is_not_shared_and_is_closed_after_the_stop(replica, start):
    stopped = threading.Event()
    node = start(replica, stop_timeout=2)
    replica.faults = [lambda handler: stopped.wait(30) and handler.reply()]
    with pytest.raises(OperationalError, match="not committed"):
        node.push_now(timeout=0)
    until(lambda: not replica.faults)
    node.stop()
    stopped.set()
    assert replica.calls[2:] == [("publish", 0), ("release", 1)]
    until(lambda: not replica.open)
    gc.collect()


def test_release_is_repeated(replica, start, caplog):
    node = start(replica)
    replica.faults = [Scripted.refuse] * 3
    node.stop()
    assert [call for call, _ in replica.calls[2:]] == ["release"] * 4
    assert not caplog.records


def test_release_does_not_wait_for_an_overloaded_replica(replica, other, start):
    node = start(replica, other)
    replica.faults = [lambda handler: handler.refuse(429, 60)]
    node.stop()
    assert other.calls == [("release", 0)]
