"""The totals of declared counters, and the last push, on a real replica."""

import subprocess
import threading
import time
from typing import NamedTuple

import pytest
from support import logged, python, sample, select, statuses, total, until

from unum_client import Setting

LOST = "the last push failed, so the counts since the previous push are lost"


class Http(NamedTuple):
    code: int
    total: int


@pytest.fixture
def counting(new_node, name):
    """Creates a node that publishes `counts`, a dict from code to total."""

    def create(counts, node_id="a", **options):
        def rows() -> list[Http]:
            return [Http(*item) for item in counts.items()]

        return new_node(node_id, **options).table(name, rows, key=["code"], counters=["total"])

    return create


def lease_statuses(client, name):
    return select(client, "SELECT status FROM publishers WHERE node_type = ?", name)


def test_restarted_node_starts_at_zero(client, name, counting):
    first = counting({200: 100}).start(wait=30)
    since = sample(client)
    first.stop()
    counting({200: 130}).start(wait=30)
    assert total(client, name, name, since) == (130, False)


def test_counters_without_a_key_are_one_series(client, name, new_node):
    since, row = sample(client), {"total": 3}
    with new_node().table(name, lambda: [row], counters=["total"]).start(wait=30):
        row["total"] = 5
    assert total(client, name, name, since) == (5, False)


@pytest.mark.parametrize("remove_on_stop", [False, True])
def test_node_that_is_started_again_continues_its_counters(client, name, counting, remove_on_stop):
    since, counts = sample(client), {200: 0}
    node = counting(counts, remove_on_stop=remove_on_stop)
    for number in range(4):
        with node.start(wait=30):
            counts[200] += 10
        if number == 1:
            sample(client)
    counted, is_lower_bound = total(client, name, name, since)
    # A process that returns after its node's removal is counted only from the next sample on.
    assert is_lower_bound == remove_on_stop
    assert 10 <= counted <= 40 if is_lower_bound else counted == 40


@pytest.mark.parametrize("start", ["node.start(wait=30)", "node.start()"], ids=["pushed", "short-lived"])
@pytest.mark.parametrize("ending", ["node.stop()\nos._exit(0)", "with node: pass\nos._exit(0)", ""])
def test_clean_end_loses_no_count(client, name, prelude, start, ending):
    program = f"""
row = {{"total": 0}}
node = new_node(interval=600, workers=True).table({name!r}, lambda: [row], counters=["total"])
{start}
row["total"] = 7
{ending}
"""
    since = sample(client)
    with python("-c", prelude + program, stderr=subprocess.PIPE) as process:
        assert process.communicate(timeout=30) == ("", "") and process.returncode == 0
    assert statuses(client, name) == {}
    assert total(client, name, name, since) == (7, False)


def test_last_push_registers_and_needs_no_new_thread_or_settings(client, name, new_node, prelude):
    with new_node("other").setting("level", Setting("info")).start(wait=30):
        client.query(f"SET CONFIG {name} level = 'debug' WAIT")
    program = f"""
from unum_client._node.publisher import Publisher

def refuse(_):
    raise RuntimeError("can't create new thread at interpreter shutdown")

# As if the program ended before the publisher's thread got to run.
Publisher._run = lambda _: None
node = new_node().table({name!r}, lambda: [{{"total": 7}}], counters=["total"])
node.setting("level", Setting("info", on_change=print)).start()
threading.Thread.start = refuse
"""
    with python("-c", prelude + program, stderr=subprocess.PIPE) as process:
        assert process.communicate(timeout=30) == ("", "")
    assert select(client, f"SELECT total FROM last_known.{name}") == [(7,)]
    declared = "SELECT is_first, is_last FROM last_known.table_declarations WHERE node_type = ?"
    assert select(client, declared, name) == [(True, True)]
    ip = "SELECT ip FROM last_known.node_info WHERE node_type = ? AND node_id = 'a'"
    assert select(client, ip, name) == [("127.0.0.1",)]
    assert lease_statuses(client, name) == [("released",)] * 2


def test_provider_that_is_busy_at_the_stop_is_called_again(client, name, new_node):
    counts, is_reading, may_return = [1], threading.Event(), threading.Event()

    def rows():
        row = {"total": counts[0]}
        is_reading.set()
        may_return.wait(30)
        return [row]

    node = new_node().table(name, rows, counters=["total"]).start()
    assert is_reading.wait(30)
    counts[0] = 2
    # After the quarter of the stop timeout in which the push in progress may finish.
    threading.Timer(3, may_return.set).start()
    node.stop()
    assert select(client, f"SELECT total FROM last_known.{name}") == [(2,)]


def test_provider_that_fails_at_the_stop_gives_a_lower_bound(client, name, new_node, caplog):
    since, rows = sample(client), [{"total": 3}]
    with new_node(workers=True).table(name, lambda: [rows[0]], counters=["total"]).start(wait=30):
        rows.clear()
    assert logged(caplog, name) == [f"node {name}/a-0: {LOST}: table {name}: IndexError: list index out of range"]
    assert total(client, name, name, since) == (3, True)


@pytest.mark.parametrize("has_counters", [False, True])
def test_hung_provider_costs_only_its_own_counts(client, name, counting, caplog, has_counters):
    counts, may_return = {200: 1}, threading.Event()

    def hang():
        may_return.wait(60)
        return []

    node = counting(counts, stop_timeout=2).table(f"{name}_hung", hang, counters=["total"] if has_counters else None)
    node.start(wait=30)
    counts[200] = 5
    caplog.clear()
    began = time.monotonic()
    node.stop()
    assert time.monotonic() - began < 2
    may_return.set()
    assert select(client, f"SELECT total FROM last_known.{name}") == [(5,)]
    assert lease_statuses(client, name) == [("released",)]
    warnings = [line.partition(" within")[0] for line in logged(caplog, name)]
    assert warnings == [f"node {name}/a: {LOST}: table {name}_hung: the provider has not returned"] * has_counters


def test_last_push_does_not_displace_another_publisher(client, name, counting, caplog):
    counting({200: 1}).start(wait=30)
    second = counting({200: 2}, stop_timeout=1).start(wait=30)
    second.stop()
    second.stop()
    assert sum(LOST in line for line in logged(caplog, name)) == 1
    assert select(client, f"SELECT total, status FROM cluster_{name}") == [(1, "up")]


def test_stop_leaves_no_thread(counting):
    before = set(threading.enumerate())
    counting({200: 1}).start(wait=30).stop()
    until(lambda: set(threading.enumerate()) <= before)
