"""The Unum replica and agent under test."""

import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from .servers import Server
from .sessions import HOST
from .truth import Truth
from .waiting import wait_until

PORTS = 3
SHUTDOWN_TIMEOUT_S = 20


class UnumError(Exception):
    """A `unum` command failed."""


@contextmanager
def _running(log: Path, *command: str | Path) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("ab") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, start_new_session=True)
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(SHUTDOWN_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


class Replica:
    """Serves `directory/data` until `cleanup` closes."""

    def __init__(self, binaries: Path, directory: Path, port: int, cleanup: ExitStack) -> None:
        self._binaries, self._directory, self.endpoint = binaries, directory, f"{HOST}:{port}"
        options = [
            f"--data-dir={directory}/data",
            f"--listen={self.endpoint}",
            f"--http-listen={HOST}:{port + 1}",
            f"--peer-listen={HOST}:{port + 2}",
            "--mysql-listen=none",
        ]
        log = directory / "unumd.log"
        process = cleanup.enter_context(_running(log, binaries / "unumd", "serve", "--single", *options))

        def is_ready() -> str:
            if process.poll() is not None:
                raise RuntimeError(f"unumd exited: {log.read_text()[-600:]}")
            return self.sql("SELECT COUNT(*) FROM nodes")

        wait_until("unumd to start", is_ready, (UnumError,))
        self.sql("ALTER HISTORY OFF")

    def sql(self, sql: str) -> str:
        return self._unum("sql", "--format=csv", "-e", sql)

    def monitor(self, servers: list[Server], poll_s: int, plans: bool, scratch: Path, cleanup: ExitStack) -> None:
        """Starts an agent, and waits until it has published every server."""
        config = f'endpoints = ["{self.endpoint}"]\nstate_dir = "{scratch}/state"\n'
        config += '[[node]]\ntype = "host"\nid = "h1"\nhost = true\n'
        for server in servers:
            config += f'[[node]]\ntype = "{server.NODE_TYPE}"\nid = "{server.directory.name}"\n'
            config += f'[[node.source]]\n{server.agent_source()}\ninterval = "{poll_s}s"\n'
            if plans and server.HAS_TABLES:
                config += "plans = true\n"
        file = scratch / "agent.toml"
        file.write_text(config)
        cleanup.enter_context(
            _running(self._directory / "agent.log", self._binaries / "unum", "agent", "--config", file)
        )
        names = {server.directory.name for server in servers}
        published = "SELECT DISTINCT node_id FROM cluster_statements_summary"
        wait_until("the agent's first poll", lambda: names <= set(self.sql(published).split()), (UnumError,))
        time.sleep(poll_s)

    def wait_for_sample(self, after: float) -> None:
        later = f"SELECT 'taken' FROM information_schema.history_samples WHERE UNIX_TIMESTAMP(sampled_at) > {after}"
        wait_until("a history sample", lambda: self.sql(later).splitlines()[1:], ())

    def report(self, truth: Truth, file: Path) -> None:
        start, end = (time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(at)) for at in (truth["onset"] - 5, truth["end"]))
        nodes = [f"--node={node}" for node in [*truth["nodes"].values(), "host/h1"]]
        self._unum("report", f"--from={start}", f"--to={end}", *nodes, f"--output={file}")

    def _unum(self, verb: str, *arguments: str) -> str:
        command = [str(self._binaries / "unum"), verb, "--endpoints", self.endpoint, *arguments]
        result = subprocess.run(command, text=True, capture_output=True, env={**os.environ, "TZ": "UTC"}, check=False)
        if result.returncode:
            raise UnumError(f"{' '.join(command)}: {result.stderr.strip()}")
        return result.stdout
