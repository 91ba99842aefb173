"""POST /v1/push, on a replica with limits.table_rows_max = 30000."""

import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import jsonschema
import pytest

PUSH = "/push?node_type=app&id=errors&table=errors"


@pytest.fixture
def push(http):
    def send(table, body, headers=None, **parameters):
        parameters = {"node_type": "app", "id": table, "table": table} | parameters
        return http.post("/push", params=parameters, content=body, headers=headers)

    return send


def numbers(count):
    return "n,t\n" + "".join(f"{n},x\n" for n in range(count))


INPUTS = {
    "csv": ("a,b\nx y,1.5\n", {}),
    "excel": ("a;b\r\nx y;1,5\r\n".encode("utf-16"), {}),
    "tsv": ("x y\t1.5\n", {"no_header": "", "schema": "a TEXT, b DECIMAL(4, 2)"}),
    "json": ('{"r": [{"a": "x y", "b": 1.5}], "s": [{"c": 1}]}', {"path": ".r[]"}),
    "ndjson": ('{"a": "x y", "b": 1.5}\n', {}),
    "columns": ("B    A\n1.5  x y\n", {}),
    "logfmt": ('a="x y" b=1.5\n', {}),
    "pattern": ("x y: 1.5\n", {"pattern": r"(?<a>.+): (?<b>\S+)"}),
}


@pytest.mark.parametrize("name", INPUTS)
def test_formats_are_read_as_by_the_command(push, sql, unum, tmp_path, name):
    (body, options), table = INPUTS[name], f"in_{name}"
    push(table, body, **options).raise_for_status()
    flags = [f"--{flag.replace('_', '-')}={value}".removesuffix("=") for flag, value in options.items()]
    # The same node, which shows that the HTTP push left the lease free.
    command = unum("push", "--node-type=app", "--id", table, "--table", table, "--file=-", "--append", "--keep=1d", *flags)
    subprocess.run(
        [*command, "--state-dir", tmp_path], input=body.encode() if isinstance(body, str) else body, check=True
    )
    assert sql(f"SELECT a, b FROM cluster_{table}") == [("x y", 1.5)] * 2


def test_protobuf_and_joined_metrics_are_explained(push):
    assert "Prometheus text" in push("errors", b"\0", {"Content-Type": "application/x-protobuf"}).json()["detail"]
    assert "--data-binary" in push("errors", "# TYPE a gaugea 1").json()["detail"]


def test_response_matches_openapi_and_has_the_parser_notes(push, http):
    result = push("noted", "Queue Name,n\na,1\n").json()
    responses = http.get("/openapi.json").json()["paths"]["/v1/push"]["post"]["responses"]
    jsonschema.validate(result, responses["200"]["content"]["application/json"]["schema"])
    assert "queue_name" in result["notes"][0]


def test_concurrent_retries_of_a_multipart_append_apply_once(push, sql):
    with ThreadPoolExecutor() as pool:
        key = {"Idempotency-Key": "k"}
        retries = [pool.submit(push, "big", numbers(12_000), key, append=True, keep="1d") for _ in range(3)]
    results = [retry.result().json() for retry in retries]
    assert sorted(result["duplicate"] for result in results) == [False, True, True]
    assert sql("SELECT COUNT(*), MAX(revision) FROM cluster_big") == [(12_000, results[0]["revision"])]


def test_late_retry_does_not_overwrite_newer_rows(push, sql):
    push("late", numbers(1), {"Idempotency-Key": "k"})
    assert not push("late", numbers(2), {"Idempotency-Key": "k"}).json()["duplicate"]
    push("late", numbers(3))
    assert push("late", numbers(1), {"Idempotency-Key": "k"}).json()["duplicate"]
    assert sql("SELECT COUNT(*) FROM cluster_late") == [(3,)]


def test_running_publisher_keeps_its_lease_unless_taken_over(push, unum, tmp_path):
    (tmp_path / "t.csv").write_text(numbers(1))
    command = unum("push", "--node-type=app", "--id=held", "--table=held", "--file=t.csv", "--watch", "--ttl=1h")
    with subprocess.Popen([*command, "--state-dir=."], cwd=tmp_path, stdout=subprocess.PIPE) as holder:
        try:
            assert holder.stdout.readline().startswith(b"pushed")
            assert push("held", numbers(2)).status_code == 409
            assert push("held", numbers(2), take_over=True).status_code == 200
        finally:
            holder.kill()


def test_single_push_is_exempt_from_node_down_unless_it_has_a_ttl(push, sql):
    push("single", numbers(1), node_type="job")
    push("hourly", numbers(1), node_type="job", ttl="1h")
    [(rule,)] = sql("SELECT definition FROM inspection.rules WHERE name = 'node_down'")
    as_if_down = rule.replace("status = 'down'", "node_type = 'job'")
    assert [row[1] for row in sql(as_if_down)] == ["hourly"]


MISTAKES = {
    "unknown parameter": (400, numbers(1), {"tabel": "t"}),
    "--append": (400, numbers(1), {"keep": "1h"}),
    "true or false": (400, numbers(1), {"append": "no"}),
    "out of range": (400, numbers(1), {"ttl": "2d"}),
    "NAME=VALUE": (400, numbers(1), {"label": "zone"}),
    "Idempotency-Key": (400, numbers(1), {"since_revision": 1}),
    "line 2": (400, numbers(1), {"schema": "n BIGINT, t BIGINT"}),
    "32 tokens": (400, numbers(1), {"schema": "n " + "ARRAY<" * 5000}),
    "empty": (400, "", {}),
    "--data-binary instead": (400, "n,tx,y", {"format": "csv"}),
    "table_rows_max": (413, numbers(30_001), {"max_rows": 10**9}),
    "multipart": (415, numbers(1), {"headers": {"Content-Type": "multipart/form-data"}}),
    "uncompressed": (415, numbers(1), {"headers": {"Content-Encoding": "gzip"}}),
    "browser": (403, numbers(1), {"headers": {"Origin": "https://example.com"}}),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_mistakes_are_explained_and_keep_the_rows(push, sql, message):
    status, body, options = MISTAKES[message]
    push("kept", numbers(2))
    problem = push("kept", body, **options).json()
    assert problem["status"] == status
    assert message in problem["detail"]
    assert sql("SELECT COUNT(*) FROM cluster_kept") == [(2,)]


def test_truncated_body_is_not_pushed(http, sql):
    with socket.create_connection((http.base_url.host, http.base_url.port), timeout=60) as connection:
        connection.sendall(
            b"POST /v1/push?node_type=app&id=cut&table=cut HTTP/1.1\r\nContent-Length: 99\r\n\r\na,b\n1,2\n"
        )
        connection.shutdown(socket.SHUT_WR)
        assert b" 200 " not in connection.recv(100)
    assert sql("SELECT id FROM nodes WHERE id = 'cut'") == []


@pytest.mark.parametrize(
    ("path", "body", "remedy"),
    [
        ("/query", '{"sql": "SELECT ?"}', '"params"'),
        ("/push/backlog", "", "/v1/push?node_type=app&id=ID&table=NAME"),
        ("/login", "", "Authorization header"),
        ("/session", "", "Authorization header"),
        (f"{PUSH}&depth=12", "", "rows as the body"),
        (f"{PUSH}&format=csv", "mail,12", '[{"depth": 12}]'),
    ],
)
def test_error_shows_the_correct_form(http, path, body, remedy):
    assert remedy in http.post(path, content=body).json()["detail"]


def test_null_params_are_no_params(http):
    assert http.post("/query", json={"sql": "SELECT 1 AS n", "params": None}).json()["rows"] == [{"n": 1}]


def test_numbers_after_numeric_strings_get_a_statement_that_converts_the_column(push, http, sql):
    push("quoted", '[{"n": "9"}, {"n": "100"}]')
    [warning] = push("quoted", '[{"n": 9}, {"n": 100}]').json()["warnings"]
    http.post("/query", content=warning.partition(", run ")[2]).raise_for_status()
    assert sql("SELECT MAX(n) FROM cluster_quoted") == [(100,)]
