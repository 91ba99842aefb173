"""Reads the table of quick_start.py into dataclasses. docs/QUERY.md quotes it."""

from dataclasses import dataclass

from unum_client import Client


@dataclass
class Backlog:
    name: str
    total: int


client = Client("127.0.0.1:7401,127.0.0.1:7411,127.0.0.1:7421")
result = client.query("SELECT name, SUM(depth) AS total FROM cluster_queues GROUP BY name")
for backlog in result.decode(Backlog):
    print(f"{backlog.name}: {backlog.total}")
