"""A dashboard's queries while a swarm pushes, on the same catalog at rest, and on a copy of its rows in DuckDB."""

import http.client
import json
import math
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from timing import median_ms

TABLES = ("cluster_bench_queues", "cluster_node_infos", "nodes", "cluster_config")
QUERIES = {
    "One node's rows": "SELECT name, depth FROM cluster_bench_queues WHERE node_id = 'n000007'",
    "One node_info": "SELECT * FROM cluster_node_infos WHERE id = 'n000007'",
    "By host name": "SELECT id, cpu FROM cluster_node_infos WHERE hostname = 'n000007'",
    "Busiest nodes": "SELECT id, cpu, memory FROM cluster_node_infos ORDER BY cpu DESC, id LIMIT 10",
    "Filter": "SELECT node_id, depth FROM cluster_bench_queues WHERE name = 'queue_7' AND depth < 50",
    "Group": "SELECT name, SUM(depth) AS total, MAX(depth) AS most FROM cluster_bench_queues GROUP BY name",
    "Join": """SELECT i.hostname, q.depth FROM cluster_bench_queues q JOIN cluster_node_infos i ON i.id = q.node_id
               WHERE i.cpu > 30 ORDER BY q.depth DESC, 1 LIMIT 10""",
    "Nodes by status": "SELECT node_type, status, COUNT(*) AS n FROM nodes GROUP BY node_type, status",
    "Settings": "SELECT value, COUNT(*) AS n FROM cluster_config WHERE node_type = 'bench_swarm' GROUP BY value",
}
# Its time is the cost of a request and a read barrier, which DuckDB does not have.
EMPTY_QUERY = "SELECT COUNT(*) AS n FROM config_changes"
NODES_MIN = 200
RUNS = 15
LIVE_PAUSE_SECONDS, RESTING_PAUSE_SECONDS = 0.5, 0.02
MEAN_RATIO_MAX, RATIO_MAX = 1, 2

Rows = list[dict[str, Any]]
# The median time of each query, in milliseconds.
Times = dict[str, float]


def measure_one(run: Callable[[str], object], sql: str, pause_s: float) -> float:
    return median_ms(partial(run, sql), RUNS, pause_s)


def measure(run: Callable[[str], object], pause_s: float) -> Times:
    return {name: measure_one(run, sql, pause_s) for name, sql in QUERIES.items()}


class Dashboard:
    """One HTTP connection to a replica."""

    def __init__(self, address: str) -> None:
        self.connection = http.client.HTTPConnection(address)

    def rows(self, sql: str) -> Rows:
        self.connection.request("POST", "/v1/query", json.dumps({"sql": sql}), {"Content-Type": "application/json"})
        result = json.load(self.connection.getresponse())
        return list(result.get("rows") or sys.exit(f"{sql}: {result}"))


def measure_copy(duckdb: Any, dashboard: Dashboard, directory: Path) -> Times:
    for table in TABLES:
        file = directory / f"{table}.json"
        file.write_text(json.dumps(dashboard.rows(f"SELECT * FROM {table}")))
        duckdb.execute(f"CREATE TABLE {table} AS SELECT * FROM read_json(?, sample_size = -1)", [str(file)])
    return measure(lambda sql: duckdb.execute(sql).fetchall(), RESTING_PAUSE_SECONDS)


def show(systems: dict[str, Times]) -> None:
    print("\n| Query |", " | ".join(f"{system}, ms" for system in systems), "|\n|---|" + "--:|" * len(systems))
    for name in QUERIES:
        print(f"| {name} |", " | ".join(f"{times[name]:.1f}" for times in systems.values()), "|")


def judge(live: Times, empty_ms: float, duckdb: Times) -> list[str]:
    """Returns the failures."""
    ratios = {name: live[name] / (duckdb[name] + empty_ms) for name in QUERIES}
    mean = math.prod(ratios.values()) ** (1 / len(ratios))
    print(f"Against DuckDB plus the empty query: {mean:.2f} in the geometric mean, {max(ratios.values()):.2f} at worst")
    failures = [f"{name}: {ratio:.1f} times DuckDB's time" for name, ratio in ratios.items() if ratio > RATIO_MAX]
    return failures + ([f"{mean:.2f} times DuckDB's time in the mean"] if mean > MEAN_RATIO_MAX else [])
