"""Followers and a node's queries, on a real replica."""

import os
import random
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal

import pytest
from support import PACKAGE, python, until

from unum_client import DataError, errors

# Shorter than the time between two progress events.
PROMPT_S = 7


@dataclass
class Item:
    n: int


def test_example_prints_its_peers(client, endpoint, certs):
    code = (PACKAGE / "examples/follow.py").read_text().replace("127.0.0.1:7401", endpoint)
    with python("-c", code.replace('"cache_1")', f'"cache_1", certs={certs!r})')) as program:
        assert f"# {program.stdout.readline()}" in code
        client.push("cache/cache_0", "members", [{"endpoint": "other"}])
        assert program.stdout.readline().startswith("(Peer(node_id='cache_0', endpoint='other'), Peer(")


@pytest.mark.parametrize("waits_for", ["change", "revision"])
def test_rows_arrive_in_the_order_of_the_query(client, name, waits_for):
    rng = random.Random(1)
    client.push(f"{name}/a", name, [{"n": 0, "place": 0}])
    with client.follow(f"SELECT n FROM cluster_{name} WHERE n > ? ORDER BY place DESC", [0], row=Item) as follower:
        result = follower.wait_for_result(30)
        assert result.rows == ()
        for _ in range(40):
            values = rng.choices(range(6), k=rng.randrange(1, 12))
            ack = client.push(f"{name}/a", name, [{"n": n, "place": -index} for index, n in enumerate(values)])
            expected = tuple(Item(n) for n in values if n)
            if waits_for == "revision":
                result = follower.wait_for_revision(ack.revision, PROMPT_S)
            elif result.rows != expected:
                result = follower.wait_for_change(result, PROMPT_S)
            assert result.rows == expected and result.is_current


def test_values_equal_those_of_a_query(client):
    sql = "SELECT ? AS a, ? AS b, ? AS c, ? AS d, CAST(? AS DATETIME) AS e, ? AS f, NULL AS g, 1 AS g, TRUE AS h"
    values = [2**63 - 1, Decimal("1.50"), b"\0\xff", "é\n\n\u2028", datetime(2026, 1, 31, tzinfo=UTC), 0.1]
    with client.follow(sql, values) as follower:
        assert list(follower.wait_for_result(30).rows) == client.query(sql, values).rows


def test_follower_outlasts_a_missing_table_and_the_life_of_its_node(client, new_node, name):
    node = new_node().table(name, lambda: [Item(1)])
    sql = f"SELECT n FROM cluster_{name} ORDER BY n"
    with node.follow(sql, row=Item) as follower:
        assert until(lambda: follower.error).code == 1146
        assert follower.get() is None
        with node:
            # Only the first push changes the result.
            for _ in range(5):
                revision = node.push_now()
                result = follower.wait_for_revision(revision, PROMPT_S)
                assert result.rows == (Item(1),) and result.revision >= revision
            unrelated = client.push(f"{name}/c", f"{name}_other", [Item(9)])
            assert follower.wait_for_revision(unrelated.revision, PROMPT_S).rows == (Item(1),)
            assert node.query(sql).decode(Item) == [Item(1)]
        empty = follower.wait_for_change(result, PROMPT_S)
        assert empty.rows == ()
        client.push(f"{name}/b", name, [Item(2)])
        assert follower.wait_for_change(empty, PROMPT_S).rows == (Item(2),)
        assert len(node.query(sql)) == 1


def test_warning_of_a_node_query_points_at_the_caller(new_node):
    with pytest.warns(errors.Warning, match="Division by 0") as caught:
        new_node().query("SELECT RAND() / 0")
    assert caught[0].filename == __file__


def test_follower_survives_schema_changes(client, name):
    client.push(f"{name}/a", name, [{"n": 1}])
    with client.follow(f"SELECT * FROM cluster_{name}", row=Item) as follower:
        first = follower.wait_for_result(30)
        client.push(f"{name}/a", name, [{"n": 2, "added": "x"}])
        second = follower.wait_for_change(first, PROMPT_S)
        assert second.rows == (Item(2),) and "added" in dict(second.columns)
        client.push(f"{name}/a", name, [{"n": 2.5}])
        assert isinstance(until(lambda: follower.error), DataError)
        assert follower.get().rows == (Item(2),)
        client.push(f"{name}/a", name, [{"n": 3}])
        assert follower.wait_for_change(second, PROMPT_S).rows == (Item(3),)


def test_follower_waits_for_the_certificate_of_a_user(new_node, certs, tmp_path):
    directory = tmp_path / "certs"
    with new_node(certs=directory, workers=True).follow("SELECT id FROM nodes") as follower:
        assert "cannot load certificates" in str(until(lambda: follower.error))
        shutil.copytree(os.environ["TEST_NODE_CERTS"], directory)
        assert until(lambda: follower.error.status) == 403
        shutil.copytree(certs, directory, dirs_exist_ok=True)
        assert follower.wait_for_result(30).is_current


def test_forked_child_follows_without_disturbing_its_parent(client, name, run_program):
    client.push(f"{name}/a", name, [Item(1)])
    program = run_program(f"""
node = new_node("b").table({name!r}, lambda: [dict(n=2)])
follower = node.follow("SELECT SUM(n) AS n FROM cluster_{name}")
first = follower.wait_for_result(30)
stream = follower._subscription._active
if not os.fork():
    with follower:
        assert follower.get().rows == first.rows
        node.start().push_now()
        assert follower.wait_for_change(first, 30).rows[0]["n"] == 3
    sys.exit()
status = os.wait()[1]
""")
    assert program.eval("status") == 0
    client.push(f"{name}/a", name, [Item(5)])
    until(lambda: program.eval("follower.get().rows[0]['n'] == 5"))
    assert program.eval("follower._subscription._active is stream")
    program.stop()
