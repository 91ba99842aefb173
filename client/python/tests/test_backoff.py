"""Retries against scripted replicas, which need no cluster."""

import itertools
import json
import threading
import time
from collections import Counter
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from unum_client import Client, Node, OperationalError, Setting
from unum_client._backoff import Backoff
from unum_client._node.schedule import Schedule

PUBLISH, WATCH = "/v1/ingest/publish", "/v1/config/watch"
REPLIES = {
    "/v1/query": {"columns": [], "rows": [], "revision": 1, "replica": 1, "warnings": []},
    "/v1/ingest/register": {"epoch": 1},
    "/v1/ingest/presence": {"watched": False},
    "/v1/ingest/release": {"released": True},
    "/v1/config/read": {"revision": 1, "values": [], "missing": []},
    PUBLISH: {"feature_level": 4, "accepted": {"revision": 1, "duplicate": False, "refused": [], "notes": []}},
    WATCH: {"revision": 1, "epoch": 1, "complete": True, "values": [], "settled": []},
}
LEADERLESS, OVERLOADED = (503, "1"), (429, "1")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        refusal = self.server.refusal
        self.server.requests.append((self.path, time.monotonic()))
        self.send_response(refusal[0] if refusal else 200)
        if self.path == PUBLISH and self.server.pace_percent:
            self.send_header("Unum-Pace-Percent", self.server.pace_percent)
        if refusal:
            self.send_header("Content-Type", "application/problem+json")
            self.send_header("Retry-After", refusal[1])
        reply = {"status": refusal[0], "detail": "not now"} if refusal else REPLIES[self.path]
        with suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(json.dumps(reply).encode() + b"\n")
            if self.path == WATCH and not refusal:
                self.rfile.read()

    def log_message(self, *_):
        pass


@pytest.fixture
def replicas():
    """Two replicas. `refusal` is the status and `Retry-After` with which one rejects every request."""
    with ExitStack() as stack:
        servers = [stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) for _ in range(2)]
        for server in servers:
            server.refusal, server.requests, server.pace_percent = None, [], None
            threading.Thread(target=server.serve_forever, args=[0.01]).start()
            stack.callback(server.shutdown)
        yield servers


def endpoints(replicas):
    return [f"127.0.0.1:{replica.server_port}" for replica in replicas]


def times(replicas, path):
    return sorted(at for replica in replicas for requested, at in list(replica.requests) if requested == path)


def refuse(replicas, refusal):
    for replica in replicas:
        replica.refusal, replica.requests = refusal, []


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_pauses_are_short_during_an_election_and_then_grow_to_the_limit():
    for _ in range(100):
        backoff, now = Backoff(5), 0
        while now < 60:
            backoff.fail(now, now, 0)
            shortest, longest = (0.01, 0.32) if now < 1 else (0.5, 5) if now < 5 else (2.5, 5)
            assert shortest <= backoff.retry_at - now <= longest
            now = backoff.retry_at
        backoff.reset()
        backoff.fail(now, now, 0)
        assert backoff.retry_at - now <= 0.02


def test_nodes_that_start_together_spread_over_the_interval_and_keep_their_phase():
    per_second = Counter()
    for _ in range(5000):
        schedule = Schedule(5, 0)
        for _ in range(3):
            before = schedule.due
            schedule.advance(before)
            assert 2.5 <= round(schedule.due - before, 6) <= 5
        phase = schedule.due % 5
        schedule.advance(1)
        schedule.advance(100)
        assert 100 < schedule.due <= 105 and schedule.due % 5 == pytest.approx(phase)
        per_second[int(phase)] += 1
    assert all(800 < per_second[second] < 1200 for second in range(5))


def test_pace_skips_whole_rounds_and_can_end_within_a_gap():
    schedule = Schedule(10, 0)
    for _ in range(2):
        schedule.advance(schedule.due)
    start = schedule.due
    schedule.advance(start)
    schedule.set_pace(2.5)
    gaps = []
    for _ in range(4):
        gaps.append(round(schedule.due - start, 6))
        start = schedule.due
        schedule.advance(start)
    assert sorted(gaps) == [20, 20, 30, 30]
    schedule.set_pace(1)
    assert schedule.due - start == pytest.approx(10)


def test_node_follows_the_pace_unless_it_opts_out_or_pushes_now(replicas):
    for replica in replicas:
        replica.pace_percent = "10000"
    paced = Node(endpoints(replicas[:1]), "web", "a", interval=1).start(wait=30)
    ignoring = Node(endpoints(replicas[1:]), "web", "b", interval=0.5, ignore_pace=True).start(wait=30)
    try:
        until(lambda: len(times(replicas[1:], PUBLISH)) >= 6)
        assert len(times(replicas[:1], PUBLISH)) == 1
        replicas[0].pace_percent = "100"
        paced.push_now()
        until(lambda: len(times(replicas[:1], PUBLISH)) >= 4)
    finally:
        paced.stop()
        ignoring.stop()


def test_query_leaves_an_overloaded_replica_without_waiting(replicas):
    replicas[0].refusal = (429, "3600")
    Client(endpoints(replicas)).query("SELECT 1")
    assert [len(replica.requests) for replica in replicas] == [1, 1]


@pytest.mark.parametrize("refusal", [(429, "3600"), (503, "3600"), (429, "9" * 400)], ids=["429", "503", "huge"])
def test_query_fails_if_the_delay_outlasts_its_retries(replicas, refusal):
    refuse(replicas, refusal)
    with pytest.raises(OperationalError, match="not now"):
        Client(endpoints(replicas)).query("SELECT 1")
    assert len(times(replicas, "/v1/query")) == 2


@pytest.mark.parametrize("refusal", [LEADERLESS, (429, "Wed, 21 Oct 2026 07:28:00 GMT")], ids=["election", "date"])
def test_query_retries_quickly_without_a_usable_delay(replicas, refusal):
    refuse(replicas, refusal)
    with pytest.raises(OperationalError, match="not now"):
        Client(endpoints(replicas), retry_for=0.9).query("SELECT 1")
    assert len(times(replicas, "/v1/query")) > 2


def test_node_gives_an_overloaded_replica_its_delay_and_leaves_at_the_third_refusal(replicas):
    node = Node(endpoints(replicas), "web", "a", interval=600).start(wait=30)
    try:
        refuse(replicas, None)
        replicas[0].refusal = OVERLOADED
        node.push_now(timeout=30)
        assert [len(times([replica], PUBLISH)) for replica in replicas] == [3, 1]
        assert all(later - earlier >= 1 for earlier, later in itertools.pairwise(times(replicas, PUBLISH)))
    finally:
        node.stop()


def test_node_backs_off_across_calls_and_its_stream_follows_the_recovery(replicas, monkeypatch):
    monkeypatch.setattr("unum_client._node.lease.RETRY_FOR_S", 1.5)
    node = Node(endpoints(replicas), "web", "a", interval=1).setting("level", Setting("info")).start(wait=30)
    try:
        refuse(replicas, LEADERLESS)
        until(lambda: node.status().error)
        refuse(replicas, LEADERLESS)
        until(lambda: len(times(replicas[:1], PUBLISH)) >= 3)
        # The calls after the first continue its backoff.
        assert all(later - earlier >= 0.5 for earlier, later in itertools.pairwise(times(replicas[:1], PUBLISH)))
        replicas[1].refusal = None
        until(lambda: node.status().is_publishing and times(replicas[1:], WATCH))
    finally:
        node.stop()
