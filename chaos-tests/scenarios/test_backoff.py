"""A node spares a cluster that fails or is overloaded. The limits are upper ones, so a busy machine passes too."""

import time

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Driver, Drivers
from .harness.overload import overloaded
from .harness.relay import relay_to
from .harness.specs import table
from .harness.waiting import stays, until


def after_pushes(node: Driver, count: int) -> None:
    calls = node.calls()
    until(lambda: node.calls() >= calls + count)


def test_idle_node_pushes_once_per_interval(drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, tables=[table()])
    # The first two gaps are shorter.
    after_pushes(node, 2)
    began = time.monotonic()
    after_pushes(node, 10)
    assert time.monotonic() - began > 8 * OFTEN_S


def test_pauses_grow_with_the_outage(drivers: Drivers) -> None:
    with relay_to(None) as relay:
        node = drivers.start(endpoints=[relay.address])
        first = until(lambda: relay.arrivals)[0]
        stays(lambda: node.status("revision"), None, 6)
        offsets_s = [arrival - first for arrival in relay.arrivals]
        relay.target = drivers.endpoints()[0]
        until(lambda: node.status("is_publishing"))

    # A pause is at least half of the outage so far, so attempts can come at 2, 3 and 4.5 seconds. Two more may
    # precede the report of the outage: a last round, and a probe for a wrong port.
    assert len([offset for offset in offsets_s if 2 <= offset < 6]) <= 5, offsets_s
    # Pauses of at least 10, 20, 40, 80 and then 160 ms in the first second, and two attempts in the next.
    assert len([offset for offset in offsets_s if offset < 2]) <= 12, offsets_s


def test_no_pause_exceeds_the_interval(drivers: Drivers) -> None:
    with relay_to(None) as relay:
        drivers.start(endpoints=[relay.address], interval=OFTEN_S)
        # With pauses that keep growing, this would take hours.
        until(lambda: len(relay.arrivals) >= 35)


# The replica's own pushes would be refused too.
@pytest.mark.cluster(config="[limits]\nnode_pushes_per_second_max = 1\n[publish]\ninterval_ms = 60000\n")
def test_node_waits_as_long_as_a_replica_asks(cluster: Cluster, drivers: Drivers) -> None:
    def refusals() -> float:
        return cluster.metric("unum_pushes_refused_total")

    node = drivers.publish(interval=0.1)
    revisions: set[int] = set()

    def has_pushed_five_times() -> bool:
        revisions.add(node.status("revision"))
        return len(revisions) >= 5

    until(has_pushed_five_times)
    # At its own interval, the node would be refused nine times for each push.
    assert 1 <= refusals() <= 3 * len(revisions)


def test_node_follows_the_pace_unless_it_ignores_it(cluster: Cluster, drivers: Drivers) -> None:
    def pace() -> float:
        return cluster.metric("unum_pace")

    with overloaded(cluster):
        until(lambda: pace() >= 2, timeout_s=60)
    paced = drivers.publish("paced", interval=OFTEN_S, tables=[table()])
    ignoring = drivers.publish("ignoring", interval=OFTEN_S, tables=[table()], ignore_pace=True)

    before = paced.calls()
    after_pushes(ignoring, 20)
    # At a pace of 2, a gap is 1.5 to 2 intervals. The pace falls by only a few percent in this time.
    assert paced.calls() - before <= 16, f"the pace is {pace()}"
    assert cluster.statuses() == {"paced": "up", "ignoring": "up"}
