"""A node while its replicas are killed and frozen."""

import time

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Drivers, SdkError
from .harness.specs import counter_table, row, setting, table
from .harness.waiting import reaches, until

FAILURE = "cannot push; retrying in the background"
RECOVERY = "pushes succeed again"
REQUESTS = "SELECT requests FROM last_known.http"


def test_outage_is_in_the_status_and_logged_at_its_start_and_its_end(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, tables=[table(row(requests=1))], settings=[setting("size", 1)])
    cluster.sql("SET CONFIG web size = 2 WAIT")
    cluster.kill()
    late = drivers.start("late", interval=OFTEN_S)
    until(lambda: node.status("error") and late.status("error"))
    with pytest.raises(SdkError):
        node.call("push_now")
    assert not node.status("is_publishing") and node.settings() == {"size": 2}
    node.set_rows(row(requests=2))

    cluster.resume()
    reaches(lambda: cluster.sql(REQUESTS), [(2,)])
    cluster.sql("SET CONFIG web size = 3 WAIT")
    assert node.changes("size") == [2, 3]
    reaches(lambda: [node.log().count(RECOVERY), late.log().count(RECOVERY)], [1, 1])
    for driver in node, late:
        assert driver.log().count(FAILURE) == 1 and driver.status("is_publishing")


@pytest.mark.cluster(size=3)
def test_pushes_and_settings_outlast_each_leader(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, tables=[table()], settings=[setting("size", 0)])
    for turn in 1, 2:
        own, _ = cluster.serving(as_leader=True)
        cluster.kill(own)
        node.set_rows(row(requests=turn))
        reaches(lambda: cluster.sql(REQUESTS), [(turn,)])
        cluster.sql(f"SET CONFIG web size = {turn} WAIT 30s")
        cluster.resume()
    assert node.changes("size") == [1, 2]


@pytest.mark.cluster(size=3)
def test_pushes_and_settings_leave_a_frozen_replica(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, tables=[table()], settings=[setting("size", 1)])
    cluster.sql("SET CONFIG web size = 2 WAIT")
    own, others = cluster.serving(as_leader=False)
    cluster.freeze(own)
    node.set_rows(row(requests=1))
    reaches(lambda: cluster.sql(REQUESTS, at=others), [(1,)])
    # The frozen replica's stream would time out only after 30 seconds.
    cluster.sql("SET CONFIG web size = 3 WAIT 15s", at=others)
    assert node.settings() == {"size": 3}


@pytest.mark.cluster(size=3)
@pytest.mark.parametrize("fault", ["killed leader", "frozen follower"])
def test_last_push_and_release_reach_another_replica(cluster: Cluster, drivers: Drivers, fault: str) -> None:
    node = drivers.publish(tables=[counter_table(row(requests=1))])
    own, others = cluster.serving(as_leader=fault == "killed leader")
    if fault == "killed leader":
        cluster.kill(own)
    else:
        cluster.freeze(own)
    node.set_rows(row(requests=2))
    node.stop()
    assert cluster.sql("SELECT requests, status FROM last_known.http", at=others) == [(2, "stopped")]


def test_frozen_cluster_and_hung_provider_delay_the_exit_only_by_the_stop_timeout(
    cluster: Cluster, drivers: Drivers
) -> None:
    node = drivers.publish(interval=OFTEN_S, stop_timeout=1, tables=[counter_table(row())])
    node.set_behavior("http", "hang")
    until(lambda: node.status("table_errors"))
    cluster.freeze()
    began = time.monotonic()
    node.stop()
    # The margin is for a busy machine.
    assert time.monotonic() - began < 3
    assert node.log().count("the last push failed") == node.log().count("stopping without releasing the lease") == 1


def test_stop_does_not_wait_for_a_cluster_that_already_fails_pushes(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, stop_timeout=30)
    cluster.kill()
    until(lambda: node.status("error"))
    began = time.monotonic()
    node.stop()
    assert time.monotonic() - began < 15
    assert "stopping without releasing the lease" in node.log()
