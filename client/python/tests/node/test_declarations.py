"""What a node with keys and counters sends to a real replica."""

import json
import threading
from dataclasses import dataclass

import pytest
from support import logged, python, select, until

from unum_client import OperationalError, Setting
from unum_client._node.lease import Lease


@dataclass
class Http:
    route: str
    code: int
    total: int
    seconds: float


@pytest.fixture
def pushes(monkeypatch):
    """The tables of each push that this process sends."""
    sent, push = [], Lease.push

    def record(lease, node, fields, **options):
        sent.append(json.loads(b"{%b}" % fields))
        return push(lease, node, fields, **options)

    monkeypatch.setattr(Lease, "push", record)
    return sent


def names(push):
    return [table["schema"]["name"] for table in push["tables"]], [table["table"] for table in push["unchanged"]]


def declared(client, node_type, columns):
    sql = f"SELECT {columns} FROM last_known.table_declarations WHERE node_type = ? ORDER BY node_id, table_name"
    return select(client, sql, node_type)


def test_node_that_declares_nothing_sends_no_declarations(new_node, name, pushes):
    new_node().table(name, lambda: [{"n": 1}], key=[], counters=[]).start(wait=30).stop()
    assert [names(push) for push in pushes] == [(["node_info", name], [])]


def test_node_that_declares_nothing_can_use_the_name(new_node, pushes):
    node = new_node(remove_on_stop=True).table("table_declarations", lambda: [{"table_name": "mine"}]).start(wait=30)
    assert node.status().table_errors == {}
    assert pushes[0]["tables"][-1]["rows"] == [["mine"]]


def test_declarations_become_unchanged_and_accompany_the_last_part(new_node, name, pushes):
    rows = [{"n": n, "total": 1} for n in range(15_000)]
    node = new_node().table(name, lambda: rows, key=["n"], counters=["total"]).start(wait=30)
    *parts, (last, _) = map(names, pushes)
    assert parts == [([name], [])] * 2 and last == ["table_declarations", "node_info", name]
    node.push_now()
    node.push_now()
    assert "table_declarations" in names(pushes[-1])[1]


def test_node_can_have_61_tables_and_settings(client, new_node, name):
    node = new_node(remove_on_stop=True).setting("level", Setting("info"))
    for number in range(61):
        node.table(f"{name}_{number}", lambda: [{"total": 1}], counters=["total"])
    node.start().push_now(timeout=30)
    assert node.status().table_errors == {} and len(declared(client, name, "table_name")) == 61


@pytest.mark.parametrize(
    "provide",
    [lambda: 1 / 0, list, lambda: [{"note": "x" * 70_000, "total": 1}]],
    ids=["stale", "no snapshot", "rejected"],
)
def test_table_is_first_until_it_was_visible(client, new_node, name, provide):
    providers = [provide]
    node = new_node().table(f"{name}_a", lambda: [{"total": 1}], counters=["total"])
    node.table(f"{name}_b", lambda: providers[-1](), counters=["total"]).start(wait=30)
    node.push_now()
    assert declared(client, name, "is_first") == [(False,), (True,)]
    providers.append(lambda: [{"total": 1}])
    node.push_now()
    assert declared(client, name, "is_first") == [(False,), (True,)]
    node.push_now()
    assert declared(client, name, "is_first") == [(False,), (False,)]


def test_table_is_still_first_after_a_lost_acknowledgement(client, new_node, name, monkeypatch):
    push, is_lost = Lease.push, threading.Event()

    def lose_one_reply(lease, node, fields, **options):
        accepted = push(lease, node, fields, **options)
        if not is_lost.is_set():
            is_lost.set()
            raise OperationalError("the reply was lost")
        return accepted

    monkeypatch.setattr(Lease, "push", lose_one_reply)
    node = new_node().table(name, lambda: [{"total": 1}], counters=["total"]).start()
    until(lambda: node.status().error)
    node.push_now()
    assert declared(client, name, "is_first") == [(True,)]


def test_process_outlasts_a_removal_and_a_restart(client, new_node, name):
    node = new_node().table(name, lambda: [{"total": 1}], counters=["total"]).start(wait=30)
    [(process,)] = declared(client, name, "process")
    client.query(f"DROP NODE '{name}/a'")
    node.push_now(timeout=30)
    assert declared(client, name, "process, is_first, is_last") == [(process, False, False)]
    node.stop()
    assert declared(client, name, "process, is_first, is_last") == [(process, False, True)]
    node.start(wait=30)
    assert declared(client, name, "process, is_first, is_last") == [(process, False, False)]


def test_forked_child_is_another_process(client, name, prelude):
    program = f"""
node = new_node(workers=True, interval=600).table({name!r}, lambda: [{{"total": 1}}], counters=["total"])
node.start(wait=30).push_now()
if os.fork():
    os.wait()
else:
    node.start(wait=30)
    print()
    sys.stdin.read()
"""
    with python("-c", prelude + program) as process:
        assert process.stdout.readline()
        [(parent, is_parent_first), (child, is_child_first)] = declared(client, name, "process, is_first")
        process.stdin.close()
        assert process.wait(30) == 0
    assert parent != child and (is_parent_first, is_child_first) == (False, True)


@pytest.mark.parametrize(
    ("row", "cause"),
    [
        ({"code": 1, "total": "7"}, "counter total is TEXT"),
        ({"code": 1, "total": True}, "counter total is BOOLEAN"),
        ({"code": 1, "totl": 7}, "column total is a key or counter, but no row has a value for it"),
        ({"code": None, "total": 7}, "column code is a key or counter, but no row has a value for it"),
        (Http("/", 1, 7, 0.0), "counters names bytes, but the columns of Http are route, code"),
    ],
)
def test_row_that_contradicts_the_declaration_makes_only_its_table_stale(client, new_node, name, caplog, row, cause):
    counters = ["bytes"] if isinstance(row, Http) else ["total"]
    node = new_node().table(name, lambda: [row], key=["code"], counters=counters)
    node.table(f"{name}_good", lambda: [{"total": 1}], counters=["total"]).start(wait=30)
    assert node.status().table_errors.keys() == {name}
    assert cause in node.status().table_errors[name] and cause in logged(caplog, name)[0]
    assert select(client, f"SELECT total, status FROM cluster_{name}_good") == [(1, "up")]
