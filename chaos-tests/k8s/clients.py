"""Runs on the node: a Python and a Rust client append and read through the Service until the file `stop` exists.

Any failed call ends the program with an error. It prints the number of appends of each client.
"""

import itertools
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from unum_client import Client

READ = "SELECT SLEEP(0.2)"
client = Client("unum:7401", certs="root")


def python(number: int) -> None:
    client.push("app/python", "appends", [{"n": number}], append=True, keep="quota")
    client.query(READ)


def rust(number: int) -> None:
    push = ["unum", "push", "--node-type=app", "--id=rust", "--table=appends", "--append", "--keep=quota"]
    push += ["--format=csv", "--file=-"]
    subprocess.run(push, input=f"n\n{number}\n", text=True, stdout=subprocess.DEVNULL, check=True)
    # This connection outlasts the five seconds for which a stopping pod keeps serving.
    subprocess.run(["unum", "sql", *["-e", READ] * 35], stdout=subprocess.DEVNULL, check=True)


def repeat(calls: Callable[[int], None]) -> int:
    for number in itertools.count():
        if Path("stop").exists():
            break
        calls(number)
    return number


with ThreadPoolExecutor() as pool:
    print(*pool.map(repeat, [python, rust]))
