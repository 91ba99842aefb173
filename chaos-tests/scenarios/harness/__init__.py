"""Runs the replicas and the drivers of a scenario."""
