"""Times single requests, and loads the peers' Python packages."""

import importlib
import sys
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median
from types import ModuleType
from typing import Any

from systems import Unum


def median_ms(work: Callable[[], object], runs: int, pause_s: float = 0) -> float:
    times = []
    for _ in range(runs):
        time.sleep(pause_s)
        started = time.perf_counter()
        work()
        times.append(1000 * (time.perf_counter() - started))
    return median(times)


def package(module: str, name: str) -> ModuleType:
    try:
        return importlib.import_module(module)
    except ImportError:
        sys.exit(f"{name} is not installed; run `pip install {name}`")


def python_client(cluster: Unum, timeout_s: int) -> Any:
    """A client of this tree's Python package."""
    sys.path.insert(0, str(Path(__file__).parents[2] / "client/python/src"))
    return importlib.import_module("unum_client").Client(cluster.addresses(1)[0], timeout=timeout_s)


def open_duckdb() -> Any:
    return package("duckdb", "duckdb").connect(config={"threads": 1})
