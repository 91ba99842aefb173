"""An empty S3 bucket with Object Lock, which refuses an upload without a matching checksum. Prints each stored key."""

import base64
import hashlib
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Bucket(BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response(status)
        self.send_header("ETag", '"1"')
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.answer(*((200, b"<ListBucketResult/>") if "list-type" in self.path else (404, b"")))

    def do_PUT(self):
        digest = hashlib.sha256(self.rfile.read(int(self.headers["Content-Length"]))).digest()
        if self.headers["x-amz-checksum-sha256"] != base64.b64encode(digest).decode():
            return self.answer(400, b"<Error><Code>InvalidRequest</Code></Error>")
        print(self.path, flush=True)
        return self.answer(200, b"")


HTTPServer(("127.0.0.1", int(sys.argv[1])), Bucket).serve_forever()
