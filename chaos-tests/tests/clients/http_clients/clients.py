"""What scripts do over HTTP, done with a replica: its own description is what it is held against.

usage: clients.py http://HOST:PORT   prints a line a part: its name, and what came of it
"""
import csv, io, json, sys, traceback

try:
    import httpx
except ModuleNotFoundError:
    sys.exit(print("not run: httpx is not there"))

RemoteProtocolError = httpx.RemoteProtocolError
# Machines are busy.
httpx = httpx.Client(timeout=60)

base = sys.argv[1]
URL = base + "/v1/query"

ROW = {
    "int": -(2**63),
    "uint": 2**64 - 1,
    "decimal": 1.50,
    "double": 1e300,
    "text": 'ä🦀"\\\n,',
    "empty": "",
    "none": None,
    "yes": True,
    "time": "2024-02-29 23:59:59.500000",
    "date": "2024-02-29",
    "bytes": "ff00",
    "object": '{"a": [1, "ä"]}',
}
# What is no number is bound.
SELECT = (
    "SELECT -9223372036854775807 - 1 AS `int`, 18446744073709551615 AS `uint`, 1.50 AS `decimal`, 1e300 AS `double`, ? AS `text`, "
    "'' AS `empty`, ? AS `none`, 1 = 1 AS `yes`, CAST('2024-02-29 23:59:59.5' AS DATETIME(6)) AS `time`, DATE '2024-02-29' AS `date`, "
    "x'ff00' AS `bytes`, JSON_OBJECT('a', JSON_ARRAY(1, 'ä')) AS `object`"
)
ASKED = {"sql": SELECT, "params": [ROW["text"], None]}


def description():
    import jsonschema, openapi_spec_validator

    doc = httpx.get(base + "/v1/openapi.json").raise_for_status().json()
    openapi_spec_validator.validate(doc)
    schema = lambda name: jsonschema.Draft202012Validator({**doc, "$ref": f"#/components/schemas/{name}"})
    publishing = ["/v1/ingest/register", "/v1/ingest/publish", "/v1/ingest/release", "/v1/ingest/presence", "/v1/config/read", "/v1/config/watch", "/v1/config/report"]
    reading = ["/v1/query", "/v1/watch", "/v1/follow"]
    assert list(doc["paths"]) == [*reading, "/v1/report", "/v1/push", "/v1/session", *publishing]
    assert httpx.get(URL + "s").json()["status"] == 404
    other = httpx.request("PUT", URL)
    assert other.status_code == 405 and other.headers["allow"] and "POST for /v1/query" in other.json()["detail"], other.text

    def answers(response):
        assert response.status_code == 200, response.text
        told = doc["paths"]["/v1/query"]["post"]["responses"]["200"]["headers"]
        # What is known at the end only is there where the answer was ready at once.
        later = {"Unum-Warnings", "Unum-Affected-Rows"} | {name.strip().title() for name in response.headers.get("trailer", "").split(",")}
        assert set(told) - later <= {name.title() for name in response.headers}, response.headers
        schema("Answer").validate(response.json())

    def refuses(response, status, code):
        problem = response.json()
        schema("Problem").validate(problem)
        assert response.headers["content-type"] == "application/problem+json"
        assert (response.status_code, problem["status"], problem["code"]) == (status, status, code), problem

    request = doc["components"]["schemas"]["Request"]["properties"]
    examples = {name: property["examples"][0] for name, property in request.items()}
    asked = {name: examples[name] for name in ("sql", "params")}
    for name, example in examples.items():
        one = {**asked, name: example}
        if name == "schema":
            one = {"sql": "SELECT table_name FROM tables LIMIT 1", name: example}
        schema("Request").validate(one)
        answers(httpx.post(URL, json=one))
    for method, path in doc["paths"]["/v1/query"].items():
        for parameter in path["parameters"]:
            where = {"query": "params", "header": "headers"}[parameter["in"]]
            one = {parameter["name"]: str(parameter["example"])}
            sql = {"sql": "SELECT 1"} if method == "get" and parameter["name"] != "sql" else {}
            more = {where: {**one, **(sql if where == "params" else {})}}
            if method == "post":
                more["content"] = "SELECT 1"
            answers(httpx.request(method, URL, **more))
    refuses(httpx.post(URL, json={"sql": "SELECT 1", "nope": 1}), 400, 1105)
    refuses(httpx.post(URL, json={"sql": "SELECT 1"}, params={"sql": "SELECT 2"}), 400, 1105)
    refuses(httpx.post(URL, content="SELECT * FROM nope"), 400, 1146)
    refuses(httpx.post(URL, content=""), 400, 1105)
    refuses(httpx.post(URL, content="x" * 2_000_000), 413, 1105)
    refuses(httpx.post(URL, json={"sql": "SELECT SLEEP(99)", "timeout_ms": 500, "consistency": "stale"}), 504, 3024)
    # Whoever opens a page asks nothing by it, and GET changes nothing.
    refuses(httpx.post(URL, content="SELECT 1", headers={"origin": "http://example.com"}), 403, 1142)
    refuses(httpx.post(URL, content="SELECT 1", headers={"host": "rebound.example.com:7401"}), 403, 1142)
    for change in ("KILL 1", "CREATE ROLE r"):
        refuses(httpx.get(URL, params={"sql": change}), 403, 1290)
        assert httpx.head(URL, params={"sql": change}).status_code == 403
    # A key is of its statement and of who asks.
    for role in ("a", "b", "a"):
        answers(httpx.post(URL, content=f"CREATE ROLE {role}", headers={"idempotency-key": "1"}))
    assert httpx.post(URL, content="CREATE ROLE a").status_code == 409


def values():
    answer = httpx.post(URL, json=ASKED)
    got = answer.json()["rows"]
    assert got == [ROW], [pair for pair in zip(got[0].items(), ROW.items()) if pair[0] != pair[1]]
    lines = httpx.post(URL, json={**ASKED, "format": "ndjson"}).text
    assert lines.endswith("\n") and [json.loads(lines)] == [ROW], lines
    text = httpx.post(URL, json={**ASKED, "bigint": "string"}).json()["rows"][0]
    assert (text["int"], text["uint"], text["decimal"], text["double"]) == (str(-(2**63)), str(2**64 - 1), "1.50", 1e300)
    names, row = csv.reader(io.StringIO(httpx.post(URL, json=ASKED, headers={"accept": "text/csv"}).text, newline=""))
    assert names == list(ROW) and row[4:7] == [ROW["text"], "", ""], row
    twice = httpx.post(URL, content="SELECT 1 AS a, 2 AS a, 3 AS a_2").json()
    assert [twice["rows"], [column["name"] for column in twice["columns"]]] == [[{"a": 1, "a_3": 2, "a_2": 3}], ["a", "a_3", "a_2"]], twice


def long_answers():
    sql = "SELECT a.ordinal_position AS n, REPEAT('x', 100) AS x FROM information_schema.columns a, information_schema.columns b LIMIT 100000"
    assert len(httpx.post(URL, content=sql).json()["rows"]) == 100000
    with httpx.stream("POST", URL, params={"format": "ndjson"}, content=sql) as answer:
        assert sum(1 for _ in answer.iter_lines()) == 100000
    # One that breaks off is not taken for a whole one.
    try:
        broken = "SELECT n, IF(n > 1, SLEEP(1), 0) AS s FROM (SELECT ordinal_position AS n FROM information_schema.columns) c"
        httpx.post(URL, json={"sql": broken, "timeout_ms": 1500}).json()["rows"]
        raise AssertionError("it takes longer than it may")
    except (RemoteProtocolError, json.JSONDecodeError, KeyError):
        pass


def arrow():
    import pyarrow

    answer = httpx.post(URL, json=ASKED, headers={"accept": "application/vnd.apache.arrow.stream"})
    (row,) = pyarrow.ipc.open_stream(answer.content).read_all().to_pylist()
    assert (row["int"], row["uint"], row["text"], row["none"]) == (ROW["int"], ROW["uint"], ROW["text"], None), row


failed = False
for part in (description, values, long_answers, arrow):
    try:
        part()
        print(part.__name__, "ok")
    except ModuleNotFoundError as missing:
        print(part.__name__, "not run:", missing)
    except Exception:
        failed = True
        print(part.__name__, "FAILED")
        traceback.print_exc()
sys.exit(failed)
