"""Uses every Python name in the manual of release 0.5.0: docs/PYTHON.md, and the Python parts of docs/SDK.md.

This is the recorded copy of the stable surface. Edit it only to apply an upgrade step from the changelog.

It runs in an empty directory, under `-W error`. HTTP_ADDRESS is a new replica without authentication, and nothing
listens at CLOSED_ADDRESS.
"""

import json
import logging
import os
import ssl
import time
import warnings
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum, IntEnum
from ipaddress import IPv4Address
from pathlib import Path
from typing import NamedTuple, TypedDict
from uuid import UUID

from unum_client import (
    Batch,
    Client,
    DataError,
    Error,
    Follower,
    InterfaceError,
    LiveResult,
    Node,
    NotSupportedError,
    OperationalError,
    OtherClusterError,
    OutcomeUnknownError,
    ProgrammingError,
    Result,
    Setting,
    SettingsOrigin,
    dbapi,
)

ADDRESS = os.environ["HTTP_ADDRESS"]
CLOSED_ADDRESS = os.environ["CLOSED_ADDRESS"]
WAIT_S = 30
NOON = datetime.fromisoformat("2026-01-31 12:00")

client = Client(ADDRESS)
logged = []


@dataclass
class Queue:
    name: str
    depth: int


class QueueTuple(NamedTuple):
    name: str
    depth: int


class QueueDict(TypedDict):
    name: str
    depth: int


@dataclass(frozen=True)
class Peer:
    node_id: str
    endpoint: str


class Color(Enum):
    RED = "red"
    BLUE = "blue"


class Level(IntEnum):
    LOW = 1
    HIGH = 2


@dataclass
class Address:
    city: str


@dataclass
class Order:
    id: UUID
    is_paid: bool
    weight: float
    price: Decimal
    placed: datetime
    due: date
    took: timedelta
    receipt: bytes
    path: Path
    source: IPv4Address
    color: Color
    level: Level
    note: str | None
    tags: list[str]
    sizes: set[int]
    items: dict[str, int]
    address: Address


class Recorder(logging.Handler):
    def emit(self, record):
        logged.append(record.getMessage())


def expect(found, expected):
    assert found == expected, f"expected {expected!r}, found {found!r}"


def raised(kind, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"{function.__name__} raised no {kind.__name__}")


def until(poll):
    deadline = time.monotonic() + WAIT_S
    while not (result := poll()):
        assert time.monotonic() < deadline, f"still {result!r} after {WAIT_S} s"
        time.sleep(0.02)
    return result


def select(sql, *parameters):
    return [tuple(row.values()) for row in client.query(sql, parameters)]


@contextmanager
def recorded_warnings():
    with warnings.catch_warnings(record=True) as issued:
        warnings.simplefilter("always")
        yield issued


def connect():
    for endpoints in [CLOSED_ADDRESS, ADDRESS], f"{CLOSED_ADDRESS},{ADDRESS}":
        expect(Client(endpoints=endpoints, timeout=WAIT_S, retry_for=WAIT_S).query("SELECT 1 AS n").rows, [{"n": 1}])
    for consistency in "linearizable", "bounded:5s", "stale":
        expect(Client(ADDRESS, consistency=consistency).query("SELECT 1 AS n").rows, [{"n": 1}])

    # The replica has no TLS, so the arguments for authentication can only be rejected.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    raised(OperationalError, Client(ADDRESS, certs=context, user="web", password="hush").query, "SELECT 1")
    raised(InterfaceError, Client, ADDRESS, certs="missing")
    raised(InterfaceError, dbapi.connect, ADDRESS, certs="missing", user="web", password="hush")
    raised(InterfaceError, Node, ADDRESS, "web", "web_1", certs="missing", user="web", password="hush")


def push_and_query():
    client.push("app/web_1", "backlog", [{"name": "a", "depth": 1}, Queue("b", 2), QueueTuple("c", 3)])
    result = client.query("SELECT name, depth FROM cluster_backlog WHERE name = ?", ["b"])
    assert isinstance(result, Result) and result.revision > 0
    expect(list(result), [{"name": "b", "depth": 2}])
    expect(result.rows, list(result))
    expect([column.name for column in result.columns], ["name", "depth"])
    expect((result.warnings, result.diagnostics), ([], []))
    for row in Queue, QueueTuple, QueueDict:
        expect(result.decode(row), [row(name="b", depth=2)])
    raised(DataError, result.decode, Peer)

    # Text is in any input format, and keywords are the parameters of the HTTP API.
    options = {"append": True, "keep": "7d", "schema": "n BIGINT, price DOUBLE", "labels": {"zone": "a"}}
    client.push("app/web_2", "sales", "n,price\n1,0.5\n", **options)
    ack = client.push("app/web_2", "sales", [{"n": Level.HIGH, "price": Decimal("1.5")}], **options)
    expect(ack.warnings, [])
    expect(select("SELECT n, price FROM cluster_sales ORDER BY n"), [(1, 0.5), (2, 1.5)])

    values = select("SELECT ? AS a, ? AS b, CAST(? AS DATETIME) AS c", Decimal("1.50"), b"\0\xff", NOON)
    expect(repr(values), repr([(Decimal("1.50"), b"\0\xff", NOON)]))


def use_db_api():
    options = {"consistency": "linearizable", "timeout": WAIT_S, "retry_for": WAIT_S}
    with dbapi.connect(endpoints=ADDRESS, **options) as connection:
        cursor = connection.cursor()
        expect(cursor.execute("SELECT name FROM cluster_backlog ORDER BY name").fetchall(), [("a",), ("b",), ("c",)])
        expect(cursor.execute("SELECT ? AS b", [dbapi.Binary(b"\xff")]).fetchall(), [(b"\xff",)])


def handle_errors():
    error = raised(ProgrammingError, client.query, "SELECT * FROM cluster_missing")
    assert isinstance(error, Error)
    expect((error.code, error.diagnostic.code, error.diagnostic.level), (1146, "unknown_table", "error"))

    diagnostic = raised(ProgrammingError, client.query, "SELECT 1\nFROM )").diagnostic
    expect((diagnostic.code, diagnostic.position[0], diagnostic.node, diagnostic.table), ("syntax", 2, None, None))
    assert diagnostic.message and isinstance(diagnostic.hint, str | None)

    raised(NotSupportedError, client.query, "INSERT INTO cluster_backlog VALUES (1)")
    raised(DataError, client.query, "SELECT ?", [float("inf")])
    raised(OperationalError, Client(CLOSED_ADDRESS).query, "SELECT 1")
    assert issubclass(OtherClusterError, OperationalError) and issubclass(OutcomeUnknownError, OperationalError)


def watch():
    client.push("app/web_3", "gauges", [{"n": 1}])
    with client.watch("SELECT n FROM cluster_gauges") as batches:
        batch = next(batches)
        assert isinstance(batch, Batch)
        expect((batch.rows, batch.changes), ([{"n": 1}], [(1, {"n": 1})]))
        expect((batch.warnings, batch.diagnostics), ([], []))

        client.push("app/web_3", "gauges", [{"n": 2}])
        batch = next(batch for batch in batches if batch.changes)
        expect((batch.rows, batch.changes), ([{"n": 2}], [(-1, {"n": 1}), (1, {"n": 2})]))

    batches = client.watch("SELECT n FROM cluster_gauges")
    batches.close()
    expect(list(batches), [])


def follow():
    members = [{"endpoint": "10.0.0.1:6379"}]
    node = Node(ADDRESS, "cache", "cache_1", remove_on_stop=True, stop_timeout=WAIT_S)
    node.table("members", members.copy)
    sql = "SELECT node_id, endpoint FROM cluster_members WHERE status = ? ORDER BY node_id"

    with node:
        revision = node.push_now()
        with node.follow(sql, ["up"], row=Peer) as peers:
            result = peers.wait_for_revision(revision, timeout=WAIT_S)
            assert isinstance(peers, Follower) and isinstance(result, LiveResult)
            expect(result.rows, (Peer("cache_1", "10.0.0.1:6379"),))
            expect([column.name for column in result.columns], ["node_id", "endpoint"])
            expect((result.nodes_up, result.nodes_total, result.warnings, result.diagnostics), (1, 1, (), ()))
            expect((result.is_current, result.error, peers.error), (True, None, None))
            assert result.revision >= revision and result.confirmed_at <= time.monotonic() and result.age >= 0
            expect(peers.wait_for_change(previous=result, timeout=0.01), None)

            members[0] = {"endpoint": "10.0.0.2:6379"}
            node.push_now()
            expect(peers.wait_for_change(result, timeout=WAIT_S).rows, (Peer("cache_1", "10.0.0.2:6379"),))
            expect(peers.get().rows, (Peer("cache_1", "10.0.0.2:6379"),))

    follower = client.follow("SELECT n FROM cluster_gauges")
    expect(follower.wait_for_result(timeout=WAIT_S).rows, ({"n": 2},))
    follower.close()
    raised(InterfaceError, follower.wait_for_change, follower.get(), WAIT_S)

    with client.follow("SELECT * FROM cluster_missing") as follower:
        assert isinstance(until(lambda: follower.error), ProgrammingError)
        expect(follower.get(), None)


def publish_tables():
    order = Order(
        id=UUID(int=7),
        is_paid=True,
        weight=0.5,
        price=Decimal("19.99"),
        placed=NOON,
        due=date(2026, 2, 1),
        took=timedelta(seconds=1.5),
        receipt=b"\0\xff",
        path=Path("/orders/7"),
        source=IPv4Address("10.0.0.1"),
        color=Color.RED,
        level=Level.HIGH,
        note=None,
        tags=["gift"],
        sizes={2, 1},
        items={"tea": 2},
        address=Address("Oslo"),
    )
    declared = {
        "signed": ("BIGINT", Level.HIGH, 2),
        "total": ("BIGINT UNSIGNED", 3, 3),
        "price": ("DOUBLE", Decimal("19.5"), 19.5),
        "is_open": ("BOOLEAN", 1, True),
        "placed": ("TIMESTAMP", NOON.replace(tzinfo=UTC).isoformat(), NOON),
        "code": ("TEXT", 7, "7"),
        "body": ("BLOB", "é", "é".encode()),
    }
    declared_row = {name: value for name, (_, value, _) in declared.items()}

    def queues() -> list[Queue]:
        return [Queue("mail", 3)]

    node = Node(
        ADDRESS,
        "shop",
        id="shop_1",
        interval=timedelta(minutes=1),
        ignore_pace=True,
        labels={"zone": "east"},
        version="1.2",
        remove_on_stop=True,
        stop_timeout=WAIT_S,
    )
    node.table("orders", lambda: [order], row=Order).table("queues", queues)
    node.table("declared", lambda: [declared_row], types={name: column[0] for name, column in declared.items()})
    raised(ProgrammingError, node.table, "unknown", queues, types={"depth": "HUGE"})
    expect(node.query("SELECT ? AS n", [1]).rows, [{"n": 1}])

    node.start(wait=WAIT_S)
    revision = node.push_now(timeout=WAIT_S)
    status = node.status()
    assert status.is_publishing and status.revision >= revision
    expect((status.id, status.error, status.table_errors, status.certificate_error), ("shop_1", None, {}, None))

    sql = "SELECT * FROM cluster_orders WHERE address->>'$.city' = ? AND JSON_CONTAINS(tags, ?)"
    expect(client.query(sql, ["Oslo", ["gift"]]).decode(Order), [order])
    sql = "SELECT price, took, color, sizes FROM cluster_orders WHERE level = ? AND color MEMBER OF (?)"
    expect(select(sql, Level.HIGH.name, ["red", "blue"]), [(19.99, 1.5, "red", "[1,2]")])
    raised(ProgrammingError, client.query, "SELECT 1 IN (?)", [[1, 2]])
    expect(select("SELECT name, depth FROM cluster_queues"), [("mail", 3)])
    expect(select(f"SELECT {', '.join(declared)} FROM cluster_declared"), [tuple(one[2] for one in declared.values())])
    expect(select("SELECT version FROM cluster_node_infos WHERE id = 'shop_1' AND ip <> ''"), [("1.2",)])

    node.stop()
    assert not node.status().is_publishing


def report_stale_table():
    rows = [Queue("mail", 3)]
    node = Node(ADDRESS, "flaky", "flaky_1", interval=60, remove_on_stop=True, stop_timeout=WAIT_S)
    with node.table("flaky_queues", rows.copy, row=Queue):
        node.push_now()
        rows[0] = Queue("mail", "deep")
        node.push_now()
        expect(list(node.status().table_errors), ["flaky_queues"])
        assert any("flaky_queues" in message for message in logged), logged

        with recorded_warnings() as issued:
            result = client.query("SELECT depth, status FROM cluster_flaky_queues")
        expect(result.rows, [{"depth": 3, "status": "stale"}])
        assert result.warnings and [diagnostic.level for diagnostic in result.diagnostics] == ["warning"]
        expect([str(warning.message) for warning in issued], result.warnings)
        raised(Warning, client.query, "SELECT depth FROM cluster_flaky_queues")


def count():
    visits = {"name": "world", "total": 0}
    node = Node(ADDRESS, "counter", "counter_1", interval=60, stop_timeout=WAIT_S)
    node.table("visits", lambda: [visits.copy()], key=["name"], counters=["total"], partial=True)
    with node:
        node.push_now()
        visits["total"] = 5

    # The stop has pushed once more.
    with recorded_warnings():
        expect(select("SELECT name, total FROM last_known.visits"), [("world", 5)])
        assert select("SELECT * FROM last_known.table_declarations WHERE node_id = 'counter_1'")


def apply_settings():
    changes = []
    settings = {
        "enabled": Setting(False),
        "size": Setting(1, description="Pool size", validate=lambda size: size <= 10, on_change=changes.append),
        "ratio": Setting(0.5),
        "job.timeout": Setting(timedelta(seconds=30)),
        "log.level": Setting("info", choices=["debug", "info", "warn"]),
        "color": Setting(Color.RED),
        "signing": Setting("hush", secret=True),
    }
    path = Path("settings.json")
    node = Node(ADDRESS, "web", "web_1", settings_file=path, remove_on_stop=True, stop_timeout=WAIT_S)
    for key, setting in settings.items():
        node.setting(key, setting)

    with node:
        expect(node.wait_for_settings(timeout=WAIT_S), SettingsOrigin.CLUSTER)
        node.push_now()
        values = "enabled = true, size = 5, ratio = 0.25, job.timeout = '1m', log.level = 'debug', color = 'blue'"
        client.query(f"SET CONFIG web {values} WAIT")
        expected = [True, 5, 0.25, timedelta(minutes=1), "debug", Color.BLUE, "hush"]
        expect([setting.get() for setting in settings.values()], expected)
        expect(changes, [5])
        sql = "SELECT value, description FROM cluster_config WHERE `key` IN ('signing', 'size') ORDER BY `key`"
        expect(select(sql), [("******", ""), ("5", "Pool size")])

        status = node.status()
        expect(status.settings_origin, SettingsOrigin.CLUSTER)
        expect((status.setting_errors, status.settings_file_error), ({}, None))

        error = raised(OperationalError, client.query, "SET CONFIG web size = 11 WAIT")
        expect(error.diagnostic.code, "change_failed")
        expect((settings["size"].get(), list(node.status().setting_errors)), (5, ["size"]))

    # During an outage, a node starts with the values of the file, or else with the defaults.
    saved = json.loads(path.read_text())
    expect((saved["format"], saved["node_type"], saved["values"]["size"]), (1, "web", "5"))
    for settings_file, origin, value in (path, SettingsOrigin.FILE, 5), (None, SettingsOrigin.DEFAULTS, 1):
        size = Setting(1)
        node = Node(CLOSED_ADDRESS, "web", "web_1", settings_file=settings_file).setting("size", size)
        node.start(wait=WAIT_S)
        expect((node.wait_for_settings(0), size.get()), (origin, value))
        assert node.status().error
        raised(OperationalError, node.push_now, timeout=0.01)
        node.stop()


def run_worker():
    os.environ["TMPDIR"] = os.getcwd()
    with Node(ADDRESS, "pool", "pool_1", workers=True, stop_timeout=WAIT_S) as node:
        node.push_now()
        expect(node.status().id, "pool_1-0")


def main():
    logging.getLogger("unum_client").addHandler(Recorder())
    connect()
    push_and_query()
    use_db_api()
    handle_errors()
    watch()
    follow()
    publish_tables()
    report_stale_table()
    count()
    apply_settings()
    run_worker()


if __name__ == "__main__":
    main()
