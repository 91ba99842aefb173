"""Fixtures for the replica that ../integrations.rs starts."""

import os

import httpx
import pytest


@pytest.fixture(scope="session")
def http():
    with httpx.Client(base_url=f"http://{os.environ['TEST_HTTP']}/v1", timeout=60, trust_env=False) as client:
        yield client


@pytest.fixture(scope="session")
def sql(http):
    def run(statement):
        response = http.post("/query", content=statement)
        assert response.is_success, response.text
        return [tuple(row.values()) for row in response.json()["rows"]]

    return run


@pytest.fixture(scope="session")
def unum():
    """Builds the arguments of a `unum` command."""
    return lambda *words: [os.environ["TEST_UNUM"], *words, "--endpoints", os.environ["TEST_ENDPOINT"]]
