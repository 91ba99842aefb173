"""Mistakes are reported where they are made, without a cluster."""

from dataclasses import dataclass, make_dataclass
from datetime import timedelta

import pytest

from unum_client import InterfaceError, Node, ProgrammingError, Setting


@dataclass
class Wave:
    phase: complex


@dataclass
class Order:
    items: list[int]
    note: bytes


def orders() -> list[Order]:
    return []


def keyed(node):
    return node.table("keyed", list, key=["name"])


def with_tables(node, count):
    for number in range(count):
        node.table(f"t{number}", list)
    return node


async def coroutine():
    return []


@pytest.mark.parametrize(
    ("register", "message"),
    [
        (lambda node: node.table("transactions", list), "built-in table; use another one, such as app_transactions"),
        (lambda node: node.table("hardware", list), "built-in"),
        (lambda node: node.table("cluster_jobs", list), "built-in"),
        (lambda node: node.table("Jobs", list), "invalid table name 'Jobs'"),
        (lambda node: node.table("jobs", list).table("jobs", list), "already registered"),
        (lambda node: [node.table(f"t{n}", list) for n in range(63)], "t62; the limit is 62"),
        (lambda node: node.table("jobs", []), "must be a synchronous function"),
        (lambda node: node.table("jobs", coroutine), "must be a synchronous function"),
        (lambda node: node.table("jobs", list, row=dict), "does not describe a row"),
        (lambda node: node.table("jobs", list, row=Wave), "Wave: column phase: complex is not supported"),
        (lambda node: node.table("jobs", list, types=["DOUBLE"]), "types is a list"),
        (lambda node: node.table("jobs", list, types={"n": "INT"}), "invalid type 'INT' for column n; .* BIGINT,"),
        (lambda node: node.table("jobs", list, types={"n": int}), "invalid type <class 'int'>"),
        (lambda node: node.table("jobs", list, types={"N": "TEXT"}), "invalid column name 'N'"),
        (lambda node: node.table("jobs", list, types={"node_id": "TEXT"}), "node_id is reserved"),
        (lambda node: node.table("jobs", list, row=Order, types={"item": "TEXT"}), "names item, .* are items, note"),
        (lambda node: node.table("jobs", list, row=Order, types={"items": "DOUBLE"}), "cannot store list as DOUBLE"),
        (lambda node: node.table("jobs", list, row=Order, types={"note": "TEXT"}), "cannot store bytes as TEXT"),
        (lambda node: node.table("jobs", list, row=make_dataclass("R", [("revision", int)])), "revision is reserved"),
        (lambda node: node.table("jobs", list, key="name"), "key is a str; pass a list of column names"),
        (lambda node: node.table("jobs", list, counters="total"), "counters is a str"),
        (lambda node: node.table("jobs", list, key={"a", "b"}), "key is a set"),
        (lambda node: node.table("jobs", list, key=["a", "b", "a"]), "key names a twice"),
        (lambda node: node.table("jobs", list, counters=["n", "n"]), "counters names n twice"),
        (lambda node: node.table("jobs", list, key=["n"], counters=["n"]), "column n is in both key and counters"),
        (lambda node: node.table("jobs", list, key=["a,b"]), "invalid column name 'a,b'"),
        (lambda node: node.table("jobs", list, counters=[["n"]]), r"invalid column name \['n'\]"),
        (lambda node: node.table("jobs", list, key=["node_id"]), "node_id is reserved"),
        (lambda node: node.table("jobs", list, row=Order, key=["item"]), "key names item, .* are items, note"),
        (lambda node: node.table("jobs", orders, counters=["n"]), "counters names n, .* are items, note"),
        (lambda node: node.table("jobs", list, row=Order, counters=["note"]), "counter note is BLOB; use int or float"),
        (lambda node: node.table("jobs", list, types={"n": "TEXT"}, counters=["n"]), "counter n is TEXT"),
        (lambda node: node.table("jobs", list, key=["a"], partial=True), "partial=True applies only to counters"),
        (lambda node: node.table("jobs", list, counters=["n"], partial="no"), "partial is a str"),
        (lambda node: node.table("jobs", list, failures="errors"), "failures is measured per request; also pass"),
        (lambda node: node.table("jobs", list, seconds="time"), "seconds is measured per request; also pass requests"),
        (lambda node: node.table("jobs", list, requests="n", seconds="n"), "column n is in both requests and seconds"),
        (lambda node: node.table("jobs", list, key=["n"], requests="n"), "column n is in both key and requests"),
        (lambda node: node.table("jobs", list, requests=["n"]), r"invalid column name \['n'\]"),
        (lambda node: node.table("jobs", list, row=Order, requests="n"), "requests names n, .* are items, note"),
        (lambda node: node.table("jobs", list, row=Order, requests="note"), "counter note is BLOB"),
        (lambda node: keyed(node).table("table_declarations", list), "publishes table_declarations itself"),
        (lambda node: keyed(node.table("table_declarations", list)), "publishes table_declarations itself"),
        (lambda node: with_tables(keyed(node), 61), "t60; the limit is 61 tables for a node that declares"),
        (lambda node: keyed(with_tables(node, 61)), "keyed; the limit is 61 tables for a node that declares"),
        (lambda node: node.histogram("Latency"), "invalid table name 'Latency'"),
        (lambda node: node.table("jobs", list).histogram("jobs"), "already registered"),
        (lambda node: with_tables(node, 61).histogram("latency"), "latency; the limit is 61 tables"),
        (lambda node: node.histogram("latency", labels="route"), "labels is a str"),
        (lambda node: node.histogram("latency", labels=["a", "a"]), "labels names a twice"),
        (lambda node: node.histogram("latency", labels=["le"]), "has its own column le"),
        (lambda node: node.histogram("latency", labels=["count"]), "has its own column count"),
        (lambda node: node.histogram("latency", labels=["node_id"]), "node_id is reserved"),
        (lambda node: node.histogram("latency", bounds=[]), "has 0 bounds; pass 1 to 100"),
        (lambda node: node.histogram("latency", bounds=range(101)), "has 101 bounds; pass 1 to 100"),
        (lambda node: node.histogram("latency", bounds=[1, float("inf")]), "a bound is not finite"),
        (lambda node: node.histogram("latency", bounds=[float("nan")]), "a bound is not finite"),
        (lambda node: node.histogram("latency", bounds=[1, 1]), "the bound 1.0 follows 1.0"),
        (lambda node: node.histogram("latency", bounds=["1"]), "invalid bounds"),
        (lambda node: node.histogram("latency", bounds=5), "invalid bounds 5"),
        (lambda node: node.setting("log level", Setting("")), "invalid setting key"),
        (lambda node: node.setting("level", "info"), r"pass Setting\(default\)"),
        (lambda node: node.setting("a", Setting(1)).setting("a", Setting(1)), "already registered"),
        (lambda _: Setting(None), "is a NoneType"),
        (lambda _: Setting(float("inf")), "finite"),
        (lambda _: Setting(timedelta(seconds=-1)), "expected a duration"),
        (lambda _: Setting("c", choices=["a", "b"]), "expected one of a, b"),
        (lambda _: Setting("a", choices=["a", "A"]), "differ in more than case"),
        (lambda _: Setting("a", choices=["a", "b,c"]), "without commas"),
        (lambda _: Setting(1, on_change=coroutine), "synchronous"),
    ],
)
def test_invalid_table_or_setting_is_rejected(register, message):
    with pytest.raises(ProgrammingError, match=message):
        register(Node("127.0.0.1", "web", "web_1"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"id": "Web-1"}, "invalid node ID 'Web-1'"),
        ({"id": "x" * 61, "workers": True}, "1 to 60"),
        ({"interval": 0}, "invalid interval"),
        ({"interval": "5s"}, "invalid interval"),
        ({"stop_timeout": float("nan")}, "invalid stop_timeout"),
        ({"labels": {"shard": 1}}, "invalid label"),
        ({"labels": dict.fromkeys(map(str, range(63)), "")}, "63 labels; the limit is 62"),
        ({"endpoints": "a:b"}, "HOST:PORT"),
        ({"certs": "/absent"}, "cannot load certificates"),
    ],
)
def test_invalid_argument_is_rejected(arguments, message):
    with pytest.raises(InterfaceError, match=message):
        Node(**{"endpoints": "127.0.0.1", "node_type": "web", "id": "web_1", **arguments})


def test_node_that_was_not_started_says_so():
    node = Node("127.0.0.1", "web", "web_1")
    node.stop()
    assert not node.status().is_publishing
    with pytest.raises(InterfaceError, match=r"call start\(\)"):
        node.push_now()
