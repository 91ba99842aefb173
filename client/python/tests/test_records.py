"""Query results of a real replica, decoded into classes."""

from dataclasses import dataclass, field
from datetime import timedelta
from typing import NamedTuple, TypedDict

import pytest

from unum_client import DataError


@dataclass
class Total:
    n: int
    mean: float
    age: timedelta
    note: str | None
    unit: str = "rows"
    cache: list[int] = field(default_factory=list, init=False)


class Count(NamedTuple):
    n: int


class CountDict(TypedDict):
    n: int


def test_columns_are_matched_by_name_and_converted(client):
    result = client.query("SELECT 1 AS extra, NULL AS note, 1.5 AS age, 2 AS mean, CAST(3 AS DECIMAL(9, 0)) AS n")
    assert repr(result.decode(Total)) == repr([Total(3, 2.0, timedelta(seconds=1.5), None)])
    assert (result.decode(Count), result.decode(CountDict)) == ([Count(3)], [{"n": 3}])


@pytest.mark.parametrize(
    ("sql", "message"),
    [
        ("SELECT 1 AS m", "no column n for Count"),
        ("SELECT NULL AS n", r"declare its field as int \| None"),
        ("SELECT 1.5 AS n", "in column n to int"),
        ("SELECT '1' AS n", "in column n to int"),
    ],
)
def test_value_that_does_not_fit_is_an_error(client, sql, message):
    with pytest.raises(DataError, match=message):
        client.query(sql).decode(Count)
