"""The mapping of values. Processes of different releases share tables, so a change here needs an upgrade step."""

from dataclasses import dataclass, make_dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag, IntEnum, StrEnum
from fractions import Fraction
from http import HTTPStatus
from ipaddress import ip_address
from pathlib import PurePosixPath
from typing import Any, Literal, NamedTuple, NewType
from uuid import UUID

import numpy
from typing_extensions import TypeAliasType

Level = IntEnum("Level", {"LOW": 0, "HIGH": 1})
State = StrEnum("State", {"UP": "up"})
Color = Enum("Color", {"RED": "red", "BLUE": 2})
Access = Flag("Access", ["READ", "WRITE"])

AWARE = datetime.fromisoformat("2026-01-31 14:00:00.000004+02:00")
NAIVE = datetime.fromisoformat("2026-01-31 12:00:00.000004")
KEY = "00000000-0000-0000-0000-000000000007"


class Point(NamedTuple):
    x: int
    y: int


@dataclass
class Box:
    corner: Point
    level: Level


# The annotation, the value, and the column's type and value in a result.
NODE = [
    (bool, True, "BOOLEAN", True),
    (int, -(2**63), "BIGINT", -(2**63)),
    (int, 2**63, "BIGINT UNSIGNED", 2**63),
    (int, numpy.int8(3), "BIGINT", 3),
    (int | None, None, "BIGINT", None),
    (float, 2, "DOUBLE", 2.0),
    (int | float, 2, "DOUBLE", 2.0),
    (Any, numpy.float32(0.5), "DOUBLE", 0.5),
    (Any, Fraction(1, 4), "DOUBLE", 0.25),
    (Any, numpy.timedelta64(5, "ms"), "DOUBLE", 0.005),
    (str, "[1]", "TEXT", "[1]"),
    (str, Level.LOW, "TEXT", "LOW"),
    (str, UUID(KEY), "TEXT", KEY),
    (Level, Level.LOW, "TEXT", "LOW"),
    (Any, HTTPStatus.OK, "TEXT", "OK"),
    (State, State.UP, "TEXT", "up"),
    (Color, Color.RED, "TEXT", "red"),
    (Color, Color.BLUE, "TEXT", "BLUE"),
    (Access, Access.READ | Access.WRITE, "TEXT", "READ|WRITE"),
    (Access, Access(0), "TEXT", None),
    (bytes, bytearray(b"\0\xff"), "BLOB", b"\0\xff"),
    (datetime, AWARE, "DATETIME(6)", NAIVE),
    (datetime, NAIVE, "DATETIME(6)", NAIVE),
    (timedelta, timedelta(seconds=1.5), "DOUBLE", 1.5),
    (date, date(2026, 1, 31), "TEXT", "2026-01-31"),
    (Decimal, Decimal("1E+3"), "DOUBLE", 1000.0),
    (Decimal, Decimal("NaN"), "DOUBLE", None),
    (str, Decimal("1E+3"), "TEXT", "1000"),
    (str, Decimal("1E+999"), "TEXT", "1E+999"),
    (PurePosixPath, PurePosixPath("/a"), "TEXT", "/a"),
    (Any, ip_address("::1"), "TEXT", "::1"),
    (Literal[1, 2], 1, "BIGINT", 1),
    (NewType("Id", int), 1, "BIGINT", 1),
    (int | str, 1, "BIGINT", 1),
    (TypeAliasType("Ratio", float), 1, "BIGINT", 1),
]

# The value, and its type and value in a result. These hold for a pushed row and for a parameter.
SENT = [
    (2**64 - 1, "BIGINT UNSIGNED", 2**64 - 1),
    (0.5, "DOUBLE", 0.5),
    (State.UP, "TEXT", "up"),
    (numpy.int8(3), "BIGINT", 3),
    (numpy.array(0.5), "DOUBLE", 0.5),
    (date(2026, 1, 31), "TEXT", "2026-01-31"),
    (time(12, 30), "TEXT", "12:30:00"),
    (UUID(KEY), "TEXT", KEY),
    (PurePosixPath("/a"), "TEXT", "/a"),
    (ip_address("::1"), "TEXT", "::1"),
]
PARAMETERS = [
    (AWARE, "TEXT", "2026-01-31 12:00:00.000004"),
    (b"\0\xff", "BLOB", b"\0\xff"),
    (Decimal("1.50"), "DECIMAL(3,2)", Decimal("1.50")),
    (Decimal("1E-31"), "TEXT", f"0.{'0' * 30}1"),
]
PUSHED = [
    (Level.LOW, "TEXT", "LOW"),
    (HTTPStatus.OK, "TEXT", "OK"),
    (Color.BLUE, "TEXT", "BLUE"),
    (Access.READ | Access.WRITE, "TEXT", "READ|WRITE"),
    (numpy.True_, "BOOLEAN", True),
    (AWARE, "DATETIME(6)", NAIVE),
    (Decimal("1E+3"), "DOUBLE", 1000.0),
    ((1, 2.0, None, "é"), "TEXT", '[1,2.0,null,"é"]'),
    ([AWARE, Decimal("1E+3"), Color.BLUE, UUID(KEY)], "TEXT", f'["2026-01-31 12:00:00.000004","1000",2,"{KEY}"]'),
    ({"b": 1, Level.HIGH: 2, None: 3, 0.5: 4, State.UP: 5}, "TEXT", '{"0.5":4,"1":2,"b":1,"null":3,"up":5}'),
    (Box(Point(1, 2), Level.LOW), "TEXT", '{"corner":[1,2],"level":0}'),
]


def names(cases):
    return [f"c{number}" for number in range(len(cases))]


def assert_selects(result, cases):
    found = [(column.type, result[0][column.name]) for column in result.columns]
    assert list(map(repr, found)) == [repr(case[-2:]) for case in cases]


def test_node_rows_keep_their_types_and_values(client, new_node, name):
    row = make_dataclass("Row", zip(names(NODE), (case[0] for case in NODE), strict=True))
    new_node().table(name, lambda: [row(*(case[1] for case in NODE))]).start().push_now()
    assert_selects(client.query(f"SELECT {', '.join(names(NODE))} FROM cluster_{name}"), NODE)


def test_pushed_rows_keep_their_types_and_values(client, name):
    cases = SENT + PUSHED
    client.push(f"{name}/a", name, [make_dataclass("Row", names(cases))(*(case[0] for case in cases))])
    assert_selects(client.query(f"SELECT {', '.join(names(cases))} FROM cluster_{name}"), cases)


def test_deepest_value_that_the_server_accepts_is_pushed(client, name):
    value = []
    for _ in range(127):
        value = [value]
    assert client.push(f"{name}/a", name, [{"v": value}]).rows == 1


def test_parameters_keep_their_types_and_values(client):
    cases = SENT + PARAMETERS
    columns = ", ".join(f"? AS {name}" for name in names(cases))
    assert_selects(client.query(f"SELECT {columns}", [case[0] for case in cases]), cases)


def test_decoded_fields_keep_their_values(client):
    annotations = [datetime, Decimal, Level, Level, Any, str | list[int], UUID | int]
    row = make_dataclass("Row", zip(names(annotations), annotations, strict=True))
    values = ["CAST('2026-01-31 12:00:00.000004' AS DATETIME(6))", "1e-1", "'HIGH'", "0", "'[1]'", "'[1]'", f"'{KEY}'"]
    columns = ", ".join(f"{value} AS {name}" for value, name in zip(values, names(values), strict=True))
    expected = row(NAIVE, Decimal("0.1"), Level.HIGH, Level.LOW, "[1]", "[1]", KEY)
    assert repr(client.query(f"SELECT {columns}").decode(row)) == repr([expected])
