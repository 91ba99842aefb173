"""The validated arguments of a node, and the times that follow from its interval."""

import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

INTERVALS_PER_TTL = 3
# A shorter interval shortens neither the TTL nor a provider's time, because other threads can hold the GIL that long.
PATIENCE_MIN_S = 1.0
PROVIDER_TIMEOUT_MAX_S = 30.0
RETRY_PAUSE_MAX_S = 1.0
# After a rejection, which is unlikely to end soon.
SLOW_RETRY_PAUSE_MAX_S = 10.0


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

    @property
    def ttl_ms(self) -> int:
        return round(1000 * INTERVALS_PER_TTL * max(self.interval_s, PATIENCE_MIN_S))

    @property
    def provider_timeout_s(self) -> float:
        return min(max(self.interval_s, PATIENCE_MIN_S), PROVIDER_TIMEOUT_MAX_S)

    @property
    def retry_pause_s(self) -> float:
        return min(self.interval_s, RETRY_PAUSE_MAX_S)

    @property
    def slow_retry_pause_s(self) -> float:
        return min(self.interval_s, SLOW_RETRY_PAUSE_MAX_S)
