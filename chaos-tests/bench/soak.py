"""What `chaos-tests/bench/run soak` adds to a replayed fleet: a real server with incidents, the alerts about it, and an operator's queries."""

import json
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

from systems import Postgres, Unum, output

# The nodes that run one application.
COPIES = 6
NODE = "real"
CLIENTS = 6
ALERT_SECONDS_MAX = 60
QUERY_SECONDS_MAX = 10
AGENT_INTERVAL_SECONDS = 5
# An incident ends after its alert and the queries, or after this time without an alert.
INCIDENT_SECONDS_MAX = 360
NODE_MEMORY_MB_MAX, NODE_HISTORY_MB_MAX = 1.4, 2.5
# The sizes above include the cost of an empty replica, so they apply only to a large fleet.
SIZED_NODES_MIN = 1000
QUERIES = {
    "Current top statements": "SELECT digest, SUM(sum_latency) AS time FROM cluster_statements_summary "
    "GROUP BY digest ORDER BY time DESC LIMIT 20",
    "Top statements of 15 minutes": "SELECT digest, SUM(sum_latency) AS time "
    "FROM totals('statements_summary', NOW() - INTERVAL 15 MINUTE, NOW()) GROUP BY digest ORDER BY time DESC LIMIT 20",
    "One node's lock waits": f"SELECT waiting_id FROM history.lock_waits WHERE node_id = '{NODE}'",
    "Diagnosis": "SELECT * FROM diagnose(NOW() - INTERVAL 5 MINUTE, NOW()) "
    f"WHERE status = 'incident' AND kind = 'lock_waits' AND node_id = '{NODE}'",
}


class Application(Postgres):
    """A small server under pgbench. Every transaction updates the only row of `pgbench_branches`."""

    settings = ("--fsync=off", "--shared_preload_libraries=pg_stat_statements")
    # In a shell's background job, the agent would ignore SIGQUIT.
    final_signal = signal.SIGTERM

    def create(self) -> None:
        super().create()
        self.query("CREATE EXTENSION pg_stat_statements")
        output(self.program("pgbench"), "--initialize", self.url)
        self.spawn(self.program("pgbench"), f"--client={CLIENTS}", "--rate=10", "--latency-limit=1000", "--time=864000", self.url)

    def query(self, statement: str) -> str:
        return output(self.program("psql"), "-XAt", self.url, "-c", statement).strip()

    def monitor(self, cluster: Unum) -> None:
        unum = ["env", f"XDG_CONFIG_HOME={self.directory}", f"XDG_STATE_HOME={self.directory}",
                f"UNUM_ENDPOINTS={','.join(cluster.addresses(0))}", f"{self.binaries}/unum"]
        config = f"--config={self.directory}/agent.toml"
        output(*unum, "database", "add", self.url, f"--id={NODE}", config)
        self.spawn(*unum, "agent", config)

    @contextmanager
    def lock_queue(self) -> Iterator[None]:
        with subprocess.Popen([self.program("psql"), "-Xq", self.url], stdin=subprocess.PIPE, bufsize=0) as holder:
            assert holder.stdin
            holder.stdin.write(b"BEGIN; UPDATE pgbench_branches SET bbalance = 0;\n")
            yield


class Soak:
    alert = "incident"
    may_overload = False

    def __init__(self, binaries: str, port: int, nodes: int, incidents: int) -> None:
        self.application, self.port, self.nodes, self.count = Application(binaries, port + 1), port, nodes, incidents
        self.fleet_flags = f"--copies {COPIES}"
        self.config = f'[[webhook]]\nname = "soak"\nurl = "http://127.0.0.1:{port}/"\n'
        # The arrival time and the labels of each firing alert.
        self.alerts: list[tuple[float, dict[str, str]]] = []
        self.incidents: list[Future[list[str]]] = []
        self.stager, self.has_ended = ThreadPoolExecutor(1), threading.Event()

    @contextmanager
    def beside(self, cluster: Unum) -> Iterator[None]:
        self.cluster, alerts = cluster, self.alerts

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                alerts.extend((time.monotonic(), alert["labels"]) for alert in body["alerts"] if alert["status"] == "firing")
                self.send_response(204)
                self.end_headers()

            def log_message(self, format: str, *args: object) -> None:
                pass

        with HTTPServer(("127.0.0.1", self.port), Receiver) as receiver, self.application, self.stager:
            threading.Thread(target=receiver.serve_forever, daemon=True).start()
            try:
                self.application.monitor(cluster)
                yield
                self.has_sealed = any((cluster.directory / "1/history").glob("*.block"))
            finally:
                self.has_ended.set()
                receiver.shutdown()

    def start(self, seconds: int) -> None:
        """Schedules the incidents, from a fifth to six sevenths of the run. By default, the last meets the first sealing."""
        first, last = time.monotonic() + seconds / 5, time.monotonic() + seconds * 6 / 7
        onsets = [last - (last - first) * number / max(self.count - 1, 1) for number in reversed(range(self.count))]
        self.incidents = [self.stager.submit(self.incident, onset) for onset in onsets]

    def incident(self, onset: float) -> list[str]:
        """Returns the problems."""
        if self.has_ended.wait(onset - time.monotonic()):
            return ["an incident was not staged before the end"]
        with self.application.lock_queue():
            onset = time.monotonic()
            while not (delays := self.delays_since(onset)):
                if self.has_ended.wait(1) or time.monotonic() > onset + INCIDENT_SECONDS_MAX:
                    return ["an incident had no alert"]
            print(f"Alert after {delays[0]:.0f} s", flush=True)
            return self.judge_incident(delays[0])

    def judge_incident(self, delay_s: float) -> list[str]:
        problems = [f"an alert took {delay_s:.0f} s"] if delay_s > ALERT_SECONDS_MAX else []
        return problems + [problem for name, sql in QUERIES.items() if (problem := self.ask(name, sql))]

    def delays_since(self, onset: float) -> list[float]:
        own = (at for at, labels in self.alerts if (labels["alertname"], labels.get("node_id")) == (self.alert, NODE))
        return [at - onset for at in own if at > onset]

    def ask(self, name: str, sql: str) -> str | None:
        started = time.monotonic()
        try:
            rows = self.cluster.post(2, "/v1/query", {"sql": sql}, INCIDENT_SECONDS_MAX)["rows"]
        except OSError as error:
            return f"{name}: {error}"
        seconds = time.monotonic() - started
        print(f"  {name}: {len(rows)} rows in {seconds:.1f} s", flush=True)
        return None if rows and seconds <= QUERY_SECONDS_MAX else f"{name}: {len(rows)} rows in {seconds:.1f} s"

    def judge(self, polls: list[list[dict[str, float]]], node_memory_mb: float) -> list[str]:
        """Returns the problems of the run, given the replicas' metrics over time."""
        problems = [problem for incident in self.incidents for problem in incident.result()]
        # Every replayed node has the same findings, which exceed a rule's limit.
        names = {labels["alertname"] for _, labels in self.alerts} - {"unum_rule_truncated"}
        problems += [f"the alarm {name} fired" for name in sorted(names) if name.startswith("unum_")]
        history_mb = max(replica["unum_history_bytes"] for poll in polls for replica in poll) / 1e6
        print(f"  Peak history of a replica: {history_mb:.0f} MB, or {history_mb / self.nodes:.2f} MB per node")
        if self.nodes >= SIZED_NODES_MIN and node_memory_mb > NODE_MEMORY_MB_MAX:
            problems.append(f"a replica took more than {NODE_MEMORY_MB_MAX} MB of memory per node")
        if self.nodes >= SIZED_NODES_MIN and history_mb > NODE_HISTORY_MB_MAX * self.nodes:
            problems.append(f"the history took more than {NODE_HISTORY_MB_MAX} MB per node")
        return problems if self.has_sealed else [*problems, "no block was sealed"]


class OverloadedSoak(Soak):
    """The fleet is too large for the machine, so the analysis may be late. An outage of writes must still raise its alert."""

    alert = "writes_failing"
    may_overload = True

    def judge_incident(self, delay_s: float) -> list[str]:
        pace = max(replica["unum_pace"] for replica in self.cluster.counters())
        print(f"  The pace is {pace:.2f}", flush=True)
        is_late = delay_s > ALERT_SECONDS_MAX + 3 * AGENT_INTERVAL_SECONDS * pace
        return [f"an alert took {delay_s:.0f} s at a pace of {pace:.2f}"] if is_late else []

    def judge(self, polls: list[list[dict[str, float]]], node_memory_mb: float) -> list[str]:
        print(f"  Highest pace: {max(replica['unum_pace'] for poll in polls for replica in poll):.2f}")
        return [problem for incident in self.incidents for problem in incident.result()]
