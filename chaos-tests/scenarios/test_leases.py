"""A node has one publisher at a time."""

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Drivers, SdkError
from .harness.specs import row, table
from .harness.waiting import reaches, stays, until

LEASE = "SELECT status FROM publishers WHERE node_type = 'web'"
EPOCH = "SELECT epoch FROM nodes WHERE node_type = 'web'"
ROWS = "SELECT route, status FROM cluster_http"


def test_stop_releases_the_lease_and_keeps_the_last_rows(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[table(row("/old"))])
    node.call("stop")
    assert cluster.sql(LEASE) == [("released",)]
    assert cluster.statuses() == {"a": "stopped"}
    assert cluster.sql(ROWS) == []
    assert cluster.sql("SELECT route, status FROM last_known.http") == [("/old", "stopped")]
    assert not node.status("is_publishing")
    with pytest.raises(SdkError):
        node.call("push_now")

    drivers.start(tables=[table(row("/new"))]).call("push_now")
    assert cluster.sql(ROWS) == [("/new", "up")]


def test_remove_on_stop_leaves_no_node(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(remove_on_stop=True).stop()
    assert cluster.statuses() == {}


def test_second_process_waits_for_the_lease_and_never_takes_it(cluster: Cluster, drivers: Drivers) -> None:
    holder = drivers.publish(tables=[table(row("/holder"))])
    epoch = cluster.sql(EPOCH)
    rival = drivers.start(tables=[table(row("/rival"))])
    until(lambda: rival.status("error"))
    stays(lambda: cluster.sql(EPOCH), epoch, 1.5)
    assert not rival.status("is_publishing")

    holder.stop()
    reaches(lambda: cluster.sql(ROWS), [("/rival", "up")])
    reaches(lambda: rival.status("error"), None)


def test_process_without_the_lease_releases_and_removes_nothing(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(tables=[table(row("/holder"))])
    rival = drivers.start(remove_on_stop=True)
    until(lambda: rival.status("error"))
    rival.stop()
    assert cluster.sql(ROWS) == [("/holder", "up")]


def test_paused_process_loses_the_lease_after_its_ttl_and_waits_for_it(cluster: Cluster, drivers: Drivers) -> None:
    paused = drivers.publish(interval=OFTEN_S, tables=[table(row("/paused"))])
    paused.freeze()
    successor = drivers.publish(tables=[table(row("/successor"))])
    paused.resume()
    until(lambda: paused.status("error"))
    stays(lambda: cluster.sql(ROWS), [("/successor", "up")], 1)

    successor.stop()
    reaches(lambda: cluster.sql(ROWS), [("/paused", "up")])


def test_removed_node_registers_again_and_sends_all_rows(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(interval=OFTEN_S, tables=[table(row())])
    [(old_epoch,)] = cluster.sql(EPOCH)
    cluster.sql("DROP NODE 'web/a'")
    reaches(lambda: cluster.sql(ROWS), [("/", "up")])
    [(new_epoch,)] = cluster.sql(EPOCH)
    assert new_epoch > old_epoch
