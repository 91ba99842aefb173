"""Runs one case: its servers, loads and steps."""

import os
import signal
import threading
import time
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from .bystanders import Bystanders
from .case import Case, CaseError, Step, Work
from .clients import Clients, Timeline, fill
from .replica import Replica
from .servers import Server
from .sessions import DATABASE_ERRORS, Session
from .truth import Experience, Truth
from .volume import Volume


@dataclass(frozen=True)
class Pace:
    sample_s: int
    poll_s: int
    reference_s: int
    longest_s: int
    # Multiplies the times in the case files.
    stretch: float

    def duration_s(self, case: Case) -> float:
        return min(case.lasts * self.stretch, self.longest_s)


class Stage:
    def __init__(self, case: Case, pace: Pace, servers: dict[str, Server], volumes: dict[str, Volume]) -> None:
        self.case, self.servers, self.timeline = case, servers, Timeline()
        self._pace, self._volumes = pace, volumes
        self._routes = dict(servers)
        self._sessions: dict[str, Session] = {}
        self._notes: list[str] = []
        self._bystanders = Bystanders(case, servers["db"], self.timeline, pace.stretch)
        self._clients = {
            load.name: Clients(load, self.timeline, partial(self._connect, load, "app")) for load in case.loads
        }

    def start_servers(self, templates: dict[str, Path]) -> None:
        for server in self.servers.values():
            template = templates[server.node.engine]
            if server.node.follows:
                server.follow(self.servers[server.node.follows], template)
            else:
                server.start_from(template)
                for sql in self.case.setup:
                    server.setup(sql)
        self._bystanders.create_tables()
        self.servers["db"].admin(*self.case.ready)

    def begin(self, cleanup: ExitStack) -> None:
        self._bystanders.open_transaction()
        for clients in self._clients.values():
            clients.start()
        for actor in {step.actor for step in self.case.steps}:
            steps = [step for step in self.case.steps if step.actor == actor]
            thread = threading.Thread(target=self._act, args=[steps], daemon=True)
            thread.start()
            if all(step.do for step in steps):
                # A throttled process or volume must resume before its server is killed.
                cleanup.callback(thread.join)
        cleanup.callback(self.timeline.stopped.set)

    def schedule(self, onset: float, replica: Replica) -> None:
        self.timeline.onset = onset
        self._bystanders.schedule(replica)

    def end(self) -> Truth:
        duration_s = self._pace.duration_s(self.case)
        truth = Truth(
            nodes={role: server.name for role, server in self.servers.items()},
            sessions={actor: session.id for actor, session in self._sessions.items()},
            onset=self.timeline.onset,
            end=self.timeline.onset + duration_s,
            before=self._experience(-self._pace.reference_s, 0),
            during=self._experience(0, duration_s),
            late=self._experience(duration_s / 2, duration_s),
            bystanders=self._bystanders.outcome(),
            notes=self._notes,
            load_average=os.getloadavg()[0],
        )
        try:
            if proof := self.case.proof:
                rows = self.servers[proof.node].admin(proof.sql)
                truth["proof"] = float(rows[0][proof.column] or 0) if rows else 0
            for work in self.case.finish:
                self.servers[work.node].admin(*work.statements)
        except DATABASE_ERRORS as error:
            self._notes.append(f"at the end: {error}")
        self.timeline.stopped.set()
        self.servers["db"].stop_neighbor()
        return truth

    def _experience(self, from_s: float, to_s: float) -> dict[str, Experience]:
        return {name: clients.experience(from_s, to_s) for name, clients in self._clients.items()}

    def _connect(self, work: Work, default_user: str) -> Session:
        server, user = self._routes[work.node], work.user or default_user
        return server.connect(server.ADMIN if user == "admin" else user, work.app or ("web" if user == "app" else user))

    def _act(self, steps: list[Step]) -> None:
        for step in steps:
            while step.at is not None and self.timeline.since_onset_s() < step.at * self._pace.stretch:
                if self.timeline.stopped.wait(0.1):
                    return
            try:
                if step.do:
                    self._inject(step)
                else:
                    self._run_statements(step)
            except DATABASE_ERRORS as error:
                # Some incidents end their own sessions, so `harm` and `proof` decide whether the case was staged.
                if not self.timeline.stopped.is_set():
                    self._notes.append(f"{step.actor} at {self.timeline.since_onset_s():.0f} s: {error}")

    def _run_statements(self, step: Step) -> None:
        if step.actor not in self._sessions:
            self._sessions[step.actor] = self._connect(step, step.actor)
        for _ in range(step.repeat):
            for sql in step.statements:
                self._sessions[step.actor].run(fill(sql))
            if self.timeline.stopped.wait(step.pause):
                return

    def _inject(self, step: Step) -> None:
        server = self.servers[step.node]
        match step.do:
            case "crash":
                server.kill()
            case "move_clients":
                self._routes["db"] = server
            case "kill_backend":
                os.kill(self._sessions[step.session].id, signal.SIGKILL)
            case "throttle_backend":
                self._throttle_backend(server, self._sessions[step.session].id)
            case "throttle_applier":
                [(thread_id,)] = server.admin(
                    "SELECT TID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Slave_SQL'"
                )
                os.setpriority(os.PRIO_PROCESS, thread_id, 19)
            case "neighbor":
                server.start_neighbor()
            case "fill_volume":
                self._volumes[step.node].fill(self.timeline.stopped)
            case "throttle_volume":
                self._volumes[step.node].throttle(self.timeline.stopped)
            case _:
                raise CaseError(f"case {self.case.id} has the unknown action {step.do}")

    def _throttle_backend(self, server: Server, pid: int) -> None:
        """Limits a busy PostgreSQL backend to 5% of a core, so that it does not slow the other cases."""
        while not self.timeline.stopped.wait(0.01):
            os.kill(pid, signal.SIGSTOP)
            time.sleep(0.19)
            os.kill(pid, signal.SIGCONT)
        server.admin(f"SELECT pg_cancel_backend({pid})")
