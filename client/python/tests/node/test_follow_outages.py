"""Followers while their replicas are killed, frozen and replaced. The harness bootstraps the replicas."""

import json
import os
import shutil
import time

import pytest
from replicas import Replicas
from support import FULL, until

from unum_client import Client, Node, OtherClusterError

SQL = "SELECT n FROM cluster_followed"


def running(variable):
    replicas = Replicas(json.loads(os.environ[variable]))
    try:
        replicas.start()
        yield replicas
    finally:
        replicas.kill()


@pytest.fixture
def replicas():
    yield from running("TEST_REPLICAS")


@pytest.fixture
def single():
    yield from running("TEST_SINGLE")


def until_current(followers, n):
    def is_current(result):
        return result and result.is_current and result.rows == ({"n": n},)

    until(lambda: all(is_current(follower.get()) for follower in followers), timeout_s=60)


def test_followers_survive_failovers_and_outages(replicas):
    def change(n):
        ack = client.push("app/a", "followed", [{"n": n}])
        until_current(followers, n)
        assert all(follower.get().revision >= ack.revision for follower in followers)

    client = Client(replicas.endpoints, timeout=3, retry_for=60)
    followers = [client.follow(SQL) for _ in range(20)]
    change(1)
    replicas.freeze(replicas.leader_first()[0])
    change(2)
    replicas.start()
    replicas.kill(replicas.leader_first()[0])
    change(3)

    # The last replica runs, but has no quorum.
    replicas.kill(min(replicas.processes))
    until(lambda: all(follower.error for follower in followers))
    replicas.kill()
    late = client.follow(SQL)
    until(lambda: late.error)
    time.sleep(70 if FULL else 0)
    assert late.get() is None
    assert all(follower.get().rows == ({"n": 3},) and not follower.get().is_current for follower in followers)
    replicas.start()
    until_current([*followers, late], 3)
    change(4)


def test_follower_that_starts_without_a_quorum_gets_a_stale_result(replicas):
    revision = Client(replicas.endpoints).push("app/a", "followed", [{"n": 5}]).revision
    for endpoint in replicas.endpoints.split(","):
        assert Client(endpoint).query(SQL).revision >= revision
    replicas.kill(1)
    replicas.freeze(2)

    began = time.monotonic()
    followers = [Client(replicas.endpoints).follow(SQL), Node(replicas.endpoints, "app", "b").follow(SQL)]
    for follower in followers:
        stale = follower.wait_for_result(10)
        assert stale.rows == ({"n": 5},) and stale.error and not stale.is_current
    assert time.monotonic() - began >= 3

    replicas.start()
    until_current(followers, 5)


def test_followers_move_to_a_cluster_that_replaces_theirs(single):
    row = {"n": 1}
    with Node(single.endpoints, "app", "a", interval=600).table("followed", lambda: [row]) as node:
        # Only a push that changes something takes a revision.
        for n in range(200, 0, -1):
            row["n"] = n
            old_revision = node.push_now()
        querying = Node(single.endpoints, "app", "b")
        querying.query(SQL)
        of_running = node.follow(SQL)
        of_stopped = Node(single.endpoints, "app", "c").follow(SQL)
        client = Client(single.endpoints)
        of_client = client.follow(SQL)
        until_current([of_running, of_stopped, of_client], 1)
        single.kill()
        shutil.rmtree(single.described[1]["directory"])
        single.start()
        row["n"] = 2
        result = of_running.wait_for_revision(node.push_now(timeout=30), 30)
        assert result.rows == (row,) and result.revision < old_revision
        assert node.query(SQL).rows == querying.query(SQL).rows == [row]
        until_current([of_stopped, of_client], 2)
        with pytest.raises(OtherClusterError):
            client.query(SQL)
