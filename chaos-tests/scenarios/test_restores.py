"""A node moves to the cluster that replaces its own, where epochs, revisions and change IDs start again."""

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Drivers
from .harness.following import SQL, follow, until_current, values_of, wait
from .harness.specs import counter_table, row, setting, table
from .harness.waiting import reaches

ROWS = "SELECT requests, status FROM last_known.http"


def test_node_returns_to_the_settings_of_the_backup_and_publishes_again(cluster: Cluster, drivers: Drivers) -> None:
    settings = [setting("size", 1), setting("newer", 0)]
    node = drivers.publish(interval=OFTEN_S, tables=[table(row(requests=1))], settings=settings)
    cluster.sql("SET CONFIG web size = 2 WAIT")
    backup = cluster.back_up()
    node.set_rows(row(requests=2))
    cluster.sql("SET CONFIG web size = 3, newer = 1 WAIT")

    cluster.replace(backup)
    # These rows are unchanged for the node, but the backup lacks them.
    reaches(lambda: cluster.sql(ROWS), [(2, "up")])
    reaches(node.settings, {"size": 2, "newer": 0})
    cluster.sql("SET CONFIG web size = 4 WAIT")
    assert node.changes("size") == [2, 3, 2, 4]


def test_node_and_follower_move_to_a_cluster_with_lower_revisions(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[table()], settings=[setting("size", 1)])
    for requests in range(1, 61):
        node.set_rows(row(requests=requests))
        old_revision = node.call("push_now")
    cluster.sql("SET CONFIG web size = 2 WAIT")
    follow(node)
    until_current(node, [60])

    cluster.replace(backup=None)
    node.set_rows(row(requests=0))
    result = wait(node, "revision", node.push())
    assert values_of(result) == [0] and result["revision"] < old_revision
    assert values_of(node.call("query", sql=SQL, parameters=[])) == [0]
    reaches(node.settings, {"size": 1})
    cluster.sql("SET CONFIG web size = 3 WAIT")

    cluster.await_presence()
    node.kill()
    reaches(cluster.statuses, {"a": "stale"})


@pytest.mark.parametrize("is_restored", [False, True], ids=["empty", "restored"])
def test_last_push_reaches_the_new_cluster(cluster: Cluster, drivers: Drivers, is_restored: bool) -> None:
    node = drivers.publish(tables=[counter_table(row(requests=1))])
    cluster.replace(cluster.back_up() if is_restored else None)
    node.set_rows(row(requests=5))
    node.stop()
    assert cluster.sql(ROWS) == [(5, "stopped")]
