"""The program that `chaos-tests/bench/run node` measures. That benchmark describes its arguments and its input."""

import sys
from dataclasses import dataclass
from datetime import UTC, datetime


@dataclass
class Session:
    id: int
    client: str
    requests: int
    latency_s: float
    is_active: bool
    opened_at: datetime


def main(endpoints: str, rows: str) -> None:
    sessions = [Session(n, f"client-{n:06}.example.com", 0, 0.0, True, datetime.now(UTC)) for n in range(int(rows))]
    print("ready", flush=True)
    sys.stdin.readline()
    # Imported here, so that the package's modules count as its cost.
    from unum_client import Node, Setting

    def provider() -> list[Session]:
        """Every row changes between pushes."""
        for session in sessions:
            session.requests += 1 + session.id % 7
            session.latency_s = session.requests * 7919 % 1000 / 1e4
        return sessions

    level = Setting("info", choices=["debug", "info", "warn"])
    with Node(endpoints, "bench", "cost").table("bench_sessions", provider).setting("log.level", level):
        sys.stdin.readline()


if __name__ == "__main__":
    main(*sys.argv[1:])
