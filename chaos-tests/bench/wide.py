"""Ordinary work through each interface of three replicas, beside one MariaDB server and one DuckDB thread with the same rows."""

import datetime
import getpass
import itertools
import random
import subprocess
import tomllib
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from statistics import geometric_mean
from typing import Any, NamedTuple

from systems import System, Unum, output
from timing import median_ms, open_duckdb, package, python_client

COLUMNS = "route VARCHAR(20), path VARCHAR(60), client VARCHAR(20), code BIGINT, size BIGINT, seconds DOUBLE, seen DATETIME, tags VARCHAR(80)"
NAMES = ",".join(column.split()[0] for column in COLUMNS.split(", "))
TABLES = {"cluster_requests": COLUMNS, "cluster_hosts": "zone VARCHAR(9)", "loaded": COLUMNS}
PARTS = ("small", "large", "output", "load")
RATIO_MAX, MEAN_RATIO_MAX = 3, 1
NODES, ROWS_PER_NODE = 200, 5000
OUTPUT_ROWS, LOADED_ROWS = 200_000, 300_000
SECONDS_MAX = 60


class Query(NamedTuple):
    section: str
    name: str
    sql: str
    duckdb: str
    limit: float


def queries() -> Iterator[Query]:
    for section, named in tomllib.loads(Path(__file__).with_suffix(".toml").read_text()).items():
        for name, query in named.items():
            yield Query(section, name, query["sql"], query.get("duckdb", query["sql"]), query.get("limit", RATIO_MAX))


def write_requests(path: Path, count: int, source: random.Random) -> str:
    pick = source.randrange
    with open(path, "w") as file:
        print(NAMES, file=file)
        for _ in range(count):
            route = f"r{pick(40)}"
            seen = datetime.datetime.fromisoformat("2026-03-01") + datetime.timedelta(seconds=pick(259_200))
            tags = f'"{{""tenant"": ""t{pick(50)}"", ""retries"": {pick(4)}}}"'
            code, seconds = source.choice([200] * 20 + [404, 500, 503]), round(source.expovariate(9), 6)
            client = f"10.{pick(8)}.{pick(256)}.{pick(256)}"
            print(route, f"/API/{route}/{pick(10**7)}", client, code, pick(10**6), seconds, seen, tags, sep=",", file=file)
    return str(path)


def command(cluster: Unum, name: str, *args: str) -> None:
    run_quietly(f"{cluster.binaries}/unum", name, "--endpoints", cluster.addresses(0)[0], *args)


def push(cluster: Unum, node: str, table: str, path: str) -> None:
    command(cluster, "push", "--node-type", "web", "--id", node, "--table", table, "--file", path)


def publish(cluster: Unum, nodes: int, rows: int) -> Iterator[tuple[str, str, str]]:
    """Pushes `rows` requests as each of `nodes` nodes. Yields each node's name, zone and file of requests."""
    source = random.Random(7)
    for number in range(nodes):
        node, zone = f"web_{number}", f"z{number % 5}"
        path = write_requests(cluster.directory / "rows.csv", rows, source)
        push(cluster, node, "requests", path)
        cluster.post(1, f"/v1/push?node_type=web&id={node}&table=hosts", [{"zone": zone}], SECONDS_MAX)
        yield node, zone, path


def fetch(connection: Any, sql: str) -> Any:
    with closing(connection.cursor()) as cursor:
        cursor.execute(sql)
        return cursor.fetchall()


def run_quietly(*command: str) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


class MariaDb(System):
    """One server without replicas, whose buffers hold all data."""

    def create(self) -> None:
        options = ["--no-defaults", f"--datadir={self.directory}/data", f"--user={getpass.getuser()}"]
        output("mariadb-install-db", *options)
        self.spawn(
            "mariadbd", *options, f"--port={self.port}", "--bind-address=127.0.0.1", f"--socket={self.directory}/socket",
            "--skip-grant-tables", "--innodb-buffer-pool-size=1G", "--secure-file-priv=", "--character-set-server=utf8mb4",
        )
        self.wait_until(lambda: subprocess.run(self.client("SELECT 1"), capture_output=True, check=False).returncode == 0)

    def client(self, sql: str) -> list[str]:
        return ["mariadb", "--no-defaults", "-h127.0.0.1", f"-P{self.port}", "test", "--batch", "--quick", "-e", sql]


class Wide:
    """Prints each comparison as it is made. A ratio above 1 means that Unum is slower."""

    def __init__(self, cluster: Unum, mariadb: MariaDb, failures: list[str]) -> None:
        self.cluster, self.mariadb, self.failures = cluster, mariadb, failures
        self.ratios: dict[str, list[float]] = defaultdict(list)
        self.numbers = itertools.count()
        self.driver = package("MySQLdb", "mysqlclient")
        self.client = python_client(cluster, SECONDS_MAX)
        self.unum = self.driver.connect(host="127.0.0.1", port=cluster.port + 6, user="bench")
        self.maria = self.driver.connect(host="127.0.0.1", port=mariadb.port, database="test", autocommit=True)
        self.duck = open_duckdb()
        cluster.sql("ALTER HISTORY OFF")
        fetch(self.unum, f"SET max_execution_time = {1000 * SECONDS_MAX}")
        for table, columns in TABLES.items():
            self.on_peers(f"CREATE TABLE {table} (node_id VARCHAR(20), {columns})")
        print("| Section | Work | Unum, ms | Peer | Peer, ms | Ratio |\n|---|---|--:|---|--:|--:|")

    def on_peers(self, sql: str) -> None:
        fetch(self.maria, sql)
        self.duck.execute(sql)

    def on_duckdb(self, sql: str) -> Any:
        return self.duck.execute(sql).fetchall()

    def compare(self, section: str, name: str, ours: float, peer: str, theirs: float, limit: float = RATIO_MAX) -> None:
        self.ratios[section].append(ours / theirs)
        print(f"| {section} | {name} | {ours:.2f} | {peer} | {theirs:.2f} | {ours / theirs:.2f} |", flush=True)
        if ours / theirs > limit:
            self.failures.append(f"{section}, {name}: {ours / theirs:.1f} times {peer}'s time")

    def load_mariadb(self, node: str, table: str, path: str) -> None:
        fields = f"""FIELDS TERMINATED BY ',' OPTIONALLY ENCLOSED BY '"' IGNORE 1 LINES ({NAMES})"""
        fetch(self.maria, f"LOAD DATA INFILE '{path}' INTO TABLE {table} {fields} SET node_id = '{node}'")

    def fill(self, nodes: int, rows: int) -> None:
        """Gives all three systems `rows` requests on each of `nodes` nodes."""
        self.on_peers("TRUNCATE cluster_requests")
        self.on_peers("TRUNCATE cluster_hosts")
        for node, zone, path in publish(self.cluster, nodes, rows):
            self.load_mariadb(node, "cluster_requests", path)
            self.duck.execute(f"INSERT INTO cluster_requests SELECT '{node}', * FROM read_csv('{path}')")
            self.on_peers(f"INSERT INTO cluster_hosts VALUES ('{node}', '{zone}')")

    def as_new(self, run: Callable[[str], object], sql: str) -> object:
        """Runs a query with a text that no plan cache knows, as in the shell."""
        return run(sql.replace(" FROM ", f" FROM (SELECT 1 AS one{next(self.numbers)}) x, ", 1))

    def small(self) -> None:
        self.fill(20, 10)
        unum, maria = partial(fetch, self.unum), partial(fetch, self.maria)
        # The peers are charged for a linearizable point read, which they do not offer.
        floor = median_ms(partial(unum, "SELECT zone FROM cluster_hosts WHERE node_id = 'web_1'"), 201)
        for query in queries():
            ours, theirs = (median_ms(partial(run, query.sql), 41) for run in (unum, maria))
            self.compare("200 rows, again", query.name, ours, "MariaDB", floor + theirs, query.limit)
        for query in queries():
            ours = median_ms(partial(self.as_new, unum, query.sql), 11)
            theirs = median_ms(partial(self.as_new, self.on_duckdb, query.duckdb), 11)
            self.compare("200 rows, new", query.name, ours, "DuckDB", floor + theirs, query.limit)
        ours = median_ms(partial(command, self.cluster, "sql", "-e", "SELECT 1"), 11)
        self.compare("Command", "SELECT 1", ours, "MariaDB", median_ms(partial(run_quietly, *self.mariadb.client("SELECT 1")), 11))

    def large(self) -> None:
        for query in queries():
            unum, duckdb = partial(fetch, self.unum, query.sql), partial(self.on_duckdb, query.duckdb)
            try:
                if (count := len(unum())) != (expected := len(duckdb())):
                    self.failures.append(f"{query.name} returns {count} rows instead of {expected}")
            except self.driver.Error as error:
                self.failures.append(f"{query.name}: {error}")
                continue
            self.compare(f"Many rows, {query.section}", query.name, median_ms(unum, 3), "DuckDB", median_ms(duckdb, 3), query.limit)

    def output(self) -> None:
        sql = f"SELECT node_id, {NAMES} FROM cluster_requests LIMIT {OUTPUT_ROWS}"
        driver = median_ms(partial(fetch, self.maria, sql), 3)
        shell = median_ms(partial(run_quietly, *self.mariadb.client(sql)), 3)

        def compare(name: str, work: Callable[[], object], theirs: float) -> None:
            self.compare("Rows out", name, median_ms(work, 3), "MariaDB", theirs)

        compare("MySQL driver", partial(fetch, self.unum, sql), driver)
        compare("Python package", lambda: list(self.client.query(sql)), driver)
        flight = package("adbc_driver_flightsql.dbapi", "adbc-driver-flightsql")
        with flight.connect(f"grpc://{self.cluster.addresses(0)[0]}", autocommit=True) as connection, connection.cursor() as cursor:
            compare("Flight SQL", lambda: (cursor.execute(sql), cursor.fetch_arrow_table()), shell)
        for form in ("csv", "json"):
            compare(f"unum sql, {form}", partial(command, self.cluster, "sql", "--format", form, "-e", sql), shell)
            url = f"{self.cluster.addresses(1)[0]}/v1/query?format={form}"
            compare(f"HTTP, {form}", partial(run_quietly, "curl", "--noproxy", "*", "-f", url, "-d", sql), shell)

    def load(self) -> None:
        csv = write_requests(self.cluster.directory / "large.csv", LOADED_ROWS, random.Random(7))
        files = {"csv": csv, "ndjson": csv.replace(".csv", ".ndjson")}
        self.duck.execute(f"COPY (FROM read_csv('{csv}')) TO '{files['ndjson']}' (FORMAT json)")

        def load_mariadb() -> None:
            fetch(self.maria, "TRUNCATE loaded")
            self.load_mariadb("bulk", "loaded", csv)

        def load_unum(file: str) -> None:
            push(self.cluster, f"bulk_{next(self.numbers)}", "loaded", file)

        loaded = median_ms(load_mariadb, 3)
        for form, file in files.items():
            self.compare("Rows in", f"unum push, {form}", median_ms(partial(load_unum, file), 3), "MariaDB", loaded)
            ours = median_ms(partial(command, self.cluster, "push", "--dry-run", "--file", file), 3)
            theirs = median_ms(partial(self.duck.execute, f"CREATE OR REPLACE TABLE loaded AS FROM '{file}'"), 3)
            self.compare("Rows in", f"parse only, {form}", ours, "DuckDB", theirs)

    def run(self, parts: list[str], nodes: int) -> None:
        if "small" in parts:
            self.small()
        if "large" in parts or "output" in parts:
            self.fill(nodes, ROWS_PER_NODE)
        for name, part in ("large", self.large), ("output", self.output), ("load", self.load):
            if name in parts:
                part()
        print("\n| Section | Geometric mean | Worst |\n|---|--:|--:|")
        for section, ratios in self.ratios.items():
            print(f"| {section} | {geometric_mean(ratios):.2f} | {max(ratios):.2f} |")
            if geometric_mean(ratios) > MEAN_RATIO_MAX:
                self.failures.append(f"{section}: {geometric_mean(ratios):.2f} times the peer's time in the mean")
