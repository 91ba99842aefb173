"""The phases that a swarm goes through."""

from bench_swarm import RECOVERY_SECONDS_MAX, Phase, Swarm

# The time after the last node has started, before the measurement.
SETTLE_SECONDS = 10
CONFIG_SECONDS = 20
LEADER_KILL_SECONDS = 40
DOWN_SECONDS = 5
RECOVERED_SECONDS = 25


def steady(swarm: Swarm, seconds: int) -> Phase:
    swarm.phase("start", swarm.shape.ramp_s + SETTLE_SECONDS)
    phase = swarm.phase("steady", seconds)
    swarm.check_healthy(phase)
    swarm.check_no_election(phase)
    return phase


def change_config(swarm: Swarm) -> None:
    phase = swarm.phase("SET CONFIG", CONFIG_SECONDS, swarm.configure)
    swarm.check_healthy(phase)
    swarm.check_no_election(phase)


def crash(swarm: Swarm) -> None:
    """Kills the leader, and then all replicas. Pushes may fail only until the cluster must have recovered."""
    swarm.check_healthy(swarm.phase("leader kill", LEADER_KILL_SECONDS, lambda: swarm.kill(swarm.leader())))
    swarm.phase("restart", DOWN_SECONDS + RECOVERY_SECONDS_MAX, lambda: swarm.restart_replicas(DOWN_SECONDS))
    swarm.check_healthy(swarm.phase("recovered", RECOVERED_SECONDS))
