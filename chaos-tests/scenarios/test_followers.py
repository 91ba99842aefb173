"""A follower has its query's current rows. After any failure it keeps the last ones, says why, and tries again."""

import random

import pytest

from .harness.cluster import Cluster
from .harness.driver import Drivers, SdkError
from .harness.following import SQL, follow, followed, follower_error, publish_values, until_current, values_of, wait
from .harness.specs import row, table
from .harness.waiting import reaches, until

# Shorter than the time between two progress messages.
PROMPT_S = 7


@pytest.mark.gate
def test_rows_arrive_in_the_order_of_the_query(cluster: Cluster, drivers: Drivers) -> None:
    generator = random.Random(1)
    publish_values(cluster, 0)
    node = drivers.start()
    follow(node, "SELECT route, requests FROM cluster_http WHERE route = ? AND requests > 0 ORDER BY errors DESC", "/")
    result = wait(node, "result")
    assert result["rows"] == []
    for _ in range(20):
        values = generator.choices(range(6), k=generator.randrange(1, 12))
        rows = [row("/", value, errors=-place) for place, value in enumerate(values)]
        revision = cluster.client().push("other/x", "http", [*rows, row("/ignored", 9)]).revision
        expected = [value for value in values if value]
        if values_of(result) != expected:
            result = wait(node, "change", timeout_s=PROMPT_S)
            assert values_of(result) == expected and result["is_current"] and result["revision"] >= revision


def test_node_reads_its_own_push_even_if_no_row_changes(drivers: Drivers) -> None:
    node = drivers.publish(tables=[table(row(requests=1)), table(name="unrelated")])
    follow(node)
    wait(node, "result")
    for turn in range(3):
        node.set_rows(row(requests=turn), table="unrelated")
        revision = node.call("push_now")
        result = wait(node, "revision", revision, PROMPT_S)
        assert values_of(result) == [1] and result["revision"] >= revision

    node.set_rows(row("/a", 2), row("/b", 3))
    revision = node.call("push_now")
    result = node.call("query", sql="SELECT * FROM cluster_http WHERE route = ?", parameters=["/b"])
    assert result["rows"] == [{"route": "/b", "requests": 3}] and result["revision"] >= revision


def test_empty_result_ends_a_wait_only_from_its_revision_on(cluster: Cluster, drivers: Drivers) -> None:
    revision = publish_values(cluster, 0)
    node = drivers.start()
    follow(node, "SELECT route, requests FROM cluster_http WHERE requests > 0")
    assert wait(node, "result")["rows"] == []
    with pytest.raises(SdkError):
        wait(node, "empty", revision + 10**6, 0.2)
    with pytest.raises(SdkError):
        wait(node, "empty", publish_values(cluster, 1), 0.5)
    assert wait(node, "empty", publish_values(cluster, 0), PROMPT_S)["rows"] == []


def test_follower_outlasts_a_missing_table_a_new_column_and_rows_that_do_not_fit(
    cluster: Cluster, drivers: Drivers
) -> None:
    node = drivers.start()
    follow(node, "SELECT * FROM cluster_http")
    assert "cluster_http" in until(lambda: follower_error(node))
    assert followed(node) is None
    publish_values(cluster, 1)
    until_current(node, [1])
    cluster.client().push("other/x", "http", [row(requests=2) | {"added": "x"}])
    until_current(node, [2])

    cluster.client().push("other/x", "http", [row() | {"requests": 2.5}])
    assert "requests" in until(lambda: follower_error(node))
    assert followed(node) == ([2], False)
    publish_values(cluster, 3)
    until_current(node, [3])
    assert follower_error(node) is None


def test_follower_outlasts_a_result_over_the_limit(cluster: Cluster, drivers: Drivers) -> None:
    publish_values(cluster, 1)
    node = drivers.start()
    follow(node)
    until_current(node, [1])
    publish_values(cluster, *range(10_001))
    assert "10000 rows" in until(lambda: follower_error(node))
    assert followed(node) == ([1], False)
    publish_values(cluster, 2)
    until_current(node, [2])


@pytest.mark.cluster(is_secure=True)
def test_follower_outlasts_a_kill_and_a_revoked_grant_until_it_is_closed(cluster: Cluster, drivers: Drivers) -> None:
    def sessions() -> set[int]:
        sql = "SELECT id FROM information_schema.processlist WHERE user = 'app' AND state = 'following'"
        return {session for (session,) in cluster.sql(sql)}

    publish_values(cluster, 1)
    for statement in "CREATE USER app", "GRANT PUSH AS TYPE web TO app", "GRANT SELECT ON *.* TO app":
        cluster.sql(statement)
    node = drivers.publish(certs=cluster.issue("user/app"))
    follow(node)
    until_current(node, [1])
    [killed] = sessions()
    cluster.sql(f"KILL {killed}")
    until(lambda: sessions() - {killed})
    until_current(node, [1])

    cluster.sql("REVOKE SELECT ON *.* FROM app")
    publish_values(cluster, 2)
    assert "app may not read" in until(lambda: follower_error(node))
    assert followed(node) == ([1], False)
    cluster.sql("GRANT SELECT ON *.* TO app")
    until_current(node, [2])
    node.call("unfollow")
    reaches(sessions, set())


@pytest.mark.cluster(size=3)
def test_follower_outlasts_a_failover_and_a_lost_quorum(cluster: Cluster, drivers: Drivers) -> None:
    publish_values(cluster, 1)
    node = drivers.start()
    follow(node)
    until_current(node, [1])
    own, others = cluster.serving("unum_live_followers", as_leader=True)
    cluster.kill(own)
    revision = publish_values(cluster, 2)
    until_current(node, [2])
    assert wait(node, "result")["revision"] >= revision

    # The follower's replica runs, but has no quorum.
    cluster.kill(min(others, key=lambda replica: cluster.metric("unum_live_followers", replica)))
    until(lambda: follower_error(node))
    assert followed(node) == ([2], False)
    cluster.resume()
    publish_values(cluster, 3)
    until_current(node, [3])


@pytest.mark.cluster(size=3)
def test_follower_that_starts_without_a_quorum_gets_rows_that_are_not_current(
    cluster: Cluster, drivers: Drivers
) -> None:
    publish_values(cluster, 7)
    assert cluster.sql(SQL, at=[3]) == [("/", 7)]
    cluster.kill(1)
    cluster.freeze(2)
    node = drivers.start()
    follow(node)
    stale = wait(node, "result")
    assert values_of(stale) == [7] and not stale["is_current"]
    cluster.resume()
    until_current(node, [7])
