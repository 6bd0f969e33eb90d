"""Azurite, Microsoft's emulator of Azure Blob Storage, on loopback, and a small client for it."""

import base64
import hmac
import os
import re
import shutil
import subprocess
import uuid
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import quote, urlencode

from host import CACHE, TIMEOUT_SECONDS, conda_program, free_ports, locked, wait_until

VERSION = "3.38.0"
ACCOUNT = "test"
KEY = base64.b64encode(b"not-a-real-secret").decode()


def sas(permissions: str = "rwdlac", expiry: str = "2100-01-01T00:00:00Z") -> str:
    """Returns a shared access signature for the account."""
    version = "2019-12-12"
    text = "\n".join([ACCOUNT, permissions, "b", "sco", "", expiry, "", "", version, ""])
    signature = base64.b64encode(hmac.digest(base64.b64decode(KEY), text.encode(), "sha256"))
    fields = {"sv": version, "ss": "b", "srt": "sco", "sp": permissions, "se": expiry}
    return urlencode({**fields, "sig": signature.decode()})


def installed() -> tuple[Path, dict[str, str]]:
    """Returns the server's program, which npm installs the first time, and its environment."""
    npm = Path(shutil.which("npm") or conda_program("npm", "nodejs-26", ["nodejs=26"]))
    environment = {**os.environ, "PATH": f"{npm.parent}{os.pathsep}{os.environ['PATH']}"}
    prefix = CACHE / f"azurite-{VERSION}"
    program = prefix / "node_modules/.bin/azurite-blob"
    with locked(prefix):
        if not program.exists():
            flags = ["--ignore-scripts", "--no-audit", "--no-fund", f"--prefix={prefix}"]
            command = [str(npm), "install", *flags, f"azurite@{VERSION}"]
            subprocess.run(command, env=environment, check=True)
    return program, environment


class Azurite:
    """A server with one account, which keeps its blobs in memory."""

    def __init__(self, directory: Path) -> None:
        program, environment = installed()
        (port,) = free_ports(1)
        self.address = f"127.0.0.1:{port}"
        flags = ["--blobHost", "127.0.0.1", "--blobPort", str(port), "--inMemoryPersistence"]
        with (directory / "log").open("wb") as log:
            self.process = subprocess.Popen(
                [program, *flags, "--disableTelemetry"],
                cwd=directory,
                env=environment | {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"},
                stdout=log,
                stderr=log,
            )
        try:
            wait_until("Azurite creates a container", self._is_ready)
        except BaseException:
            self.close()
            raise

    def _is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise ChildProcessError("Azurite has exited")
        with suppress(ConnectionError):
            return bool(self.container())
        return False

    def request(
        self, method: str, path: str, body: bytes = b"", query: str = "", public: bool = False
    ) -> bytes:
        headers = {"x-ms-blob-type": "BlockBlob"}
        if public:
            headers["x-ms-blob-public-access"] = "container"
        with closing(HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, f"/{ACCOUNT}/{quote(path)}?{sas()}&{query}", body, headers)
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {content!r}")
        return content

    def container(self, public: bool = False) -> str:
        """Creates a container and returns its name."""
        name = f"c{uuid.uuid4().hex[:12]}"
        self.request("PUT", name, query="restype=container", public=public)
        return name

    def names(self, container: str) -> list[str]:
        listing = self.request("GET", container, query="restype=container&comp=list").decode()
        return re.findall("<Name>(.*?)</Name>", listing)

    def close(self) -> None:
        with self.process as process:
            process.kill()
