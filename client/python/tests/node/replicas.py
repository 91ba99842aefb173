"""Starts, kills and freezes the replicas that the harness has bootstrapped."""

import os
import signal
import subprocess
from contextlib import suppress

from support import select, until

from unum_client import Client, OperationalError


class Replicas:
    def __init__(self, described):
        self.described = {replica["id"]: replica for replica in described}
        self.endpoints = ",".join(replica["http"] for replica in described)
        self.processes = {}

    def start(self):
        """Starts or continues each replica, and waits until it answers."""
        for number, replica in self.described.items():
            if number not in self.processes:
                self.processes[number] = subprocess.Popen(replica["command"], stdin=subprocess.DEVNULL)
            self.processes[number].send_signal(signal.SIGCONT)
        for replica in self.described.values():
            until(lambda replica=replica: answers(replica["http"]))

    def kill(self, *numbers):
        for number in numbers or list(self.processes):
            process = self.processes.pop(number)
            process.kill()
            process.wait()

    def freeze(self, *numbers):
        for number in numbers or self.processes:
            self.processes[number].send_signal(signal.SIGSTOP)
            os.waitpid(self.processes[number].pid, os.WUNTRACED)

    def leader_first(self):
        """Returns the leader's ID, and the endpoints starting with its own."""
        [(leader,)] = until(lambda: select(Client(self.endpoints), "SELECT id FROM replicas WHERE role = 'leader'"))
        order = sorted(self.described, key=lambda number: number != leader)
        return leader, ",".join(self.described[number]["http"] for number in order)


def answers(endpoint):
    with suppress(OperationalError):
        return Client(endpoint, timeout=2, retry_for=0).query("SELECT 1")
