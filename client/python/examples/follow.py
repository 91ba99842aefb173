"""Announces this process, and prints its peers whenever they change. docs/FOLLOW.md quotes it."""

from dataclasses import dataclass

from unum_client import Node


@dataclass(frozen=True)
class Peer:
    node_id: str
    endpoint: str


node = Node("127.0.0.1:7401", "cache", "cache_1")
node.table("members", lambda: [{"endpoint": "10.0.0.1:6379"}])
sql = "SELECT node_id, endpoint FROM cluster_members WHERE status = ? ORDER BY node_id"

with node, node.follow(sql, ["up"], row=Peer) as peers:
    result = peers.wait_for_revision(node.push_now(), timeout=10)
    while result:
        print(result.rows)  # (Peer(node_id='cache_1', endpoint='10.0.0.1:6379'),)
        result = peers.wait_for_change(result, timeout=60)
