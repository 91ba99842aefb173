"""Fixtures for the secured replica that `cargo test --workspace --test compat integrations -- --ignored` starts."""

import os

import pytest

from unum_client import Client


@pytest.fixture(scope="session")
def endpoint():
    return os.environ["TEST_HTTP"]


@pytest.fixture(scope="session")
def certs():
    return os.environ["TEST_ROOT_CERTS"]


@pytest.fixture
def client(endpoint, certs):
    return Client(endpoint, certs=certs)
