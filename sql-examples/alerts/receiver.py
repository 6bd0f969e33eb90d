"""Receives the webhook of alerts.sql on the port that its argument names, and prints each alert.

It checks signatures with the key in WEBHOOK_SECRET, and drops repeats by their id.
"""

import base64
import hmac
import json
import os
import sqlite3
import sys
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer

KEY = base64.b64decode(os.environ["WEBHOOK_SECRET"].removeprefix("whsec_"))
TOLERANCE_SECONDS = 300
DATABASE = sqlite3.connect("alerts.db")


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        message_id = self.headers.get("webhook-id", "")
        if self.is_authentic(message_id, body):
            # One transaction stores the id and the effect, so a repeat has no effect.
            with DATABASE:
                insert = "INSERT OR IGNORE INTO alerts VALUES (?, ?)"
                is_new = DATABASE.execute(insert, [message_id, body]).rowcount
            change = json.loads(body)
            card = (change["after"] or change["before"])["card"]
            print(change["op"] if is_new else "repeated", card, flush=True)
            self.send_response(HTTPStatus.NO_CONTENT)
        else:
            self.send_response(HTTPStatus.UNAUTHORIZED)
        self.end_headers()

    def is_authentic(self, message_id: str, body: bytes) -> bool:
        sent = self.headers.get("webhook-timestamp", "")
        digest = hmac.digest(KEY, f"{message_id}.{sent}.".encode() + body, "sha256")
        expected = b"v1," + base64.b64encode(digest)
        signatures = self.headers.get("webhook-signature", "").encode().split()
        is_signed = any(hmac.compare_digest(expected, it) for it in signatures)
        return is_signed and abs(time.time() - int(sent)) <= TOLERANCE_SECONDS

    def log_message(self, *_: object) -> None:
        """Prints nothing for a request."""


if __name__ == "__main__":
    DATABASE.execute("CREATE TABLE IF NOT EXISTS alerts (id TEXT PRIMARY KEY, body BLOB)")
    HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
