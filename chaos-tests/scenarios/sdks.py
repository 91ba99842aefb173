"""The SDKs that have a driver."""

import sys
from typing import Literal, NamedTuple


class Sdk(NamedTuple):
    """The commands run in `drivers/`. They can contain `{binaries}`, and `{scratch}` for a temporary directory."""

    port: Literal["grpc", "http"]
    # It must be the driver's own process, because scenarios kill and pause it.
    command: list[str]
    # Runs once, before the first scenario.
    build: list[str] | None = None


# Each driver would otherwise compile the package again, or write into the checkout.
PYTHON_CACHE = ["PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX={scratch}"]

SDKS = {
    "go": Sdk("grpc", ["env", "GORACE=halt_on_error=1 atexit_sleep_ms=0", "{scratch}/go"], ["go/build.sh", "{scratch}/go"]),
    "python": Sdk("http", ["env", *PYTHON_CACHE, sys.executable, "python.py"]),
    "rust": Sdk("grpc", ["{binaries}/examples/scenario_driver"]),
}
