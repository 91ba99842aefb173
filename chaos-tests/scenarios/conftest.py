"""Gives each scenario a cluster of its own, and starts the drivers of the selected SDK."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from .harness.cluster import Cluster
from .harness.driver import DRIVERS_DIRECTORY, Drivers
from .sdks import SDKS, Sdk

# Above the ports of the other tests, and below those that the kernel gives to outgoing connections.
FIRST_PORT = 32700


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--sdk", choices=sorted(SDKS), default="python", help="the SDK under test")
    parser.addoption("--binaries", type=Path, default="target/debug", help="the directory of unumd and unum")
    parser.addoption("--first-port", type=int, default=FIRST_PORT, help="the first of nine free loopback ports")


def pytest_configure() -> None:
    # The host's profiles, endpoints and state directories must not change the results.
    for name in [name for name in os.environ if name.startswith(("UNUM_", "UNUMD_", "STATE_DIRECTORY"))]:
        del os.environ[name]


@pytest.fixture(scope="session")
def binaries(pytestconfig: pytest.Config) -> Path:
    directory = Path(pytestconfig.getoption("binaries")).absolute()
    if not (directory / "unumd").is_file():
        pytest.exit(f"{directory} has no unumd; build it, or pass --binaries")
    return directory


@pytest.fixture(scope="session")
def sdk(pytestconfig: pytest.Config, binaries: Path, tmp_path_factory: pytest.TempPathFactory) -> Sdk:
    """The selected SDK, with its driver built."""
    selected = SDKS[pytestconfig.getoption("sdk")]
    places = {"binaries": binaries, "scratch": tmp_path_factory.mktemp("build")}
    if selected.build:
        subprocess.run([word.format(**places) for word in selected.build], cwd=DRIVERS_DIRECTORY, check=True)
    return selected._replace(command=[word.format(**places) for word in selected.command])


@pytest.fixture
def cluster(request: pytest.FixtureRequest, binaries: Path, tmp_path: Path) -> Iterator[Cluster]:
    marker = request.node.get_closest_marker("cluster")
    cluster = Cluster(binaries, tmp_path, request.config.getoption("first_port"), **(marker.kwargs if marker else {}))
    try:
        cluster.bootstrap()
        yield cluster
    finally:
        cluster.close()
        for log in sorted(tmp_path.glob("*.log")):
            print(f"--- {log.name}\n{log.read_text(errors='replace')}")


@pytest.fixture
def drivers(sdk: Sdk, cluster: Cluster, tmp_path: Path) -> Iterator[Drivers]:
    drivers = Drivers(sdk, cluster, tmp_path)
    yield drivers
    drivers.close()
