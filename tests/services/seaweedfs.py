"""One SeaweedFS server on loopback, a small S3 client for it, and a proxy that injects faults."""

import hashlib
import hmac
import json
import os
import re
import shutil
import socket
import subprocess
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote, unquote

from host import TIMEOUT_SECONDS, conda_program, free_ports, wait_until

VERSION = "4.18"
ACCESS_KEY, SECRET_KEY = "writer", "not-a-real-secret"
READER_KEY = "reader"
KEYS = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
PORT_FLAGS = [
    *(
        f"-{part}.port{kind}"
        for part in ("s3", "master", "volume", "filer")
        for kind in ("", ".grpc")
    ),
    "-s3.port.iceberg",
]


def weed() -> str:
    """Returns the server's program. The first time, micromamba installs it from conda-forge."""
    packages = [f"seaweedfs={VERSION}"]
    return shutil.which("weed") or conda_program("weed", f"seaweedfs-{VERSION}", packages)


def isolated(environment: dict[str, str], endpoint: str) -> dict[str, str]:
    """Returns an environment without keys or proxies, in which S3 is at `endpoint`."""
    kept = {
        name: value
        for name, value in environment.items()
        if not name.startswith("AWS_") and not name.lower().endswith("_proxy")
    }
    return {**kept, "AWS_ENDPOINT_URL": endpoint}


class SeaweedFs:
    """A server with two users, who have the same secret key. One may only read."""

    def __init__(self, directory: Path) -> None:
        ports = free_ports(len(PORT_FLAGS))
        self.address = f"127.0.0.1:{ports[0]}"
        self.endpoint = f"http://{self.address}"
        users = {ACCESS_KEY: ["Admin", "Read", "List", "Write"], READER_KEY: ["Read", "List"]}
        identities = [
            {
                "name": it,
                "credentials": [{"accessKey": it, "secretKey": SECRET_KEY}],
                "actions": may,
            }
            for it, may in users.items()
        ]
        (directory / "users.json").write_text(json.dumps({"identities": identities}))
        flags = [f"{flag}={port}" for flag, port in zip(PORT_FLAGS, ports, strict=True)]
        flags += ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false"]
        flags += ["-master.volumeSizeLimitMB=64", "-volume.max=500", "-volume.preStopSeconds=0"]
        with (directory / "log").open("wb") as log:
            self.process = subprocess.Popen(
                [weed(), "server", "-dir=.", "-s3", "-s3.config=users.json", *flags],
                cwd=directory,
                env=isolated(dict(os.environ), self.endpoint),
                stdout=log,
                stderr=log,
            )
        try:
            wait_until("SeaweedFS stores an object", self._is_ready)
        except BaseException:
            self.close()
            raise

    def _is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise ChildProcessError("SeaweedFS has exited")
        with suppress(ConnectionError, RuntimeError):
            self.request("PUT", f"{self.bucket()}/ready", b"yes")
            return True
        return False

    def request(self, method: str, path: str, body: bytes = b"", query: str = "") -> bytes:
        """Sends a signed request. `query` must be in canonical form."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        digest = hashlib.sha256(body).hexdigest()
        headers = {"host": self.address, "x-amz-content-sha256": digest, "x-amz-date": now}
        names, scope = ";".join(headers), f"{now[:8]}/us-east-1/s3/aws4_request"
        lines = [f"{name}:{value}" for name, value in headers.items()]
        canonical = "\n".join([method, quote(f"/{path}"), query, *lines, "", names, digest])
        text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
        key = f"AWS4{SECRET_KEY}".encode()
        for part in [*scope.split("/"), text]:
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, SignedHeaders={names}, "
            f"Signature={key.hex()}"
        )
        with closing(HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, f"{quote(f'/{path}')}?{query}", body, headers)
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {content!r}")
        return content

    def bucket(self) -> str:
        """Creates a bucket and returns its name."""
        name = f"b{uuid.uuid4().hex[:12]}"
        self.request("PUT", name)
        return name

    def keys(self, bucket: str) -> list[str]:
        """Returns the first 1,000 keys of a bucket."""
        listing = self.request("GET", bucket, query="list-type=2").decode()
        return re.findall("<Key>(.*?)</Key>", listing)

    def close(self) -> None:
        with self.process as process:
            process.kill()


@dataclass
class Request:
    """A request that has reached the proxy."""

    method: str
    path: str
    headers: dict[str, str]


# Returns "throttle", "drop" (the response), "cut" (its body), "unsupported", "unconditional" (a put
# without its conditions) or None. It may also delay the request.
Fault = Callable[[Request], str | None]


class Proxy(ThreadingHTTPServer):
    """Forwards every request to one server, unless `fault` decides otherwise."""

    request_queue_size = 256

    def __init__(self, server: SeaweedFs) -> None:
        super().__init__(("127.0.0.1", free_ports(1)[0]), Forwarder)
        self.target = server
        self.endpoint = f"http://127.0.0.1:{self.server_port}"
        self.fault: Fault = lambda _: None
        self.requests: list[Request] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.socket.close()


class Forwarder(BaseHTTPRequestHandler):
    """Serves one connection of the proxy."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        # The tests kill clients.
        with suppress(ConnectionError, HTTPException):
            super().handle()

    def forward(self) -> None:
        length = int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionResetError
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = Request(self.command, self.path, headers)
        self.server.requests.append(request)
        fault = self.server.fault(request)
        if fault == "throttle":
            return self.refuse(503, "SlowDown")
        if fault == "unsupported":
            return self.refuse(501, "NotImplemented")
        if fault == "unconditional":
            # The conditions are signed, so the request must be signed again without them.
            self.server.target.request("PUT", unquote(self.path[1:]), body)
            return self.reply(200, {"content-length": "0", "etag": '"1"'}, b"")
        with closing(
            HTTPConnection(self.server.target.address, timeout=TIMEOUT_SECONDS)
        ) as connection:
            connection.request(request.method, request.path, body, request.headers)
            response = connection.getresponse()
            content = response.read()
        if fault != "drop":
            kept = {name.lower(): value for name, value in response.getheaders()}
            kept.pop("transfer-encoding", None)
            kept.setdefault("content-length", str(len(content)))
            self.reply(response.status, kept, content[: len(content) // 2] if fault else content)
        if fault:
            self.close_connection = True
            self.connection.shutdown(socket.SHUT_RDWR)
        return None

    def refuse(self, status: int, code: str) -> None:
        body = f"<Error><Code>{code}</Code></Error>".encode()
        self.reply(status, {"content-length": str(len(body))}, body)

    def reply(self, status: int, headers: dict[str, str], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward
