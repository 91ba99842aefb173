"""The client behind a proxy that loses and damages the responses of a real replica."""

import json
import random
import ssl
import threading
from contextlib import closing
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from unum_client import Client, dbapi, errors
from unum_client._watch import WatchState


@pytest.fixture
def proxy(endpoint, certs):
    """Each function in `faults` replaces one raw response."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(f"{certs}/replicas-authority.pem")
    context.load_cert_chain(f"{certs}/certificate.pem", f"{certs}/key.pem")

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            server.bodies.append(body)
            server.headers.append(self.headers)
            with closing(HTTPSConnection(endpoint, context=context)) as replica:
                replica.request("POST", self.path, body, {**self.headers, "Connection": "close"})
                response = replica.sock.makefile("rb").read()
            self.wfile.write(server.faults.pop(0)(response) if server.faults else response)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.faults, server.bodies, server.endpoint = [], [], f"127.0.0.1:{server.server_port}"
        server.headers = []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


@pytest.mark.parametrize("others", [0, 7, 8])
def test_append_with_a_lost_response_is_never_repeated(client, proxy, others):
    node, table = f"lossy/n{others}", f"once_{others}"

    def lose(_):
        for n in range(others):
            client.push(node, "between_attempts", [{"n": n}])
        return b""

    proxy.faults.append(lose)
    if others < 8:
        assert Client(proxy.endpoint).push(node, table, [{"n": 1}], append=True, keep="1d").duplicate
    else:
        with pytest.raises(errors.OutcomeUnknownError):
            Client(proxy.endpoint).push(node, table, [{"n": 1}], append=True, keep="1d")
    assert client.query(f"SELECT n FROM cluster_{table}").rows == [{"n": 1}]


def test_plain_text_rejection_is_quoted(proxy):
    proxy.faults.append(lambda _: b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n\r\nwrong port\n")
    with pytest.raises(errors.InterfaceError, match="wrong port"):
        Client(proxy.endpoint).query("SELECT 1")


@pytest.mark.parametrize(("greeting", "cause"), [(b"T\0\0\0\n8.0", "a MySQL port"), (b"-ERR\r\n", "not an HTTP")])
def test_port_of_another_protocol_is_tried_once(proxy, greeting, cause):
    proxy.faults += [lambda _: greeting] * 2
    with pytest.raises(errors.OperationalError, match=cause):
        Client(proxy.endpoint).query("SELECT 1")
    assert Client([proxy.endpoint] * 2).query("SELECT 1 AS n").rows == [{"n": 1}]


def test_truncated_status_line_leaves_the_outcome_unknown(proxy):
    proxy.faults.append(lambda response: response[:3])
    with pytest.raises(errors.OutcomeUnknownError):
        Client(proxy.endpoint, retry_for=0).query("DROP ROLE IF EXISTS absent")


def test_change_with_a_truncated_response_succeeds_once(proxy):
    proxy.faults.append(lambda response: response[:-20])
    Client(proxy.endpoint).query("CREATE ROLE created_once")
    assert len(proxy.bodies) == 2


@pytest.mark.parametrize(
    ("sql", "is_unknown"),
    [("-- a\n/* b\n */ # c\n(SELECT 1)", False), ("-- SELECT\nDROP ROLE IF EXISTS absent", True)],
)
def test_only_a_change_has_an_unknown_outcome(proxy, sql, is_unknown):
    proxy.faults.append(lambda _: b"")
    with pytest.raises(errors.OperationalError) as failed:
        Client(proxy.endpoint, retry_for=0).query(sql)
    assert isinstance(failed.value, errors.OutcomeUnknownError) == is_unknown


def test_unresponsive_replica_is_skipped(proxy):
    done = threading.Event()
    proxy.faults.append(lambda _: done.wait(60) and b"")
    assert Client([proxy.endpoint] * 3, timeout=2).query("SELECT 1 AS n").rows == [{"n": 1}]
    done.set()


def test_error_after_the_first_rows_is_raised(proxy):
    body = b'{"rows":[\n{"n":1}\n],"error":{"status":400,"detail":"out of range"}\n'
    proxy.faults.append(
        lambda _: b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%b\r\n" % (len(body), body)
    )
    with pytest.raises(errors.ProgrammingError, match="out of range"):
        Client(proxy.endpoint).query("SELECT 1")


def test_stale_read_demands_the_last_revision(proxy):
    client = Client(proxy.endpoint, consistency="stale")
    ack = client.push("app/monotonic", "monotonic", [{"n": 1}])
    client.query("SELECT 1")
    assert json.loads(proxy.bodies[-1])["min_revision"] == ack.revision


def test_watch_applies_only_complete_events_and_turns_snapshots_into_changes():
    rng, state, held = random.Random(1), WatchState(), set()
    for revision in range(500):
        rows = set(rng.sample(range(6), rng.randrange(6)))
        data = {"columns": [{"name": "n", "type": "BIGINT"}], "revision": revision, "warnings": []}
        data["changes"] = [{"diff": 1, "row": {"n": str(n)}} for n in rows]
        event = f"event: snapshot\ndata: {json.dumps(data)}\nid: {revision}\n\n".encode()
        with pytest.raises(errors.OperationalError):
            next(state.batches(event[: rng.randrange(len(event))].splitlines(keepends=True)))
        changes = {row["n"]: count for count, row in next(state.batches(event.splitlines(keepends=True))).changes}
        assert changes == dict.fromkeys(held - rows, -1) | dict.fromkeys(rows - held, 1)
        held = rows


@pytest.mark.parametrize(("status", "setting"), [(413, "client_max_body_size"), (504, "proxy_read_timeout")])
def test_proxy_limit_is_named(proxy, status, setting):
    proxy.faults.append(lambda _: b"HTTP/1.1 %d Error\r\n\r\n" % status)
    with pytest.raises(errors.Error, match=setting):
        Client(proxy.endpoint, retry_for=0).query("SELECT 1")


def test_replica_of_another_cluster_is_skipped(proxy):
    client = Client([proxy.endpoint] * 2)
    client.query("SELECT 1")
    other = b"HTTP/1.1 421 Misdirected Request\r\nUnum-Cluster: 1\r\n\r\n"
    proxy.faults.append(lambda _: other)
    assert client.query("SELECT 1 AS n").rows == [{"n": 1}]
    proxy.faults += [lambda _: other] * 2
    with pytest.raises(errors.OtherClusterError):
        client.query("SELECT 1")
    proxy.faults += [lambda _: b"", lambda _: other, lambda _: other]
    with pytest.raises(errors.OutcomeUnknownError):
        client.query("DROP ROLE IF EXISTS absent")


def test_dbapi_tells_the_replica_while_autocommit_is_off(proxy):
    connection = dbapi.connect(proxy.endpoint)
    assert connection.autocommit is False
    cursor = connection.cursor()
    proxy.faults.append(lambda _: b"")
    cursor.executemany("SELECT ?", [[1], [2]])
    cursor.execute("DROP ROLE IF EXISTS absent")
    assert [headers["Unum-Autocommit"] for headers in proxy.headers] == ["0"] * 4

    proxy.headers.clear()
    connection.client.query("SELECT 1")
    dbapi.connect(proxy.endpoint, autocommit=True).cursor().execute("SELECT 1")
    connection.autocommit = True
    cursor.execute("SELECT 1")
    assert [headers["Unum-Autocommit"] for headers in proxy.headers] == [None] * 3
    with pytest.raises(errors.InterfaceError, match="True or False"):
        connection.autocommit = "off"


def json_reply(status, content_type, document):
    head = f"HTTP/1.1 {status} Status\r\nContent-Type: {content_type}\r\n\r\n"
    return lambda _: head.encode() + json.dumps(document).encode()


@pytest.mark.parametrize("lost", [0, 1], ids=["first attempt", "after a lost response"])
@pytest.mark.parametrize("code", ["change_failed", "change_pending"])
def test_unsuccessful_wait_is_raised_and_not_retried(proxy, code, lost):
    diagnostic = {"code": code, "level": "error", "message": "change 7 did not succeed"}
    problem = {"status": 409, "detail": diagnostic["message"], "diagnostic": diagnostic}
    proxy.faults += [lambda _: b""] * lost + [json_reply(409, "application/problem+json", problem)]
    with pytest.raises(errors.OperationalError, match="^change 7") as failed:
        Client([proxy.endpoint] * 2).query("SET CONFIG absent size = 1 WAIT")
    assert (type(failed.value), failed.value.diagnostic.code) == (errors.OperationalError, code)
    assert len(proxy.bodies) == lost + 1


def test_error_among_the_diagnostics_of_a_result_is_raised(proxy):
    diagnostic = {"code": "change_failed", "level": "error", "message": "the change did not succeed"}
    result = {"columns": [], "rows": [], "revision": 1, "replica": 1, "warnings": [diagnostic["message"]]}
    proxy.faults.append(json_reply(200, "application/json", result | {"diagnostics": [diagnostic]}))
    with pytest.raises(errors.OperationalError, match="did not succeed") as failed:
        dbapi.connect(proxy.endpoint).cursor().execute("SET CONFIG absent size = 1 WAIT")
    assert (failed.value.status, failed.value.diagnostic.code, len(proxy.bodies)) == (409, "change_failed", 1)
