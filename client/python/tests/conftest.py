"""Fixtures for the secured replica that `cargo test --workspace --test areas integrations -- --ignored` starts."""

import os
import time

import pytest

from unum_client import Client

# The host's environment must not change the results. Many rows here have naive times, and a state directory would give
# each node a settings file.
os.environ["TZ"] = "UTC"
time.tzset()
os.environ.pop("UNUM_STATE_DIR", None)
os.environ.pop("STATE_DIRECTORY", None)


@pytest.fixture(scope="session")
def endpoint():
    return os.environ["TEST_HTTP"]


@pytest.fixture(scope="session")
def certs():
    return os.environ["TEST_ROOT_CERTS"]


@pytest.fixture
def client(endpoint, certs):
    return Client(endpoint, certs=certs)
