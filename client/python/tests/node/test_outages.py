"""A node while its replicas are killed and frozen. The harness bootstraps them, and these tests run them."""

import gc
import itertools
import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from replicas import Replicas
from support import FULL, PACKAGE, logged, python, select, statuses, until

from unum_client import Client, OperationalError, Setting
from unum_client._node.tables import Snapshot


@pytest.fixture(scope="module")
def cluster():
    replicas = Replicas(json.loads(os.environ["TEST_REPLICAS"]))
    yield replicas
    replicas.kill()


@pytest.fixture
def replicas(cluster):
    cluster.start()
    return cluster


@pytest.fixture
def endpoint(replicas):
    return replicas.endpoints


@pytest.fixture
def certs():
    return None


def test_leader_kills_fail_no_push_or_read(replicas):
    example = (PACKAGE / "examples/failover.py").read_text()
    example = example.replace("127.0.0.1:7401,127.0.0.1:7411,127.0.0.1:7421", replicas.leader_first()[1])
    with python("-c", example) as program:
        for _ in range(3 if FULL else 1):
            assert program.stdout.readline()
            leader, _ = replicas.leader_first()
            replicas.kill(leader)
            client = Client(replicas.endpoints)
            [(ticks,)] = select(client, "SELECT ticks FROM cluster_ticks")
            while int(program.stdout.readline().split()[0]) < ticks + 3:
                pass
            replicas.start()


def test_outage_logs_one_line_at_its_start_and_one_at_its_end(replicas, client, new_node, name, prelude, caplog):
    counter, level = itertools.count(), Setting("info")
    node = new_node(interval=0.2).table(name, lambda: [{"n": next(counter)}]).setting("level", level).start(wait=30)
    # This worker ends during the outage, so it cannot remove its node, and it has no successor.
    with python("-c", prelude + "new_node('w', workers=True).start(wait=30)\nprint()\nsys.stdin.read()") as worker:
        worker.stdout.readline()
        sibling = new_node("w", workers=True, interval=0.2).start(wait=30)
        replicas.kill()
        worker.stdin.close()
        assert worker.wait(30) == 0
    late = new_node("late", interval=0.2).start(wait=30)
    # A push that was under way retries for several seconds before it reports the outage.
    until(lambda: all(one.status().error for one in (node, late, sibling)))
    with pytest.raises(OperationalError, match="was not committed within .*: cannot connect"):
        node.push_now(timeout=60 if FULL else 1)
    missed = next(counter)

    replicas.start()
    until(lambda: select(client, f"SELECT n FROM cluster_{name} WHERE n > ?", missed))
    until(lambda: statuses(client, name) == dict.fromkeys(["a", "late", "w-1"], "up"))
    client.query(f"SET CONFIG {name} level = 'debug' WAIT")
    assert level.get() == "debug"
    until(lambda: all(one.status().is_publishing for one in (node, late, sibling)))
    for node_id in "a", "late", "w-1":
        lines = [line.split(": ")[1] for line in logged(caplog, name) if line.startswith(f"node {name}/{node_id}:")]
        assert lines == ["cannot push; retrying in the background", "pushes succeed again"]
    assert not select(client, "SELECT message FROM cluster_agents WHERE node_type = ?", name)


def test_lost_quorum_changes_no_value(replicas, client, new_node, name):
    leader, endpoints = replicas.leader_first()
    seen = []
    node = new_node(endpoints=endpoints.split(",")[0], interval=1)
    node.setting("level", Setting("info", on_change=seen.append)).start(wait=30)
    client.query(f"SET CONFIG {name} level = 'debug' WAIT")
    replicas.kill(*replicas.described.keys() - {leader})
    until(lambda: node.status().error)
    replicas.start()
    client.query(f"SET CONFIG {name} level = 'warn'")
    until(lambda: "warn" in seen)
    assert seen == ["debug", "warn"]


def test_outage_does_not_grow_memory(replicas, new_node, name):
    collected = threading.Semaphore(0)

    def provider():
        collected.release()
        return [{"n": n, "at": time.time()} for n in range(1000)]

    def held_after(rounds):
        for _ in range(rounds):
            assert collected.acquire(timeout=30)
        gc.collect()
        return sum(type(one) is Snapshot for one in gc.get_objects()), threading.active_count()

    new_node(interval=0.1).table(name, provider).start(wait=30)
    replicas.kill()
    _, threads = held_after(3)
    snapshots, threads_later = held_after(10)
    # A node has two tables. It may hold the rows that it is sending, and those of its last error.
    assert snapshots <= 4 and threads_later <= threads


@pytest.mark.parametrize("ending", ["node.stop()\nos._exit(0)", ""], ids=["stop", "exit"])
def test_frozen_cluster_delays_the_exit_only_by_the_stop_timeout(replicas, prelude, ending):
    # With these limits, only the stop timeout can end the program before the test gives up.
    program = f"""
from unum_client._node import lease
lease.ATTEMPT_TIMEOUT_S = 3600
node = new_node(interval=0.1, stop_timeout=1).setting("level", Setting("info")).start(wait=30)
print(node.status().is_publishing)
sys.stdin.read()
{ending}
"""
    with python("-c", prelude + program) as process:
        assert process.stdout.readline() == "True\n"
        replicas.freeze()
        process.stdin.close()
        assert process.wait(10) == 0


@pytest.mark.parametrize("fault", ["freeze", "kill"])
def test_failed_last_push_is_logged_once_and_within_the_stop_timeout(replicas, new_node, name, caplog, fault):
    node = new_node(stop_timeout=1).table(name, lambda: [{"total": 1}], counters=["total"]).start(wait=30)
    getattr(replicas, fault)()
    began = time.monotonic()
    node.stop()
    assert time.monotonic() - began < 1.5
    assert sum("the counts since the previous push are lost" in line for line in logged(caplog, name)) == 1


@pytest.mark.parametrize("is_pushing", [False, True])
def test_last_push_leaves_a_frozen_replica(replicas, new_node, name, caplog, is_pushing):
    *others, follower = replicas.leader_first()[1].split(",")
    client, row = Client(others), {"total": 1}
    node = new_node(endpoints=[follower, *others], stop_timeout=3).table(name, lambda: [row], counters=["total"])
    node.start(wait=30)
    replicas.freeze(next(number for number, replica in replicas.described.items() if replica["http"] == follower))
    if is_pushing:
        with pytest.raises(OperationalError, match="not committed"):
            node.push_now(timeout=0.2)
    row["total"] = 2
    node.stop()
    assert logged(caplog, name) == []
    assert select(client, f"SELECT total FROM last_known.{name}") == [(2,)]
    assert select(client, "SELECT status FROM publishers WHERE node_type = ?", name) == [("released",)]


def test_release_outlasts_a_lost_quorum(replicas, new_node, name, caplog):
    leader, endpoints = replicas.leader_first()
    node = new_node(endpoints=endpoints, remove_on_stop=True, stop_timeout=30).start(wait=30)
    replicas.kill(leader, min(replicas.described.keys() - {leader}))
    with ThreadPoolExecutor() as executor:
        stopped = executor.submit(node.stop)
        # Longer than the remaining replica holds a call while it waits for a leader.
        wait([stopped], timeout=8)
        replicas.start()
    assert logged(caplog, name) == []
    assert statuses(Client(replicas.endpoints), name) == {}


def test_release_outlasts_a_restart_of_all_replicas(replicas, client, new_node, name):
    node = new_node(remove_on_stop=True, stop_timeout=30).start(wait=30)
    replicas.kill()
    with ThreadPoolExecutor() as executor:
        executor.submit(node.stop)
        replicas.start()
    assert statuses(client, name) == {}


@pytest.mark.parametrize("fault", ["freeze", "kill"])
def test_stop_does_not_wait_for_a_cluster_that_fails_pushes(replicas, new_node, name, caplog, monkeypatch, fault):
    node = new_node(stop_timeout=30).start(wait=30)
    monkeypatch.setattr("unum_client._node.lease.ATTEMPT_TIMEOUT_S", 0.1)
    monkeypatch.setattr("unum_client._node.lease.RETRY_FOR_S", 0)
    getattr(replicas, fault)()
    with pytest.raises(OperationalError, match="not committed"):
        node.push_now(timeout=0)
    until(lambda: node.status().error)
    began = time.monotonic()
    node.stop()
    assert time.monotonic() - began < 5
    assert "stopping without releasing the lease" in logged(caplog, name)[-1]


def test_pushes_settings_and_release_leave_a_frozen_replica(replicas, new_node, name):
    _, endpoints = replicas.leader_first()
    *others, follower = endpoints.split(",")
    client, level = Client(others), Setting("info")
    node = new_node(endpoints=[follower, *others], interval=0.2).setting("level", level).start(wait=30)
    leaving = new_node("b", endpoints=[follower, *others], remove_on_stop=True, stop_timeout=4).start(wait=30)
    replicas.freeze(next(number for number, replica in replicas.described.items() if replica["http"] == follower))
    leaving.stop()
    assert "b" not in statuses(client, name)
    node.push_now(timeout=30)
    # The frozen replica's stream would time out only after 30 s.
    client.query(f"SET CONFIG {name} level = 'debug' WAIT")
    assert level.get() == "debug"
