"""A histogram is a declared table of cumulative buckets."""

import math
from collections.abc import Sequence

import pytest

from .harness.cluster import Cluster
from .harness.driver import Driver, Drivers, SdkError
from .harness.history import sample
from .harness.specs import histogram

# JSON results have no infinity.
LE = "IF(le > 1e308, 'inf', le)"
DEFAULT_BOUNDS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60]


def observe(node: Driver, *observations: tuple[Sequence[str], float]) -> None:
    encoded = [{"labels": labels, "value": str(value).replace("nan", "NaN")} for labels, value in observations]
    node.call("observe", histogram="latency", observations=encoded)


def buckets(cluster: Cluster, condition: str = "TRUE") -> list[tuple[float, int]]:
    rows = cluster.sql(f"SELECT {LE} AS bound, count FROM cluster_latency WHERE {condition} ORDER BY le")
    return [(float(bound), count) for bound, count in rows]


def test_histogram_without_labels_starts_with_the_default_buckets_at_zero(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(histograms=[histogram()])
    assert buckets(cluster) == [(bound, 0) for bound in [*DEFAULT_BOUNDS, math.inf]]


def test_table_has_typed_columns_a_key_and_a_counter(cluster: Cluster, drivers: Drivers) -> None:
    drivers.publish(histograms=[histogram(["route", "method"])])
    result = cluster.client().query("SELECT route, method, le, count FROM cluster_latency")
    assert [column.type for column in result.columns] == ["TEXT", "TEXT", "DOUBLE", "BIGINT UNSIGNED"]
    assert result.rows == []
    declared = cluster.sql(
        "SELECT table_name, key_columns, counter_columns, is_partial FROM cluster_table_declarations"
    )
    assert declared == [("latency", "route,method,le", "count", False)]


def test_buckets_are_cumulative_and_include_their_bound(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(histograms=[histogram(["route"], [0, 1, 2.5])])
    observe(node, *((["/a"], value) for value in [-math.inf, -1, 0, 1, 1.01, 2.5, 3, math.inf, math.nan]))
    observe(node, (["/b"], 2), (["/only-nan"], math.nan))
    node.call("push_now")
    assert buckets(cluster, "route = '/a'") == [(0, 3), (1, 4), (2.5, 6), (math.inf, 8)]
    assert buckets(cluster, "route <> '/a'") == [(0, 0), (1, 0), (2.5, 1), (math.inf, 1)]


def test_label_sets_beyond_a_thousand_count_as_other(cluster: Cluster, drivers: Drivers) -> None:
    node = drivers.publish(histograms=[histogram(["route", "method"], [1])])
    observe(node, *(([f"/{number}", "GET"], 0) for number in range(1003)), (["/0", "GET"], 2))
    node.call("push_now")
    assert cluster.sql("SELECT COUNT(*) FROM cluster_latency") == [(2 * 1001,)]
    assert buckets(cluster, "route = '(other)' AND method = '(other)'") == [(1, 3), (math.inf, 3)]
    assert buckets(cluster, "route = '/0'") == [(1, 1), (math.inf, 2)]


def test_label_value_is_cut_to_256_bytes_between_characters(cluster: Cluster, drivers: Drivers) -> None:
    """A series is never dropped, so a row beyond the cluster's limit would be in every later push."""
    node = drivers.publish(histograms=[histogram(["route"], [1])])
    observe(node, (["/" + "é" * 70_000], 0), (["/" + "é" * 128], 0))
    node.call("push_now")
    assert node.status("table_errors") == {}
    assert cluster.sql("SELECT route, count FROM cluster_latency WHERE le = 1") == [("/" + "é" * 127, 2)]


def test_totals_add_up_the_observations_of_processes_that_have_ended(cluster: Cluster, drivers: Drivers) -> None:
    since = sample(cluster)
    for _ in range(2):
        node = drivers.publish(histograms=[histogram(["route"], [1])])
        observe(node, (["/"], 0.5), (["/"], 2))
        node.stop()
    totals = f"totals('latency', {since}, {sample(cluster)})"
    rows = cluster.sql(f"SELECT SUM(count), MAX(is_lower_bound) FROM {totals} GROUP BY le ORDER BY le")
    assert rows == [(2, False), (4, False)]


def test_invalid_histogram_is_an_error_that_names_the_cause(drivers: Drivers) -> None:
    cases = [(histogram([label]), rf"\b{label}\b") for label in ("le", "count", "node_id")]
    cases += [(histogram(["route", "route"]), "route")]
    cases += [(histogram(bounds=bounds), "bound") for bounds in ([], range(101), [1, 1], [2, 1], [1, math.inf])]
    for invalid, cause in cases:
        with pytest.raises(SdkError, match=cause):
            drivers.start(histograms=[invalid])
    drivers.publish(histograms=[histogram(bounds=range(100))])
