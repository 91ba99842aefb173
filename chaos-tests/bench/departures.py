"""How long a follower lists a process that has ended: on Unum at its defaults, and on etcd at its shortest lease."""

import base64
import json
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException
from pathlib import Path
from statistics import median

from member import etcd_key
from systems import HTTP, Etcd, Unum, wait_until

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "client/python/src"))

from unum_client import Client

EVENTS = ("stop", "crash", "restart")
WAIT_SECONDS_MAX = 60
# The pause before an event varies, so that the event is not in step with the member's pushes or keepalives.
PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 1, 3
STOP_SECONDS_MAX = 0.1
# The share of etcd's time for a crash that a crash or a restart may take.
ETCD_SHARE_MAX = 0.5

# Returns the addresses that a follower has.
Listing = Callable[[], Collection[str]]
# The seconds of each round, by event.
Times = dict[str, list[float]]


def python_member(system: Unum | Etcd) -> list[str]:
    """It keeps its bytecode in the system's directory, so that it restarts as quickly as an installed program."""
    python = ["env", "-u", "PYTHONDONTWRITEBYTECODE", sys.executable, "-X", f"pycache_prefix={system.directory}/pyc"]
    program = [*python, str(Path(__file__).with_name("member.py"))]
    if isinstance(system, Etcd):
        return [*program, "etcd", system.addresses(0)[1]]
    return [*program, "unum", ",".join(system.addresses(1))]


@contextmanager
def following_unum(cluster: Unum) -> Iterator[Listing]:
    client = Client(cluster.addresses(1))
    # Creates the table.
    client.push("seed/first", "members", [{"address": "first"}])
    with client.follow("SELECT address FROM cluster_members WHERE status = 'up'") as members:

        def listed() -> Collection[str]:
            result = members.wait_for_result(WAIT_SECONDS_MAX) or sys.exit(f"cannot follow: {members.error}")
            return {row["address"] for row in result.rows}

        yield listed


def follow_etcd(etcd: Etcd) -> Listing:
    """Watches all keys until etcd stops."""
    request = {"create_request": {"key": etcd_key("\0"), "range_end": etcd_key("\0")}}
    watch = HTTP.open(f"http://{etcd.addresses(0)[0]}/v3/watch", json.dumps(request).encode())
    addresses: set[str] = set()

    def apply_events() -> None:
        with watch, suppress(OSError, HTTPException):
            for line in watch:
                for event in json.loads(line).get("result", {}).get("events", []):
                    address = base64.b64decode(event["kv"]["key"]).decode()
                    if event.get("type") == "DELETE":
                        addresses.discard(address)
                    else:
                        addresses.add(address)

    threading.Thread(target=apply_events, daemon=True).start()
    return lambda: addresses


def measure_event(command: Sequence[str], listed: Listing, event: str, name: str) -> float:
    """The seconds until a stopped or killed member is gone. After a restart, its successor must be listed too."""
    with ExitStack() as stack:

        def start(address: str) -> subprocess.Popen[bytes]:
            process = stack.enter_context(subprocess.Popen([*command, name, address]))
            stack.callback(process.kill)
            return process

        member = start(name)
        wait_until(lambda: name in listed(), f"the start of {name}")
        time.sleep(random.uniform(PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX))

        began = time.monotonic()
        member.send_signal(signal.SIGTERM if event == "stop" else signal.SIGKILL)
        if event == "restart":
            start(f"{name}_new")
            wait_until(lambda: f"{name}_new" in listed(), f"the successor of {name}")
        wait_until(lambda: name not in listed(), f"the end of {name}")
        return time.monotonic() - began


def measure(command: Sequence[str], listed: Listing, rounds: int) -> Times:
    """`command` runs a member, and takes the further arguments ID ADDRESS."""
    return {
        event: [measure_event(command, listed, event, f"{event}_{number}") for number in range(rounds)]
        for event in EVENTS
    }


def show(systems: Mapping[str, Times]) -> None:
    print("\n| Members |", " | ".join(f"{event.capitalize()} p50 ms | Max ms" for event in EVENTS), "|")
    print("|---|" + "--:|--:|" * len(EVENTS))
    for name, times in systems.items():
        cells = [f"{1000 * figure(times[event]):,.0f}" for event in EVENTS for figure in (median, max)]
        print(f"| {name} |", " | ".join(cells), "|")


def judge(systems: Mapping[str, Times]) -> Iterator[str]:
    """Yields the medians that miss their targets. Only that of a stop needs no etcd."""
    limits = {"stop": STOP_SECONDS_MAX}
    if "etcd" in systems:
        limits |= dict.fromkeys(("crash", "restart"), ETCD_SHARE_MAX * median(systems["etcd"]["crash"]))

    for name, times in systems.items():
        for event, limit_s in limits.items():
            if name != "etcd" and (seconds := median(times[event])) > limit_s:
                yield f"{name}: a {event} was seen after {seconds:.3f} s; the limit is {limit_s:.3f} s"
