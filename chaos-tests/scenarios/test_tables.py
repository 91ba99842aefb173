"""What a push contains, and how a provider's failure affects only its table."""

import json

import pytest

from .harness.cluster import Cluster
from .harness.driver import OFTEN_S, Drivers
from .harness.specs import row, table
from .harness.waiting import reaches, until

ROWS = "SELECT requests, status FROM cluster_http"
PROBLEMS = "SELECT table_name, message FROM cluster_agents WHERE node_type = 'web'"


@pytest.mark.gate
def test_push_has_the_rows_and_describes_the_node(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(version="1.2", labels={"zone": "east"}, tables=[table()])
    node.set_rows(row("/é", 2**63 - 1, -1, 0.25))
    revision = node.call("push_now")
    assert cluster.sql("SELECT route, requests, errors, seconds FROM cluster_http") == [("/é", 2**63 - 1, -1, 0.25)]
    assert cluster.sql("SELECT revision FROM cluster_http") == [(revision,)]
    assert node.status("revision") == revision

    [(version, labels)] = cluster.sql("SELECT version, labels FROM nodes WHERE node_type = 'web'")
    assert version == "1.2" and json.loads(labels)["zone"] == "east"
    assert cluster.sql("SELECT process_memory > 0 FROM cluster_node_infos WHERE id = 'a'") == [(True,)]


def test_table_beyond_one_message_arrives_whole(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(tables=[table(*(row(f"/{number}", number) for number in range(25_000)))])
    assert cluster.sql("SELECT COUNT(*), SUM(requests) FROM cluster_http") == [(25_000, sum(range(25_000)))]


def test_failing_provider_makes_only_its_table_stale(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[table(row(requests=1)), table(name="other")])
    node.set_behavior("http", "fail")
    node.set_rows(row(requests=2))
    node.set_rows(row(requests=3), table="other")
    node.call("push_now")
    assert cluster.sql(ROWS) == [(1, "stale")]
    assert cluster.sql("SELECT requests, status FROM cluster_other") == [(3, "up")]
    [(name, message)] = cluster.sql(PROBLEMS)
    assert name == "http" and message.startswith("stale: ") and "told to fail" in message
    assert node.status("table_errors").keys() == {"http"} and node.status("is_publishing")

    node.set_behavior("http", "return")
    node.call("push_now")
    assert cluster.sql(ROWS) == [(2, "up")]
    assert node.status("table_errors") == {} and cluster.sql(PROBLEMS) == []


def test_hung_provider_is_not_called_again_until_it_returns(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(interval=OFTEN_S, tables=[table(row(requests=1)), table(name="other")])
    node.set_behavior("http", "hang")
    reaches(lambda: cluster.sql(ROWS), [(1, "stale")])
    calls = node.calls()
    other_calls = node.calls("other")
    until(lambda: node.calls("other") >= other_calls + 3)
    assert node.calls() == calls

    node.set_rows(row(requests=2))
    node.set_behavior("http", "return")
    reaches(lambda: cluster.sql(ROWS), [(2, "up")])


def test_table_that_the_cluster_rejects_does_not_hold_up_the_others(cluster: Cluster, drivers: Drivers) -> None:
    cluster.client().push("mail/m", "http", [row()])
    cluster.sql("ALTER TABLE cluster_http RESERVE FOR mail")
    node = drivers.publish(tables=[table(row(requests=1)), table(row(requests=2), name="other")])
    assert "reserved" in node.status("table_errors")["http"]
    assert cluster.sql("SELECT requests, status FROM cluster_other") == [(2, "up")]

    cluster.sql("ALTER TABLE cluster_http UNRESERVE")
    node.call("push_now")
    assert cluster.sql(f"{ROWS} WHERE node_type = 'web'") == [(1, "up")]
    assert node.status("table_errors") == {}
