"""Guarded rollouts on supervised programs. The tests lower the history interval, so they need their own cluster.

`UNUM_TEST_ROLLOUTS` is the number of crashing rollouts, and of harmless ones. By default each case runs once.
Run pytest with `-rP` to see the verdicts.
"""

import itertools
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

import pytest
from support import python, select, statuses, until

from unum_client import Client, DatabaseError

ROLLOUTS = int(os.environ.get("UNUM_TEST_ROLLOUTS", "0"))
CONCURRENT_SERVICES_MAX = 7
HISTORY_INTERVAL_S = 2
BAKE_S = 12
VERDICT_TIMEOUT_S = 180
RESTART_PAUSE_S = 0.5
# The time between the replacements of two nodes in a rolling deploy.
DEPLOY_STEP_S = 3
IDS = ["a", "b", "c", "d"]
# A busy test machine would otherwise hold up or stop the rollouts.
HOST_RULES = ["cpu_high"]

PROGRAM = """
import os, select, sys, time
from unum_client import Node, Setting

def health():
    if mode.get() == "raise":
        raise RuntimeError("the provider is broken")
    return [dict(failures=0) if mode.get() == "rename" else dict(errors=0)]

mode = Setting("good", on_change=lambda value: value == "crash_in_callback" and os._exit(1))
node = Node(id=sys.argv[1], interval=1, stop_timeout=10, **OPTIONS)
node.table(OPTIONS["node_type"], health).setting("mode", mode).start()
while not select.select([sys.stdin], [], [], 0.1)[0]:
    if mode.get() in ("crash", "exit"):
        end = os._exit if mode.get() == "crash" else sys.exit
        time.sleep(2)
        end(1)
"""


class Supervisor:
    """Restarts a program under the same ID whenever it ends, as systemd and Kubernetes do."""

    def __init__(self, program, node_id):
        self.restarts = 0
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, args=[program, node_id])
        self._thread.start()

    def stop(self):
        self._stopping.set()
        self._thread.join()

    def _run(self, program, node_id):
        while True:
            with python("-c", program, node_id) as process:
                while process.poll() is None:
                    if self._stopping.wait(0.1):
                        process.communicate(timeout=30)
            if self._stopping.wait(RESTART_PAUSE_S):
                return
            self.restarts += 1


class Service:
    """A node type. Its table and its rule have the same name."""

    def __init__(self, client, options, stack):
        self.name = options["node_type"]
        self.supervisors = {}
        self._client = client
        self._program = f"OPTIONS = {options}\n{PROGRAM}"
        self._id_suffix = "-0" if options.get("workers") else ""
        self._stack = stack
        self._change_id = None

    def start(self, node_id):
        self.supervisors[node_id] = Supervisor(self._program, node_id)
        self._stack.callback(self.supervisors[node_id].stop)
        until(lambda: statuses(self._client, self.name).get(node_id + self._id_suffix) == "up", pause_s=0.5)

    def roll_out(self, mode):
        clauses = f"ROLLOUT 1, 50%, 100% BAKE {BAKE_S}s GUARD {self.name}"
        self._change_id = self._client.query(f"SET CONFIG {self.name} mode = '{mode}' {clauses}")[0]["change_id"]
        self._stack.callback(self._cancel)
        self._stack.callback(lambda: print(self.name, mode, self.rollout()))

    def rollout(self):
        sql = "SELECT state, stage, reason FROM inspection.rollouts WHERE change_id = ?"
        return self._client.query(sql, [self._change_id])[0]

    def wait_for(self, condition):
        return until(lambda: condition(rollout := self.rollout()) and rollout, VERDICT_TIMEOUT_S, pause_s=1)

    def _cancel(self):
        """Only 20 rollouts can be in progress."""
        # It fails if the rollout has ended.
        with suppress(DatabaseError):
            self._client.query(f"CANCEL CHANGE {self._change_id}")


@pytest.fixture(scope="module", autouse=True)
def prepare_cluster(endpoint, certs):
    client = Client(endpoint, certs=certs)
    for name in HOST_RULES:
        client.query(f"ALTER RULE {name} DISABLE")
    client.query(f"ALTER HISTORY INTERVAL {HISTORY_INTERVAL_S} SECOND")


@contextmanager
def rule(client, name, condition):
    query = f"SELECT node_type, node_id, NULL AS item, 1 AS value, 0 AS reference FROM cluster_{name} WHERE {condition}"
    client.query(f"CREATE RULE {name} SEVERITY WARNING AS {query}")
    try:
        yield
    finally:
        client.query(f"DROP RULE {name}")


def wait_for_evaluations(client, name, count):
    samples = set()

    def has_enough():
        sql = "SELECT last_sample_id FROM inspection.rules WHERE name = ? AND last_sample_id IS NOT NULL"
        samples.update(select(client, sql, name))
        return len(samples) > count

    until(has_enough, VERDICT_TIMEOUT_S, pause_s=1)


@pytest.fixture
def run_cases(client, name, endpoint, certs):
    """Runs each pair of a check and node options on a service of its own. They mostly wait, so they run together."""

    def run_one(node_type, check, options):
        with ExitStack() as stack:
            service = Service(client, {"endpoints": endpoint, "certs": certs, "node_type": node_type, **options}, stack)
            for node_id in IDS:
                service.start(node_id)
            stack.enter_context(rule(client, node_type, "errors > 0"))
            wait_for_evaluations(client, node_type, 3)
            check(service)

    def run(cases, count=0):
        cases = itertools.islice(itertools.cycle(cases), count or len(cases))
        with ThreadPoolExecutor(CONCURRENT_SERVICES_MAX) as pool:
            runs = [pool.submit(run_one, f"{name}_{number}", *case) for number, case in enumerate(cases)]
        if errors := [one.exception() for one in runs if one.exception()]:
            raise ExceptionGroup(f"{len(errors)} of {len(runs)} rollouts failed", errors)

    return run


def test_crashing_value_never_passes_its_canary(run_cases):
    def check(mode, verdicts, service):
        service.roll_out(mode)
        rollout = service.wait_for(lambda rollout: rollout["state"] in verdicts or rollout["stage"] > 1)
        assert rollout["stage"] == 1
        assert sum(supervisor.restarts > 0 for supervisor in service.supervisors.values()) == 1

    cases = [
        ("crash", {}, ["rolled back"]),
        ("crash", {"remove_on_stop": True}, ["rolled back"]),
        ("crash", {"workers": True}, ["rolled back"]),
        ("exit", {}, ["rolled back"]),
        ("exit", {"remove_on_stop": True}, ["rolled back"]),
        ("crash_in_callback", {}, ["rolled back"]),
        # A worker has its predecessor's instance ID, so only a push would show its restart.
        ("crash_in_callback", {"workers": True}, ["rolled back", "paused"]),
    ]
    run_cases([(partial(check, mode, verdicts), options) for mode, options, verdicts in cases], ROLLOUTS)


@pytest.mark.parametrize("mode", ["raise", "rename"])
def test_value_that_takes_away_the_guards_evidence_pauses_the_rollout(client, run_cases, mode):
    def check(service):
        service.roll_out(mode)
        service.wait_for(lambda rollout: rollout["state"] not in ("applying", "baking") or rollout["stage"] > 1)
        wait_for_evaluations(client, service.name, BAKE_S // HISTORY_INTERVAL_S)
        rollout = service.rollout()
        assert (rollout["state"], rollout["stage"]) == ("paused", 1)
        assert f"rule {service.name}" in rollout["reason"]

    run_cases([(check, {})])


def test_rolling_deploy_does_not_roll_back_a_harmless_value(client, run_cases):
    def deploy(service, order, suffix=""):
        service.roll_out("harmless")
        service.wait_for(lambda rollout: rollout["state"] == "baking")
        for node_id in order:
            service.supervisors[node_id].stop()
            service.start(node_id + suffix)
            time.sleep(DEPLOY_STEP_S)

    def check_same_ids(order, service):
        deploy(service, order)
        rollout = service.wait_for(lambda rollout: rollout["state"] in ("completed", "rolling back", "rolled back"))
        assert rollout["state"] == "completed"

    def check_new_ids(service):
        deploy(service, IDS, suffix="2")
        wait_for_evaluations(client, service.name, 2 * BAKE_S // HISTORY_INTERVAL_S)
        rollout = service.wait_for(lambda rollout: rollout["state"] not in ("applying", "baking"))
        assert rollout["state"] in ("paused", "untested")

    cases = [
        (partial(check_same_ids, IDS), {}),
        (partial(check_same_ids, IDS), {"remove_on_stop": True}),
        (partial(check_same_ids, IDS[::-1]), {}),
        (check_new_ids, {"remove_on_stop": True}),
    ]
    run_cases(cases, ROLLOUTS)


def test_renamed_column_leaves_the_finding_open(client, name, run_program):
    def start(column):
        return run_program(f"new_node().table({name!r}, lambda: [dict({column}=2000)]).start(wait=30)")

    def states():
        return select(client, "SELECT state FROM inspection.findings WHERE `rule` = ?", name)

    old = start("depth")
    with rule(client, name, "depth > 1000"):
        until(lambda: states() == [("firing",)])
        old.stop()
        start("backlog")
        wait_for_evaluations(client, name, 4)
        assert states() in ([("firing",)], [("unknown",)])
        [(status, message)] = select(client, "SELECT status, message FROM inspection.rules WHERE name = ?", name)
        assert status != "ok" and "depth" in message
