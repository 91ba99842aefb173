"""The scenarios' side of the driver's protocol."""

import json
import os
import select
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from ..sdks import Sdk
from .cluster import Cluster
from .specs import Json, with_fields
from .waiting import WAIT_TIMEOUT_S, until

DRIVERS_DIRECTORY = Path(__file__).parents[1] / "drivers"
PYTHON_PACKAGE = Path(__file__).parents[3] / "client/python/src"
# Longer than any wait that a command asks for.
REPLY_TIMEOUT_S = 2 * WAIT_TIMEOUT_S

# With this interval, a node pushes only for a cause, and its TTL outlasts the scenario.
RARELY_S = 3600
OFTEN_S = 0.2


class SdkError(Exception):
    """The SDK has returned or raised an error."""


class Driver:
    def __init__(self, command: Sequence[str], log: Path, environment: Mapping[str, str]) -> None:
        self._log = log
        with log.open("wb") as stderr:
            self._process = subprocess.Popen(
                command,
                cwd=DRIVERS_DIRECTORY,
                env={**os.environ, "PYTHONPATH": str(PYTHON_PACKAGE), **environment},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=stderr,
            )
        assert self._process.stdin and self._process.stdout
        self._commands = self._process.stdin
        self._replies = self._process.stdout

    def send(self, command: str, **fields: object) -> None:
        self._commands.write(json.dumps({"command": command, **fields}).encode() + b"\n")
        self._commands.flush()

    def receive(self) -> Any:
        is_ready, _, _ = select.select([self._replies], [], [], REPLY_TIMEOUT_S)
        assert is_ready, f"the driver has not answered within {REPLY_TIMEOUT_S} s"
        line = self._replies.readline()
        assert line, f"the driver has exited with {self._process.wait()}"
        reply = json.loads(line)
        if "error" in reply:
            raise SdkError(reply["error"])
        return reply["ok"]

    def call(self, command: str, **fields: object) -> Any:
        self.send(command, **fields)
        return self.receive()

    def push(self) -> int:
        """Repeats `push_now` until it succeeds, and returns the revision."""

        def attempt() -> Any:
            with suppress(SdkError):
                return self.call("push_now")
            return None

        return int(until(attempt))

    def set_rows(self, *rows: Json, table: str = "http") -> None:
        self.call("set_rows", table=table, rows=rows)

    def set_behavior(self, name: str, behavior: str) -> None:
        self.call("set_behavior", name=name, behavior=behavior)

    def calls(self, name: str = "http") -> int:
        return int(self.call("calls", name=name))

    def status(self, field: str) -> Any:
        return self.call("status")[field]

    def settings(self) -> Json:
        return dict(self.call("settings"))

    def changes(self, key: str) -> list[Any]:
        return list(self.call("changes", key=key))

    def log(self) -> str:
        return self._log.read_text()

    def stop(self) -> None:
        """Ends the process cleanly."""
        self._commands.close()
        assert self._process.wait(REPLY_TIMEOUT_S) == 0

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def freeze(self) -> None:
        self._process.send_signal(signal.SIGSTOP)
        os.waitpid(self._process.pid, os.WUNTRACED)

    def resume(self) -> None:
        self._process.send_signal(signal.SIGCONT)

    def close(self) -> None:
        self.kill()
        self._replies.close()
        with suppress(BrokenPipeError):
            self._commands.close()


class Drivers:
    """Starts nodes of the type `web`, each in its own process."""

    def __init__(self, sdk: Sdk, cluster: Cluster, directory: Path) -> None:
        self._sdk = sdk
        self._cluster = cluster
        self._directory = directory
        self._started: list[Driver] = []

    def endpoints(self) -> list[str]:
        return [self._cluster.address(replica, self._sdk.port) for replica in self._cluster.replicas]

    def start(self, id: str = "a", environment: Mapping[str, str] | None = None, **fields: Any) -> Driver:
        """Returns when the SDK's own start has returned. `fields` are those of the command `start`."""
        log = self._directory / f"driver-{len(self._started) + 1}-{id}.log"
        driver = Driver(self._sdk.command, log, environment or {})
        self._started.append(driver)

        defaults: Json = {"endpoints": self.endpoints(), "node_type": "web", "id": id, "version": "", "labels": {}}
        # A busy machine must have time to release the lease.
        defaults |= {"interval": RARELY_S, "stop_timeout": 10, "remove_on_stop": False, "ignore_pace": False}
        defaults |= dict.fromkeys(["certs", "user", "password", "settings_file"])
        defaults |= {"tables": [], "histograms": [], "settings": []}
        fields = {name: str(value) if isinstance(value, Path) else value for name, value in fields.items()}
        driver.call("start", **with_fields(defaults, fields))
        return driver

    def publish(self, id: str = "a", environment: Mapping[str, str] | None = None, **fields: Any) -> Driver:
        """Like `start`, and waits for the node's first push."""
        driver = self.start(id, environment, **fields)
        until(lambda: driver.status("is_publishing"))
        return driver

    def close(self) -> None:
        for driver in self._started:
            driver.close()
