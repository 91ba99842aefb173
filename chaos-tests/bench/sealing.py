"""History queries before and while all replicas seal a block."""

import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from statistics import mean

from systems import Unum

BLOCK_SAMPLES = 60
# The replicas take the block's last samples on their own schedule, which leaves time to measure the usual case.
SCHEDULED_SAMPLES = 3
# The intervals that a query reads.
RANGE = 5
# The queries always read the same samples, because the cost of a diagnosis depends on what it finds.
LAST = BLOCK_SAMPLES - SCHEDULED_SAMPLES
RATIO_MAX = 1.5
PAUSE_SECONDS = 2
# The time in which a replica notices missing increases.
SETTLE_SECONDS = 3
QUERY_SECONDS_MAX = 60
WAIT_SECONDS_MAX = 3600
QUERIES = {
    "Top statements": f"SELECT digest, SUM(sum_latency) AS time FROM totals('statements_summary', {LAST - RANGE}, {LAST}) "
    "GROUP BY digest ORDER BY time DESC LIMIT 20",
    "Diagnosis": f"SELECT COUNT(*) FROM diagnose({LAST - RANGE}, {LAST})",
}


def latest_sample(cluster: Unum) -> int:
    return int(cluster.rows("SELECT COALESCE(MAX(sample_id), 0) AS id FROM information_schema.history_samples")[0]["id"])


def is_settled(cluster: Unum) -> bool:
    """Whether the replicas have written equally many samples, and all their stored increases."""
    replicas = cluster.counters()
    counts = {replica["unum_history_write_seconds_count"] for replica in replicas}
    return len(counts) == 1 and not any(replica["unum_history_underived_files"] for replica in replicas)


def rounds_until(is_over: Callable[[], bool], what: str) -> Iterator[None]:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not is_over():
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: not within {WAIT_SECONDS_MAX} s: {what}")
        yield


def fill(cluster: Unum) -> None:
    """Takes samples as fast as the replicas finish them."""
    cluster.sql("ALTER HISTORY INTERVAL 1 HOUR")
    while (latest := latest_sample(cluster)) < LAST:
        print(f"taking sample {latest + 1}", file=sys.stderr, flush=True)
        cluster.sql("CREATE SAMPLE")
        time.sleep(SETTLE_SECONDS)
        for _ in rounds_until(lambda: is_settled(cluster), "the replicas finish a sample"):
            time.sleep(PAUSE_SECONDS)
    cluster.sql("ALTER HISTORY INTERVAL 1 MINUTE")


def has_sealed(cluster: Unum) -> bool:
    """Whether every replica has the block and its stored increases."""
    has_blocks = all(any((cluster.directory / f"{number}/history").glob("*.block")) for number in (1, 2, 3))
    return has_blocks and is_settled(cluster)


def ask_until(cluster: Unum, is_over: Callable[[], bool], problems: list[str]) -> dict[str, list[float]]:
    """The seconds of each run of each query."""
    times: dict[str, list[float]] = defaultdict(list)
    for _ in rounds_until(is_over, "the phase ends"):
        latest = latest_sample(cluster)
        for name, sql in QUERIES.items():
            body = {"sql": sql, "timeout_ms": 1000 * QUERY_SECONDS_MAX}
            started = time.monotonic()
            try:
                cluster.post(2, "/v1/query", body, 2 * QUERY_SECONDS_MAX)
            except OSError as error:
                problems.append(f"{name}, at sample {latest}: {error}")
            times[name].append(time.monotonic() - started)
            print(f"sample {latest}: {name} in {times[name][-1]:.1f} s", file=sys.stderr, flush=True)
            time.sleep(PAUSE_SECONDS)
    return times


def measure(cluster: Unum) -> list[str]:
    """Completes the first block, and returns the problems."""
    problems: list[str] = []
    # The continuous analysis would compete with the queries in some samples only.
    cluster.sql("ALTER RULE incident DISABLE")
    fill(cluster)
    usual = ask_until(cluster, lambda: latest_sample(cluster) >= BLOCK_SAMPLES, problems)
    started = time.monotonic()
    sealing = ask_until(cluster, lambda: has_sealed(cluster), problems)
    print(f"Sealing took {time.monotonic() - started:.0f} s")
    if not usual or not sealing:
        return [*problems, "a phase had no query; use more databases"]

    print("| Query | Usual mean, s | Longest | Mean during the seal | Longest | Ratio |\n|---|--:|--:|--:|--:|--:|")
    for name, times in sealing.items():
        ratio = mean(times) / mean(usual[name])
        figures = mean(usual[name]), max(usual[name]), mean(times), max(times), ratio
        print(f"| {name} |", " | ".join(f"{figure:.2f}" for figure in figures), "|")
        if ratio > RATIO_MAX:
            problems.append(f"{name} takes {ratio:.1f} times as long during a seal")
    return problems
