"""Times single requests, and loads the peers' Python packages."""

import importlib
import sys
import time
from collections.abc import Callable
from statistics import median
from types import ModuleType
from typing import Any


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


def open_duckdb() -> Any:
    return package("duckdb", "duckdb").connect(config={"threads": 1})
