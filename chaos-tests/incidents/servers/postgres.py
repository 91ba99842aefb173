"""PostgreSQL."""

import signal
from pathlib import Path
from typing import ClassVar

from ..sessions import HOST, PostgresSession, Session
from .base import ORDERS, USERS, Server

CONFIG = f"""
listen_addresses = '{HOST}'
unix_socket_directories = ''
shared_buffers = 64MB
jit = off
shared_preload_libraries = 'pg_stat_statements'
max_parallel_workers_per_gather = 0
"""


class Postgres(Server):
    DEFAULT_PREFIX = Path("/opt/unum-databases/postgresql-18")
    NODE_TYPE = ADMIN = SYSTEM_DATABASE = "postgres"
    CRASH_SIGNAL = signal.SIGQUIT
    IDLE_TRANSACTION: ClassVar = ["BEGIN ISOLATION LEVEL READ COMMITTED", "SELECT count(*) FROM {table}"]
    # The commit must not wait for a synchronous standby that the case has stopped.
    DDL_PREAMBLE: ClassVar = ["SET synchronous_commit = local"]
    SETTINGS_BEFORE: ClassVar = {"work_mem": "8MB", "temp_buffers": "16MB", "lock_timeout": "1h"}
    SETTINGS_AFTER: ClassVar = {"maintenance_work_mem": "128MB", "statement_timeout": "1h"}
    EVIDENCE_SETTINGS: ClassVar = {
        "logging_collector": "on",
        "log_destination": "jsonlog",
        "session_preload_libraries": "auto_explain",
        "auto_explain.log_min_duration": "250ms",
        "auto_explain.log_verbose": "on",
    }

    def create(self) -> None:
        self._call(self.prefix / "bin/initdb", self.data, "-Upostgres", "-Atrust", "--no-sync", "-EUTF8", "--locale=C")
        with (self.data / "postgresql.conf").open("a") as config:
            config.write(CONFIG)
        self.start()
        self.admin(
            "CREATE DATABASE shop",
            "CREATE ROLE unum LOGIN IN ROLE pg_monitor",
            "CREATE ROLE owner",
            *[f"CREATE ROLE {user} LOGIN IN ROLE owner" for user in USERS],
            database="postgres",
        )
        self.admin(
            "CREATE EXTENSION pg_stat_statements",
            "GRANT ALL ON SCHEMA public TO owner",
            "SET ROLE owner",
            "ALTER DEFAULT PRIVILEGES GRANT SELECT ON SEQUENCES TO unum",
            "CREATE TABLE orders (id int PRIMARY KEY, customer int, total int, note text)",
            f"INSERT INTO orders SELECT i, i % 5000, i % 997, md5(i::text) FROM generate_series(1, {ORDERS}) i",
            "CREATE INDEX orders_customer ON orders (customer)",
            "CREATE TABLE accounts (id int PRIMARY KEY, balance int)",
            "INSERT INTO accounts SELECT i, 0 FROM generate_series(1, 5000) i",
            "RESET ROLE",
            "VACUUM ANALYZE",
        )
        self._stop(signal.SIGINT)

    def start(self) -> None:
        settings = [f"--{key}={value}" for key, value in self.node.settings.items()]
        self._serve(self.prefix / "bin/postgres", "-D", self.data, "-p", self.port, *settings)

    def connect(self, user: str, app: str, database: str = "shop") -> Session:
        return PostgresSession(self.port, user, app, database)

    def change_setting(self, name: str, value: str) -> None:
        self.admin(f"ALTER SYSTEM SET {name} = '{value}'", "SELECT pg_reload_conf()")

    def follow(self, primary: Server, template: Path) -> None:
        source = f"host={HOST} port={primary.port} user=postgres application_name={self.directory.name}"
        self._call(self.prefix / "bin/pg_basebackup", "-D", self.data, "-R", "--no-sync", "-c", "fast", "-d", source)
        self.start()

    def setup(self, sql: str) -> None:
        self.admin("SET ROLE owner", sql)

    def agent_source(self) -> str:
        return f'kind = "postgres"\nurl = "postgres://unum@{HOST}:{self.port}/shop"'
