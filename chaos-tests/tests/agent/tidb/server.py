"""A mock TiDB that answers from the recordings in `recorded/`.

The recorded rows are loaded into SQLite, which runs the client's queries. It does not check TiDB's syntax or privileges.
The clock stands at the recorded lock wait, and Unix times are shifted so that this moment is the mock's start.

A test changes the state with SQLite's statements, separated by `;;`, and these:
    LOAD name      replaces tables with the rows of a recording
    AFTER seconds  advances the clock
    DENY, ALLOW    withholds or gives the grant for metadata locks
    STOP, CONT     freezes or resumes the storage

The user `bare` has no privileges. If DIRECTORY has `ca.pem`, the status port requires mutual TLS.

Usage: server.py SQL_PORT STATUS_PORT DIRECTORY
"""

import asyncio
import json
import re
import socket
import sqlite3
import ssl
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from mysql_mimic import MysqlServer, Session
from mysql_mimic.connection import Connection
from mysql_mimic.errors import MysqlError

SQL_PORT, STATUS_PORT, DIRECTORY = sys.argv[1:]
RECORDED = Path(__file__).parent / "recorded"
MOMENT = 1798292140.357737
STARTED = time.time()
SHIFT = int(STARTED - MOMENT)
state = {"now": MOMENT, "is_denied": False}
storage_responds = asyncio.Event()
storage_responds.set()
db = sqlite3.connect(":memory:", isolation_level=None)


def read(name):
    """A recording, with this server's ports, directory and host name."""
    text = (RECORDED / name).read_text(encoding="utf-8")
    if "info" in name and "variables" not in name:
        text = re.sub(r"\b(4000|10080)\b", lambda port: SQL_PORT if port[0] == "4000" else STATUS_PORT, text)
    return text.replace("/var/lib/tidb", DIRECTORY).replace("tidb-host", socket.gethostname())


def results(name):
    found = json.loads(read(f"{name}.json"))
    return found if isinstance(found, list) else [found]


def insert(table, result):
    columns = ", ".join(
        f"`{name}` {'INTEGER' if code in (1, 3, 8) else 'TEXT'}"
        for name, code in zip(result["columns"], result["type_codes"], strict=True)
    )
    db.execute(f"CREATE TABLE IF NOT EXISTS {table} ({columns})")
    db.executemany(f"INSERT INTO {table} VALUES ({', '.join('?' * len(result['columns']))})", result["rows"])


def load(name, replaces):
    for result in results(name):
        if table := re.match(r"(?:SELECT \* FROM|SHOW GLOBAL) (\S+)", result["sql"]):
            if replaces:
                db.execute(f"DELETE FROM {table[1]}")
            insert(table[1], result)


def timestamp(seconds):
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S.%f").removesuffix(".000000")


def decode_digests(digests, _limit):
    texts = dict(db.execute("SELECT DIGEST, DIGEST_TEXT FROM digests"))
    return json.dumps([texts.get(digest) for digest in json.loads(digests)])


def prepare():
    db.executescript("ATTACH ':memory:' AS information_schema; ATTACH ':memory:' AS mysql")
    for path in RECORDED.glob("tables/*.json"):
        load(f"tables/{path.stem}", replaces=False)
    insert("variables", results("statements/show-global-variables")[0])
    insert("status", results("statements/show-global-status")[0])
    db.executescript("""
        CREATE TABLE digests AS SELECT DIGEST, DIGEST_TEXT FROM STATEMENTS_SUMMARY;
        CREATE TABLE information_schema.STATEMENTS_SUMMARY_HISTORY AS SELECT * FROM STATEMENTS_SUMMARY;
        CREATE TABLE information_schema.CLUSTER_TIDB_TRX AS SELECT STATUS_ADDRESS AS INSTANCE, t.* FROM CLUSTER_INFO, TIDB_TRX t;
        CREATE TABLE information_schema.COLUMNS (TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, DATA_TYPE, COLUMN_TYPE, EXTRA);
        -- From the recorded CREATE TABLE.
        INSERT INTO COLUMNS VALUES ('app', 'tiny', 'id', 'tinyint', 'tinyint', 'auto_increment');
    """)
    for line in read("columns.tsv").splitlines()[1:]:
        table, _, column, *_ = line.split("\t")
        db.execute("INSERT INTO COLUMNS VALUES ('information_schema', ?, ?, '', '', '')", (table, column))
    for name, function in {
        "CONCAT": lambda *parts: None if None in parts else "".join(parts),
        "CONCAT_WS": lambda separator, *parts: separator.join(part for part in parts if part is not None),
        "CONNECTION_ID": lambda: 2097158,
        "FROM_UNIXTIME": lambda seconds: timestamp(seconds - SHIFT),
        "NOW": lambda *_: timestamp(state["now"]),
        "PREFIX": lambda text, length: text and text[:length],
        "TIDB_DECODE_SQL_DIGESTS": decode_digests,
        "UNIX_TIMESTAMP": lambda text: text and f"{datetime.fromisoformat(text + 'Z').timestamp() + SHIFT:.6f}",
        "VERSION": lambda: REPLAYED["SELECT VERSION()"]["rows"][0][0],
    }.items():
        db.create_function(name, -1, function)


REFUSALS = [result for result in results("statements/refusals-and-warnings") if "PROCESS" in result["user"]]
REPLAYED = {result["sql"]: result for result in results("statements/connect") if "Uptime" not in result["sql"]}
REPLAYED |= {result["sql"]: result for result in REFUSALS if "error" in result or "warnings" in result}
WITHOUT_GRANTS = {result["sql"]: result for result in results("statements/without-grants")}
NEEDS_STORAGE = read("cluster/hung-without-storage.txt").splitlines()
SLOW_QUERIES_IN_EASTERN_ZONE = results("statements/slow-query-time-zones")[0]

# TiDB's statements in SQLite's dialect.
REWRITES = [
    (r"^SHOW GLOBAL (\w+) LIKE", r"SELECT * FROM \1 WHERE Variable_name LIKE"),
    (r"^SHOW GLOBAL ", "SELECT * FROM "),
    (r"^SET GLOBAL `(\w+)` = (.*)", r"UPDATE variables SET Value = \2 WHERE Variable_name = '\1'"),
    (r"@@(?:GLOBAL\.)?(\w+)", r"(SELECT Value FROM variables WHERE Variable_name = '\1')"),
    (r"\bLEFT\(", "PREFIX("),
]


def execute(sql):
    verb, _, argument = sql.partition(" ")
    if verb == "LOAD":
        load(argument, replaces=True)
    elif verb == "AFTER":
        state["now"] += int(argument)
        db.execute("UPDATE PROCESSLIST SET TIME = TIME + ?", (argument,))
    elif verb == "STOP":
        storage_responds.clear()
    elif verb == "CONT":
        storage_responds.set()
    elif verb in ("DENY", "ALLOW"):
        state["is_denied"] = verb == "DENY"
    elif verb == "SET" and "div_precision_increment" in sql:
        # Versions before 8.0 lack it.
        raise MysqlError("Unknown system variable 'div_precision_increment'", code=1193)
    elif verb not in ("SET", "COMMIT", "KILL") or argument.startswith("GLOBAL"):
        db.execute("UPDATE status SET Value = ? WHERE Variable_name = 'Uptime'", (10 + int(time.time() - STARTED),))
        names = sql.removeprefix("SELECT ").split(",") if re.fullmatch(r"SELECT [@\w,]+", sql) else None
        for pattern, replacement in REWRITES:
            sql = re.sub(pattern, replacement, sql)
        try:
            cursor = db.execute(sql)
        except sqlite3.Error as error:
            raise MysqlError(f"{error}: {sql}", code=1064) from error
        rows = [[None if cell is None else str(cell) for cell in row] for row in cursor]
        return rows, names or [column[0] for column in cursor.description or []]
    return [], []


class Tidb(Session):
    warnings = ()
    has_system_zone = False

    async def handle_query(self, sql, attrs):
        if sql == "SHOW WARNINGS":
            return self.warnings, ["Level", "Code", "Message"]
        if any(part in sql.replace("`", "") for part in NEEDS_STORAGE):
            await storage_responds.wait()
        is_denied = state["is_denied"] and "mysql.tidb_mdl_view" in sql
        result = REPLAYED.get("SELECT * FROM mysql.tidb_mdl_view" if is_denied else sql.replace("`", ""), {})
        self.has_system_zone |= "time_zone = 'SYSTEM'" in sql
        if "`SLOW_QUERY` WHERE" in sql and not self.has_system_zone:
            result = SLOW_QUERIES_IN_EASTERN_ZONE
        if self.username == "bare":
            result = WITHOUT_GRANTS.get(sql, result)
        self.warnings = result.get("warnings", ())
        if "error" in result:
            raise MysqlError(result["message"], code=result["error"])
        if result:
            return result.get("rows", []), result.get("columns", [])
        rows, columns = [execute(part.strip()) for part in sql.split(";;")][-1]
        print(f"{len(rows)} rows: {sql}", file=sys.stderr, flush=True)
        return rows, columns


def page(name):
    head, body = read(f"status-port/{name}.http").split("\n\n", 1)
    return head.splitlines()[0], body


SETTINGS = json.loads(page("settings")[1])


def respond(method, url):
    if method == "POST":
        for effect in results("status-port/settings-post-effects"):
            if effect["form"] == url.query:
                for key, value in effect["changed"].items():
                    section, name = key.split(".")
                    SETTINGS[section][name] = value
                return page("settings-post-log-level")
        return page("settings-post-illegal" if url.query == "log_level=loud" else "settings-post-unknown")
    if url.path in ("/settings", "/config"):
        name = "tidb_slow_log_threshold"
        SETTINGS["instance"][name] = int(execute(f"SELECT @@{name}")[0][0][0])
        return "HTTP/1.1 200 OK", json.dumps(SETTINGS)
    return page(url.path[1:]) if url.path in ("/info", "/metrics", "/status") else ("HTTP/1.1 404 Not Found", "")


async def serve_status(reader, writer):
    method, target, _ = (await reader.readuntil(b"\r\n\r\n")).decode().split(" ", 2)
    status, body = respond(method, urlsplit(target))
    writer.write(f"{status}\r\nContent-Length: {len(body.encode())}\r\n\r\n{body}".encode())
    await writer.drain()
    writer.close()


def status_tls():
    if not Path(DIRECTORY, "ca.pem").exists():
        return None
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{DIRECTORY}/ca.pem")
    context.load_cert_chain(f"{DIRECTORY}/member.pem", f"{DIRECTORY}/member.key")
    context.verify_mode = ssl.CERT_REQUIRED
    return context


async def main():
    prepare()
    # mysql-mimic has no interface for the number of warnings.
    ok = Connection.ok
    Connection.ok = lambda self, **fields: ok(self, **fields | {"warnings": len(self.session.warnings)})
    async with await asyncio.start_server(serve_status, "127.0.0.1", int(STATUS_PORT), ssl=status_tls()):
        await MysqlServer(session_factory=Tidb, host="127.0.0.1", port=int(SQL_PORT)).serve_forever()


asyncio.run(main())
