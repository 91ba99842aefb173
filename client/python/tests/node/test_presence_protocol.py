"""A node's presence stream, its stop and its wait for a lease, against scripted replicas."""

import queue
import socket
import time
from contextlib import ExitStack

import pytest
from scripted import Replicas
from support import WAIT_TIMEOUT_S, until

from unum_client import Node
from unum_client._node import presence, presence_stream

pytestmark = pytest.mark.filterwarnings("error")

REGISTER, PUBLISH, RELEASE = (f"/v1/ingest/{call}" for call in ("register", "publish", "release"))
ACCEPTED = {"revision": 1, "refused": [], "notes": []}
# Long enough for a request that must not come.
QUIET_S = 0.5


@pytest.fixture
def replicas():
    """Only presence streams are left to the test. `refusing` is a replica that serves no push."""

    def publish(call):
        if call.server is replicas.refusing:
            call.refuse(503)
        else:
            call.reply({"feature_level": replicas.level, "accepted": ACCEPTED})

    with ExitStack() as stack:
        replicas = Replicas(stack)
        replicas.level = 6
        replicas.refusing = None
        replicas.automatic[REGISTER] = lambda call: call.reply({"epoch": 7})
        replicas.automatic[PUBLISH] = publish
        replicas.automatic[RELEASE] = lambda call: call.reply({"released": True})
        yield replicas


@pytest.fixture
def node(replicas):
    with Node(replicas.endpoints, "web", "a", interval=600, stop_timeout=10).start(wait=30) as node:
        yield node


def watch(call):
    return call.write(b'{"watched":true}\n')


def break_off(call):
    call.request.shutdown(socket.SHUT_RDWR)


def answered(replicas, path):
    return [call for call in replicas.answered if call.path == path]


def assert_no_stream_opens(replicas):
    with pytest.raises(queue.Empty):
        replicas.calls.get(timeout=QUIET_S)


def test_stream_names_its_socket_and_outlasts_the_release(replicas, node):
    stream = watch(replicas.next())
    address = "{}:{}".format(*stream.client_address)
    assert stream.body == {"node": {"node_type": "web", "id": "a"}, "epoch": 7, "stream": 1, "local_address": address}
    stream.write(b"\n")
    node.push_now()
    assert_no_stream_opens(replicas)

    open_at_release = []

    def release(call):
        open_at_release.append(not stream.closed.wait(QUIET_S))
        call.reply({"released": True})

    replicas.automatic[RELEASE] = release
    node.stop()
    assert open_at_release == [True] and stream.closed.wait(WAIT_TIMEOUT_S)


def test_stream_follows_the_pushes_and_closes_only_after_its_successor_is_open(replicas, node):
    old = watch(replicas.next())
    replicas.refusing = old.server
    node.push_now()
    new = replicas.next()
    assert new.server is not old.server and new.body["stream"] == 2
    assert not old.closed.wait(QUIET_S)
    watch(new)
    assert old.closed.wait(WAIT_TIMEOUT_S) and not new.closed.is_set()


def test_broken_stream_is_reopened_at_its_replica_without_a_push(replicas, node, monkeypatch):
    monkeypatch.setattr(presence, "REOPEN_TIMEOUT_S", 30)
    old = watch(replicas.next())
    break_off(old)
    new = watch(replicas.next())
    assert new.server is old.server and new.body["stream"] == 2
    assert_no_stream_opens(replicas)
    assert len(answered(replicas, PUBLISH)) == 1


def test_silent_stream_is_reopened(replicas, node, monkeypatch):
    monkeypatch.setattr(presence_stream, "SILENCE_TIMEOUT_S", 0.2)
    watch(replicas.next())
    assert replicas.next().body["stream"] == 2


def test_slow_replacement_moves_to_another_replica_and_pushes(replicas, node):
    old = watch(replicas.next())
    break_off(old)
    assert replicas.next().server is old.server
    new = watch(replicas.next())
    assert new.server is not old.server and new.body["stream"] == 3
    until(lambda: len(answered(replicas, PUBLISH)) == 2, timeout_s=3)


def test_failed_replacement_pushes_late_enough_to_count_as_a_sign_of_life(replicas, node):
    stream = watch(replicas.next())
    replicas.automatic[stream.path] = lambda call: call.refuse(503)
    broke_at = time.monotonic()
    break_off(stream)
    until(lambda: len(answered(replicas, PUBLISH)) == 2, pause_s=0.005)
    # A replica waits for a dead process's last push for 250 ms.
    assert time.monotonic() - broke_at > 0.25


@pytest.mark.parametrize("ending", ["orderly", "down"])
def test_stream_of_a_replica_that_has_gone_waits_for_the_next_push(replicas, node, monkeypatch, ending):
    monkeypatch.setattr(presence, "REOPEN_TIMEOUT_S", 30)
    old = watch(replicas.next())
    until(lambda: node._publisher._presence._stream)
    if ending == "orderly":
        old.end()
    else:
        old.server.shutdown()
        old.server.socket.close()
        break_off(old)
    assert_no_stream_opens(replicas)
    assert len(answered(replicas, PUBLISH)) == 1
    node.push_now()
    assert replicas.next().body["stream"] > 1


def test_unwatched_node_asks_again_only_at_another_replica(replicas, node):
    first = replicas.next()
    first.reply({"watched": False})
    assert first.closed.wait(WAIT_TIMEOUT_S)
    node.push_now()
    assert_no_stream_opens(replicas)
    replicas.refusing = first.server
    node.push_now()
    assert replicas.next().server is not first.server


def test_refused_streams_are_retried_less_and_less_and_unnoticed(replicas, node, caplog):
    first = replicas.next()
    replicas.automatic[first.path] = lambda call: call.refuse(429)
    first.refuse(429)
    deadline = time.monotonic() + 3
    while time.monotonic() < deadline:
        node.push_now()
        time.sleep(0.02)
    assert 2 <= len(answered(replicas, first.path)) <= 15
    assert node.status().is_publishing and not caplog.records


def test_no_stream_opens_while_the_cluster_is_paced(replicas, node):
    first = watch(replicas.next())
    replicas.refusing = first.server
    node._publisher.transport.pace = 2
    node.push_now()
    assert_no_stream_opens(replicas)
    node._publisher.transport.pace = 1
    node.push_now()
    assert replicas.next().server is not first.server


def test_lost_lease_closes_the_stream_and_the_next_starts_at_one(replicas, node):
    old = watch(replicas.next())
    publish = replicas.automatic[PUBLISH]
    lost = {"feature_level": 6, "refused": {"lease_lost": True, "message": "lost"}}
    replicas.automatic[REGISTER] = lambda call: call.reply({"epoch": 9})
    replicas.automatic[PUBLISH] = lambda call: call.reply(lost) if call.body["epoch"] == 7 else publish(call)
    node.push_now()
    new = replicas.next()
    assert (new.body["epoch"], new.body["stream"]) == (9, 1) and old.closed.wait(WAIT_TIMEOUT_S)


@pytest.mark.parametrize(
    ("level", "remove", "is_sent"), [(6, False, True), (5, False, False), (6, True, False)], ids=str
)
def test_release_says_stopped_only_to_a_cluster_that_knows_it(replicas, level, remove, is_sent):
    replicas.level = level
    with Node(replicas.endpoints, "web", "a", remove_on_stop=remove, stop_timeout=10).start(wait=30):
        pass
    [release] = answered(replicas, RELEASE)
    assert release.body.get("stopped") == (is_sent or None)


def test_cluster_below_level_6_is_asked_once_until_it_is_upgraded(replicas):
    replicas.level = 5
    with Node(replicas.endpoints, "web", "a", interval=0.1, stop_timeout=10):
        # The first push may also come first, and tell the level.
        until(lambda: len(answered(replicas, PUBLISH)) > 1)
        while not replicas.calls.empty():
            replicas.next().refuse(404)
        assert_no_stream_opens(replicas)
        replicas.level = 6
        watch(replicas.next())


def test_successor_polls_quickly_only_during_its_first_second(replicas):
    times = []

    def hold(call):
        times.append(time.monotonic())
        call.reply({"held": "by its predecessor"})

    replicas.automatic[REGISTER] = hold
    with Node(replicas.endpoints, "web", "a"):
        until(lambda: times and times[-1] - times[0] > 2.5)
    assert 4 <= sum(at - times[0] < 1.1 for at in times) <= 6
    assert times[-1] - times[-2] >= 0.5
