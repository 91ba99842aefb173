"""Real replicas on loopback, and what an operator does with them."""

import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from unum_client import Client, OperationalError, ProgrammingError

from .waiting import WAIT_TIMEOUT_S, until

HOST = "127.0.0.1"
PORTS = ("grpc", "http", "peer")
UNKNOWN_TABLE = 1146
# A replica looks for a new leader every 250 ms, and then forgets the crashes that it has seen meanwhile.
LEADER_CHECK_S = 0.5


class CommandError(Exception):
    """`unum` or `unumd` has failed."""


class Cluster:
    """The replicas are numbered from 1. They keep their ports when they restart."""

    def __init__(
        self, binaries: Path, directory: Path, first_port: int, size: int = 1, is_secure: bool = False, config: str = ""
    ) -> None:
        self.replicas = list(range(1, size + 1))
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self._binaries = binaries
        self._directory = directory
        self._first_port = first_port
        self._is_secure = is_secure
        self._root_certs: Path | None = None
        (directory / "unumd.toml").write_text(config)

    def address(self, replica: int, port: str) -> str:
        return f"{HOST}:{self._first_port + (replica - 1) * len(PORTS) + PORTS.index(port)}"

    def bootstrap(self) -> None:
        # A port that is in use raises an error here. Otherwise the scenario would run against another's replica.
        for offset in range(len(self.replicas) * len(PORTS)):
            socket.create_server((HOST, self._first_port + offset)).close()

        if self._is_secure:
            self._run("unum", "cert", "init", "--authority", self._directory / "authority")
            self._root_certs = self.issue("user/root")
            for replica in self.replicas:
                self.issue(f"replica/{replica}")
        for replica in self.replicas:
            self.spawn(replica)
        if len(self.replicas) > 1:
            self.unum("init", "--timeout", f"{WAIT_TIMEOUT_S:g}s")
        self.resume()

    def issue(self, identity: str, out: Path | None = None) -> Path:
        """Issues a certificate, or issues it again, and returns its directory."""
        out = out or self._certs_of(identity)
        host = ["--host", HOST] if identity.startswith("replica/") else []
        self._run("unum", "cert", "issue", identity, "--authority", self._directory / "authority", "--out", out, *host)
        return out

    def spawn(self, replica: int) -> None:
        """Starts a replica without waiting for it."""
        command = [str(self._binaries / "unumd"), "serve", f"--id={replica}", f"--data-dir={self._data_of(replica)}"]
        command += [f"--listen={self.address(replica, 'grpc')}", f"--http-listen={self.address(replica, 'http')}"]
        command += [f"--peer-listen={self.address(replica, 'peer')}", "--mysql-listen=none"]
        command += [f"--config={self._directory / 'unumd.toml'}"]
        command += ["--single"] if len(self.replicas) == 1 else [f"--initial-cluster={self._members()}"]
        if self._is_secure:
            command += [f"--certs={self._certs_of(f'replica/{replica}')}"]
        with (self._directory / f"replica-{replica}.log").open("ab") as log:
            self.processes[replica] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def resume(self) -> None:
        """Starts or continues each replica, and waits until all answer."""
        for replica in self.replicas:
            if replica not in self.processes:
                self.spawn(replica)
            self.processes[replica].send_signal(signal.SIGCONT)
        until(lambda: all(self._answers(replica) for replica in self.replicas))

    def kill(self, *replicas: int) -> None:
        """Without arguments, it kills all."""
        for replica in replicas or list(self.processes):
            process = self.processes.pop(replica)
            process.kill()
            process.wait()

    def freeze(self, *replicas: int) -> None:
        """The replicas' ports still accept connections, but nothing answers. Without arguments, it freezes all."""
        for replica in replicas or self.processes:
            self.processes[replica].send_signal(signal.SIGSTOP)
            os.waitpid(self.processes[replica].pid, os.WUNTRACED)

    def close(self) -> None:
        self.kill()
        for replica in self.replicas:
            if self._data_of(replica).exists():
                shutil.rmtree(self._data_of(replica))

    def back_up(self) -> Path:
        backup = self._directory / "unum.backup"
        self.unum("backup", "save", backup)
        return backup

    def replace(self, backup: Path | None) -> None:
        """Replaces a single replica with a new cluster at its addresses, which is restored from a backup or empty."""
        self.kill()
        shutil.rmtree(self._data_of(1))
        if backup:
            options = ["--id=1", f"--data-dir={self._data_of(1)}", f"--initial-cluster={self._members()}"]
            self._run("unumd", "restore", backup, *options)
        self.resume()

    def serving(self, metric: str = "unum_presence_streams", *, as_leader: bool) -> tuple[int, list[int]]:
        """Returns the replica that has the only node's stream, and the others. An SDK may choose any replica.

        If necessary, it transfers the leadership to that replica, or away from it.
        """
        [own] = until(lambda: [replica for replica in self.processes if self.metric(metric, replica)])
        others = [replica for replica in self.replicas if replica != own]

        def is_placed() -> bool:
            leaders = self.sql("SELECT id FROM replicas WHERE role = 'leader'")
            if leaders and ((own,) in leaders) == as_leader:
                return True
            # On a busy machine, a transfer can lose against an election.
            with suppress(CommandError):
                self.unum("leader", "transfer", f"--to={own if as_leader else others[0]}")
            return False

        until(is_placed)
        return own, others

    def client(self, replicas: Sequence[int] = ()) -> Client:
        """A new client of these replicas, or of all. It has seen neither a revision nor a cluster's ID."""
        endpoints = [self.address(replica, "http") for replica in replicas or self.processes]
        return Client(endpoints, certs=self._root_certs, timeout=WAIT_TIMEOUT_S, retry_for=WAIT_TIMEOUT_S)

    def sql(self, statement: str, *, at: Sequence[int] = ()) -> list[tuple[Any, ...]]:
        """Returns the rows. A table that nobody has pushed yet has none."""
        try:
            return [tuple(row.values()) for row in self.client(at).query(statement)]
        except ProgrammingError as error:
            if error.code != UNKNOWN_TABLE:
                raise
            return []

    def statuses(self) -> dict[str, str]:
        """The status of each node that a driver runs, by ID."""
        return dict(self.sql("SELECT id, status FROM nodes WHERE node_type = 'web'"))

    def metric(self, name: str, replica: int = 1) -> float:
        """The sum of a metric's series on a replica without authentication. A series appears at its first change."""
        connection = HTTPConnection(self.address(replica, "http"), timeout=WAIT_TIMEOUT_S)
        try:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().decode().splitlines()
        finally:
            connection.close()
        return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))

    def await_presence(self) -> None:
        """Waits until the cluster would notice the crash of its only node."""
        until(lambda: sum(self.metric("unum_presence_streams", replica) for replica in self.processes))
        time.sleep(LEADER_CHECK_S)

    def unum(self, *arguments: str | Path) -> None:
        endpoints = ",".join(self.address(replica, "grpc") for replica in self.replicas)
        certs = ["--certs", str(self._root_certs)] if self._root_certs else []
        self._run("unum", *arguments, "--endpoints", endpoints, *certs)

    def _answers(self, replica: int) -> bool:
        assert self.processes[replica].poll() is None, f"replica {replica} has exited"
        client = Client(self.address(replica, "http"), certs=self._root_certs, timeout=2, retry_for=0)
        try:
            client.query("SELECT COUNT(*) FROM nodes")
        except OperationalError:
            return False
        return True

    def _run(self, program: str, *arguments: str | Path) -> None:
        command = [self._binaries / program, *arguments]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise CommandError(f"{command} failed: {done.stderr}")

    def _members(self) -> str:
        return ",".join(f"{replica}={self.address(replica, 'peer')}" for replica in self.replicas)

    def _data_of(self, replica: int) -> Path:
        return self._directory / f"data-{replica}"

    def _certs_of(self, identity: str) -> Path:
        return self._directory / identity.replace("/", "-")
