"""Reads what the cluster has counted."""

from .cluster import Cluster


def sample(cluster: Cluster) -> int:
    """Takes a sample of the history, and returns its ID."""
    cluster.sql("CREATE SAMPLE")
    return int(cluster.sql("SELECT MAX(sample_id) FROM information_schema.history_samples")[0][0])


def total(cluster: Cluster, since: int) -> tuple[int, bool]:
    """The requests of all nodes from a sample until now, and whether that is a lower bound."""
    rows = cluster.sql(f"SELECT requests, is_lower_bound FROM totals('http', {since}, {sample(cluster)})")
    return sum(requests or 0 for requests, _ in rows), any(is_lower_bound for _, is_lower_bound in rows)
