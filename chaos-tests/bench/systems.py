"""The systems that chaos-tests/bench/run measures. Each runs on loopback in a temporary directory, for the length of a `with` block."""

import base64
import glob
import http.client
import json
import os
import re
import resource
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

# One JSON object of `unum bench`.
Run = dict[str, Any]

WARM_UP_SECONDS = 2
START_SECONDS_MAX = 120
WAIT_SECONDS_MAX = 120
POLL_SECONDS = 0.002
OPEN_FILES_MAX = 1 << 20
ETCD_VERSION_MIN = (3, 5)
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_until(holds: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: not within {WAIT_SECONDS_MAX} s: {what}")
        time.sleep(POLL_SECONDS)


def output(*command: str, cwd: str | None = None) -> str:
    done = subprocess.run(command, capture_output=True, text=True, cwd=cwd, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command)}: {done.stdout}{done.stderr}")
    return done.stdout


def raise_open_files() -> None:
    """Raises the soft limit of this process and its children, which is usually 1,024, to the hard limit."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, OPEN_FILES_MAX) if hard > 0 else OPEN_FILES_MAX, hard))


def bench_command(binaries: str, args: str, *more: str) -> list[str]:
    return [f"{binaries}/unum", "bench", *args.split(), "--format=json", *more]


def bench(binaries: str, args: str, seconds: int, *more: str) -> list[Run]:
    """Runs `unum bench` after a warm-up. Exits if an operation fails."""
    command = bench_command(binaries, args, *more)
    if "--warm-up" in output(command[0], "bench", "--help"):
        command.append(f"--warm-up={WARM_UP_SECONDS}s")
    else:
        output(*command, f"--seconds={WARM_UP_SECONDS}")
    return [json.loads(line) for line in output(*command, f"--seconds={seconds}").splitlines()]


def metrics(address: str, timeout_s: int = 60) -> dict[str, float]:
    """A server's metrics, by name with labels, and summed by name alone."""
    sums: dict[str, float] = defaultdict(float)
    text = HTTP.open(f"http://{address}/metrics", timeout=timeout_s).read().decode()
    for name, labels, value in re.findall(r"^(\w+)(\{.*\})? (\S+)$", text, re.MULTILINE):
        for key in {name, name + labels}:
            sums[key] += float(value)
    return sums


def cpu_seconds(pid: int) -> float:
    # The ID that clock_getcpuclockid(3) returns. The times in /proc are too coarse.
    return time.clock_gettime(~pid << 3 | 2)


def megabytes(pid: int, name: str) -> float:
    """A size in /proc/PID/status."""
    return int(re.findall(rf"{name}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) * 1024 / 1e6


def responds(url: str) -> bool:
    try:
        return bool(HTTP.open(url, timeout=1).status == 200)
    except OSError:
        return False


class System:
    # The data is discarded, so a clean shutdown would only take time.
    final_signal = signal.SIGKILL

    def __init__(self, binaries: str, port: int) -> None:
        self.binaries, self.port = binaries, port
        self.processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Self:
        self.directory = Path(tempfile.mkdtemp(prefix="unum-bench-"))
        try:
            self.create()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(self.final_signal)
        shutil.rmtree(self.directory)

    def create(self) -> None:
        raise NotImplementedError

    def target(self) -> list[str]:
        """The arguments that point `unum bench` at this system."""
        raise NotImplementedError

    def bench(self, args: str, seconds: int, *more: str) -> list[Run]:
        return bench(self.binaries, args, seconds, *self.target(), *more)

    def addresses(self, offset: int) -> list[str]:
        return [f"127.0.0.1:{self.port + 10 * member + offset}" for member in range(3)]

    def spawn(self, *command: str) -> None:
        with open(self.directory / "log", "a") as log:
            self.processes.append(subprocess.Popen(command, stdout=log, stderr=log, cwd="/"))

    def wait_until(self, is_ready: Callable[[], bool]) -> None:
        deadline = time.monotonic() + START_SECONDS_MAX
        while time.monotonic() < deadline and all(process.poll() is None for process in self.processes):
            if is_ready():
                return
            time.sleep(0.02)
        sys.exit(f"{type(self).__name__} did not start:\n{(self.directory / 'log').read_text()[-2000:]}")

    def stop(self, how: signal.Signals) -> None:
        for process in self.processes:
            process.send_signal(how)
        while self.processes:
            self.processes.pop().wait()


class Unum(System):
    """Three replicas. `server` is the directory of their unumd, if that is not the one in `binaries`."""

    def __init__(
        self, binaries: str, port: int, config: str = "", tls: bool = False, encrypted: bool = False, server: str = ""
    ) -> None:
        super().__init__(binaries, port)
        self.config, self.tls, self.encrypted, self.server = config, tls, encrypted, server or binaries

    def create(self) -> None:
        (self.directory / "unum.toml").write_text(self.config)
        (self.directory / "key").write_bytes(base64.b64encode(os.urandom(32)))
        if self.tls:
            output(f"{self.binaries}/unum", "cert", "init", f"--authority={self.directory}/authority")
            for name in ("replica/1", "replica/2", "replica/3", "user/root"):
                self.issue(name)
        self.start(bootstrap=True)

    def issue(self, name: str) -> str:
        """Issues a certificate, and returns its directory."""
        out = f"{self.directory}/{name.split('/')[1]}.certs"
        # Python verifies a replica's host name.
        flags = [f"--out={out}", *(["--host=127.0.0.1"] if name.startswith("replica/") else [])]
        output(f"{self.binaries}/unum", "cert", "issue", name, *flags, f"--authority={self.directory}/authority")
        return out

    def start(self, bootstrap: bool = False) -> None:
        for number in (1, 2, 3):
            self.serve(number)
        if bootstrap:
            output(f"{self.binaries}/unum", "init", *self.connection())
        self.wait_until_ready()

    def serve(self, number: int) -> None:
        members = ",".join(f"{member}={address}" for member, address in enumerate(self.addresses(2), 1))
        key = [f"--key-file={self.directory}/key"] if self.encrypted else []
        grpc, http = self.addresses(0)[number - 1], self.addresses(1)[number - 1]
        self.spawn(
            f"{self.server}/unumd", "serve", f"--id={number}", f"--data-dir={self.directory}/{number}",
            f"--listen={grpc}", f"--http-listen={http}", f"--initial-cluster={members}",
            f"--config={self.directory}/unum.toml", *self.certs(str(number)), *key,
        )

    def wait_until_ready(self) -> None:
        self.wait_until(lambda: all(responds(f"http://{address}/readyz") for address in self.addresses(1)))

    def kill(self, number: int) -> None:
        self.processes[number - 1].kill()
        self.processes[number - 1].wait()

    def restart(self, number: int) -> None:
        """Starts a killed replica."""
        self.serve(number)
        started = self.processes.pop()
        self.processes[number - 1] = started
        self.wait_until_ready()

    def certs(self, name: str) -> list[str]:
        return [f"--certs={self.directory}/{name}.certs"] if self.tls else []

    def connection(self) -> list[str]:
        return ["--endpoints", ",".join(self.addresses(0)), *self.certs("root")]

    def target(self) -> list[str]:
        return [*self.connection(), "--metrics", ",".join(self.addresses(1))]

    def sql(self, statement: str, *more: str) -> str:
        return output(f"{self.binaries}/unum", "sql", "--timeout=60s", *self.connection(), "-e", statement, *more)

    def rows(self, query: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.sql(query, "--format=ndjson").splitlines()]

    def post(self, number: int, path: str, body: object, timeout_s: int) -> dict[str, Any]:
        """Sends JSON to one replica, and returns its result. Raises OSError if there is none."""
        scheme, opener = "http", HTTP
        if self.tls:
            certs = self.directory / "root.certs"
            context = ssl.create_default_context(cafile=certs / "replicas-authority.pem")
            context.load_cert_chain(certs / "certificate.pem", certs / "key.pem")
            handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
            scheme, opener = "https", urllib.request.build_opener(*handlers)
        url = f"{scheme}://{self.addresses(1)[number - 1]}{path}"
        request = urllib.request.Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
        try:
            with opener.open(request, timeout=timeout_s) as response:
                return dict(json.load(response))
        except urllib.error.HTTPError as error:
            raise OSError(f"{error}: {error.read().decode().strip()}") from error
        except (http.client.HTTPException, json.JSONDecodeError) as error:
            raise OSError(f"incomplete response: {error!r}") from error

    def counters(self) -> list[dict[str, float]]:
        """Each replica's metrics, with the numbers in its /proc/PID/io and /proc/PID/status."""
        replicas = [metrics(address) for address in self.addresses(1)]
        for replica, process in zip(replicas, self.processes):
            text = "".join(Path(f"/proc/{process.pid}/{name}").read_text() for name in ("io", "status"))
            replica.update((name, float(value)) for name, value in re.findall(r"(\w+):\s+(\d+)", text))
        return replicas


class Etcd(System):
    """Three members with the default settings."""

    # The member that receives the requests.
    role = "follower"

    @staticmethod
    def program() -> str:
        remedy = "install a current one as docs/reference/PERFORMANCE.md describes, or omit etcd from --systems"
        found = shutil.which("etcd") or sys.exit(f"etcd is not on PATH; {remedy}")
        major, minor = map(int, re.findall(r"\d+", output(found, "--version"))[:2])
        if (major, minor) < ETCD_VERSION_MIN:
            sys.exit(f"{found} is version {major}.{minor}, which is too old to be the baseline; {remedy}")
        return found

    def create(self) -> None:
        members = ",".join(f"m{number}=http://{address}" for number, address in enumerate(self.addresses(2)))
        for number, (client, peer) in enumerate(zip(self.addresses(0), self.addresses(2))):
            self.spawn(
                self.program(), f"--name=m{number}", f"--data-dir={self.directory}/{number}",
                f"--listen-client-urls=http://{client}", f"--advertise-client-urls=http://{client}",
                f"--listen-peer-urls=http://{peer}", f"--initial-advertise-peer-urls=http://{peer}",
                f"--initial-cluster={members}",
            )
        self.wait_until(lambda: all(responds(f"http://{address}/health") for address in self.addresses(0)))

    def target(self) -> list[str]:
        members = self.addresses(0)
        chosen = next(one for one in members if bool(metrics(one)["etcd_server_is_leader"]) == (self.role == "leader"))
        return ["--etcd", chosen, "--metrics", ",".join(members)]


class Postgres(System):
    """One durable server without replicas, whose buffers hold all data."""

    final_signal = signal.SIGQUIT
    settings: tuple[str, ...] = ("--shared_buffers=4GB", "--max_wal_size=4GB")

    @staticmethod
    def program(name: str = "postgres") -> str:
        found = sorted(glob.glob(f"/usr/lib/postgresql/*/bin/{name}"), key=lambda path: float(path.split("/")[4]))
        return found[-1] if found else sys.exit(f"{name} is missing; install postgresql, or omit it from --systems")

    @property
    def url(self) -> str:
        return f"postgres://bench@127.0.0.1:{self.port}/postgres"

    def create(self) -> None:
        data, user = f"{self.directory}/data", []
        if os.geteuid() == 0:
            shutil.chown(self.directory, "postgres", "postgres")
            user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
        output(*user, self.program("initdb"), "-D", data, "-U", "bench", "-A", "trust", "--locale=C", "-EUTF8", cwd="/")
        self.spawn(
            *user, self.program(), "-D", data, "-p", str(self.port), "-k", data, "-h", "127.0.0.1", *self.settings,
        )
        self.wait_until(lambda: subprocess.call([self.program("pg_isready"), "-q", "-d", self.url]) == 0)

    def target(self) -> list[str]:
        return ["--postgres", self.url]

    def lookups(self, is_whole_row: bool, clients: int, nodes: int, seconds: int) -> Run:
        """Prepared lookups by pgbench, of a value or of a row like `node_info`. The latency is a mean."""
        if is_whole_row:
            values = ["key::int8"] * 12 + ["key / 7::float8"] * 12 + ["substr(md5(key::text), 1, 12)"] * 11
        else:
            values = ["substr(repeat(md5(key::text), 10), 1, 300)"]
        columns = ", ".join(f"{value} AS c{number}" for number, value in enumerate(values))
        table = f"DROP TABLE IF EXISTS t; CREATE TABLE t AS SELECT key, {columns} FROM generate_series(1, {nodes}) key"
        for statement in (table, "ALTER TABLE t ADD PRIMARY KEY (key)", "VACUUM ANALYZE t"):
            output(self.program("psql"), "-X", self.url, "-c", statement)
        script = self.directory / "lookup.sql"
        script.write_text(f"\\set key random(1, {nodes})\nSELECT {'*' if is_whole_row else 'c0'} FROM t WHERE key = :key;")
        pgbench = [self.program("pgbench"), "-n", "-Mprepared", f"-f{script}", f"-c{clients}", f"-j{min(clients, 2)}"]
        output(*pgbench, f"-T{WARM_UP_SECONDS}", self.url)
        figures = dict(re.findall(r"(\w+) = ([\d.]+)", output(*pgbench, f"-T{seconds}", self.url)))
        return {"ops_per_s": float(figures["tps"]), "p50_us": 1000 * float(figures["average"])}
