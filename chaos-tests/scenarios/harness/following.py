"""Feeds the table that a driver follows, and reads its follower."""

from typing import Any

from .cluster import Cluster
from .driver import Driver
from .specs import Json, row
from .waiting import WAIT_TIMEOUT_S, reaches

SQL = "SELECT route, requests FROM cluster_http ORDER BY requests DESC"


def publish_values(cluster: Cluster, *values: int) -> int:
    """Another node publishes a row for each value of `requests`. Returns the revision."""
    return cluster.client().push("other/x", "http", [row(requests=value) for value in values]).revision


def follow(node: Driver, sql: str = SQL, *parameters: str) -> None:
    node.call("follow", sql=sql, parameters=parameters)


def wait(node: Driver, until: str, revision: int = 0, timeout_s: float = WAIT_TIMEOUT_S) -> Json:
    return dict(node.call("wait", until=until, revision=revision, timeout=timeout_s))


def values_of(result: Json) -> list[int]:
    return [one["requests"] for one in result["rows"]]


def follower_error(node: Driver) -> Any:
    return node.call("follower")["error"]


def followed(node: Driver) -> tuple[list[int], bool] | None:
    """The follower's values and whether they are current, without prompting it."""
    result = node.call("follower")["result"]
    return None if result is None else (values_of(result), result["is_current"])


def until_current(node: Driver, values: list[int]) -> None:
    reaches(lambda: followed(node), (values, True), timeout_s=2 * WAIT_TIMEOUT_S)
