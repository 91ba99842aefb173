"""How soon `unum render` takes a dead backend out of nginx, and how soon many renderers all have a change."""

import itertools
import os
import random
import signal
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from swarm import Swarm
from systems import HTTP, Unum, cpu_seconds, megabytes, wait_until

RECIPES = Path(__file__).resolve().parents[2] / "deploy/routing"
CREATE_DRAINED = "CREATE TABLE drained (address VARCHAR(64) PRIMARY KEY)"

POLL_SECONDS = 0.01
WAIT_SECONDS_MAX = 120
# A request to a hung backend counts as failed after this time.
REQUEST_SECONDS_MAX = 0.1
# The proxy has let go of a backend after this many successes in a row. With two backends, every other request fails.
SUCCESSES_MIN = 20
# The pause before an event varies, so that the event is not in step with pushes and checks.
PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 2, 4
# Each event's signal, whether the backend has the SDK, and the goal in seconds.
EVENTS = {
    "Killed, with the SDK": (signal.SIGKILL, True, 1.5),
    "Killed, with a check": (signal.SIGKILL, False, 5),
    "Hung, with a check": (signal.SIGSTOP, False, 5),
}

FILE_SECONDS_MAX = 1
IDLE_SECONDS = 30
ALL_SERVICES = """\
{% for service, backends in rows|groupby("service") %}
upstream {{ service }} {
    {% for row in backends %}
    server {{ row.address }};
    {% endfor %}
}
{% endfor %}
"""


def spawn(stack: ExitStack, cluster: Unum, *command: object, end: signal.Signals = signal.SIGKILL) -> int:
    """Runs a program until the stack is closed, and returns its process ID."""
    log = stack.enter_context((cluster.directory / "log").open("a"))
    variables = {**os.environ, "UNUM_STATE_DIR": str(cluster.directory / "state")}
    process = stack.enter_context(subprocess.Popen(list(map(str, command)), stdout=log, stderr=log, env=variables))
    stack.callback(process.send_signal, end)
    return process.pid


def unum_command(cluster: Unum, subcommand: str) -> list[str]:
    return [f"{cluster.binaries}/unum", subcommand, *cluster.connection()]


def start_nginx(stack: ExitStack, cluster: Unum, port: int) -> None:
    """Its requests go to the service `api`, without retries and without its own detection of failures."""
    directory = cluster.directory
    template = (RECIPES / "nginx.j2").read_text().replace("{{ row.address }};", "{{ row.address }} max_fails=0;")
    (directory / "nginx.j2").write_text(template)
    temporary = " ".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (directory / "nginx.conf").write_text(
        f"daemon off; pid nginx.pid; error_log stderr; events {{}} http {{ access_log off; {temporary} include upstreams;"
        f"server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://api; proxy_next_upstream off; }} }} }}"
    )
    nginx = f"nginx -p {directory} -c nginx.conf"
    spawn(
        stack, cluster, *unum_command(cluster, "render"), f"--sql-file={RECIPES}/backends.sql", "--address=address",
        f"--template={directory}/nginx.j2", f"--output={directory}/upstreams", "--publish=routes",
        f"--check={nginx} -t", f"--reload={nginx} -s reload", f"--pid-file={directory}/nginx.pid",
    )
    wait_until((directory / "upstreams").exists, "the first file")
    spawn(stack, cluster, *nginx.split(), end=signal.SIGTERM)


def answer(port: int) -> str | None:
    try:
        with HTTP.open(f"http://127.0.0.1:{port}/", timeout=REQUEST_SECONDS_MAX) as response:
            return str(response.read().decode())
    except OSError:
        return None


def time_to_last_failure(proxy_port: int, began: float) -> float:
    """The seconds from `began` until the last failed request has ended."""
    failed_at, successes = began, 0
    while successes < SUCCESSES_MIN:
        if time.monotonic() > began + WAIT_SECONDS_MAX:
            sys.exit("FAILED: nginx keeps sending to a dead backend")
        successes += 1
        if not answer(proxy_port):
            failed_at, successes = time.monotonic(), 0
        time.sleep(POLL_SECONDS)
    return failed_at - began


def measure_failovers(cluster: Unum, rounds: int) -> list[str]:
    """Prints the times, and returns the goals that were missed."""
    ports = itertools.count(cluster.port + 30)
    proxy_port, directory = next(ports), cluster.directory
    (directory / "agent.d").mkdir()
    (directory / "agent.toml").write_text(f"state_dir = '{directory}/state'\n[[node]]\ntype = 'host'\nid = 'a'\nhost = true")
    cluster.sql(CREATE_DRAINED)

    with ExitStack() as stack:

        def start_backend(has_sdk: bool) -> tuple[int, int]:
            port = next(ports)
            endpoints = [",".join(cluster.addresses(1))] if has_sdk else []
            pid = spawn(stack, cluster, sys.executable, "-B", Path(__file__).with_name("backend.py"), port, *endpoints)
            if not has_sdk:
                check = f"[[node.source]]\nkind = 'check'\nurl = 'http://127.0.0.1:{port}/'"
                (directory / f"agent.d/{port}.toml").write_text(f"[[node]]\ntype = 'api'\nid = '{port}'\n{check}")
            return pid, port

        def measure(how: signal.Signals, has_sdk: bool) -> float:
            pid, port = start_backend(has_sdk)
            wait_until(lambda: answer(proxy_port) == str(port), "a request reaches the new backend")
            time.sleep(random.uniform(PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX))
            began = time.monotonic()
            os.kill(pid, how)
            return time_to_last_failure(proxy_port, began)

        spawn(stack, cluster, *unum_command(cluster, "agent"), f"--config={directory}/agent.toml")
        start_backend(has_sdk=True)
        wait_until(lambda: "cluster_checks" in cluster.sql("SHOW TABLES"), "the first backend")
        start_nginx(stack, cluster, proxy_port)

        print("| Backend | Median s | Longest s |\n|---|--:|--:|")
        missed = []
        for name, (how, has_sdk, goal_s) in EVENTS.items():
            times = [measure(how, has_sdk) for _ in range(rounds)]
            print(f"| {name} | {median(times):.2f} | {max(times):.2f} |", flush=True)
            if max(times) > goal_s:
                missed.append(f"{name}: {max(times):.2f} s; the goal is {goal_s} s")
        return missed


def measure_renderers(swarm: Swarm, count: int, publishes: bool, rounds: int) -> None:
    cluster, directory = swarm.cluster, swarm.cluster.directory
    cluster.sql(CREATE_DRAINED)
    # The swarm's nodes have one type, and name their services in a column.
    query = (RECIPES / "backends.sql").read_text().replace("c.node_type AS service", "MIN(c.service) AS service")
    (directory / "backends.sql").write_text(query)
    (directory / "all.j2").write_text(ALL_SERVICES)
    addresses = [row["address"] for row in cluster.rows("SELECT address FROM cluster_checks")]
    files = [directory / f"upstreams-{number}" for number in range(count)]

    def time_change(statement: str) -> float:
        """The seconds from the statement's start until the last file was written."""
        time.sleep(random.uniform(PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX))
        sizes = {file: file.stat().st_size for file in files}
        began = time.time()
        cluster.post(1, "/v1/query", {"sql": statement}, WAIT_SECONDS_MAX)
        for file, size in sizes.items():
            wait_until(lambda: file.stat().st_size != size, statement)  # noqa: B023 - it is called at once
        # The rename sets this time.
        return max(file.stat().st_ctime for file in files) - began

    with ExitStack() as stack:
        command = [*unum_command(cluster, "render"), f"--sql-file={directory}/backends.sql", "--address=address"]
        command += [f"--template={directory}/all.j2", *(["--publish=routes"] if publishes else [])]
        pids = [spawn(stack, cluster, *command, f"--output={file}") for file in files]
        wait_until(lambda: all(file.exists() and file.read_text().count("server") == len(addresses) for file in files), "all files")
        swarm.phase("renderers start", 0)

        before_s = sum(map(cpu_seconds, pids))
        swarm.check_healthy(swarm.phase("no changes", IDLE_SECONDS))
        idle_percent = 100 * (sum(map(cpu_seconds, pids)) - before_s) / count / IDLE_SECONDS

        times: dict[str, list[float]] = {"Removal": [], "Addition": []}

        def change() -> None:
            for address in random.sample(addresses, rounds):
                times["Removal"].append(time_change(f"INSERT INTO drained VALUES ('{address}')"))
                times["Addition"].append(time_change("DELETE FROM drained"))

        before_s = sum(map(cpu_seconds, pids))
        swarm.check_healthy(swarm.phase("changes", 0, change))
        change_ms = 1000 * (sum(map(cpu_seconds, pids)) - before_s) / count / (2 * rounds)
        peak_mb = max(megabytes(pid, "VmHWM") for pid in pids)

    print("\n| Change | Median s | Longest s |\n|---|--:|--:|")
    for name, seconds in times.items():
        print(f"| {name} | {median(seconds):.2f} | {max(seconds):.2f} |")
        swarm.check(median(seconds) <= FILE_SECONDS_MAX, f"{name} takes {median(seconds):.2f} s to reach the last file")
    print(f"\nA renderer: {peak_mb:.0f} MB at the peak, {idle_percent:.2f}% of a core idle, {change_ms:.0f} CPU ms per change")
