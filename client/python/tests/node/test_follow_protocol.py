"""Followers, watches, WAIT and urgent pushes against scripted replicas."""

import difflib
import gc
import math
import random
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import FrozenInstanceError, dataclass

import pytest
from scripted import Call, Replicas
from support import WAIT_TIMEOUT_S, until

from unum_client import Client, DataError, InterfaceError, Node, OperationalError, OtherClusterError, ProgrammingError
from unum_client._follow import events, result, retries, stream, subscription

pytestmark = pytest.mark.filterwarnings("error")

SQL = "SELECT n FROM cluster_t"
EMPTY_RESULT = {"columns": [], "rows": [], "revision": 1, "replica": 1, "warnings": []}


@dataclass(frozen=True)
class Item:
    n: int

    def __post_init__(self):
        if self.n < 0:
            sys.exit("negative")


@pytest.fixture
def replicas(monkeypatch):
    monkeypatch.setattr(retries, "FIRST_PAUSE_MAX_S", 0.01)
    # Only the test of silence may depend on this timeout.
    monkeypatch.setattr(stream, "SILENCE_TIMEOUT_S", 600)
    monkeypatch.setattr(subscription, "STALE_AFTER_S", 600)
    with ExitStack() as stack:
        yield Replicas(stack)


@pytest.fixture
def follower(replicas):
    with Client(replicas.endpoints).follow(SQL, row=Item) as follower:
        yield follower


@pytest.fixture
def pool():
    with ThreadPoolExecutor(8) as pool:
        yield pool


def values_at(follower, revision):
    until(lambda: follower.get() and follower.get().revision == revision, pause_s=0.001)
    return [item.n for item in follower.get().rows]


def test_no_result_differs_from_an_empty_one(replicas, follower):
    call = replicas.next()
    assert (follower.get(), follower.error, follower.wait_for_result(0.01)) == (None, None, None)
    diagnostic = {"code": "node_stale", "level": "warning", "message": "a node is down"}
    call.snapshot(1, [], warnings=["a node is down"], diagnostics=[diagnostic])
    empty = follower.wait_for_result(WAIT_TIMEOUT_S)
    assert empty and empty.rows == () and empty.is_current
    assert (empty.nodes_up, empty.nodes_total, empty.diagnostics[0].message) == (1, 2, "a node is down")
    with pytest.raises(FrozenInstanceError):
        empty.rows = ()


def test_random_changes_keep_the_order(replicas, follower):
    rng = random.Random(1)
    old = []
    call = replicas.next().snapshot(0, old)
    for revision in range(1, 300):
        new = rng.choices(range(5), k=rng.randrange(10))
        edits = [edit[1:] for edit in difflib.SequenceMatcher(None, old, new).get_opcodes() if edit[0] != "equal"]
        changes = [(-1, index, old[index]) for start, end, _, _ in edits for index in range(start, end)]
        changes += [(1, index, new[index]) for _, _, start, end in edits for index in range(start, end)]
        call.event("changes", revision, len(new), changes)
        assert values_at(follower, revision) == new
        old = new


def test_only_other_rows_are_a_change(replicas, follower):
    call = replicas.next().snapshot(1, [1, 2], age_ms=16_000)
    first = follower.wait_for_result(WAIT_TIMEOUT_S)
    assert first.age >= 16 and not first.is_current
    call.write(b": comment\n\nevent: later\ndata: ?\n\n")
    call.event("progress", 2, 2).event("changes", 3, 2).snapshot(4, [1, 2])
    assert values_at(follower, 4) == [1, 2] and follower.get().is_current
    assert follower.wait_for_change(first, 0) is None
    call.snapshot(5, [2, 1])
    assert follower.wait_for_change(first, WAIT_TIMEOUT_S).revision == 5


@pytest.mark.parametrize(
    "fail",
    [
        Call.end,
        lambda call: call.write(b'event: changes\nid: at-6\ndata: {"rev').end(),
        lambda call: call.write(b'event: error\ndata: {"status": 409, "code": 1317, "detail": "killed"}\n\n'),
        lambda call: call.snapshot(4, [9]),
    ],
    ids=["ended", "truncated", "killed", "older"],
)
def test_failed_stream_resumes_on_the_next_replica(replicas, follower, fail):
    first = replicas.next().snapshot(5, [1])
    fail(first)
    second = replicas.next()
    assert second.server is not first.server and second.headers["Last-Event-ID"] == "at-5"
    assert values_at(follower, 5) == [1] and not follower.get().is_current
    second.event("changes", 6, 2, [(1, 0, 2)])
    assert values_at(follower, 6) == [2, 1] and follower.get().is_current


def test_silent_stream_is_replaced(replicas, follower, monkeypatch):
    monkeypatch.setattr(stream, "SILENCE_TIMEOUT_S", 0.5)
    assert replicas.next().snapshot(1, [1]).closed.wait(8)
    assert replicas.next()


def test_every_refusal_is_retried_and_the_problem_is_logged_once(replicas, follower, caplog):
    call = replicas.next()
    for status in 400, 401, 403, 404, 429, 500, 503:
        call.refuse(status)
        call = replicas.next()
        assert follower.get() is None
        assert follower.error.status == status
    call.snapshot(1, [1])
    assert values_at(follower, 1) == [1] and follower.error is None
    assert len(caplog.records) == 1


def test_pauses_grow_from_half_a_second_to_five():
    failures = retries.Retries(3)
    pauses = [failures.record(OperationalError()).pause_s for _ in range(2000)]
    assert 0 < pauses[0] < 0.5
    assert 2.5 <= min(pauses[5:]) < 3 and 4.5 < max(pauses) <= 5


@pytest.mark.parametrize(
    "send",
    [
        lambda call: call.event("changes", 2, 2, [(1, 10**12, 1)]),
        lambda call: call.event("changes", 2, 0, [(-1, -1, 1)]),
        lambda call: call.event("changes", 2, 3, [(1, 1, 1), (1, 1, 1)]),
        lambda call: call.event("changes", 2, 2, [(10**12, 0, 1)]),
        lambda call: call.event("progress", 2, 7),
        lambda call: call.event("progress", "2", 1),
        lambda call: call.write(b"event: changes\ndata: []\nid: 2\n\n"),
        lambda call: call.write(b"x" * 2000),
        lambda call: call.write(b"data: x\n" * 200),
        lambda call: call.snapshot(2, [1, 2, 3, 4]),
        lambda call: call.event("changes", 2, 2, [(1, 0, "1" * 100)]),
    ],
)
def test_malformed_or_oversized_event_leads_to_a_new_snapshot(replicas, follower, monkeypatch, send):
    monkeypatch.setattr(events, "EVENT_BYTES_MAX", 1000)
    monkeypatch.setattr(result, "ROWS_MAX", 3)
    monkeypatch.setattr(result, "RESULT_CHARS_MAX", 100)
    send(replicas.next().snapshot(1, [1]))
    assert "Last-Event-ID" not in replicas.next().headers
    assert values_at(follower, 1) == [1] and follower.error


@pytest.mark.parametrize("value", [None, "text", -1])
def test_undecodable_row_keeps_the_previous_result(replicas, follower, value):
    call = replicas.next().snapshot(1, [1]).event("changes", 2, 3, [(1, 1, value), (1, 2, 3)])
    assert isinstance(until(lambda: follower.error), DataError)
    call.event("progress", 3, 3)
    assert follower.wait_for_revision(2, 0.1) is None and replicas.calls.empty()
    assert values_at(follower, 1) == [1] and not follower.get().is_current
    call.event("changes", 4, 2, [(-1, 1, value)])
    assert values_at(follower, 4) == [1, 3] and follower.get().is_current


def test_undecodable_results_do_not_accumulate(replicas, follower):
    call = replicas.next().snapshot(0, [None])
    for revision in range(100):
        call.event("progress", revision, 1)
    call.event("changes", 100, 1, [(-1, 0, None), (1, 0, "last")])
    until(lambda: "last" in str(follower.error))
    gc.collect()
    assert sum(type(one) is result.Position for one in gc.get_objects()) < 50


def test_waits_for_a_revision_share_a_new_stream_that_replaces_the_old(replicas, follower, pool):
    old = replicas.next().snapshot(1, [1])
    values_at(follower, 1)
    waits = [pool.submit(follower.wait_for_revision, 2, WAIT_TIMEOUT_S) for _ in range(8)]
    new = replicas.next()
    assert new.server is old.server and new.headers["Last-Event-ID"] == "at-1"
    assert not old.closed.wait(0.1)
    new.event("progress", 2, 1)
    assert all(wait.result().is_current for wait in waits)
    assert old.closed.wait(WAIT_TIMEOUT_S) and replicas.calls.empty()
    new.snapshot(3, [2]).end()
    assert replicas.next().headers["Last-Event-ID"] == "at-3"


@pytest.mark.parametrize("answer", [lambda call: call.refuse(429), lambda call: call.snapshot(2, [2])])
def test_refused_or_overtaken_new_stream_leaves_the_old(replicas, follower, answer):
    old = replicas.next().snapshot(1, [1])
    values_at(follower, 1)
    assert follower.wait_for_revision(2, 0) is None
    new = replicas.next()
    old.snapshot(3, [3])
    values_at(follower, 3)
    answer(new)
    assert new.closed.wait(WAIT_TIMEOUT_S)
    assert values_at(follower, 3) == [3] and follower.error is None
    old.snapshot(4, [4])
    assert values_at(follower, 4) == [4]


def test_followers_spread_over_the_endpoints_and_end_when_dropped(replicas):
    client = Client(replicas.endpoints)
    followers, calls = zip(*((client.follow(SQL), replicas.next()) for _ in range(30)), strict=True)
    assert len({call.server for call in calls}) == 2
    del followers
    until(lambda: all(call.closed.is_set() for call in calls))
    until(lambda: all(thread.name != "unum follow" for thread in threading.enumerate()))


def test_close_ends_the_stream_and_the_waits(replicas, follower, pool):
    call = replicas.next().snapshot(1, [1])
    wait = pool.submit(follower.wait_for_change, follower.wait_for_result(WAIT_TIMEOUT_S), math.inf)
    until(wait.running)
    follower.close()
    assert isinstance(wait.exception(WAIT_TIMEOUT_S), InterfaceError)
    assert call.closed.wait(WAIT_TIMEOUT_S)
    assert values_at(follower, 1) == [1] and not follower.get().is_current


def test_follower_moves_to_each_restored_cluster_without_its_client(replicas, pool):
    client = Client(replicas.endpoints)
    with client.follow(SQL, row=Item) as follower:
        call = replicas.next().snapshot(9, [1])
        for cluster, revision in ("2", 5), ("3", 2):
            call.end()
            for _ in replicas.endpoints:
                replicas.next(cluster).refuse(421)
            call = replicas.next(cluster)
            assert isinstance(follower.error, OtherClusterError)
            assert "Unum-Cluster" not in call.headers and "Last-Event-ID" not in call.headers
            call.snapshot(revision, [revision])
            assert values_at(follower, revision) == [revision] and follower.get().is_current

    query = pool.submit(client.query, SQL)
    call = replicas.next()
    assert call.headers["Unum-Cluster"] == "1"
    call.reply(EMPTY_RESULT)
    query.result()


def test_one_replica_of_another_cluster_does_not_move_a_follower(replicas, follower):
    replicas.next().snapshot(9, [1]).end()
    for _ in range(3):
        replicas.next(cluster="2").refuse(421)
        own = replicas.next()
        assert own.headers["Unum-Cluster"] == "1"
        own.snapshot(9, [1]).end()


@pytest.mark.parametrize(
    ("sql", "follow_status", "has_quorum", "is_read"),
    [(SQL, 503, False, True), (SQL, 503, True, False), (SQL, 429, False, False), ("DROP TABLE t", 503, False, False)],
    ids=["no quorum", "quorum", "refused", "write"],
)
def test_stale_read_needs_a_read_and_a_lost_quorum(replicas, monkeypatch, sql, follow_status, has_quorum, is_read):
    def answer(call):
        if call.body.get("consistency") == "stale":
            columns = [{"name": "n", "type": "BIGINT"}]
            call.reply(EMPTY_RESULT | {"columns": columns, "rows": [{"n": "7"}], "nodes_up": 1, "nodes_total": 1})
        elif has_quorum:
            call.reply(EMPTY_RESULT)
        else:
            call.refuse(503)

    monkeypatch.setattr(subscription, "STALE_AFTER_S", 0.5)
    replicas.automatic |= {"/v1/follow": lambda call: call.refuse(follow_status), "/v1/query": answer}
    with Client(replicas.endpoints).follow(sql, row=Item) as follower:
        stale = follower.wait_for_result(WAIT_TIMEOUT_S if is_read else 1.5)
    assert any("consistency" in call.body for call in replicas.answered) == is_read
    if is_read:
        assert (stale.rows, stale.age, stale.is_current) == ((Item(7),), math.inf, False)


def test_mistakes_are_reported_at_the_call(replicas, follower):
    client = Client(replicas.endpoints)
    with pytest.raises(ProgrammingError, match="row=Peer"):
        client.follow(SQL, Item)
    with pytest.raises(ProgrammingError, match="does not describe a row"):
        client.follow(SQL, row=int)
    with pytest.raises(InterfaceError, match="invalid timeout"):
        follower.wait_for_result(None)
    with pytest.raises(InterfaceError, match="invalid revision"):
        follower.wait_for_revision(None, 1)


@pytest.mark.parametrize("state", ["unanswered", "reading", "pausing"])
def test_watch_ends_when_another_thread_closes_it(replicas, pool, state):
    watch = Client(replicas.endpoints[0], timeout=20, retry_for=0 if state != "pausing" else 25).watch(SQL)
    batches = []
    reader = pool.submit(batches.extend, watch)
    call = replicas.next()
    if state == "reading":
        call.snapshot(1, [1])
        until(lambda: batches)
    elif state == "pausing":
        body = b'{"status": 429, "detail": "busy"}'
        call.start(429, {"Content-Type": "application/problem+json", "Content-Length": len(body), "Retry-After": 15})
        call.wfile.write(body)
        assert call.closed.wait(WAIT_TIMEOUT_S)
    watch.close()
    reader.result(10)
    assert call.closed.wait(WAIT_TIMEOUT_S) and replicas.calls.empty()


def test_watch_ends_when_a_signal_handler_closes_it(replicas, pool):
    watch = Client(replicas.endpoints, retry_for=0).watch(SQL)
    previous = signal.signal(signal.SIGUSR1, lambda *_: watch.close())
    try:
        pool.submit(lambda: replicas.next() and signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1))
        assert list(watch) == []
    finally:
        signal.signal(signal.SIGUSR1, previous)


@pytest.mark.parametrize("sql", ["ROLLBACK CHANGE 1 wait", "CREATE COLLECTOR c ON TYPE t AS 'SELECT 1' WAIT '1m'"])
def test_wait_lasts_until_its_replica_stops_responding(replicas, pool, sql):
    change = pool.submit(Client(replicas.endpoints, timeout=0.5).query, sql)
    first = replicas.next()
    deadline = time.monotonic() + 2
    while time.monotonic() < deadline:
        replicas.next().reply(EMPTY_RESULT)
    assert not first.closed.is_set()
    assert replicas.next().server is first.server
    second = replicas.next()
    assert second.server is not first.server
    assert second.headers["Idempotency-Key"] == first.headers["Idempotency-Key"]
    second.reply(EMPTY_RESULT)
    assert change.result().revision == 1


def test_only_push_now_is_urgent(replicas):
    replicas.automatic["/v1/ingest/presence"] = lambda call: call.refuse(503)
    accepted = {"feature_level": 5, "accepted": {"revision": 1, "refused": [], "notes": []}}
    with Node(replicas.endpoints, "app", "a", interval=0.1, stop_timeout=0) as node:
        replicas.next().reply({"epoch": 1})
        first = replicas.next()
        with pytest.raises(OperationalError, match="not committed"):
            node.push_now(timeout=0)
        first.reply(accepted)
        explicit = replicas.next()
        explicit.refuse(503)
        retry = replicas.next()
        retry.reply(accepted)
        periodic = replicas.next()
        periodic.reply(accepted)
    assert [call.headers["Unum-Urgent"] for call in (first, explicit, retry, periodic)] == [None, "1", "1", None]
