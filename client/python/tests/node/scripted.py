"""Replicas whose requests the test answers one by one."""

import json
import queue
import select
import socketserver
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler

from support import WAIT_TIMEOUT_S, free_port


class Call(BaseHTTPRequestHandler):
    """A request that the test answers. `closed` is set when the client has closed it."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    is_streaming = False
    cluster = "1"

    def do_POST(self):
        self.body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.closed = threading.Event()
        if self.path in self.server.automatic:
            self.server.answered.append(self)
            self.server.automatic[self.path](self)
        else:
            self.server.calls.put(self)
        select.select([self.request], [], [])
        self.close_connection = True
        self.closed.set()

    def start(self, status, headers):
        self.send_response_only(status)
        for name, value in {"Unum-Cluster": self.cluster, **headers}.items():
            self.send_header(name, value)
        self.end_headers()

    def reply(self, document, status=200, kind="application/json"):
        body = json.dumps(document).encode()
        self.start(status, {"Content-Type": kind, "Content-Length": len(body), "Connection": "close"})
        with suppress(OSError):
            self.request.sendall(body)

    def refuse(self, status):
        self.reply({"status": status, "detail": "refused"}, status, "application/problem+json")

    def write(self, data):
        if not self.is_streaming:
            self.start(200, {"Transfer-Encoding": "chunked"})
            self.is_streaming = True
        self.request.sendall(b"%x\r\n%b\r\n" % (len(data), data))
        return self

    def event(self, name, revision, row_count, changes=(), **fields):
        data = {"revision": revision, "row_count": row_count, "age_ms": 0, "nodes_up": 1, "nodes_total": 2}
        data["changes"] = [{"diff": diff, "index": index, "row": {"n": n}} for diff, index, n in changes]
        data |= {"warnings": [], **fields}
        return self.write(f"event: {name}\ndata: {json.dumps(data)}\nid: at-{revision}\n\n".encode())

    def snapshot(self, revision, values, **fields):
        changes = [(1, index, n) for index, n in enumerate(values)]
        columns = [{"name": "n", "type": "BIGINT"}]
        return self.event("snapshot", revision, len(values), changes, columns=columns, **fields)

    def end(self):
        self.write(b"")


class Replicas:
    """`automatic` has the functions that answer some paths. Their calls go to `answered` instead of `next`."""

    def __init__(self, stack):
        self.calls = queue.Queue()
        self.automatic = {}
        self.answered = []
        self.servers = []
        self.endpoints = []
        for _ in range(2):
            server = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), Call))
            server.daemon_threads = True
            server.calls = self.calls
            server.automatic = self.automatic
            server.answered = self.answered
            self.servers.append(server)
            threading.Thread(target=server.serve_forever, args=[0.01]).start()
            stack.callback(server.shutdown)
            self.endpoints.append(f"127.0.0.1:{server.server_address[1]}")

    def next(self, cluster="1"):
        call = self.calls.get(timeout=WAIT_TIMEOUT_S)
        call.cluster = cluster
        return call
