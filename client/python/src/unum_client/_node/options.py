"""The validated arguments of a node, and the times that follow from its interval."""

import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

INTERVALS_PER_TTL = 3
# It outlasts a leader election, and the wait for a hung provider.
TTL_MIN_S = 3.0
# Otherwise half the interval. The upper bound is below the 15 seconds in which a new lease needs its first push.
PROVIDER_TIMEOUT_MIN_S, PROVIDER_TIMEOUT_MAX_S = 1.0, 10.0
# While another publisher has the lease, or the program waits in `push_now`.
RETRY_PAUSE_MAX_S = 1.0
# During the first of those pauses, in which the cluster notices a predecessor's crash.
FIRST_RETRY_PAUSE_S = 0.2
# After a rejection, which is unlikely to end soon.
SLOW_RETRY_PAUSE_MAX_S = 5.0
# How long an event loop may be blocked by default.
LOOP_TIMEOUT_S = 3.0

# Makes the cluster mark a table as stale if it is rejected, or has the rows of an earlier process.
ALL_TABLES_LABEL = "unum.pushes_all_tables"
# Tells the cluster that RESET CONFIG returns the node's settings to their defaults.
IN_MEMORY_LABEL = "unum.settings_in_memory"


@dataclass(frozen=True, kw_only=True)
class Options:
    node_type: str
    id: str
    interval_s: float
    labels: Mapping[str, str]
    version: str
    certs: Path | ssl.SSLContext | None
    remove_on_stop: bool
    stop_timeout_s: float
    workers: bool
    settings_file: Path | None
    ignore_pace: bool = False
    loop_timeout_s: float = LOOP_TIMEOUT_S

    @property
    def ttl_ms(self) -> int:
        return round(1000 * max(INTERVALS_PER_TTL * self.interval_s, TTL_MIN_S))

    @property
    def provider_timeout_s(self) -> float:
        return min(max(self.interval_s / 2, PROVIDER_TIMEOUT_MIN_S), PROVIDER_TIMEOUT_MAX_S)

    @property
    def retry_pause_s(self) -> float:
        return min(self.interval_s, RETRY_PAUSE_MAX_S)

    @property
    def slow_retry_pause_s(self) -> float:
        return min(self.interval_s, SLOW_RETRY_PAUSE_MAX_S)
