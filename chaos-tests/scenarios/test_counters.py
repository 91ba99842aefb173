"""Declared keys and counters lose no counts, or their totals say so."""

import pytest

from .harness.cluster import Cluster
from .harness.driver import Drivers, SdkError
from .harness.history import sample, total
from .harness.specs import Json, counter_table, row, table
from .harness.waiting import until

LOST = "the last push failed"
LAST_ROWS = "SELECT requests, status FROM last_known.http"


def declared(cluster: Cluster, columns: str) -> list[tuple[object, ...]]:
    sql = f"SELECT {columns} FROM last_known.table_declarations WHERE node_type = 'web' ORDER BY table_name"
    return cluster.sql(sql)


def test_each_table_with_a_key_or_counters_is_declared(cluster: Cluster, drivers: Drivers) -> None:
    tables = [
        table(name="plain"),
        table(name="a", key=["route", "errors"], counters=["requests", "seconds"]),
        table(name="b", key=["route"]),
        table(name="c", counters=["requests"]),
        counter_table(name="d", partial=True),
    ]
    drivers.publish(tables=tables)
    assert declared(cluster, "table_name, key_columns, counter_columns, is_partial") == [
        ("a", "route,errors", "requests,seconds", False),
        ("b", "route", "", False),
        ("c", "", "requests", False),
        ("d", "route", "requests", True),
    ]
    # A node without roles declares its tables as earlier versions did.
    assert "requests_column" not in cluster.client().query("SELECT * FROM cluster_table_declarations")[0]


def test_roles_are_declared_and_make_their_columns_counters(cluster: Cluster, drivers: Drivers) -> None:
    tables = [
        table(name="a", key=["route"], requests="requests", failures="errors", seconds="seconds"),
        table(name="b", counters=["seconds", "errors"], requests="errors"),
        counter_table(name="c"),
    ]
    assert drivers.publish(tables=tables).status("table_errors") == {}
    assert declared(cluster, "requests_column, failures_column, seconds_column") == [
        ("requests", "errors", "seconds"),
        ("errors", None, None),
        (None, None, None),
    ]
    counters = [sorted(str(names).split(",")) for (names,) in declared(cluster, "counter_columns")]
    assert counters == [["errors", "requests", "seconds"], ["errors", "seconds"], ["requests"]]


def test_invalid_declaration_is_an_error_that_names_the_cause(drivers: Drivers) -> None:
    cases: list[tuple[Json, str]] = [
        ({"key": ["path"]}, "path"),
        ({"counters": ["total"]}, "total"),
        ({"counters": ["route"]}, "route"),
        ({"key": ["errors"], "counters": ["errors"]}, "errors"),
        ({"key": ["route"], "partial": True}, "partial"),
    ]
    for declaration, cause in cases:
        with pytest.raises(SdkError, match=cause):
            drivers.start(tables=[table(**declaration)])


def test_invalid_role_is_an_error_that_names_the_cause(drivers: Drivers) -> None:
    cases: list[tuple[Json, str]] = [
        ({"failures": "errors"}, "requests"),
        ({"seconds": "seconds"}, "requests"),
        ({"requests": "errors", "failures": "errors"}, "errors"),
        ({"requests": "total"}, "total"),
        ({"requests": "errors", "key": ["errors"]}, "errors"),
    ]
    for declaration, cause in cases:
        with pytest.raises(SdkError, match=cause):
            drivers.start(tables=[table(**declaration)])


def test_table_is_first_until_it_was_visible_and_last_at_the_stop(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[counter_table(row()), counter_table(row(), name="late", behavior="fail")])
    node.call("push_now")
    assert declared(cluster, "is_first, is_last") == [(False, False), (True, False)]
    node.set_behavior("late", "return")
    node.call("push_now")
    assert declared(cluster, "is_first, is_last") == [(False, False), (True, False)]
    node.stop()
    assert declared(cluster, "is_first, is_last") == [(False, True), (False, True)]


def test_process_keeps_its_id_when_it_registers_again(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[counter_table(row())])
    [(process,)] = declared(cluster, "process")
    cluster.sql("DROP NODE 'web/a'")
    node.push()
    assert declared(cluster, "process, is_first") == [(process, False)]


@pytest.mark.parametrize(("is_partial", "expected"), [(False, (41, False)), (True, (1, True))])
def test_new_key_starts_at_zero_unless_the_table_is_partial(
    cluster: Cluster, drivers: Drivers, is_partial: bool, expected: tuple[int, bool]
) -> None:
    node = drivers.publish(tables=[counter_table(row("/", 100), partial=is_partial)])
    since = sample(cluster)
    node.set_rows(row("/", 101), row("/new", 40))
    node.call("push_now")
    assert total(cluster, since) == expected


def test_short_lived_processes_lose_no_counts(cluster: Cluster, drivers: Drivers) -> None:
    since = sample(cluster)
    for turn in range(8):
        node = drivers.start(f"w{turn % 2}", remove_on_stop=turn % 3 != 0, tables=[counter_table(row(requests=20))])
        # The others may stop before they have registered.
        if turn % 4 == 0:
            node.call("push_now")
            sample(cluster)
        node.set_rows(row(requests=50))
        node.stop()
    assert total(cluster, since) == (400, False)
    options = cluster.sql("SELECT key_columns, counter_columns, keys_from FROM information_schema.table_options")
    assert options == [("route", "requests", "program")]


def test_crash_makes_the_total_a_lower_bound(cluster: Cluster, drivers: Drivers) -> None:
    since = sample(cluster)
    crashing = drivers.publish(tables=[counter_table(row(requests=3))])
    cluster.await_presence()
    crashing.kill()
    drivers.publish(tables=[counter_table(row(requests=5))]).stop()
    assert total(cluster, since) == (8, True)


def test_provider_that_fails_at_the_stop_makes_the_total_a_lower_bound(cluster: Cluster, drivers: Drivers) -> None:
    since = sample(cluster)
    node = drivers.publish(remove_on_stop=True, tables=[counter_table(row(requests=7))])
    node.set_behavior("http", "fail")
    node.stop()
    assert total(cluster, since) == (7, True)
    assert cluster.statuses() == {} and node.log().count(LOST) == 1


def test_provider_that_hangs_at_the_stop_costs_only_its_own_counts(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(stop_timeout=4, tables=[counter_table(row(requests=1)), counter_table(name="hung")])
    node.set_behavior("hung", "hang")
    node.set_rows(row(requests=5))
    node.stop()
    assert cluster.sql(LAST_ROWS) == [(5, "stopped")]
    [warning] = [line for line in node.log().splitlines() if LOST in line]
    assert "hung" in warning


def test_last_push_regains_a_lost_lease(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[counter_table(row(requests=1))])
    until(lambda: cluster.metric("unum_presence_streams"))
    cluster.sql("DROP NODE 'web/a'")
    node.set_rows(row(requests=5))
    node.stop()
    assert cluster.sql(LAST_ROWS) == [(5, "stopped")]


def test_last_push_does_not_displace_another_process(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(tables=[counter_table(row(requests=1))])
    rival = drivers.start(stop_timeout=1, tables=[counter_table(row(requests=2))])
    rival.stop()
    assert cluster.sql(LAST_ROWS) == [(1, "up")]
    assert rival.log().count(LOST) == 1


def test_last_push_waits_for_the_lease_of_a_crashed_predecessor(cluster: Cluster, drivers: Drivers) -> None:
    crashing = drivers.publish(tables=[counter_table(row(requests=1))])
    cluster.await_presence()
    successor = drivers.start(tables=[counter_table(row(requests=2))])
    crashing.kill()
    successor.stop()
    assert cluster.sql(LAST_ROWS) == [(2, "stopped")]


def test_node_without_counters_calls_no_provider_at_the_stop(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(tables=[table(row(), key=["route"])])
    node.call("stop")
    assert node.calls() == 1
    assert declared(cluster, "is_last") == [(False,)] and cluster.statuses() == {"a": "stopped"}
