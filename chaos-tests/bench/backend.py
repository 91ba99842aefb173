"""An HTTP server for the benchmark of routing. With Unum's HTTP endpoints, it announces itself through the SDK.

usage: backend.py PORT [ENDPOINTS]
"""

import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "client/python/src"))

from unum_client import Node


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(port.encode())

    def log_message(self, *_: object) -> None:
        pass


if __name__ == "__main__":
    port, *endpoints = sys.argv[1:]
    server = ThreadingHTTPServer(("127.0.0.1", int(port)), Handler)
    if endpoints:
        check = {"address": f"127.0.0.1:{port}", "is_passing": True}
        node = Node(endpoints[0], "api", port).table("checks", lambda: [check]).start()
    server.serve_forever()
