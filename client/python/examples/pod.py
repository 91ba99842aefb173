"""The quick start as a Kubernetes pod, whose name is never used again. deploy/kubernetes/example.yaml runs it."""

import os
import signal
import sys
import time
from dataclasses import dataclass

from unum_client import Node, Setting


@dataclass
class Queue:
    name: str
    depth: int


queues = [Queue("mail", 3)]

level = Setting("info", choices=["debug", "info", "warn"])
node = Node(
    os.environ["UNUM_ENDPOINTS"],
    "web",
    os.environ["POD_NAME"],
    certs=os.environ["UNUM_CERTS"],
    # The pod removes its node when it stops. If it cannot, the label lets the cluster do so.
    remove_on_stop=True,
    labels={"unum.ephemeral": "true"},
)
node.table("queues", lambda: queues, row=Queue)
node.setting("log.level", level)

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with node:
    node.withdraw_on_sigterm()
    while True:
        print(f"log.level is {level.get()}; {node.status()}", flush=True)
        time.sleep(5)
