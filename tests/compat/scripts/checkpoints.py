"""Reads a job's latest checkpoint, to verify that it holds the state that the corpus needs."""

import base64
import io
import json
import struct
from collections.abc import Iterator
from typing import Any

from cluster import Cluster

HEADER_BYTES = 28
KINDS = {0: "full", 2: "delta", 3: "tombstones"}


def tables_in(state_file: bytes) -> Iterator[tuple[str, str]]:
    """Yields the operator id and the kind of each block in the index of a state file."""
    (index_bytes,) = struct.unpack_from("<I", state_file, 16)
    index = io.BytesIO(state_file[HEADER_BYTES : HEADER_BYTES + index_bytes])

    def number(size: int) -> int:
        return int.from_bytes(index.read(size), "little")

    while index.tell() < index_bytes:
        operator = number(8)
        index.read(number(2) + 2)  # table name and version
        kind = KINDS[number(1)]
        index.read(1 if kind == "full" else 5)  # subtask, and whether it is keyed
        index.read(number(4) * 6 + 20)  # key groups, offset, length and checksum
        yield f"{operator:016x}", kind


def latest_manifests(cluster: Cluster, job: str) -> list[dict[str, Any]]:
    """Returns the latest manifest of each step of a script."""
    steps = f"/jobs/{job}/steps"
    return [latest_manifest(cluster, f"{steps}/{step}") for step in cluster.names_in(steps)]


def latest_manifest(cluster: Cluster, folder: str) -> dict[str, Any]:
    latest = json.loads(cluster.run("fs", "cat", f"{folder}/head"))["checkpoints"][-1]
    if latest["last"]:
        raise RuntimeError(f"{folder} finished before it was stopped")
    name = "{generation}-{attempt}-{epoch}.json".format(**latest)
    manifest: dict[str, Any] = json.loads(cluster.run("fs", "cat", f"{folder}/manifests/{name}"))
    return manifest


def describe_state(cluster: Cluster, manifest: dict[str, Any]) -> list[str]:
    """Returns a line per operator: the kinds of its blocks in each file of the chain."""
    files = [
        base64.b64decode(place["inline"])
        if "inline" in place
        else cluster.run_bytes("fs", "cat", "/" + place["file"]["path"])
        for place in manifest["state"]
    ]
    lines = []
    for operator, name in manifest["operators"].items():
        links = [{kind for owner, kind in tables_in(file) if owner == operator} for file in files]
        chain = " > ".join("+".join(sorted(kinds)) for kinds in links if kinds)
        lines.append(f"{name} {operator}: {chain or 'empty'}")
    return sorted(lines)
