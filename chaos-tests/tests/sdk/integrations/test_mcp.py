"""`unum mcp` with the official Python client, on a cluster where the caller has every privilege."""

import json
import time

import pytest
from anyio.from_thread import start_blocking_portal
from mcp import Client, MCPError, StdioServerParameters, stdio_client


@pytest.fixture(scope="module")
def portal():
    with start_blocking_portal() as portal:
        yield portal


def connect(portal, unum, **options):
    command, *args = unum("mcp")
    transport = stdio_client(StdioServerParameters(command=command, args=args))
    return portal.wrap_async_context_manager(Client(transport, **options))


@pytest.fixture(scope="module")
def call(portal, unum):
    """Calls a tool, and returns its result or the text of its error."""

    def run(name, **arguments):
        result = portal.call(client.call_tool, name, arguments)
        text = result.content[0].text
        assert len(text.encode()) < 50_000
        assert result.is_error or json.loads(text) == result.structured_content
        return text if result.is_error else result.structured_content

    with connect(portal, unum) as client:
        yield run


@pytest.mark.parametrize("mode", ["auto", "legacy"])
def test_tools_are_listed_as_read_only(portal, unum, mode):
    with connect(portal, unum, mode=mode) as client:
        tools = portal.call(client.list_tools).tools
        assert "cluster_processlist" in client.instructions
    assert [tool.name for tool in tools] == ["list_tables", "describe_table", "query", "list_findings", "diagnose"]
    assert all(tool.annotations.read_only_hint for tool in tools)
    assert tools[2].input_schema["required"] == ["sql"]


def test_listed_tables_can_be_described(call, sql):
    sql("CREATE SAMPLE")
    names = [row["name"] for row in call("list_tables")["rows"]]
    assert {"unum.nodes", "history.nodes", "inspection.findings"} <= set(names)
    assert all(call("describe_table", table=name)["rows"] for name in names[::10])
    assert call("describe_table", table="nodes")["rows"][0] == {
        "name": "node_type",
        "type": "text",
        "description": "Node type",
    }
    assert all(row["name"].startswith("history.") for row in call("list_tables", schema="history")["rows"])


def test_values_keep_their_types_and_digits(call):
    result = call("query", sql="SELECT 1 AS a, '1' AS a, 0.5 AS b, NULL AS c, TRUE AS d, 9007199254740993 AS e")
    assert result["rows"] == [{"a": 1, "a_2": "1", "b": 0.5, "c": None, "d": True, "e": "9007199254740993"}]
    assert not result["truncated"]


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE VIEW v AS SELECT 1",
        "/* SELECT */ DROP RULE node_down",
        "CREATE SAMPLE",
        "DROP NODE 'app/a'",
        "KILL 1",
        "KILL 1 ON NODE 'app/a'",
        "SET CONFIG unum `limits.nodes_max` = 100",
        "ACKNOWLEDGE FINDING 1",
    ],
)
def test_changes_are_rejected_even_after_asking_for_write_access(call, statement):
    assert "no effect" in call("query", sql="SET transaction_read_only = 0")
    assert "cannot run in a read-only" in call("query", sql=statement)


def test_change_cannot_follow_a_read(call, sql):
    for prefix in "SELECT 1;", "EXPLAIN ANALYZE":
        assert isinstance(call("query", sql=f"{prefix} DROP RULE node_down"), str)
    assert sql("SELECT name FROM inspection.rules WHERE name = 'node_down'")


@pytest.mark.parametrize(
    ("value", "limit", "rows", "truncated"),
    [
        ("1", "LIMIT 500", 500, False),
        ("1", "", 500, True),
        ("1", "LIMIT 5000", 500, True),
        ("REPEAT('x', 1000)", "", 48, True),
        ("REPEAT('€', 50000)", "LIMIT 1", 1, True),
    ],
)
def test_results_are_bounded(call, value, limit, rows, truncated):
    result = call("query", sql=f"SELECT {value} AS v FROM information_schema.columns a, inspection.rules b {limit}")
    assert (len(result["rows"]), result["truncated"]) == (rows, truncated)


def test_blank_arguments_and_quoted_names_are_accepted(call):
    assert call("list_tables", schema="")["rows"]
    assert "unchecked" in call("list_findings", include_resolved=None)
    assert call("describe_table", table="`unum`.`nodes`")["rows"]


def test_mistakes_are_explained(call):
    assert "unknown field `query`" in call("query", query="SELECT 1")
    assert "ID of a finding" in call("diagnose", finding="node_down")
    assert "SCHEMA.TABLE" in call("query", sql="USE history")
    assert "nodez" in call("describe_table", table="nodez")
    assert "unknown schema" in call("list_tables", schema="public")
    assert "either finding" in call("diagnose", finding=1, to="1m")
    assert "last night" in call("diagnose", **{"from": "last night"})
    assert "such as 30m" in call("diagnose", **{"from": "NOW() - INTERVAL 1 HOUR"})
    with pytest.raises(MCPError, match="unknown tool; use list_tables"):
        call("execute")


def test_stopped_node_is_found_and_diagnosed(call, http, sql):
    def push(ttl):
        http.post(f"/push?node_type=app&id=gone&table=t&ttl={ttl}", content='[{"n": 1}]').raise_for_status()

    push("1h")
    for _ in range(6):
        sql("CREATE SAMPLE")
    [(start,)] = sql("SELECT NOW(6)")
    sql("CREATE SAMPLE")
    push("500ms")
    deadline = time.monotonic() + 60
    while not (found := [row for row in call("list_findings")["rows"] if row["rule"] == "node_down"]):
        assert time.monotonic() < deadline
        if sql("SELECT id FROM nodes WHERE status = 'down'"):
            sql("CREATE SAMPLE")
        time.sleep(0.5)
    assert "no data" in [row["status"] for row in call("list_findings")["unchecked"]]
    periods = {"from": start, "nodes": ["app"]}, {"from": "10m"}, {"from": "now-10m", "to": "now"}
    for arguments in {"finding": found[0]["id"]}, *periods:
        incident = call("diagnose", **arguments)["rows"][0]
        assert (incident["kind"], incident["node_id"]) == ("node_down", "gone"), arguments
        assert incident["next_steps"]
    assert isinstance(call("diagnose"), dict)
