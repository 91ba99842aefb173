"""A node's tables on a real replica."""

import itertools
import json
import os
import random
import shutil
import ssl
import sys
import threading
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch
from uuid import UUID

import pytest
from support import logged, select, until

from unum_client import OperationalError, ProgrammingError, Setting


class Color(Enum):
    RED = "red"
    BLUE = 2


@dataclass
class Everything:
    flag: bool
    low: int
    high: int
    ratio: float
    note: str
    raw: bytes
    moment: datetime
    elapsed: timedelta
    color: Color
    price: Decimal
    token: UUID
    due: date
    absent: int | None


class Job(NamedTuple):
    n: int


def problems_in_sql(client, name):
    return dict(select(client, "SELECT table_name, message FROM cluster_agents WHERE node_type = ?", name))


def test_dataclass_is_read_back_unchanged(client, new_node, name):
    moment = datetime(2024, 2, 29, 3, 2, 3, 4, timezone(timedelta(hours=2)))
    values = (True, -(2**63), 2**64 - 1, 0.1, "'\"\\\n\0é😀", b"\0\xff", moment, timedelta(seconds=1.5), Color.BLUE)
    row = Everything(*values, Decimal("1.10"), UUID(int=7), date(2024, 2, 29), None)
    new_node().table(name, lambda: [row]).start().push_now()
    expected = replace(row, moment=moment.astimezone(UTC).replace(tzinfo=None))
    assert client.query(f"SELECT * FROM cluster_{name}").decode(Everything) == [expected]


def test_columns_come_from_the_class_without_rows(client, new_node, name):
    def annotated() -> list[Job]:
        return []

    new_node().table(name, list, row=Job).table(f"{name}_2", annotated).start().push_now()
    for table in name, f"{name}_2":
        result = client.query(f"SELECT n FROM cluster_{table}")
        assert (result.columns, result.rows) == ([("n", "BIGINT")], [])


def test_dicts_give_their_columns_and_can_be_emptied(client, new_node, name):
    rows = []
    node = new_node().table(name, lambda: rows).start()
    node.push_now()
    rows += [{"a": 1, "b": None}, {"a": 2.5, "c": "é"}, {"a": float("inf")}]
    node.push_now()
    assert select(client, f"SELECT a, c FROM cluster_{name} WHERE a < 9 ORDER BY a") == [(1.0, None), (2.5, "é")]
    assert select(client, f"SELECT COUNT(*) FROM cluster_{name} WHERE a > 1e308") == [(1,)]
    rows.clear()
    node.push_now()
    assert select(client, f"SELECT COUNT(*) FROM cluster_{name}") == [(0,)]
    assert node.status().table_errors == {}


@dataclass
class Task:
    n: int


@dataclass
class FailedTask(Task):
    cause: str


@pytest.mark.parametrize("wider", [FailedTask(2, "timeout"), {"n": 2, "cause": "timeout"}], ids=["subclass", "dict"])
def test_field_that_the_first_rows_class_lacks_is_not_dropped(client, new_node, name, wider):
    rows = [Task(1)]
    node = new_node().table(name, lambda: rows).table(f"{name}_2", lambda: rows, row=Task).start()
    node.push_now()
    rows[0] = wider
    node.push_now()
    assert node.status().table_errors.keys() == {name}
    assert "row 1 has the field cause, which Task lacks" in node.status().table_errors[name]
    assert select(client, f"SELECT n FROM cluster_{name}_2") == [(2,)]


@pytest.mark.parametrize("create", [lambda: (Job(n) for n in [1]), lambda: map(Job, [1])], ids=["generator", "map"])
def test_consumed_iterator_does_not_empty_the_table(client, new_node, name, create):
    rows = create()
    node = new_node().table(name, lambda: rows).start(wait=30)
    node.push_now()
    assert "already consumed" in node.status().table_errors[name]
    assert select(client, f"SELECT n, status FROM cluster_{name}") == [(1, "stale")]


def test_table_that_starts_empty_is_quiet_and_its_predecessors_rows_are_stale(client, new_node, name, caplog):
    rows = []
    with new_node().table(name, lambda: rows) as node:
        node.push_now()
        assert node.status().table_errors == problems_in_sql(client, name) == {}
        rows.append({"n": 1})
        node.push_now()
    successor = new_node().table(name, list).start()
    successor.push_now()
    assert select(client, f"SELECT n, status FROM cluster_{name}") == [(1, "stale")]
    assert not successor.status().table_errors and not logged(caplog, name)


def test_node_is_described_and_pushes_on_its_interval(client, new_node, name):
    counter = itertools.count()
    node = new_node(interval=0.1, labels={"zone": "a"}, version="1.2").table(name, lambda: [Job(next(counter))])
    random.seed(1)
    state = random.getstate()
    with node:
        until(lambda: select(client, f"SELECT n FROM cluster_{name} WHERE n >= 3"))
        with pytest.raises(ProgrammingError, match=r"before start\(\)"):
            node.table("late", list)
    [(labels, version)] = select(client, "SELECT labels, version FROM nodes WHERE node_type = ?", name)
    assert (json.loads(labels), version) == ({"zone": "a", "unum.pushes_all_tables": "true"}, "1.2")
    assert random.getstate() == state


def test_push_is_one_raft_command(client, new_node, name):
    counter = itertools.count()
    node = new_node().setting("level", Setting(1))
    for table in name, f"{name}_2":
        node.table(table, lambda: [Job(next(counter)) for _ in range(1000)])
    node.start(wait=30)
    revisions = [node.push_now() for _ in range(10)]
    # The replica's own pushes take some revisions in between.
    assert min(after - before for before, after in itertools.pairwise(revisions)) == 1
    for table in name, f"{name}_2":
        assert select(client, f"SELECT DISTINCT revision FROM cluster_{table}") == [(revisions[-1],)]
    assert node.status().revision == revisions[-1]


def test_unchanged_table_is_sent_again_only_when_the_catalog_lacks_it(client, new_node, name):
    counter = itertools.count()
    node = new_node().table(name, lambda: [Job(1)]).table(f"{name}_2", lambda: [Job(next(counter))]).start()
    node.push_now()
    [before] = select(client, f"SELECT revision, collected_at FROM cluster_{name}")
    node.push_now()
    [after] = select(client, f"SELECT revision, collected_at FROM cluster_{name}")
    assert after[0] == before[0] and after[1] > before[1]
    client.query(f"DROP TABLE cluster_{name}")
    revision = node.push_now()
    assert select(client, f"SELECT n, revision FROM cluster_{name}") == [(1, revision)]


def test_large_tables_become_visible_together(client, new_node, name):
    node = new_node().table(name, lambda: map(Job, range(12_000))).table(f"{name}_2", lambda: [Job(1)])
    node.table(f"{name}_3", lambda: [{"n": n, "note": "é" * 10_000} for n in range(60)]).start(wait=30)
    assert node.status().is_publishing and node.status().table_errors == {}
    totals = "SELECT COUNT(*), SUM(n), MAX(revision) FROM cluster_" + name
    [[many], [small], [wide]] = (select(client, totals + suffix) for suffix in ("", "_2", "_3"))
    assert (many[:2], wide[:2]) == ((12_000, sum(range(12_000))), (60, sum(range(60))))
    assert many[2] == small[2] == wide[2]


def fail():
    raise ConnectionError("cannot reach redis://app:hunter2@cache")


@pytest.mark.parametrize(
    ("broken", "cause"),
    [
        (fail, "ConnectionError: cannot reach redis://app:******@cache"),
        (lambda: {}["https://hooks.slack.com/services/T0/B0/x"], "KeyError: 'https://hooks.slack.com/services/******'"),
        (lambda: {}["sk_live_" + "0" * 24], "KeyError: '******'"),
        (sys.exit, "SystemExit"),
        (lambda: None, "the provider returned a NoneType"),
        (lambda: [(1,)], "a row is a tuple"),
        (lambda: [Job("1")], "row 1, column n: cannot store str as BIGINT"),
        (lambda: [Job(2**64)], "row 1, column n: the integer does not fit in BIGINT UNSIGNED"),
        (lambda: itertools.repeat(Job(1)), "the provider returned over 1,000,000 rows"),
    ],
)
def test_failing_provider_makes_only_its_table_stale(client, new_node, name, caplog, broken, cause):
    providers = [lambda: [Job(1)]]
    node = new_node().table(name, lambda: providers[-1]()).table(f"{name}_2", providers[0]).start()
    node.push_now()
    providers.append(broken)
    node.push_now()
    node.push_now()
    assert select(client, f"SELECT n, status FROM cluster_{name}") == [(1, "stale")]
    assert select(client, f"SELECT n, status FROM cluster_{name}_2") == [(1, "up")]
    assert problems_in_sql(client, name)[name].startswith(f"stale: {cause}")
    assert node.status().table_errors.keys() == {name} and cause in node.status().table_errors[name]
    providers.pop()
    node.push_now()
    assert select(client, f"SELECT n, status FROM cluster_{name}") == [(1, "up")]
    assert node.status().table_errors == {}
    assert len(logged(caplog, name)) == 2


def test_hanging_provider_is_not_called_again_until_it_returns(client, new_node, name):
    gate, calls, counter = threading.Event(), [], itertools.count()
    before = set(threading.enumerate())

    def hang():
        calls.append(1)
        gate.wait()
        return [Job(1)]

    node = new_node(interval=0.1).table(name, hang).table(f"{name}_2", lambda: [Job(next(counter))]).start()
    until(lambda: select(client, f"SELECT n FROM cluster_{name}_2 WHERE n >= 3 AND status = 'up'"))
    assert problems_in_sql(client, name) == {name: "stale: the provider has not returned within 1s"}
    assert len(calls) == 1
    gate.set()
    until(lambda: select(client, f"SELECT status FROM cluster_{name}") == [("up",)])
    node.stop()
    until(lambda: set(threading.enumerate()) <= before)


@pytest.mark.parametrize("rows", [1, 10], ids=["whole", "parts"])
def test_rejected_table_is_stale_and_logged_once(client, new_node, name, caplog, rows):
    notes = [[{"note": "old"}]]
    node = new_node().table(name, lambda: notes[-1]).table(f"{name}_2", lambda: [Job(1)]).start()
    node.push_now()
    notes.append([{"note": "x" * 70_000}] * rows)
    node.push_now()
    node.push_now()
    assert select(client, f"SELECT note, status FROM cluster_{name}") == [("old", "stale")]
    assert select(client, f"SELECT n, status FROM cluster_{name}_2") == [(1, "up")]
    cause = node.status().table_errors[name]
    assert problems_in_sql(client, name) == {name: cause}
    assert logged(caplog, name) == [f"node {name}/a: cannot publish table {name}: {cause}"]
    notes.pop()
    node.push_now()
    assert select(client, f"SELECT status FROM cluster_{name}") == [("up",)]


def test_denied_privilege_is_logged_once_and_a_grant_ends_it(client, new_node, name, caplog):
    client.query(f"CREATE USER {name} IDENTIFIED BY 'pass: wörd'")
    node = new_node(user=name, password="pass: wörd").start()
    for _ in range(3):
        with pytest.raises(OperationalError, match="the push failed, and the node keeps trying: "):
            node.push_now()
    assert not node.status().is_publishing
    assert logged(caplog, name) == [f"node {name}/a: cannot push; retrying in the background: {node.status().error}"]
    client.query(f"GRANT PUSH AS TYPE {name} TO {name}")
    node.push_now()
    assert node.status().is_publishing


def test_replaced_certificate_is_used_without_a_restart(new_node, certs, tmp_path):
    directory = shutil.copytree(os.environ["TEST_NODE_CERTS"], tmp_path / "certs")
    node = new_node(certs=directory, interval=0.1).start(wait=30)
    assert node.status().error
    for file in "certificate.pem", "key.pem":
        shutil.copy(Path(certs, file), directory)
    until(lambda: node.status().is_publishing)
    (directory / "key.pem").write_text("")
    until(lambda: node.status().certificate_error)
    node.push_now()


def test_failed_certificate_reload_is_retried_without_another_change(new_node, certs, tmp_path):
    directory = shutil.copytree(certs, tmp_path / "certs")
    node = new_node(certs=directory).start(wait=30)
    with patch.object(ssl.SSLContext, "load_cert_chain", side_effect=OSError("too many open files")):
        (directory / "key.pem").touch()
        node.push_now()
        assert "too many open files" in node.status().certificate_error
    node.push_now()
    assert node.status().certificate_error is None


@pytest.mark.parametrize("workers", [True, False])
def test_start_during_a_rotation_waits_for_the_certificates(new_node, name, certs, tmp_path, caplog, workers):
    directory = shutil.copytree(certs, tmp_path / "certs")
    early = new_node(certs=directory)
    shutil.copy(Path(os.environ["TEST_NODE_CERTS"], "key.pem"), directory)
    node = new_node(certs=directory, workers=True) if workers else early
    assert "cannot load certificates" in node.start(wait=30).status().error
    shutil.copy(Path(certs, "key.pem"), directory)
    node.push_now()
    assert len(logged(caplog, name)) == 2


def test_live_publisher_is_never_displaced(client, new_node, name):
    first = new_node().table(name, lambda: [Job(1)]).start()
    first.push_now()
    second = new_node().table(name, lambda: [Job(2)]).start(wait=30)
    with pytest.raises(OperationalError, match="already has a live publisher") as waiting:
        second.push_now(timeout=0.3)
    assert "--" not in str(waiting.value)
    first.push_now()
    assert first.status().is_publishing
    first.stop()
    second.push_now()
    assert select(client, f"SELECT n FROM cluster_{name}") == [(2,)]


def test_dropped_node_returns(client, new_node, name):
    node = new_node().table(name, lambda: [Job(1)]).start()
    node.push_now()
    client.query(f"DROP NODE '{name}/a'")
    node.push_now()
    assert select(client, f"SELECT n FROM cluster_{name}") == [(1,)]
