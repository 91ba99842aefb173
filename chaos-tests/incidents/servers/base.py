"""The process handling that all engines share."""

import os
import pwd
import shutil
import signal
import subprocess
from abc import ABC, abstractmethod
from contextlib import closing
from pathlib import Path
from typing import Any, ClassVar

from ..case import Node
from ..sessions import DATABASE_ERRORS, HOST, Session
from ..waiting import wait_until

USERS = ["app", "analyst", "deploy", "exporter", "backup", "janitor", "auditor"]
ORDERS = 40_000


class Server(ABC):
    DEFAULT_PREFIX: ClassVar[Path]
    NODE_TYPE: ClassVar[str]
    ADMIN: ClassVar[str]
    SYSTEM_DATABASE: ClassVar[str] = ""
    CRASH_SIGNAL: ClassVar[signal.Signals] = signal.SIGKILL
    HAS_TABLES: ClassVar[bool] = True
    PING: ClassVar[str] = "SELECT 1"
    # Opens a transaction that keeps no snapshot, and locks at most the definition of `{table}`.
    IDLE_TRANSACTION: ClassVar[list[str]]
    DDL_PREAMBLE: ClassVar[list[str]] = []
    # Harmless changes before and after the onset, to settings whose names sound relevant.
    SETTINGS_BEFORE: ClassVar[dict[str, str]]
    SETTINGS_AFTER: ClassVar[dict[str, str]]
    # The settings of docs/databases/EVIDENCE.md.
    EVIDENCE_SETTINGS: ClassVar[dict[str, str]]

    def __init__(self, prefix: Path, directory: Path, port: int, node: Node) -> None:
        self.prefix, self.directory, self.port, self.node = prefix, directory, port, node
        self.data = directory / "data"
        self._process: subprocess.Popen[bytes] | None = None
        self._account: dict[str, Any] = {}
        directory.mkdir(parents=True, exist_ok=True)
        if os.getuid() == 0:
            nobody = pwd.getpwnam("nobody")
            self._account = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
            os.chown(directory, nobody.pw_uid, nobody.pw_gid)

    @property
    def name(self) -> str:
        """The node in Unum, as `type/id`."""
        return f"{self.NODE_TYPE}/{self.directory.name}"

    @abstractmethod
    def create(self) -> None:
        """Creates a data directory with the users and tables that every case has."""

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def connect(self, user: str, app: str, database: str = "shop") -> Session: ...

    @abstractmethod
    def change_setting(self, name: str, value: str) -> None: ...

    def follow(self, primary: "Server", template: Path) -> None:
        """Starts the server as a replica."""
        raise ValueError(f"`follows` is not supported for {self.node.engine}")

    def setup(self, sql: str) -> None:
        self.admin(sql)

    def agent_source(self) -> str:
        return f'kind = "{self.NODE_TYPE}"\nurl = "{self.NODE_TYPE}://unum@{HOST}:{self.port}"'

    def admin(self, *statements: str, database: str = "shop") -> list[Any]:
        """Runs statements in a new session, and returns the last one's rows."""
        rows = []
        with closing(self.connect(self.ADMIN, "admin", database)) as session:
            for sql in statements:
                rows = session.run(sql)
        return rows

    def start_from(self, template: Path) -> None:
        subprocess.run(["cp", "-a", "--sparse=always", template, self.data], check=True)
        self.start()

    def start_neighbor(self) -> None:
        (self.directory / "go").touch()

    def stop_neighbor(self) -> None:
        if (file := self.directory / "neighbor").exists():
            os.kill(int(file.read_text()), signal.SIGKILL)
            file.unlink()

    def kill(self) -> None:
        self.stop_neighbor()
        self._stop(self.CRASH_SIGNAL)

    def _stop(self, how: signal.Signals) -> None:
        if self._process:
            self._process.send_signal(how)
            self._process.wait()

    def _spawn(self, *command: object) -> subprocess.Popen[bytes]:
        with (self.directory / "server.log").open("ab") as log:
            return subprocess.Popen(
                [str(word) for word in command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.directory,
                env={**os.environ, "TMPDIR": str(self.directory)},
                start_new_session=True,
                **self._account,
            )

    def _failure(self, program: object) -> RuntimeError:
        return RuntimeError(f"{program} failed: {(self.directory / 'server.log').read_text()[-600:]}")

    def _call(self, *command: object) -> None:
        if self._spawn(*command).wait():
            raise self._failure(command[0])

    def _serve(self, *command: object) -> None:
        process = self._process = self._spawn(*self._neighbor_wrapper(), *command)

        def is_ready() -> bool:
            if process.poll() is not None:
                raise self._failure(command[0])
            self.admin(database=self.SYSTEM_DATABASE)
            return True

        wait_until(f"{self.directory.name} to start", is_ready, DATABASE_ERRORS)

    def _neighbor_wrapper(self) -> list[object]:
        """The neighbor starts with the server, so that they share a core and a scheduling group."""
        if not (name := self.node.neighbor):
            return []
        shutil.copy("/usr/bin/sha256sum", self.directory / name)
        script = (
            f'(until [ -e go ]; do sleep 1; done; exec ./{name} /dev/zero) & echo $! >neighbor; exec nice -n 8 "$@"'
        )
        return ["taskset", "-c", min(os.sched_getaffinity(0)), "sh", "-c", script, "sh"]
