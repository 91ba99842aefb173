"""Nested values, declared types and other libraries' scalars, on a real replica."""

import math
import subprocess
import sys
from collections import Counter, defaultdict, deque
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag, IntEnum, IntFlag, StrEnum
from fractions import Fraction
from http import HTTPStatus
from ipaddress import IPv4Network
from pathlib import PurePosixPath
from time import tzset
from typing import Any, Literal, NamedTuple, TypedDict
from uuid import UUID

import attrs
import numpy
import pandas
import pytest
from pydantic import AnyUrl, create_model
from support import PACKAGE, select
from typing_extensions import TypeAliasType

from unum_client import DataError, ProgrammingError

Level = IntEnum("Level", {"LOW": 0, "HIGH": 1})
Access = Flag("Access", ["READ", "WRITE"])
Mode = IntFlag("Mode", ["READ", "WRITE"])
Size = Enum("Size", {"SMALL": (1, 2)})

NOON = datetime.fromisoformat("2026-01-31 12:00")
KEY = "00000000-0000-0000-0000-000000000007"


class Point(NamedTuple):
    x: int
    y: Decimal


class Span(TypedDict):
    start: datetime


@dataclass
class Tree:
    children: list["Tree"]


@dataclass
class Cat:
    kind: Literal["cat"]


@dataclass
class Dog:
    kind: Literal["dog"]


@attrs.define
class Lease:
    _holder: str
    until: datetime
    renewals: list[timedelta] = attrs.Factory(list)


def row_of(annotation):
    return make_dataclass("Row", [("v", annotation)])


@pytest.fixture
def publish(client, new_node, name):
    """Publishes rows, and returns the result of their column `v`."""

    def run(rows, **options):
        node = new_node().table(name, lambda: rows, **options).start()
        node.push_now()
        assert node.status().table_errors == {}
        return client.query(f"SELECT v FROM cluster_{name}")

    return run


@pytest.mark.parametrize(
    ("annotation", "value", "text"),
    [
        (list[str], ["a", "é\n"], r'["a","é\n"]'),
        (list[int] | None, [], "[]"),
        (tuple[int, UUID], (1, UUID(KEY)), f'[1,"{KEY}"]'),
        (tuple[date, ...], (date(2026, 1, 31),) * 2, '["2026-01-31","2026-01-31"]'),
        (frozenset[int], frozenset({16, 9, 8}), "[8,9,16]"),
        (set, {(1, 2), "a"}, '["a",[1,2]]'),
        (deque[time], deque([time(12, 30)]), '["12:30:00"]'),
        (Sequence[bytes], [b"\0\xff"], '["AP8="]'),
        (list[Level | None], [Level.LOW, None], "[0,null]"),
        (list[Size], [Size.SMALL], "[[1,2]]"),
        (dict[int, timedelta], {7: timedelta(seconds=1.5), 10: timedelta()}, '{"10":0.0,"7":1.5}'),
        (Mapping[UUID, Decimal], {UUID(KEY): Decimal("1.10")}, f'{{"{KEY}":"1.10"}}'),
        (dict[Level, bool], {Level.LOW: True}, '{"0":true}'),
        (Counter[tuple[str, int]], Counter({("a", 1): 2}), r'{"[\"a\",1]":2}'),
        (defaultdict[str, Any], defaultdict(None, a=[{"b": None}]), '{"a":[{"b":null}]}'),
        (Point, Point(1, Decimal(2)), '[1,"2"]'),
        (Span, {"start": NOON}, '{"start":"2026-01-31 12:00:00"}'),
        (Tree, Tree([Tree([])]), '{"children":[{"children":[]}]}'),
        (Cat | Dog, Dog("dog"), '{"kind":"dog"}'),
        (Lease, Lease("a", NOON), '{"_holder":"a","renewals":[],"until":"2026-01-31 12:00:00"}'),
        (TypeAliasType("Levels", list[Level]), [Level.HIGH], "[1]"),
    ],
)
def test_nested_value_is_the_same_json_everywhere_and_decodes(client, publish, name, annotation, value, text):
    row = row_of(annotation)
    client.push(f"{name}/pushed", f"{name}_2", [row(value)])
    pushed = client.query(f"SELECT v FROM cluster_{name}_2")
    for result in publish([row(value)]), pushed, client.query("SELECT ? AS v", [value]):
        assert (result.columns, result.rows) == ([("v", "TEXT")], [{"v": text}])
        [decoded] = result.decode(row)
        assert (type(decoded.v), decoded.v) == (type(value), value)


@pytest.mark.parametrize(
    ("value", "other"),
    [
        tuple(StrEnum("State", ["UP", "DOWN"])),
        tuple(Enum("Color", {"RED": "red", "BLUE": "blue"})),
        (True, False),
        (2**64 - 1, 2**64 - 2),
        (0.1, 0.2),
        (Fraction(1, 3), Fraction(2, 3)),
        (numpy.float32(0.1), numpy.float32(0.2)),
        (numpy.True_, numpy.False_),
        (Decimal("1E+3"), Decimal("19.99")),
        (Decimal("1E-7"), Decimal("2E-7")),
        (Decimal("1E-31"), Decimal("1E+70")),
        (NOON, NOON + timedelta(microseconds=1)),
        (datetime.fromisoformat("2026-01-31 14:00+02:00"), datetime.fromisoformat("2026-01-31 14:00Z")),
        (pandas.Timestamp("2026-01-31 12:00:00.000000999"), pandas.Timestamp("2026-01-31 12:00:00.000001")),
        (numpy.datetime64("2026-01-31T12:00:00.000000999"), numpy.datetime64("2026-01-31T12:00:00.000001")),
        (date(2026, 1, 31), date(2026, 2, 1)),
        (time(12, 30), time(12, 30, 0, 1)),
        (UUID(KEY), UUID(int=8)),
        (PurePosixPath("/a"), PurePosixPath("/b")),
        (IPv4Network("10.0.0.0/8"), IPv4Network("10.0.0.0/9")),
        (AnyUrl("https://a.example"), AnyUrl("https://b.example")),
        ([Level.LOW], [Level.HIGH]),
        ({"b": NOON, "a": {2, 1}}, {}),
        (Point(1, Decimal(2)), Point(2, Decimal(1))),
        (numpy.array([0.5]), numpy.array([1.5])),
    ],
    ids=lambda value: type(value).__name__,
)
def test_parameter_matches_its_value_in_a_published_or_pushed_column(client, publish, name, value, other):
    rows = [{"n": 1, "v": value}, {"n": 2, "v": other}]
    publish(rows)
    client.push(f"{name}/pushed", f"{name}_2", rows)
    for table in name, f"{name}_2":
        for row in rows:
            assert select(client, f"SELECT n FROM cluster_{table} WHERE v = ?", row["v"]) == [(row["n"],)], table


@pytest.mark.parametrize(
    ("member", "text"),
    [
        (Level.HIGH, "HIGH"),
        (HTTPStatus.NOT_FOUND, "NOT_FOUND"),
        (Access.READ | Access.WRITE, "READ|WRITE"),
        (Mode.READ, "READ"),
        (Enum("Rank", {"FIRST": 1}).FIRST, "FIRST"),
        (Enum("Ratio", {"HALF": 0.5}, type=float).HALF, "HALF"),
        (Enum("Price", {"LOW": "0.5"}, type=Decimal).LOW, "LOW"),
        (Enum("Magic", {"ZIP": b"PK"}, type=bytes).ZIP, "ZIP"),
        (Size.SMALL, "SMALL"),
        (Enum("Period", {"HOUR": timedelta(hours=1)}).HOUR, "HOUR"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_enum_without_a_string_value_is_stored_by_name_and_refused_as_a_parameter(client, name, store, member, text):
    store([{"v": member}])
    assert select(client, f"SELECT v FROM cluster_{name} WHERE v = ?", member.name) == [(text,)]
    with pytest.raises(DataError, match=r"pass its \.name.*\.value"):
        client.query("SELECT 0 = ?", [member])
    with pytest.raises(DataError, match=r"pass its \.name.*\.value"):
        client.query(f"SELECT v FROM cluster_{name} WHERE v member of( ? )", [[member]])


@pytest.mark.parametrize(
    ("schema", "stored"),
    [
        ("v BIGINT", 1),
        ("n INT, `V` tinyint unsigned NOT NULL", 1),
        ("n DECIMAL(4,2),\n v DOUBLE", 1.0),
        ("v BOOLEAN", True),
        ("v TEXT, n INT", "HIGH"),
        ("n INT COMMENT 'unlike, v INT', v VARCHAR(8)", "HIGH"),
    ],
)
def test_pushed_enum_is_its_value_only_in_a_column_of_numbers(client, name, schema, stored):
    client.push(f"{name}/a", name, [{"v": Level.HIGH}], schema=schema)
    assert repr(select(client, f"SELECT v FROM cluster_{name}")) == repr([(stored,)])


def test_enum_is_searched_by_value_in_json_and_numbers_and_by_name_in_text(client, publish, name):
    rows = [{"v": level, "number": level, "levels": [level]} for level in Level]
    publish(rows, types={"number": "BIGINT"})
    for condition, parameter in [
        ("number = ?", Level.HIGH.value),
        ("? MEMBER OF (levels)", Level.HIGH.value),
        ("JSON_CONTAINS(levels, ?)", [Level.HIGH]),
        ("v MEMBER OF (?)", [Level.HIGH.name]),
    ]:
        assert select(client, f"SELECT v FROM cluster_{name} WHERE {condition}", parameter) == [("HIGH",)], condition


def test_sql_filters_on_nested_values(client, publish, name):
    late = datetime.fromisoformat("2026-01-31 13:00+02:00")
    publish([{"n": 1, "v": {"tags": {"b", "a"}, "at": NOON}}, {"n": 2, "v": {"tags": ["c"], "at": late, "raw": b"x"}}])
    for condition, parameters, expected in [
        ("v->>'$.tags[0]' = 'a'", [], 1),
        ("JSON_CONTAINS(v, ?)", [{"tags": ["c"]}], 2),
        ("n MEMBER OF (?)", [{2, 3}], 2),
        ("v->>'$.at' < ?", [NOON], 2),
        ("FROM_BASE64(v->>'$.raw') = ?", [b"x"], 2),
    ]:
        assert select(client, f"SELECT n FROM cluster_{name} WHERE {condition}", *parameters) == [(expected,)]


def test_collection_is_refused_only_as_the_list_of_in(client):
    with pytest.raises(ProgrammingError, match="MEMBER OF"):
        client.query("SELECT ?, '?', 1 not in ( ? )", [b"", [1, 2]])
    assert select(client, "SELECT 1 IN (?), JSON_LENGTH(?), ' IN (?)'", 1, [1, 2]) == [(1, 2, " IN (?)")]


def test_nested_nan_is_null(publish):
    result = publish([{"v": [math.nan, Decimal("NaN"), numpy.float32("nan"), pandas.NA, 0.5]}])
    assert result.rows == [{"v": "[null,null,null,null,0.5]"}]
    assert repr(result.decode(row_of(list[float]))[0].v) == "[nan, nan, nan, nan, 0.5]"


@pytest.mark.parametrize("value", [[-math.inf], {math.inf: 1}, [numpy.float32("inf")], [Decimal("Infinity")]], ids=str)
def test_nested_infinity_is_refused(client, store, value):
    with pytest.raises(DataError, match="row 1, column v: the number is not finite"):
        store([{"v": value}])
    with pytest.raises(DataError, match="the number is not finite"):
        client.query("SELECT ?", [value])


def test_numpy_duration_is_in_seconds_whatever_its_unit(client, name, store):
    durations = [numpy.timedelta64(500, "ms"), numpy.timedelta64(2, "m")]
    store([{"v": value, "n": 1} for value in [*durations, numpy.timedelta64("NaT", "s")]])
    assert select(client, f"SELECT v FROM cluster_{name} ORDER BY v") == [(None,), (0.5,), (120.0,)]
    decoded = client.query(f"SELECT v FROM cluster_{name} WHERE v > 0 ORDER BY v").decode(row_of(numpy.timedelta64))
    assert [row.v for row in decoded] == durations


def test_time_of_day_is_not_dropped_for_a_date_field(client):
    with pytest.raises(DataError, match="in column v to date"):
        client.query("SELECT CAST(? AS DATETIME) AS v", [NOON]).decode(row_of(date))


def test_attrs_instances_are_rows(client, new_node, name):
    rows = [Lease("a", NOON, [timedelta(seconds=2)])]
    new_node().table(name, lambda: rows).start().push_now()
    client.push(f"{name}/pushed", f"{name}_2", rows)
    for table in name, f"{name}_2":
        assert client.query(f"SELECT * FROM cluster_{table}").decode(Lease) == rows


@pytest.mark.parametrize(
    ("annotation", "value", "declared", "sql_type", "stored"),
    [
        (Decimal, Decimal("19.99"), None, "DOUBLE", 19.99),
        (Decimal, Decimal("19.99"), "DOUBLE", "DOUBLE", 19.99),
        (Decimal, Decimal("9.50"), "TEXT", "TEXT", "9.50"),
        (Decimal, Decimal(100), "bigint", "BIGINT", 100),
        (Level, Level.LOW, "BIGINT", "BIGINT", 0),
        (Level, Level.HIGH, "BOOLEAN", "BOOLEAN", True),
        (Access, Access.READ | Access.WRITE, "BIGINT UNSIGNED", "BIGINT UNSIGNED", 3),
        (timedelta, timedelta(minutes=1), "BIGINT", "BIGINT", 60),
        (bool, True, "BIGINT", "BIGINT", 1),
        (date, date(2026, 1, 31), "TIMESTAMP", "DATETIME(6)", datetime.fromisoformat("2026-01-31")),
        (str, "2026-01-31T12:00:00+00:00", "TIMESTAMP", "DATETIME(6)", NOON),
        (datetime, NOON, "TEXT", "TEXT", "2026-01-31 12:00:00"),
        (str, "é", "BLOB", "BLOB", b"\xc3\xa9"),
        (Decimal | None, None, "DOUBLE", "DOUBLE", None),
        (int, HTTPStatus.OK, None, "BIGINT", 200),
        (int, numpy.float64(3), None, "BIGINT", 3),
        (float, Decimal("0.5"), None, "DOUBLE", 0.5),
        (bool, numpy.True_, None, "BOOLEAN", True),
        (numpy.bool_, numpy.False_, None, "BOOLEAN", False),
        (numpy.float32, numpy.float32(0.5), None, "DOUBLE", 0.5),
        (datetime, numpy.datetime64("2026-01-31T12:00"), None, "DATETIME(6)", NOON),
        (Level, Level.LOW, None, "TEXT", "LOW"),
        (Access, Access.READ | Access.WRITE, None, "TEXT", "READ|WRITE"),
        (Access, Access(0), None, "TEXT", None),
        (Mode, Mode(8), None, "TEXT", "8"),
        (Mode, Mode(9), None, "TEXT", "READ|8"),
        (time, time(12, 30), None, "TEXT", "12:30:00"),
        (IPv4Network, IPv4Network("10.0.0.0/8"), None, "TEXT", "10.0.0.0/8"),
    ],
)
def test_scalar_gets_its_column_type_and_decodes(publish, annotation, value, declared, sql_type, stored):
    row = row_of(annotation)
    result = publish([row(value)], types={"v": declared} if declared else None)
    assert (result.columns, repr(result[0]["v"])) == ([("v", sql_type)], repr(stored))
    assert result.decode(row) == [row(value)]


@pytest.mark.parametrize(
    ("values", "declared", "stored"),
    [
        ([HTTPStatus.OK, 404, math.nan, pandas.NA], "BIGINT", [200, 404, None, None]),
        (["2026-01-31T14:00+02:00", NOON, numpy.datetime64(NOON, "ns")], "TIMESTAMP", [NOON] * 3),
        ([pandas.NaT, numpy.datetime64("NaT")], "TIMESTAMP", [None, None]),
        ([9, "a", True, numpy.arange(4).reshape(2, 2)], "TEXT", ["9", "a", "true", "[[0,1],[2,3]]"]),
        ([numpy.timedelta64(1500, "ms"), Decimal("NaN")], "DOUBLE", [1.5, None]),
        ([None], "BLOB", [None]),
        ([b"caf\xe9".decode(errors="surrogateescape")], "BLOB", [b"caf\xe9"]),
    ],
)
def test_declared_type_unites_the_values_of_dicts(publish, values, declared, stored):
    result = publish([{"v": value} for value in values], types={"v": declared})
    assert result.columns == [("v", declared.replace("TIMESTAMP", "DATETIME(6)"))]
    assert Counter(row["v"] for row in result) == Counter(stored)


ROW_FORMS = {
    "dict": lambda _: dict,
    "dataclass": row_of,
    "attrs": lambda annotation: attrs.make_class("Row", {"v": attrs.field(type=annotation)}),
    "pydantic": lambda annotation: create_model("Row", v=(annotation, ...)),
}
# A double is 0.015625 wide here.
LONG_PRICE = Decimal("90071992547409.93")


@pytest.fixture(params=["node", "push"])
def store(request, client, new_node, name):
    """Stores rows, with the type `declared` for their column `v`. A node's error is raised, like that of a push."""
    running = ExitStack()

    def run(rows, declared=None):
        if request.param == "push":
            client.push(f"{name}/a", name, rows, schema=declared and f"v {declared}")
            return
        # The rows are listed only while their node runs.
        running.close()
        node = running.enter_context(new_node().table(name, lambda: rows, types=declared and {"v": declared}))
        node.push_now()
        if errors := node.status().table_errors:
            raise DataError(errors[name])

    run.argument = "schema=" if request.param == "push" else "types="
    return run


@pytest.mark.parametrize("form", ROW_FORMS)
def test_decimal_is_a_double_unless_that_would_round_it(client, name, store, form):
    row = ROW_FORMS[form](Decimal)
    prices = [Decimal("9.50"), Decimal("19.99"), Decimal("100.00")]
    store([row(v=price) for price in prices])
    assert select(client, f"SELECT MIN(v), MAX(v) FROM cluster_{name}") == [(9.5, 100.0)]
    decoded = client.query(f"SELECT v FROM cluster_{name} ORDER BY v").decode(row_of(Decimal))
    assert [one.v for one in decoded] == prices

    for inexact in LONG_PRICE, Decimal(1) / 3, Decimal("1E-999"):
        with pytest.raises(DataError, match=f"row 2, column v: the number would be rounded.*{store.argument}"):
            store([row(v=prices[0]), row(v=inexact)])


@pytest.mark.parametrize(("declared", "stored"), [("DOUBLE", 90071992547409.94), ("TEXT", "90071992547409.93")])
def test_declared_type_rounds_a_decimal_or_keeps_its_text(client, name, store, declared, stored):
    store([{"v": LONG_PRICE}], declared)
    assert select(client, f"SELECT v FROM cluster_{name} WHERE v = ?", LONG_PRICE) == [(stored,)]


@pytest.mark.parametrize("value", [LONG_PRICE, 2**53 + 1])
def test_annotation_does_not_permit_rounding(new_node, name, value):
    node = new_node().table(name, lambda: [row_of(float)(value)]).start()
    node.push_now()
    assert "the number would be rounded" in node.status().table_errors[name]


@pytest.fixture
def set_zone():
    with pytest.MonkeyPatch.context() as patch:
        yield lambda zone: (patch.setenv("TZ", zone), tzset())
    tzset()


TOKYO = "JST-9"


# One of the last two is at UTC in any season.
@pytest.mark.parametrize("zone", [TOKYO, "GMT0BST,M3.5.0/1,M10.5.0", "GMT0BST,M10.5.0,M3.5.0/1"])
@pytest.mark.parametrize("form", ROW_FORMS)
def test_naive_time_in_a_row_is_refused_outside_utc(client, name, store, set_zone, zone, form):
    set_zone(zone)
    row = ROW_FORMS[form](datetime)
    with pytest.raises(DataError, match=r"row 1, column v: the time has no zone.*now\(UTC\).*\.astimezone\(\)"):
        store([row(v=NOON)])
    store([row(v=datetime.fromisoformat("2026-01-31 21:00+09:00"))])
    assert select(client, f"SELECT v FROM cluster_{name}") == [(NOON,)]


@pytest.mark.parametrize(
    ("value", "declared"),
    [
        (pandas.Timestamp(NOON), None),
        (numpy.datetime64(NOON), None),
        (numpy.array([NOON], "datetime64[s]"), None),
        ([{"at": NOON}], None),
        ({NOON}, None),
        ({NOON: 1}, None),
        (Lease("a", NOON), None),
        (NOON, "TIMESTAMP"),
        (NOON, "TEXT"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_naive_time_is_refused_in_any_part_of_a_row(store, set_zone, value, declared):
    set_zone(TOKYO)
    with pytest.raises(DataError, match="row 1, column v: the time has no zone"):
        store([{"v": value}], declared)


def test_declared_timestamp_needs_an_offset_outside_utc_unless_it_is_a_date(client, new_node, name, set_zone):
    set_zone(TOKYO)
    values = ["2026-01-31T09:00+09:00", "2026-01-31", date(2026, 1, 31), pandas.NaT, numpy.datetime64("NaT")]
    node = new_node().table(name, lambda: [{"v": value} for value in values], types={"v": "TIMESTAMP"}).start()
    node.push_now()
    assert select(client, f"SELECT v, COUNT(*) FROM cluster_{name} WHERE v IS NOT NULL GROUP BY v") == [
        (datetime.fromisoformat("2026-01-31 00:00"), 3)
    ]
    values.append(NOON.isoformat())
    node.push_now()
    assert "row 6, column v: the time has no zone" in node.status().table_errors[name]


def test_naive_time_is_utc_as_a_parameter_and_on_a_host_without_an_offset(client, name, store, set_zone):
    set_zone("GMT0")
    store([{"v": NOON, "n": 1}])
    set_zone(TOKYO)
    assert select(client, f"SELECT n FROM cluster_{name} WHERE v = ?", NOON) == [(1,)]
    assert select(client, "SELECT ?", [NOON, NOON.replace(tzinfo=UTC)]) == [
        ('["2026-01-31 12:00:00","2026-01-31 12:00:00"]',)
    ]


def cycle():
    tree = Tree([])
    tree.children += [tree, tree]
    return tree


@pytest.mark.parametrize(
    ("good", "bad", "declared", "cause"),
    [
        ([1], [1j], None, "complex is not supported"),
        ([1], cycle(), None, "the value contains itself, or is nested more than 128 levels deep"),
        ("é", "caf\udce9", None, "the string is not valid Unicode"),
        ([1], [PurePosixPath("caf\udce9")], None, "the string is not valid Unicode"),
        ({}, {1: 1, "1": 2}, None, "two keys of a dict have the same text"),
        (1, "1", None, "the value is of type str, but an earlier one of type int"),
        (1, 1j, None, "complex is not supported"),
        (0.5, 2**53 + 1, None, "the number would be rounded as a DOUBLE"),
        (0.5, numpy.int64(2**53 + 1), None, "the number would be rounded as a DOUBLE"),
        (0.5, Decimal("1E+999"), "DOUBLE", "the number is too large for a DOUBLE"),
        (0.5, 10**400, None, "int too large to convert to float"),
        (1, Decimal("1.5"), "BIGINT", "the number is not an integer"),
        (1, 2**63, "BIGINT", "the integer does not fit in BIGINT;"),
        (1, -1, "BIGINT UNSIGNED", "the integer does not fit in BIGINT UNSIGNED"),
        (1, 2, "BOOLEAN", "the number is neither 0 nor 1"),
        (1, "1", "DOUBLE", "cannot store str as DOUBLE"),
        (NOON, "noon", "TIMESTAMP", "the string is not an ISO 8601 time"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_bad_value_makes_only_its_table_stale_and_is_located(client, new_node, name, good, bad, declared, cause):
    rows = [{"v": good}, {"v": None}]
    node = new_node().table(name, lambda: rows, types={"v": declared} if declared else None)
    node.table(f"{name}_2", lambda: [{"n": 1}]).start().push_now()
    rows += [{"v": bad}, {"v": good}]
    node.push_now()
    assert node.status().table_errors.keys() == {name}
    assert f"row 3, column v: {cause}" in node.status().table_errors[name]
    assert select(client, f"SELECT status FROM cluster_{name}") == [("stale",)] * 2
    assert select(client, f"SELECT status FROM cluster_{name}_2") == [("up",)]


def test_bad_value_of_a_push_or_parameter_is_an_error(client, name):
    with pytest.raises(DataError, match="row 2, column v: the value contains itself"):
        client.push(f"{name}/a", name, [{"v": 1}, {"v": cycle()}])
    with pytest.raises(DataError, match="the value contains itself"):
        client.query("SELECT ?", [cycle()])


@pytest.mark.parametrize(
    ("annotation", "text", "cause"),
    [
        (list[int], "oops", "str is not list"),
        (list[int], '["1"]', "str is not int"),
        (list[int], "[null]", "null is not int"),
        (Tree, "{}", "the object has no key children for Tree"),
        (list[Cat | Dog], "[1]", "fits no member"),
    ],
)
def test_json_that_does_not_fit_its_field_is_an_error(client, annotation, text, cause):
    with pytest.raises(DataError, match=f"in column v to .*{cause}"):
        client.query("SELECT ? AS v", [text]).decode(row_of(annotation))


def test_package_imports_none_of_the_libraries_that_it_recognizes():
    code = "import sys, unum_client; assert not {'attr', 'numpy', 'pandas', 'pydantic'} & sys.modules.keys()"
    subprocess.run([sys.executable, "-Bc", code], cwd=PACKAGE / "src", check=True)
