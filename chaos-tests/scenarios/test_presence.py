"""The cluster notices a crash before the TTL ends, and takes nothing else for one. Here the TTL is three hours."""

import signal

import pytest

from .harness.cluster import Cluster
from .harness.driver import Drivers
from .harness.relay import relay_to
from .harness.specs import row, table
from .harness.waiting import reaches, stays, until

STATUS = "SELECT status, status_since FROM nodes WHERE node_type = 'web'"
# Three times as long as the cluster waits for a new stream.
NOTICE_S = 1.5


def streams(cluster: Cluster) -> float:
    return sum(cluster.metric("unum_presence_streams", replica) for replica in cluster.processes)


@pytest.mark.gate
def test_killed_process_turns_stale_and_its_successor_resumes(cluster: Cluster, drivers: Drivers) -> None:
    crashing = drivers.publish()
    cluster.await_presence()
    crashing.kill()
    reaches(cluster.statuses, {"a": "stale"})

    drivers.publish(tables=[table(row())])
    assert cluster.sql("SELECT status FROM cluster_http") == [("up",)]
    assert cluster.sql("SELECT message FROM cluster_agents WHERE node_type = 'web'") == []


def test_waiting_successor_takes_over_from_a_killed_process(cluster: Cluster, drivers: Drivers) -> None:
    crashing = drivers.publish()
    cluster.await_presence()
    successor = drivers.start(tables=[table(row())])
    until(lambda: successor.status("error"))
    crashing.kill()
    reaches(lambda: cluster.sql("SELECT status FROM cluster_http"), [("up",)])
    reaches(lambda: streams(cluster), 1)


def test_stop_closes_the_stream_and_is_no_crash(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish()
    reaches(lambda: streams(cluster), 1)
    node.call("stop")
    reaches(lambda: streams(cluster), 0)
    stays(cluster.statuses, {"a": "stopped"}, NOTICE_S)


def test_node_behind_a_proxy_keeps_its_connections_and_their_loss_is_no_crash(
    cluster: Cluster, drivers: Drivers
) -> None:
    with relay_to(drivers.endpoints()[0]) as relay:
        node = drivers.publish(endpoints=[relay.address])
        before = cluster.sql(STATUS)
        for _ in range(10):
            node.call("push_now")
            stays(lambda: streams(cluster), 0, 0.05)
        # One for the pushes, and one for the stream that the replica has declined to watch.
        assert len(relay.arrivals) <= 2

        relay.target = None
        stays(lambda: cluster.sql(STATUS), before, NOTICE_S)


@pytest.mark.cluster(size=3)
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM], ids=["kill", "restart"])
def test_node_stays_up_when_its_replica_ends_and_is_watched_at_the_next(
    cluster: Cluster, drivers: Drivers, how: signal.Signals
) -> None:
    node = drivers.publish()
    own, _ = cluster.serving(as_leader=False)
    before = cluster.sql(STATUS)

    cluster.processes[own].send_signal(how)
    cluster.processes[own].wait()
    cluster.kill(own)
    stays(lambda: cluster.sql(STATUS), before, NOTICE_S)
    # Otherwise all of a replica's nodes would arrive at the others at once.
    assert streams(cluster) == 0

    node.push()
    reaches(lambda: streams(cluster), 1)
    assert cluster.sql(STATUS) == before
    node.kill()
    reaches(cluster.statuses, {"a": "stale"})
