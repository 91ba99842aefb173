"""The phases that a swarm goes through: those of the benchmark, and a short series of faults for CI."""

import itertools
import json
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import wide
from swarm import (
    NODES_UP,
    QUERY_SECONDS_MAX,
    RECOVERY_SECONDS_MAX,
    Phase,
    Shape,
    Swarm,
)
from systems import bench_command

# The time after the last node has started, before the measurement.
SETTLE_SECONDS = 10
CONFIG_SECONDS = 20
LEADER_KILL_SECONDS = 40
DOWN_SECONDS = 5
RECOVERED_SECONDS = 25
DEAD_POLL_SECONDS = 2
UNPACED_SECONDS = 120

# Debug builds carry this load on two cores.
CHAOS_SHAPE = Shape(nodes=400, interval_s=2, ramp_s=4)
FLOOD_SECONDS, FLOOD_SECONDS_MAX = 4, 60
# Long enough for the SDK to give up on two replicas in a row.
OUTAGE_SECONDS = 8
# The TTL of a node that does not push after the outage. Results warn about it from one second after that.
SILENT_TTL_SECONDS = OUTAGE_SECONDS // 2
CONNECTIONS_PER_CLIENT_MAX = 1.2


def steady(swarm: Swarm, seconds: int) -> Phase:
    swarm.phase("start", swarm.shape.ramp_s + SETTLE_SECONDS + swarm.shape.age_max_s)
    return undisturbed(swarm, "steady", seconds)


def undisturbed(swarm: Swarm, name: str, seconds: int) -> Phase:
    phase = swarm.phase(name, seconds)
    swarm.check(phase.pace_max <= 1 or swarm.shape.age_max_s > 0, f"{name}: the pace rose to {phase.pace_max}")
    swarm.check_healthy(phase)
    swarm.check_no_election(phase)
    return phase


def large_queries(swarm: Swarm, seconds: int, nodes: int) -> None:
    """Each replica runs one large query after the other."""
    swarm.phase("loading", 0, lambda: list(wide.publish(swarm.cluster, nodes, wide.ROWS_PER_NODE)))
    end = time.monotonic() + seconds

    def ask(replica: int) -> int:
        count = 0
        for query in itertools.takewhile(lambda _: time.monotonic() < end, itertools.cycle(wide.queries())):
            request = {"sql": query.sql, "timeout_ms": 1000 * wide.SECONDS_MAX}
            swarm.cluster.post(replica, "/v1/query", request, wide.SECONDS_MAX + 1)
            count += 1
        return count

    with ThreadPoolExecutor(len(swarm.running)) as threads:
        counts = threads.map(ask, swarm.running)
        undisturbed(swarm, "large queries", seconds)
    print(f"The replicas answered {sum(counts)} large queries")


def change_config(swarm: Swarm) -> None:
    phase = swarm.phase("SET CONFIG", CONFIG_SECONDS, swarm.configure)
    swarm.check_healthy(phase)
    swarm.check_no_election(phase)


def crash(swarm: Swarm) -> None:
    """Kills the leader, and then all replicas. Pushes may fail only until the cluster must have recovered."""
    swarm.check_healthy(swarm.phase("leader kill", LEADER_KILL_SECONDS, lambda: swarm.kill(swarm.leader())))
    seconds = DOWN_SECONDS + RECOVERY_SECONDS_MAX + swarm.shape.age_max_s
    swarm.phase("restart", seconds, lambda: swarm.restart_replicas(DOWN_SECONDS))
    swarm.check_healthy(swarm.phase("recovered", RECOVERED_SECONDS))


def lose_one_node(swarm: Swarm) -> None:
    """A node that pushes only once must be down within three TTLs, multiplied by the highest pace in that time."""
    ttl_s = 3 * swarm.shape.interval_s

    def wait_until_down() -> None:
        path = f"/v1/push?node_type=bench_silent&id=dead&table=bench_silence&ttl={ttl_s}s"
        swarm.cluster.post(swarm.running[0], path, [{"value": 1}], RECOVERY_SECONDS_MAX)
        started, pace = time.monotonic(), swarm.pace()
        while not swarm.number("SELECT COUNT(*) AS n FROM nodes WHERE id = 'dead' AND status = 'down'"):
            pace = max(pace, swarm.pace())
            if time.monotonic() > started + 3 * ttl_s * pace + QUERY_SECONDS_MAX:
                swarm.check(False, f"a dead node was not down within three TTLs at a pace of {pace}")
                return
            time.sleep(DEAD_POLL_SECONDS)

    swarm.check_healthy(swarm.phase("dead node", 0, wait_until_down))


def end_overload(swarm: Swarm) -> None:
    swarm.check_healthy(swarm.phase("end of overload", UNPACED_SECONDS, swarm.stop_most_nodes))
    swarm.check(swarm.pace() == 1, f"the pace is not 1 within {UNPACED_SECONDS} s")


def chaos(swarm: Swarm) -> None:
    """Waits for conditions, with generous limits, so that a slow machine passes."""

    def wait_for_all(claim: str, sql: str) -> None:
        swarm.wait_until(claim, lambda: swarm.number(sql) == swarm.shape.nodes)

    def wait_for_pushes(when: str) -> None:
        # A status proves no push, because a new leader gives every node a full TTL.
        revision = int(swarm.cluster.rows("SELECT MAX(revision) AS n FROM cluster_bench_queues")[0]["n"])
        pushed = f"SELECT COUNT(DISTINCT node_id) AS n FROM cluster_bench_queues WHERE revision > {revision}"
        wait_for_all(f"every node pushes {when}", pushed)

    def configure() -> None:
        swarm.configure()
        changed = "SELECT COUNT(*) AS n FROM cluster_config WHERE node_type = 'bench_swarm' AND value = 'debug'"
        wait_for_all("every node publishes the new value", changed)

    def overload() -> None:
        flood(swarm)
        wait_for_pushes("after the overload")

    def recover() -> None:
        wait_for_pushes("after the outage")
        most = CONNECTIONS_PER_CLIENT_MAX * swarm.shape.clients
        swarm.wait_until(f"at most {most:.0f} connections remain", lambda: sum(swarm.connections()) <= most)

    swarm.check_no_election(swarm.phase("start", 0, lambda: wait_for_all("every node is up", NODES_UP)))
    swarm.check_no_election(swarm.phase("SET CONFIG", 0, configure))
    swarm.check_no_election(swarm.phase("overload", 0, overload))
    swarm.phase("outage", 0, lambda: outage(swarm))
    swarm.phase("recovery", 0, recover)


def flood(swarm: Swarm) -> None:
    """As many nodes again push as fast as they can. The cluster may refuse those pushes."""
    cluster, nodes = swarm.cluster, swarm.shape.nodes
    args = f"push --nodes {nodes} --clients {nodes} --nodes-per-client 1 --warm-up 0s --seconds {FLOOD_SECONDS}"
    command = bench_command(cluster.binaries, args, *cluster.connection())
    done = subprocess.run(command, capture_output=True, text=True, timeout=FLOOD_SECONDS_MAX, check=False)
    report = json.loads(done.stdout or sys.exit(f"the overload did not start: {done.stderr}"))
    swarm.check(report["ops_per_s"] > 0, f"the overloaded cluster accepted no push: {done.stderr}")


def outage(swarm: Swarm) -> None:
    """Freezes all replicas, which makes clients try the others, and lets only the followers resume.

    The new leader counts every node as up. Its results must still reveal rows that have outlived their TTL.
    """
    looks_fresh: list[bool] = []

    def read_silent_node() -> bool:
        result = swarm.query("SELECT status FROM cluster_bench_silence")
        is_warned = any(warning.startswith("node bench_silent/silent ") for warning in result.get("warnings", []))
        looks_fresh.extend(row["status"] == "up" and not is_warned for row in result["rows"])
        return bool(result["rows"])

    leader = swarm.leader()
    path = f"/v1/push?node_type=bench_silent&id=silent&table=bench_silence&ttl={SILENT_TTL_SECONDS}s"
    swarm.cluster.post(leader, path, [{"value": 1}], QUERY_SECONDS_MAX)
    swarm.wait_until("the new row can be read", read_silent_node)
    swarm.signal_replicas(signal.SIGSTOP)
    time.sleep(OUTAGE_SECONDS)
    swarm.kill(leader)
    swarm.signal_replicas(signal.SIGCONT)
    swarm.wait_until("the old row can be read", read_silent_node)
    swarm.check(looks_fresh == [True, False], f"a row must look fresh only before the outage, but did: {looks_fresh}")
