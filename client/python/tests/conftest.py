"""Fixtures for the secured replica that `cargo test --workspace --test compat integrations -- --ignored` starts."""

import os
import time

import pytest

from unum_client import Client

# The host's environment must not change the results: many rows here have naive times.
os.environ["TZ"] = "UTC"
time.tzset()


@pytest.fixture(scope="session")
def endpoint():
    return os.environ["TEST_HTTP"]


@pytest.fixture(scope="session")
def certs():
    return os.environ["TEST_ROOT_CERTS"]


@pytest.fixture
def client(endpoint, certs):
    return Client(endpoint, certs=certs)
