"""Features that no peer has in this form, at three sizes. Their time may grow as the data does, but no faster."""

import itertools
import random
import sys
from collections.abc import Callable, Iterator
from functools import partial

from systems import Unum, output
from timing import median_ms, python_client
from wide import SECONDS_MAX, command

NODES = (2, 20, 200)
ROWS_PER_NODE, SAMPLES = 1000, 6
# A followed result and an operator table have at most 10,000 rows.
SMALL_ROWS_PER_NODE = 50
# Of the time, when the data grows tenfold.
GROWTH_MAX = 20
RUNS = 3
RANGE = f"'queues', 1, {SAMPLES}"
FOLLOWED = f"SELECT node_id, name, sent FROM cluster_queues WHERE number < {SMALL_ROWS_PER_NODE}"
QUERIES = {
    "AS OF": "SELECT SUM(sent) FROM cluster_queues AS OF SAMPLE 2",
    "history.T": "SELECT sample_id, SUM(sent) FROM history.queues GROUP BY sample_id",
    "history.T of one node": "SELECT sample_id, SUM(sent) FROM history.queues WHERE node_id = 'web_1' GROUP BY sample_id",
    "totals()": f"SELECT name, SUM(sent) FROM totals({RANGE}) GROUP BY name",
    "node_totals()": f"SELECT bucket, SUM(sent) FROM node_totals({RANGE}) GROUP BY bucket",
    "rates()": f"SELECT bucket, SUM(sent) FROM rates({RANGE}) GROUP BY bucket",
    "deltas()": f"SELECT delta_kind, SUM(sent) FROM deltas({RANGE}) GROUP BY delta_kind",
    "diff()": f"SELECT COUNT(*) FROM diff({RANGE})",
    "changes()": f"SELECT change_type, COUNT(*) FROM changes({RANGE}) GROUP BY change_type",
    "readings()": f"SELECT SUM(row_count) FROM readings({RANGE})",
}

Work = tuple[str, Callable[[], object]]


def fill(cluster: Unum, nodes: int) -> None:
    """Takes samples of counters, a third of which grow in each interval."""
    source = random.Random(7)
    sent = [[0] * ROWS_PER_NODE for _ in range(nodes)]
    cluster.sql("ALTER HISTORY INTERVAL 1 HOUR")
    for sample in range(SAMPLES):
        for node, counts in enumerate(sent):
            counts[:] = (count + source.choice((0, 0, source.randrange(1000))) for count in counts)
            rows = [{"name": f"queue_{number}", "number": number, "sent": count} for number, count in enumerate(counts)]
            cluster.post(1, f"/v1/push?node_type=web&id=web_{node}&table=queues&ttl=1h", rows, SECONDS_MAX)
        if sample == 0:
            cluster.sql("ALTER TABLE cluster_queues SET KEY (name) COUNTERS (sent)")
        cluster.sql("CREATE SAMPLE")


def followers(cluster: Unum) -> Iterator[Work]:
    client, template = python_client(cluster, SECONDS_MAX), cluster.directory / "template"
    template.write_text("{% for row in rows %}{{ row.node_id }} {{ row.name }} {{ row.sent }}\n{% endfor %}")

    def follow() -> None:
        with client.follow(FOLLOWED) as follower:
            if follower.wait_for_result(SECONDS_MAX) is None:
                sys.exit(f"FAILED: no followed result within {SECONDS_MAX} s")

    yield "First followed result, Python", follow
    yield "unum render --once", partial(command, cluster, "render", "--once", f"--template={template}", "-e", FOLLOWED)


def operator_table(cluster: Unum, rows: int) -> Iterator[Work]:
    file, numbers = cluster.directory / "owners.csv", itertools.count()
    cluster.sql("CREATE TABLE owners (name VARCHAR(64) PRIMARY KEY, team BIGINT)")

    def load() -> None:
        team = next(numbers)
        file.write_text("name,team\n" + "".join(f"queue_{row},{team}\n" for row in range(rows)))
        command(cluster, "load", "--replace", "--table=owners", f"--file={file}")

    yield "unum load", load
    yield "UPDATE of all rows", partial(ask, cluster, "UPDATE owners SET team = team + 1")
    yield "UPDATE of one row", partial(ask, cluster, "UPDATE owners SET team = team + 1 WHERE name = 'queue_1'")
    yield "Join with an operator table", partial(ask, cluster, "SELECT SUM(sent) FROM cluster_queues JOIN owners USING (name)")


def copies(cluster: Unum) -> Iterator[Work]:
    unum, backup = f"{cluster.binaries}/unum", f"{cluster.directory}/backup"
    directories = (f"{cluster.directory}/copy_{number}" for number in itertools.count())
    restore = [f"{cluster.server}/unumd", "restore", backup, "--id=1", f"--initial-cluster=1={cluster.addresses(2)[0]}"]
    yield "unum backup save", partial(output, unum, "backup", "save", backup, *cluster.connection())
    yield "unumd restore", lambda: output(*restore, "--data-dir", next(directories))
    yield "unum history export", lambda: output(unum, "history", "export", next(directories), *cluster.connection())


def ask(cluster: Unum, sql: str) -> object:
    return cluster.post(1, "/v1/query", {"sql": sql}, SECONDS_MAX)


def measure(cluster: Unum, nodes: int) -> dict[str, float]:
    fill(cluster, nodes)
    queries: list[Work] = [(name, partial(ask, cluster, sql)) for name, sql in QUERIES.items()]
    works = itertools.chain(queries, followers(cluster), operator_table(cluster, nodes * SMALL_ROWS_PER_NODE), copies(cluster))
    return {name: median_ms(work, RUNS) for name, work in works}


def show(sizes: list[dict[str, float]]) -> list[str]:
    """Returns the problems."""
    problems = []
    print("| Work |", " | ".join(f"{nodes} nodes, ms" for nodes in NODES), "| Last growth |")
    print("|---|" + "--:|" * (len(NODES) + 1))
    for name in sizes[0]:
        growth = sizes[-1][name] / sizes[-2][name]
        print(f"| {name} |", " | ".join(f"{size[name]:.1f}" for size in sizes), f"| {growth:.1f} |")
        if growth > GROWTH_MAX:
            problems.append(f"{name} takes {growth:.0f} times as long for ten times the data")
    return problems
