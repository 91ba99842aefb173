"""Calls in the style of other libraries either work or name the right call."""

import asyncio
import enum
import inspect
import io
import pickle
import uuid
from collections import namedtuple
from collections.abc import AsyncIterable
from contextlib import AbstractAsyncContextManager
from dataclasses import make_dataclass
from datetime import datetime, timedelta

import pytest

import unum_client


def test_client_is_a_context_manager(client):
    with client as entered:
        assert entered.query("SELECT 1 AS n").rows == [{"n": 1}]


def test_package_exports_connect(endpoint, certs):
    with unum_client.connect(endpoint, certs=certs) as connection:
        assert connection.cursor().execute("SELECT 1").fetchall() == [(1,)]


def test_iterating_over_a_batch_yields_its_rows(client):
    batch = next(client.watch("SELECT 1 AS n"))
    assert (list(batch), len(batch)) == ([{"n": 1}], 1)


def test_insert_names_push(client):
    with pytest.raises(unum_client.NotSupportedError, match="push"):
        client.query("INSERT INTO cluster_jobs VALUES (1)")


def test_async_code_calls_the_client_in_a_thread(client, recwarn):
    async def main():
        assert len(await asyncio.to_thread(client.query, "SELECT 1")) == 1
        with client.watch("SELECT 1") as watch:
            assert len(await asyncio.to_thread(next, watch)) == 1

    asyncio.run(main())
    assert not recwarn


def test_hints_do_not_mislead_other_libraries(client):
    import pandas

    result = client.query("SELECT 1 AS n")
    for value in (client, result):
        assert not inspect.isawaitable(value)
        assert not isinstance(value, AsyncIterable | AbstractAsyncContextManager)
        assert not hasattr(value, "__aenter__")
    assert pickle.loads(pickle.dumps(result)) == result
    assert pandas.DataFrame(result).to_dict("records") == [{"n": 1}]


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ({"ok": 1}, "single dict; pass a list"),
        ({}, "single dict; pass a list"),
        (io.StringIO(), "pass its contents.*seek"),
        (['{"ok": 1}'], "without json.dumps"),
        ([(1, 2)], "zip"),
    ],
)
def test_rows_of_the_wrong_type_name_the_conversion(client, rows, message):
    with pytest.raises(unum_client.DataError, match=message):
        client.push("app/usage", "usage", rows)


def test_dataclasses_named_tuples_and_nan_are_pushed(client):
    rows = [make_dataclass("Job", ["n"])(1), namedtuple("Job", "n")(2), {"n": float("nan")}]
    client.push("app/usage", "records", rows)
    assert [row["n"] for row in client.query("SELECT n FROM cluster_records ORDER BY n")] == [None, 1, 2]


def test_watch_rejects_a_callback_without_being_iterated(client):
    with pytest.raises(unum_client.ProgrammingError, match="for batch in"):
        client.watch("SELECT 1", print)


@pytest.mark.parametrize("url", ["postgres://app:hush@db/shop", "https://app:hush@db", "https://app:hush/1@db"])
def test_url_with_credentials_is_rejected_without_its_password(url):
    with pytest.raises(unum_client.InterfaceError, match="HOST:7401") as rejected:
        unum_client.connect(url)
    assert "hush" not in str(rejected.value)


def test_data_frame_names_a_conversion_that_works(client):
    import pandas

    frame = pandas.DataFrame({"ok": [1, None], "n": [1, 2]})
    with pytest.raises(unum_client.DataError, match="DataFrame; pass rows.to_csv"):
        client.push("app/usage", "frame", frame)
    assert client.push("app/usage", "frame", frame.to_csv(index=False)).rows == 2


def test_missing_certs_names_the_argument(endpoint):
    with pytest.raises(unum_client.OperationalError, match='pass certs="DIR"'):
        unum_client.Client(endpoint).query("SELECT 1")


def test_query_warns_at_the_call(client):
    with pytest.warns(unum_client.errors.Warning, match="Division by 0") as caught:
        client.query("SELECT RAND() / 0")
    assert caught[0].filename == __file__


def test_ambiguous_push_logs_a_warning(client, caplog):
    client.push("app/usage", "headless", "mail,12\nbilling,3\n")
    assert "no-header" in caplog.text


@pytest.mark.filterwarnings("error")
def test_warnings_as_errors_fail_only_reads(client, caplog):
    client.query("SET time_zone = '+01:00'")
    assert "does not persist" in caplog.text
    with pytest.raises(unum_client.errors.Warning, match="Division by 0"):
        client.query("SELECT RAND() / 0")


def test_watch_used_as_a_result_names_the_loop(client):
    with pytest.raises(AttributeError, match="for batch in"):
        _ = client.watch("SELECT 1").rows


def test_timedelta_parameter_names_a_conversion_that_works(client):
    start, span = datetime.fromisoformat("2026-03-01"), timedelta(hours=25, milliseconds=500)
    with pytest.raises(unum_client.DataError, match=r"total_seconds.*INTERVAL \? SECOND"):
        client.query("SELECT NOW() - ?", [span])
    shifted = client.query("SELECT CAST(? AS DATETIME) - INTERVAL ? SECOND AS t", [start, span.total_seconds()])
    assert shifted[0]["t"] == start - span


def test_common_scalar_types_are_sent(client):
    import numpy
    import pandas

    key = uuid.uuid4()
    values = [numpy.int64(7), numpy.float32(0.5), pandas.NA, enum.Enum("State", {"UP": "up"}).UP, key]
    assert [client.query("SELECT ? AS v", [value])[0]["v"] for value in values] == [7, 0.5, None, "up", str(key)]
    with pytest.raises(unum_client.DataError, match="complex128 is not supported"):
        client.query("SELECT ?", [numpy.complex128(1)])


def test_push_options_accept_a_timedelta(client):
    assert client.push("app/usage", "kept", [{"n": 1}], append=True, keep=timedelta(days=7)).rows == 1


def test_watch_is_a_context_manager(client):
    with client.watch("SELECT 1 AS n") as batches:
        assert next(batches).rows == [{"n": 1}]
    assert list(batches) == []


def test_cursor_is_an_iterator(endpoint, certs):
    assert next(unum_client.connect(endpoint, certs=certs).cursor().execute("SELECT 1")) == (1,)


def test_timeout_names_the_argument(endpoint, certs):
    with pytest.raises(unum_client.OperationalError, match="timeout=SECONDS"):
        unum_client.Client(endpoint, certs=certs, timeout=1).query("SELECT SLEEP(30)")


@pytest.mark.parametrize(
    ("call", "remedy"),
    [
        (lambda client: client.query("SELECT 1 IN (?)", [{1, 2}]), "each item"),
        (lambda client: client.query("SELECT 1 LIMIT 0")[0], "has 0 rows"),
        (lambda client: client.watch("SELECT 1")[0], "for batch in"),
        (lambda client: client.push("app/usage", [{"n": 1}], "t"), "must be a str"),
        (lambda client: client.push("app/usage", "t", [], schema=["a TEXT", "b TEXT"]), "one string"),
        (lambda _: unum_client.Client(user="ann", password=None), "pass it as a str"),
        (pickle.dumps, "each process"),
    ],
)
def test_wrong_call_names_the_right_one(client, call, remedy):
    with pytest.raises((unum_client.Error, TypeError, IndexError, AttributeError), match=remedy):
        call(client)


def test_consumed_generator_does_not_empty_the_table(client):
    rows = ({"n": n} for n in range(2))
    assert client.push("app/usage", "generated", rows).rows == 2
    with pytest.raises(unum_client.DataError, match="already consumed"):
        client.push("app/usage", "generated", rows)


def test_endpoint_tuple_is_rejected():
    with pytest.raises(unum_client.errors.InterfaceError, match="HOST:PORT"):
        unum_client.Client([("127.0.0.1", 7401)])
