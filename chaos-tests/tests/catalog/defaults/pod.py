"""Behaves like unum-test-pod, on the HTTP port that follows the given one."""

import os
import sys
import time

from unum_client import Node, Setting

grpc, node_type, node_id, *certs = sys.argv[1:]
host, port = grpc.split(":")
endpoints = f"{host}:{int(port) + 1}"
pay, api_key = Setting(True), Setting("", secret=True)
node = Node(endpoints, node_type, node_id, interval=0.5, certs=certs[0] if certs else None, remove_on_stop=True)
node.setting("pay", pay).setting("api_key", api_key).start()
printed = None
while True:
    line = f"{node.wait_for_settings(timeout=0).name.lower()} {str(pay.get()).lower()} {api_key.get()}"
    if line != printed:
        print(printed := line, flush=True)
    if "ONCE" in os.environ:
        break
    time.sleep(0.02)
node.stop()
