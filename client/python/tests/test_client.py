"""The client against a real replica."""

import os
import re
import sqlite3
import ssl
import subprocess
import sys
import tomllib
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

import pytest

from unum_client import Client, dbapi, errors

PACKAGE = Path(__file__).parents[1]


def test_package_installs_from_a_path_with_the_product_version(tmp_path):
    pip = [sys.executable, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--target", tmp_path, PACKAGE]
    subprocess.run(pip, check=True)
    subprocess.run([sys.executable, "-S", "-c", "import unum_client.dbapi"], cwd=tmp_path, check=True)
    version = tomllib.loads((PACKAGE / "../../Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert (tmp_path / f"unum_client-{version}.dist-info").is_dir()
    assert (tmp_path / "unum_client/py.typed").is_file()


def test_manual_example_runs(endpoint, certs):
    example = re.search(r"```python\n(.*?)```", (PACKAGE / "../../docs/reference/PYTHON.md").read_text(), re.DOTALL)[1]
    example = example.replace('"127.0.0.1:7401"', f"{endpoint!r}, certs={certs!r}")
    output = subprocess.check_output([sys.executable, "-Bc", example], cwd=PACKAGE / "src", text=True)
    assert output.splitlines() == re.findall("  # (.*)", example)


def test_writes_report_their_counts_and_typed_errors(client, endpoint, certs):
    client.query("CREATE TABLE teams (id INT PRIMARY KEY, name VARCHAR(3))")
    cursor = dbapi.connect(endpoint, certs=certs, autocommit=True).cursor()
    cursor.executemany("INSERT INTO teams VALUES (?, ?)", [(1, "a"), (2, "b")])
    assert cursor.rowcount == 2
    result = client.query("UPDATE teams SET name = ?", ["a"])
    assert (result.affected_rows, result.matched_rows) == (1, 2)
    with pytest.raises(errors.IntegrityError, match="duplicate entry '1'"):
        client.query("INSERT INTO teams VALUES (1, 'c')")
    with pytest.raises(errors.DataError, match="too long"):
        client.query("INSERT INTO teams VALUES (3, 'long')")
    client.query("DROP TABLE teams")


def test_pushed_values_are_read_back_unchanged(client):
    row = {"flag": True, "low": -(2**63), "high": 2**64 - 1, "ratio": 0.1, "whole": 2.0, "absent": None}
    row |= {"moment": datetime.fromisoformat("2024-02-29 01:02:03.000004")}
    texts = ["007", "12", "true", "", " a ", "NULL", "'\"\\\n\t\u2028é😀"]
    row |= {f"text_{number}": text for number, text in enumerate(texts)}
    client.push("app/a", "typed", [row])
    assert repr(client.query(f"SELECT {', '.join(row)} FROM cluster_typed").rows) == repr([row])


@pytest.mark.parametrize(
    ("expression", "parameters", "expected"),
    [
        ("CAST(? AS DECIMAL(30, 2))", [Decimal("12345678901234567890.10")], Decimal("12345678901234567890.10")),
        ("CAST(? AS SIGNED)", [Decimal(1000).normalize()], 1000),
        ("CAST(? AS DATE)", [date(2024, 2, 29)], date(2024, 2, 29)),
        ("HOUR(?)", [datetime.fromisoformat("2024-01-01 12:00+02:00")], 10),
        ("UNHEX(?)", ["00ff"], b"\0\xff"),
        ("?", ["' OR 1 -- ?"], "' OR 1 -- ?"),
        ("?", [None], None),
        ("?", [dbapi.Binary(b"\0'\xff")], b"\0'\xff"),
        ("LENGTH(?) + LENGTH(?)", [b"", bytearray(2)], 2),
        ("IF(? > ?, 'yes', 'no')", [Decimal(10), Decimal(9)], "yes"),
        ("?-?", [Decimal("0.1"), Decimal("-0.2")], Decimal("0.3")),
        ("CONCAT('\\'?', ?, /* ? */ ?) -- ?\n", ["a", Decimal("1.50")], "'?a1.50"),
    ],
)
def test_parameters_and_results_keep_their_types(client, expression, parameters, expected):
    assert repr(client.query(f"SELECT {expression} AS v", parameters).rows) == repr([{"v": expected}])


def test_new_client_appends_to_and_empties_a_table(client, endpoint, certs):
    for n in range(10):
        client.push("app/b", "log_lines", f"n,m\n{n},x\n", append=True, keep="3 rows", labels={"zone": "a&b"})
    assert client.query("SELECT labels ->> '$.zone' AS z FROM nodes WHERE id = 'b'").rows == [{"z": "a&b"}]
    Client(endpoint, certs=certs).push("app/b", "log_lines", [{"n": 10}], append=True, keep="3 rows")
    assert [row["n"] for row in client.query("SELECT n FROM cluster_log_lines ORDER BY n")] == [8, 9, 10]
    client.push("app/b", "log_lines", [], replace=True)
    assert client.query("SELECT n FROM cluster_log_lines").rows == []


def test_watch_reports_changes_and_the_whole_result(client):
    client.push("app/c", "watched", [{"n": 1}, {"n": 1}, {"n": 2}])
    batches = (batch for batch in client.watch("SELECT n FROM cluster_watched", interval=0.1) if batch.changes)
    assert next(batches).changes == [(1, {"n": 2}), (2, {"n": 1})]
    client.push("app/c", "watched", [{"n": 1}, {"n": 2}, {"n": 3}])
    batch = next(batches)
    assert batch.changes == [(-1, {"n": 1}), (1, {"n": 3})]
    assert sorted(row["n"] for row in batch.rows) == [1, 2, 3]


def test_push_needs_a_grant_or_the_certificate_of_the_node(client, endpoint, certs):
    client.query("CREATE USER job IDENTIFIED BY 'pass: wörd'")
    client.query("GRANT PUSH AS NODE 'app/own' TO job")
    user = Client(endpoint, certs=certs, user="job", password="pass: wörd")
    for publisher in user, Client(endpoint, certs=os.environ["TEST_NODE_CERTS"]):
        assert publisher.push("app/own", "granted", [{"n": 1}]).rows == 1
        with pytest.raises(errors.OperationalError) as denied:
            publisher.push("app/other", "granted", b"n\n" + b"1\n" * 500_000)
        assert denied.value.status == 403
    for unknown in Client(endpoint), Client(endpoint, certs=certs, user="job", password="wrong"):
        with pytest.raises(errors.OperationalError) as denied:
            unknown.push("app/own", "granted", [{"n": 1}])
        assert denied.value.status == 401


def test_untrusted_server_is_rejected(endpoint):
    with pytest.raises(errors.OperationalError, match="CERTIFICATE_VERIFY_FAILED"):
        Client(endpoint, certs=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)).query("SELECT 1")


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda _: Client("a", user="u", password="p"), "requires a user and TLS"),
        (lambda _: Client("https://a"), "with certs"),
        (lambda _: Client("a:b"), "HOST:PORT"),
        (lambda _: Client("127..1"), "HOST:PORT"),
        (lambda _: Client("127.0.0.1 127.0.0.2"), "HOST:PORT"),
        (lambda _: dbapi.connect(host="127.0.0.1"), "HOST:7401"),
        (lambda client: client.query("SELECT ?", 5), "list or tuple"),
        (lambda _: Client([]), "no endpoints"),
        (lambda _: Client("a", certs=PACKAGE), "replicas-authority.pem"),
        (lambda client: client.query("SELECT ?", "a"), "list or tuple"),
        (lambda client: client.query("SELECT '?'", [b"a"]), "0 parameters"),
        (lambda client: client.push("a/b", "t", [{"n": b"a"}]), "UNHEX"),
        (lambda client: client.query("SELECT ?, ?", {2, 1}), "list or tuple"),
        (lambda client: client.query("SELECT ?", [Decimal("NaN")]), "cannot send"),
        (lambda client: next(client.watch("SELECT 1", interval=-20)), "invalid interval"),
        (lambda client: client.push("web", "t", []), "TYPE/ID"),
        (lambda client: client.push("a/b", "t", {"n": 1}), "list of dicts"),
        (lambda client: client.push("a/b", "t", [{"n": float("inf")}]), "None instead of NaN"),
        (lambda _: Client("a", timeout="5s"), "number of seconds"),
        (lambda client: client.push("a/b", "t", [], tll="1h"), "unknown parameter"),
        (lambda client: next(client.watch("CREATE ROLE r")), "SELECT"),
    ],
)
def test_mistakes_are_explained(client, call, message):
    with pytest.raises(errors.Error, match=message):
        call(client)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda client: client.execute("SELECT 1"), "use query"),
        (lambda client: client.query("SELECT 1").fetchall(), "rows attribute"),
    ],
)
def test_calls_in_the_style_of_other_drivers_get_a_remedy(client, call, message):
    with pytest.raises((TypeError, AttributeError), match=message):
        call(client)


def test_result_can_be_indexed(client):
    result = client.query("SELECT 1 AS n")
    assert (len(result), result[0]) == (1, {"n": 1})


def test_dbapi_cursor_behaves_like_sqlite3(client):
    def observe(connection):
        cursor = connection.cursor()
        seen = [cursor.description, cursor.rowcount, cursor.arraysize]
        cursor.execute(" UNION ALL ".join(["SELECT ? AS n, 'x' AS t"] * 6) + " ORDER BY n", range(6))
        seen += [(column[0], len(column)) for column in cursor.description]
        return [*seen, cursor.fetchone(), cursor.fetchmany(), cursor.fetchmany(2), cursor.fetchall(), cursor.fetchone()]

    assert observe(dbapi.Connection(client)) == observe(sqlite3.connect(":memory:"))


def test_errors_and_warnings_have_codes(client):
    with pytest.warns(dbapi.Warning):
        assert [warning.code for warning in client.query("SELECT RAND() / 0").diagnostics] == ["division_by_zero"]
    with pytest.raises(dbapi.ProgrammingError) as failed:
        client.query("SELECT 1\n)")
    assert (failed.value.diagnostic.code, failed.value.diagnostic.position) == ("syntax", (2, 1))


def test_dbapi_reports_types_errors_and_warnings(endpoint, certs):
    with dbapi.connect(endpoint, certs=certs) as connection:
        cursor = connection.cursor().execute("SELECT 1.5, TRUE, 'a', NOW(), UNHEX('00')")
        groups = [dbapi.NUMBER, dbapi.NUMBER, dbapi.STRING, dbapi.DATETIME, dbapi.BINARY]
        assert [column[1] for column in cursor.description] == groups
        with pytest.raises(dbapi.ProgrammingError) as failed:
            cursor.execute("SELECT * FROM missing")
        assert (failed.value.code, failed.value.sqlstate) == (1146, "42S02")
        with pytest.raises(dbapi.ProgrammingError, match="no result"):
            cursor.fetchall()
        with pytest.warns(dbapi.Warning, match="does not persist"):
            cursor.execute("SET time_zone = '+01:00'")
    with pytest.raises(dbapi.InterfaceError, match="closed"):
        cursor.execute("SELECT 1")


@pytest.mark.filterwarnings("ignore:pandas only supports")
def test_pandas_reads_through_dbapi(client):
    import pandas

    assert pandas.read_sql("SELECT ? + 1 AS n", dbapi.Connection(client), params=[41])["n"].tolist() == [42]


def test_missing_times_and_options_do_not_become_text(client):
    import pandas

    client.push("app/gaps", "gaps", [{"t": pandas.Timestamp("2024-01-01")}, {"t": pandas.NaT}], keep=None)
    times = [row["t"] for row in client.query("SELECT t FROM cluster_gaps ORDER BY t")]
    assert times == [None, datetime.fromisoformat("2024-01-01")]


def test_request_that_is_rejected_while_it_is_sent_reports_the_reason(client):
    with pytest.raises(errors.DataError) as rejected:
        client.query("SELECT ?", ["x" * 60_000_000])
    assert rejected.value.status == 413
