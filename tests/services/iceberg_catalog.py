"""Apache's REST catalog on SeaweedFS, and its tables as Java and PyIceberg read and change them."""

import hashlib
import itertools
import json
import os
import subprocess
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from datetime import date, datetime, time
from decimal import Decimal
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, Self

from broker import QUICK_START, maven_jars
from host import HERE, TIMEOUT_SECONDS, cached, free_ports, wait_until
from seaweedfs import ACCESS_KEY, SECRET_KEY, SeaweedFs, isolated

VERSION = "1.12.0"
SOURCES = HERE / "iceberg-catalog"
PARSERS: dict[str, Callable[[str], object]] = {
    "FLOAT": float,
    "DOUBLE": float,
    "DECIMAL": Decimal,
    "DATE": date.fromisoformat,
    "TIME": time.fromisoformat,
    "TIMESTAMP": datetime.fromisoformat,
    # Python's own type has no nanoseconds.
    "TIMESTAMP_NANO": str,
    "UUID": uuid.UUID,
    "FIXED": bytes.fromhex,
    "BINARY": bytes.fromhex,
}
Rows = list[tuple[Any, ...]]


class ConflictError(RuntimeError):
    """A commit has lost against another writer."""


def to_json(value: object) -> str:
    if isinstance(value, date | time):
        return value.isoformat()
    return value.hex() if isinstance(value, bytes) else str(value)


def from_json(fields: dict[str, Any]) -> object:
    return PARSERS[fields["$type"]](fields["text"]) if "$type" in fields else fields


def by_id(rows: Iterable[Mapping[str, Any]]) -> Rows:
    return [tuple(row.values()) for row in sorted(rows, key=lambda row: row["id"])]


def iceberg_type(short: Any, ids: Iterator[int]) -> Any:
    """Expands [element], (key, value) and {name: type}. A name that ends in ! is required."""

    def part(name: str, inner: Any) -> dict[str, Any]:
        return {f"{name}-id": next(ids), name: iceberg_type(inner, ids), f"{name}-required": False}

    def field(name: str, inner: Any) -> dict[str, Any]:
        named = {"id": next(ids), "name": name.rstrip("!"), "required": name.endswith("!")}
        return named | {"type": iceberg_type(inner, ids)}

    if isinstance(short, list):
        return {"type": "list"} | part("element", short[0])
    if isinstance(short, tuple):
        return {"type": "map"} | part("key", short[0]) | part("value", short[1])
    if isinstance(short, dict):
        return {"type": "struct", "fields": list(itertools.starmap(field, short.items()))}
    return short


def class_path() -> str:
    """Returns the class path of the server, which is downloaded and compiled the first time."""
    pom = str(SOURCES / "pom.xml")
    jars = maven_jars(f"iceberg-{VERSION}", "-f", pom, "dependency:copy-dependencies")
    sources = sorted(SOURCES.glob("*.java"))

    def compile_sources(directory: Path) -> None:
        javac = ["javac", *(f"-J{flag}" for flag in QUICK_START), "-nowarn", "-proc:none"]
        subprocess.run([*javac, "-cp", f"{jars}/*", "-d", directory, *sources], check=True)

    digest = hashlib.sha256(b"".join(source.read_bytes() for source in sources)).hexdigest()[:12]
    return f"{cached(f'iceberg-{VERSION}-{digest}', compile_sources)}:{jars}/*"


class Catalog:
    """One JVM, which serves the catalog and also acts as another engine."""

    def __init__(self, directory: Path, s3: SeaweedFs) -> None:
        (port,) = free_ports(1)
        self.address = f"127.0.0.1:{port}"
        self.warehouse = f"s3://{s3.bucket()}/wh"
        self.properties = {
            "uri": f"http://{self.address}",
            "s3.endpoint": s3.endpoint,
            "s3.path-style-access": "true",
            "s3.access-key-id": ACCESS_KEY,
            "s3.secret-access-key": SECRET_KEY,
            "client.region": "us-east-1",
        }
        settings = self.properties | {
            "uri": "jdbc:sqlite:catalog.db?synchronous=OFF",
            "clients": "1",
            "jdbc.schema-version": "V1",
            "warehouse": self.warehouse,
            "io-impl": "org.apache.iceberg.aws.s3.S3FileIO",
        }
        java = ["java", "-Xmx1g", *QUICK_START, "-cp", class_path(), "CatalogServer", str(port)]
        with (directory / "log").open("wb") as log:
            self.process = subprocess.Popen(
                [*java, *map("=".join, settings.items())],
                cwd=directory,
                env=isolated(dict(os.environ), s3.endpoint) | {"AWS_EC2_METADATA_DISABLED": "true"},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
            )
        wait_until("the catalog answers", self._is_ready)

    def _is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise ChildProcessError("the catalog has exited")
        with suppress(ConnectionError):
            return bool(self.request("/v1/config"))
        return False

    def request(self, path: str, body: object = None) -> Any:
        """Sends a GET, or a POST if there is a body."""
        text = json.dumps(body, default=to_json) if body else None
        with closing(HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request("POST" if text else "GET", path, text)
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            kinds = {404: LookupError, 409: ConflictError, 410: FileNotFoundError}
            kind = kinds.get(response.status, RuntimeError)
            raise kind(f"{path}: {response.status} {content.decode(errors='replace')}")
        return json.loads(content, object_hook=from_json)

    def pyiceberg(self) -> Any:
        # The import takes a second, which other tests should not pay.
        from pyiceberg.catalog.rest import RestCatalog

        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        return RestCatalog("test", **self.properties, **{"s3.resolve-region": "false"})

    def close(self) -> None:
        with self.process as process:
            process.kill()


class Table:
    """A table with a column `id`. It need not exist yet, and by default has its own namespace."""

    def __init__(self, catalog: Catalog, name: str = "orders", namespace: str = "") -> None:
        self.catalog, self.name = catalog, name
        self.namespace = namespace or f"n{uuid.uuid4().hex[:12]}"
        self.path = f"/v1/namespaces/{self.namespace}/tables/{name}"

    def __str__(self) -> str:
        return f"{self.namespace}.{self.name}"

    def options(self, more: Mapping[str, object] | None = None) -> str:
        """Returns the WITH clause for Rainstorm. A value of None removes an option."""
        names = {"catalog-database": self.namespace, "catalog-table": self.name}
        options = {"connector": "iceberg", **self.catalog.properties, **names, **(more or {})}
        pairs = (f"'{key}' = '{value}'" for key, value in options.items() if value is not None)
        return f"WITH ({', '.join(pairs)})"

    def create(self, columns: Mapping[str, Any], version: int = 2, **transforms: str) -> Self:
        """Lets Java create the table. `transforms` partitions it, as in `id="bucket[4]"`."""
        with suppress(ConflictError):
            self.catalog.request("/v1/namespaces", {"namespace": [self.namespace]})
        schema = iceberg_type(columns, itertools.count(1))
        ids = {field["name"]: field["id"] for field in schema["fields"]}
        fields = [
            {"source-id": ids[column], "name": f"{column}_part", "transform": transform}
            for column, transform in transforms.items()
        ]
        definition = {
            "name": self.name,
            "schema": schema,
            "partition-spec": {"spec-id": 0, "fields": fields},
            "properties": {"format-version": str(version)},
        }
        self.catalog.request(self.path.rpartition("/")[0], definition)
        return self

    def metadata(self) -> Any:
        return self.catalog.request(self.path)["metadata"]

    def snapshots(self) -> list[Any]:
        """Returns the snapshots from old to new, and none if the table is missing."""
        with suppress(LookupError):
            return sorted(self.metadata()["snapshots"], key=lambda it: it.get("sequence-number", 0))
        return []

    def java(self, command: str, **arguments: object) -> Any:
        """Runs a command of Engine.java.

        - read: optionally at a `snapshot`, with `lineage`, or where a `column` `equals` a value.
        - plan: the data files that a scan with such a filter reads.
        - append: adds `rows`.
        - change: adds `rows`, and deletes `ids` by position or `keys` by equality in the columns
          `by`. An equality delete may name the partition `spec`.
        - compact, merge-manifests, and expire with the number of snapshots to `keep`.
        - tag, branch, partition: take a `name`. So does add-column, with a `type` and a `default`.
        """
        return self.catalog.request("/engine", {"table": str(self), "do": command, **arguments})

    def rows(self, **arguments: object) -> Rows:
        """Returns the rows as Java reads them."""
        return by_id(self.java("read", **arguments))

    def pyiceberg(self) -> Any:
        return self.catalog.pyiceberg().load_table(str(self))

    def python_rows(self) -> Rows:
        """Returns the rows as PyIceberg reads them."""
        return by_id(self.pyiceberg().scan().to_arrow().to_pylist(maps_as_pydicts="strict"))
