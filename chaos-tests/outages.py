#!/usr/bin/env python3
"""Stops all writes of real databases in several ways, and times the critical alert at the default intervals.

Each engine has one server and runs its cases in turn. The script fails if an alert takes longer than 45 seconds, or if
a harmless case sends one. It needs psycopg, mysql-connector-python and redis, and takes about six minutes.
"""

import argparse
import contextlib
import http.server
import json
import os
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import mysql.connector
import psycopg
import redis

HOST = "127.0.0.1"
LIMIT_S = 45
ERRORS = (psycopg.Error, mysql.connector.Error, redis.RedisError)
UPDATE = "UPDATE t SET v = v + 1 WHERE id = 1"


class Case(NamedTuple):
    name: str
    stop: tuple[str, ...] = ()
    resume: tuple[str, ...] = ()
    is_outage: bool = True
    # Replaces the engine's write.
    statement: str = ""
    clients: int = 4
    pause_s: float = 0.3


HARMLESS_SQL = [
    Case("updates of no row", is_outage=False, statement="UPDATE t SET v = 0 WHERE id = 0"),
    Case("failing reads", is_outage=False, statement="SELECT absent FROM t"),
    Case("occasional failing job", is_outage=False, statement="INSERT INTO absent VALUES (1)", clients=1, pause_s=8),
]
ROW_LOCK = Case("row lock", ("BEGIN", UPDATE), ("ROLLBACK",))
RELOAD = "SELECT pg_reload_conf()"
POSTGRES = [
    Case("revoked privilege", ("REVOKE UPDATE ON t FROM app",), ("GRANT UPDATE ON t TO app",)),
    ROW_LOCK,
    Case(
        "missing synchronous replica",
        ("ALTER SYSTEM SET synchronous_standby_names = 'absent'", RELOAD),
        ("ALTER SYSTEM RESET synchronous_standby_names", RELOAD),
    ),
    Case(
        "read-only mode",
        ("ALTER SYSTEM SET default_transaction_read_only = on", RELOAD),
        ("ALTER SYSTEM RESET default_transaction_read_only", RELOAD),
    ),
    Case("table lock", ("BEGIN", "LOCK TABLE t"), ("ROLLBACK",)),
    Case("leader election", is_outage=False, statement="SELECT pg_advisory_lock(1)"),
    *HARMLESS_SQL,
]
MYSQL = [
    Case("read-only mode", ("SET GLOBAL read_only = 1",), ("SET GLOBAL read_only = 0",)),
    ROW_LOCK,
    Case("global lock", ("FLUSH TABLES WITH READ LOCK",), ("UNLOCK TABLES",)),
    Case("revoked privilege", ("REVOKE UPDATE ON shop.t FROM app",), ("GRANT UPDATE ON shop.t TO app",)),
    Case("table lock", ("LOCK TABLES t WRITE",), ("UNLOCK TABLES",)),
    Case("leader election", is_outage=False, statement="SELECT GET_LOCK('leader', 60)"),
    *HARMLESS_SQL,
]
REDIS = [
    Case("out of memory", ("CONFIG SET maxmemory 1",), ("CONFIG SET maxmemory 0",)),
    Case("paused writes", ("CLIENT PAUSE 120000 WRITE",), ("CLIENT UNPAUSE",)),
    Case("missing replica", ("CONFIG SET min-replicas-to-write 1",), ("CONFIG SET min-replicas-to-write 0",)),
    Case("revoked privilege", ("ACL SETUSER app -@write",), ("ACL SETUSER app +@write",)),
    Case("waiting consumers", is_outage=False, statement="BLPOP queue 20"),
    Case("failing reads", is_outage=False, statement="GET too many"),
]


def spawn(stack: contextlib.ExitStack, *command: object, **options: Any) -> None:
    process = subprocess.Popen([str(word) for word in command], stdout=subprocess.DEVNULL, **options)
    stack.callback(process.wait)
    stack.callback(process.terminate)


class Server:
    """A database server with the table `t` and the account `app`."""

    def __init__(self, name: str, port: int, directory: Path, options: argparse.Namespace) -> None:
        self.name, self.port, self.directory, self.options = name, port, directory / name, options
        self.kind = "mysql" if name == "mariadb" else name.removesuffix("_log")
        self.cases = {"postgres": POSTGRES, "mysql": MYSQL, "redis": REDIS}[self.kind]
        self.admin = {"postgres": "postgres", "mysql": "root", "redis": "default"}[self.kind]

    def start(self, stack: contextlib.ExitStack) -> None:
        data, port = self.directory / "data", self.port
        self.directory.mkdir()
        self.directory.chmod(0o777)
        setup = ["CREATE TABLE t (id INT PRIMARY KEY, v INT)", "INSERT INTO t VALUES (1, 0)", "CREATE USER app"]
        setup.append("GRANT SELECT, UPDATE ON t TO app")
        if self.kind == "postgres":
            programs = self.options.postgres / "bin"
            create = [programs / "initdb", "-N", "-A", "trust", "-U", "postgres", data]
            serve = [programs / "postgres", "-D", data, "-p", port, "-h", HOST, "-k", self.directory]
            serve += ["--shared_preload_libraries=pg_stat_statements"]
            serve += ["--logging_collector=on"] if self.name == "postgres_log" else []
            setup.append("CREATE EXTENSION pg_stat_statements")
        elif self.kind == "mysql":
            common = ["--no-defaults", f"--datadir={data}"]
            program = "mariadbd" if self.name == "mariadb" else self.options.mysql / "bin/mysqld"
            serve = [program, *common, f"--port={port}", f"--bind-address={HOST}", f"--socket={data}/socket"]
            serve += ["--performance-schema=ON", "--loose-mysqlx=OFF"]
            create = [program, *common, "--initialize-insecure"]
            if self.name == "mariadb":
                create = ["mariadb-install-db", *common, "--auth-root-authentication-method=normal", "--skip-test-db"]
        else:
            create = ["mkdir", data]
            serve = ["redis-server", "--port", port, "--bind", HOST, "--dir", data, "--save", ""]
            setup = ["ACL SETUSER app on nopass ~* +@all"]
        account: dict[str, Any] = {"user": "nobody", "cwd": self.directory} if os.getuid() == 0 else {}
        subprocess.run(create, check=True, capture_output=True, **account)
        spawn(stack, *serve, stderr=subprocess.DEVNULL, **account)
        deadline = time.monotonic() + 60
        while True:
            try:
                with self.session(self.admin) as run:
                    for statement in setup:
                        run(statement)
                return
            except ERRORS:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.5)

    @contextlib.contextmanager
    def session(self, user: str) -> Iterator[Callable[[str], object]]:
        address: dict[str, Any] = {"host": HOST, "port": self.port}
        if self.kind == "postgres":
            with psycopg.connect(**address, user=user, dbname="postgres", autocommit=True) as connection:
                yield connection.execute
        elif self.kind == "mysql":
            with mysql.connector.connect(**address, user=user, autocommit=True) as mysql_connection:
                cursor = mysql_connection.cursor(buffered=True)
                if user == self.admin:
                    cursor.execute("CREATE DATABASE IF NOT EXISTS shop")
                cursor.execute("USE shop")
                yield cursor.execute
        else:
            with redis.Redis(**address, username=user, password="any", socket_timeout=None) as client:
                execute: Callable[..., object] = client.execute_command
                yield lambda command: execute(*command.split())

    def entry(self) -> str:
        url = f"{self.kind}://{'' if self.kind == 'redis' else self.admin + '@'}{HOST}:{self.port}"
        node = f'[[node]]\ntype = "{self.kind}"\nid = "{self.name}"\n'
        return f'{node}[[node.source]]\nkind = "{self.kind}"\nurl = "{url}"\n'

    def client(self, case: Case, done: threading.Event) -> None:
        with self.session("app") as run:
            while not done.wait(case.pause_s):
                # Failures are what the cases are about.
                with contextlib.suppress(*ERRORS):
                    run(case.statement or ("INCR counter" if self.kind == "redis" else UPDATE))


class Unum:
    """A replica, and the webhook that receives its critical alerts."""

    def __init__(self, stack: contextlib.ExitStack, directory: Path, options: argparse.Namespace) -> None:
        self.directory, self.program, self.stack = directory, options.bin / "unum", stack
        firing: set[str] = set()
        self.firing = firing

        class Webhook(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"])))["alerts"]:
                    if alert["labels"]["alertname"] == "writes_failing":
                        (firing.add if alert["status"] == "firing" else firing.discard)(alert["labels"]["node_id"])
                self.send_response(204)
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None:
                """Keeps requests out of the results."""

        webhook = http.server.HTTPServer((HOST, options.base_port), Webhook)
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        self.endpoint, http_address, peer = (f"{HOST}:{options.base_port + step}" for step in (2, 4, 6))
        config = directory / "unum.toml"
        url = f"http://{HOST}:{options.base_port}"
        config.write_text(f'[[webhook]]\nname = "pager"\nurl = "{url}"\nmin_severity = "critical"\n')
        serve = [options.bin / "unumd", "serve", "--single", "--config", config, "--data-dir", directory / "replica"]
        addresses = ["--listen", self.endpoint, "--http-listen", http_address, "--peer-listen", peer]
        spawn(stack, *serve, *addresses, "--mysql-listen", "none", stderr=subprocess.DEVNULL)

    def sql(self, statement: str) -> None:
        command = [self.program, "sql", "--endpoints", self.endpoint, "-e", statement]
        subprocess.run(command, check=True, capture_output=True)

    def watch(self, server: Server) -> None:
        config, state = (self.directory / f"{server.name}.{suffix}" for suffix in ("toml", "state"))
        config.write_text(server.entry())
        agent = [self.program, "agent", "--config", config, "--state-dir", state, "--endpoints", self.endpoint]
        spawn(self.stack, *agent, stderr=subprocess.DEVNULL)


def run_case(unum: Unum, server: Server, case: Case, is_first: bool) -> float | None:
    """Returns the seconds until the alert, or None. The first outage begins before the database is added."""
    done, seconds = threading.Event(), None
    with server.session(server.admin) as run, ThreadPoolExecutor(case.clients) as pool:
        clients = [pool.submit(server.client, case, done) for _ in range(case.clients)]
        try:
            time.sleep(6 if case.is_outage else 0)
            for statement in case.stop:
                run(statement)
            if is_first:
                unum.watch(server)
            started = time.monotonic()
            while seconds is None and time.monotonic() - started < LIMIT_S:
                time.sleep(0.2)
                seconds = time.monotonic() - started if server.name in unum.firing else None
        finally:
            done.set()
            for statement in case.resume:
                run(statement)
    for client in clients:
        client.result()
    return seconds


def run_engine(unum: Unum, server: Server, wanted: list[str] | None) -> bool:
    cases = [case for case in server.cases if not wanted or case.name in wanted]
    passed = bool(cases)
    for case in cases:
        seconds = run_case(unum, server, case, case is cases[0])
        is_right = (seconds is not None) == case.is_outage
        passed &= is_right
        outcome = "no alert" if seconds is None else f"alert after {seconds:.0f} s"
        print(f"{'ok' if is_right else 'FAILED':6} {server.name:12} {case.name:28} {outcome}", flush=True)
        deadline = time.monotonic() + 60
        while server.name in unum.firing:
            if time.monotonic() > deadline:
                raise TimeoutError(f"the alert of {server.name} does not resolve")
            # Findings resolve at samples.
            time.sleep(3)
            unum.sql("CREATE SAMPLE")
    return passed


def main() -> int:
    engines = ["postgres", "postgres_log", "mysql", "mariadb", "redis"]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, help="the directory with unum and unumd")
    parser.add_argument("--postgres", type=Path, required=True, help="the prefix of a PostgreSQL installation")
    parser.add_argument("--mysql", type=Path, required=True, help="the prefix of a MySQL installation")
    parser.add_argument("--base-port", type=int, default=24001, help="the first of 20 free ports")
    parser.add_argument("--engine", action="append", choices=engines, help="default: all")
    parser.add_argument("--case", action="append", help="default: all; each engine must have one of them")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary, contextlib.ExitStack() as stack:
        directory = Path(temporary)
        directory.chmod(0o755)
        unum = Unum(stack, directory, options)
        names = enumerate(options.engine or engines)
        servers = [Server(name, options.base_port + 8 + 2 * index, directory, options) for index, name in names]
        with ThreadPoolExecutor(len(servers)) as pool:
            list(pool.map(lambda server: server.start(stack), servers))
            results = list(pool.map(lambda server: run_engine(unum, server, options.case), servers))
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
