"""A node against a scripted replica, for replies that a real one gives only in a race or before an upgrade."""

import json
import queue
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from support import free_port, logged, until

from unum_client import Node, OperationalError, Setting, SettingsOrigin
from unum_client._node import config_requests, lease, publisher, settings_file

EPOCH = 7


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        call = self.path.rpartition("/")[2]
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if call == "presence":
            self.send_error(404)
            return
        if call == "publish":
            self.server.pushes.append(request)
        self.server.events.append(call)
        reply = self.server.replies.get(call, {})
        with suppress(ConnectionError):
            if reply is None:
                self.server.ended.wait()
                return
            self.send_response(reply.get("status", 200))
            self.send_header("Content-Type", "application/problem+json" if "status" in reply else "application/json")
            self.end_headers()
            for line in iter(self.server.messages.get, None) if call == "watch" else [reply]:
                self.wfile.write(json.dumps(line).encode() + b"\n")

    def log_message(self, *_):
        pass


def message(size=None, **fields):
    values = [{"change": size, "key": "size", "value": str(size), "attempts": 0}] if size else []
    return {"revision": 1, "epoch": EPOCH, "complete": True, "values": values, "settled": [], **fields}


@pytest.fixture
def replica():
    """A call whose reply is None hangs. `events` has the calls and the applied values, in order."""
    with ThreadingHTTPServer(("127.0.0.1", free_port()), Handler) as server:
        server.events = []
        server.pushes = []
        server.messages = queue.Queue()
        server.ended = threading.Event()
        server.replies = {
            "register": {"epoch": EPOCH},
            "read": message(2, missing=[]),
            "publish": {"feature_level": 4, "accepted": {"revision": 1, "refused": [], "notes": []}},
        }
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.messages.put(None)
        server.ended.set()
        server.shutdown()


@pytest.fixture
def node(replica):
    node = Node(f"127.0.0.1:{replica.server_port}", "web", "a", interval=600)
    yield node.setting("size", Setting(1, on_change=replica.events.append))
    node.stop()


@pytest.fixture
def node_with_file(replica, tmp_path):
    path = tmp_path / "settings.json"
    path.write_text('{"format": 1, "node_type": "web", "values": {"size": "9"}}')
    node = Node(f"127.0.0.1:{replica.server_port}", "web", "a", interval=600, settings_file=path)
    yield node.setting("size", Setting(1, on_change=replica.events.append))
    node.stop()


def applied(replica):
    return [event for event in replica.events if isinstance(event, int)]


def test_start_registers_then_applies_and_then_pushes(replica, node):
    node.start().push_now()
    assert replica.events[:4] == ["register", "read", 2, "publish"]


def seconds_in(call):
    started_at = time.monotonic()
    call()
    return time.monotonic() - started_at


@pytest.mark.parametrize("reply", [None, {"status": 403, "detail": "denied"}], ids=["hanging", "failing"])
@pytest.mark.parametrize("options", [{}, {"wait": 2}], ids=str)
def test_start_waits_two_seconds_for_settings_once(replica, node, reply, options):
    replica.replies["register"] = reply
    assert 1.99 <= seconds_in(lambda: node.start(**options)) < 3
    assert seconds_in(node.start) < 1


def test_start_does_not_wait_without_settings_or_with_a_wait_of_zero(replica, node):
    replica.replies["register"] = None
    assert seconds_in(lambda: node.start(wait=0)) < 1
    plain = Node(f"127.0.0.1:{replica.server_port}", "web", "b")
    assert seconds_in(plain.start) < 1
    plain.stop()


def test_start_does_not_wait_for_the_first_push(replica, node):
    replica.replies["publish"] = None
    assert seconds_in(node.start) < 1.5
    assert applied(replica) == [2]


def test_node_refuses_a_cluster_below_level_4_until_it_is_finalized(replica, node, caplog):
    refusal = "the cluster is at feature level 3, and this client needs level 4; run `unum upgrade finalize`"
    replica.replies["publish"]["feature_level"] = 3
    node.start()
    for _ in range(2):
        with pytest.raises(OperationalError, match=refusal):
            node.push_now()
    assert (node.status().error, node.status().is_publishing) == (refusal, False)
    assert len(logged(caplog, "web")) == 1

    # Only the first push, whose reply has shown the level, had rows.
    _, *probes = replica.pushes
    assert probes and all(probe["whole"] and probe["refused"] and "tables" not in probe for probe in probes)

    replica.replies["publish"]["feature_level"] = 4
    until(lambda: node.status().is_publishing)
    assert any(push.get("tables") for push in replica.pushes[1:])


def test_incomplete_message_and_that_of_another_epoch_change_nothing(replica, node):
    replica.messages.put(message(complete=False))
    replica.messages.put(message(complete=False, epoch=0))
    replica.messages.put(message(epoch=EPOCH + 1))
    replica.messages.put(message(3, epoch=EPOCH - 1))
    replica.messages.put(message(4, epoch=EPOCH))
    node.start()
    until(lambda: "report" in replica.events)
    assert applied(replica) == [2, 4]


def test_first_complete_message_gives_the_values_after_a_failed_read(replica, node, caplog):
    replica.replies["read"] = {"status": 503, "detail": "no quorum"}
    replica.messages.put(message(complete=False))
    assert node.start(wait=30).wait_for_settings(0) is SettingsOrigin.DEFAULTS
    replica.messages.put(message(3))
    assert node.wait_for_settings(30) is SettingsOrigin.CLUSTER
    assert applied(replica) == [3]
    assert not logged(caplog, "web")


def deliver(replica, one):
    """Returns when the node has reported on the message."""
    reports = replica.events.count("report")
    replica.messages.put(one)
    until(lambda: replica.events.count("report") > reports)


@pytest.mark.parametrize("source", ["read", "stream"])
def test_unreadable_secret_is_incomplete_until_a_newer_value(replica, node, source):
    if source == "read":
        replica.replies["read"] = message(2, missing=["size"])
    else:
        replica.replies["read"] = {"status": 503, "detail": "no quorum"}
        replica.messages.put(message(values=[{"change": 3, "key": "size", "error": "no key", "attempts": 0}]))
    node.start(wait=0)
    assert seconds_in(lambda: node.wait_for_settings(30)) < 20
    assert node.wait_for_settings(0) is SettingsOrigin.INCOMPLETE
    if source == "stream":
        until(lambda: "report" in replica.events)

    # The node's own older value only stands in for the secret.
    deliver(replica, message(2))
    assert (node.status().settings_origin, list(node.status().setting_errors)) == (SettingsOrigin.INCOMPLETE, ["size"])
    deliver(replica, message(4))
    assert (node.status().settings_origin, node.status().setting_errors) == (SettingsOrigin.CLUSTER, {})


def test_incomplete_answer_still_replaces_the_file(replica, node_with_file, tmp_path):
    replica.replies["read"] = message(2, missing=["signing"])
    node_with_file.setting("signing", Setting("", secret=True)).start()
    until(lambda: json.loads((tmp_path / "settings.json").read_text())["values"] == {"size": "2"})
    assert (node_with_file.wait_for_settings(0), applied(replica)) == (SettingsOrigin.INCOMPLETE, [2])


def test_failed_read_does_not_delay_the_push(replica, node, monkeypatch):
    monkeypatch.setattr(publisher, "READ_WAIT_S", 60)
    replica.replies["read"] = {"status": 503, "detail": "no quorum"}
    node.start().push_now()


def test_push_does_not_wait_for_the_end_of_a_hanging_read(replica, node, monkeypatch):
    monkeypatch.setattr(publisher, "READ_WAIT_S", 0.1)
    monkeypatch.setattr(config_requests, "ATTEMPT_TIMEOUT_S", 60)
    replica.replies["read"] = None
    node.start().push_now()


@pytest.mark.parametrize(
    "replies",
    [{}, {"register": {"held": "by a crashed process"}}, {"read": {"status": 503, "detail": "no quorum"}}],
    ids=["read", "held", "stream"],
)
def test_file_is_not_applied_if_the_cluster_answers(replica, node_with_file, replies):
    replica.replies |= replies
    replica.messages.put(message(2))
    assert node_with_file.start().wait_for_settings(30) is SettingsOrigin.CLUSTER
    node_with_file.stop()
    assert applied(replica) == [2]


@pytest.mark.parametrize("call", ["register", "read"])
def test_file_is_applied_after_a_second_without_an_answer(replica, node_with_file, monkeypatch, call):
    monkeypatch.setattr(lease, "ATTEMPT_TIMEOUT_S", 60)
    monkeypatch.setattr(config_requests, "ATTEMPT_TIMEOUT_S", 60)
    replica.replies[call] = None
    started_at = time.monotonic()
    node_with_file.start(wait=0)
    until(lambda: node_with_file.status().settings_origin is SettingsOrigin.FILE)
    assert time.monotonic() - started_at >= 1
    assert applied(replica) == [9]


@pytest.mark.parametrize("complete", [True, False])
def test_slow_file_does_not_replace_the_clusters_value(replica, node_with_file, monkeypatch, complete):
    def read_slowly(*_):
        replica.messages.put(message(2, complete=complete))
        until(lambda: "report" in replica.events)
        return {"size": "9"}

    monkeypatch.setattr(settings_file, "_read", read_slowly)
    replica.replies["read"] = {"status": 503, "detail": "no quorum"}
    node_with_file.start()
    until(lambda: not node_with_file._publisher._awaits_file)
    assert applied(replica) == [2]
