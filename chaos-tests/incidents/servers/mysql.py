"""MySQL and MariaDB."""

import signal
from pathlib import Path
from typing import ClassVar

from ..sessions import HOST, MysqlSession, Session
from .base import ORDERS, USERS, Server

USER_PRIVILEGES = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, RELOAD, LOCK TABLES"


class Mysql(Server):
    DEFAULT_PREFIX = Path("/opt/unum-databases/mysql-server-8.4")
    NODE_TYPE = SYSTEM_DATABASE = "mysql"
    ADMIN = "root"
    PROGRAM = "bin/mysqld"
    OPTIONS = "--mysqlx=OFF --skip-log-bin --innodb-redo-log-capacity=32M --innodb-log-writer-threads=OFF"
    INSTALLER = "bin/mysqld"
    INSTALLER_OPTIONS = "--initialize-insecure --innodb-redo-log-capacity=32M"
    AGENT_PRIVILEGES = "PROCESS, REPLICATION CLIENT"
    IDLE_TRANSACTION: ClassVar = ["SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN", "SELECT id FROM {table}"]
    SETTINGS_BEFORE: ClassVar = {"sort_buffer_size": "4194304", "max_connections": "200"}
    SETTINGS_AFTER: ClassVar = {"innodb_lock_wait_timeout": "60", "join_buffer_size": "1048576"}
    EVIDENCE_SETTINGS: ClassVar[dict[str, str]] = {}

    def create(self) -> None:
        self._call(
            self.prefix / self.INSTALLER, "--no-defaults", f"--datadir={self.data}", *self.INSTALLER_OPTIONS.split()
        )
        # The initial account, root@localhost, needs name resolution.
        self._start_with()
        numbers = (
            "SELECT 1 + a.d + 10 * b.d + 100 * c.d + 1000 * e.d + 10000 * f.d AS i "
            "FROM digits a, digits b, digits c, digits e, digits f"
        )
        self.admin(
            "CREATE DATABASE shop",
            *[f"CREATE USER IF NOT EXISTS {user}@'{HOST}'" for user in ["root", "unum", *USERS]],
            f"GRANT ALL ON *.* TO root@'{HOST}' WITH GRANT OPTION",
            f"GRANT {self.AGENT_PRIVILEGES} ON *.* TO unum@'{HOST}'",
            *[f"GRANT SELECT ON {on} TO unum@'{HOST}'" for on in ["performance_schema.*", "mysql.slow_log", "shop.*"]],
            *[f"GRANT {USER_PRIVILEGES} ON *.* TO {user}@'{HOST}'" for user in USERS],
            "USE shop",
            "CREATE TABLE digits (d int PRIMARY KEY)",
            "INSERT INTO digits VALUES " + ", ".join(f"({digit})" for digit in range(10)),
            "CREATE TABLE orders (id int PRIMARY KEY, customer int, total int, note char(32), KEY orders_customer (customer))",
            f"INSERT INTO orders SELECT i, i % 5000, i % 997, MD5(i) FROM ({numbers}) n WHERE i <= {ORDERS} ORDER BY i",
            "CREATE TABLE accounts (id int PRIMARY KEY, balance int)",
            "INSERT INTO accounts SELECT id, 0 FROM orders WHERE id <= 5000",
            "ANALYZE TABLE orders, accounts",
            database="mysql",
        )
        self._stop(signal.SIGTERM)
        # Each copy generates its own server UUID.
        (self.data / "auto.cnf").unlink(missing_ok=True)

    def start(self) -> None:
        self._start_with("--skip-name-resolve", *[f"--{key}={value}" for key, value in self.node.settings.items()])

    def connect(self, user: str, app: str, database: str = "shop") -> Session:
        return MysqlSession(self.port, user, app, database)

    def change_setting(self, name: str, value: str) -> None:
        self.admin(f"SET GLOBAL {name} = {value}")

    def _start_with(self, *options: str) -> None:
        self._serve(
            self.prefix / self.PROGRAM,
            "--no-defaults",
            f"--datadir={self.data}",
            f"--port={self.port}",
            f"--bind-address={HOST}",
            f"--socket={self.directory}/s",
            f"--pid-file={self.directory}/pid",
            f"--tmpdir={self.directory}",
            f"--server-id={self.port}",
            "--innodb-buffer-pool-size=64M",
            "--innodb-use-native-aio=0",
            "--slow-query-log=ON",
            "--long-query-time=1",
            "--log-output=TABLE",
            *self.OPTIONS.split(),
            *options,
        )


class Mariadb(Mysql):
    DEFAULT_PREFIX = Path("/usr")
    PROGRAM = "sbin/mariadbd"
    OPTIONS = "--performance-schema=ON --performance-schema-instrument=wait/lock/metadata/sql/mdl=ON --innodb-log-file-size=32M"
    INSTALLER = "bin/mariadb-install-db"
    INSTALLER_OPTIONS = "--skip-test-db --auth-root-authentication-method=normal --innodb-log-file-size=32M"
    AGENT_PRIVILEGES = "PROCESS, SLAVE MONITOR, BINLOG MONITOR"
    EVIDENCE_SETTINGS: ClassVar = {
        "performance-schema-consumer-events-statements-current": "ON",
        "performance-schema-consumer-events-statements-history": "ON",
        "log-error": "error.log",
    }

    def follow(self, primary: Server, template: Path) -> None:
        self.start_from(template)
        source = f"MASTER_HOST = '{HOST}', MASTER_PORT = {primary.port}, MASTER_USER = 'root'"
        self.admin(f"CHANGE MASTER TO {source}, MASTER_USE_GTID = no, MASTER_SSL = 0", "START SLAVE")
        file, position = primary.admin("SHOW MASTER STATUS")[0][:2]
        self.admin(f"SELECT MASTER_POS_WAIT('{file}', {position}, 120)")
