#!/usr/bin/env python3
"""Makes the corpus entry of a release, with that release's binary.

Build the binary from the release's commit, then run this script:

    git worktree add /tmp/release COMMIT
    (cd /tmp/release && cargo build --locked --bin rainstorm)
    tests/compat/scripts/make_entry.py /tmp/release/target/debug/rainstorm tests/compat/COMMIT

Use a debug build: some jobs must be slow enough to be stopped inside a file. The script needs
Linux, Python 3.14 and libfaketime. It skips items that exist, so a run that failed can be repeated.
"""

import argparse
import json
import lzma
import re
import socket
import tarfile
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from cluster import Cluster
from scenarios import Backup, Command, Scenario, scenarios


@contextmanager
def started(binary: Path, scenario: Scenario) -> Iterator[Cluster]:
    # A submitted job stores the directory of its script, so that directory must be neutral.
    with tempfile.TemporaryDirectory(prefix="compat-", dir="/tmp") as directory:
        cluster = Cluster(binary, Path(directory))
        if scenario.secrets_key:
            cluster.write("input/secrets.key", scenario.secrets_key)
            cluster.environment["RAINSTORM_SECRETS_KEY_FILE"] = "input/secrets.key"
        try:
            cluster.start(scenario.masters, scenario.has_users)
            yield cluster
        finally:
            cluster.close()


def record(cluster: Cluster, checks: dict[str, Command]) -> dict[str, dict[str, list[str]]]:
    """Runs the checks and returns each with its sorted output."""
    with ThreadPoolExecutor() as pool:
        outputs = pool.map(lambda command: cluster.run(*command), checks.values())
    return {
        name: {"command": command, "lines": sorted(output.splitlines())}
        for (name, command), output in zip(checks.items(), outputs, strict=True)
    }


def uninterrupted_results(binary: Path, scenario: Scenario) -> dict[str, dict[str, list[str]]]:
    with started(binary, scenario) as cluster:
        scenario.begin(cluster, will_stop=False)
        for command in scenario.last_commands() + scenario.commands():
            cluster.run(*command)
        scenario.settle(cluster)
        return record(cluster, scenario.final_checks())


def archive(directory: Path, names: list[str], target: Path) -> None:
    def anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        member.mtime = int(member.mtime)
        return member

    # The large dictionary finds the chunks and log entries that several nodes hold.
    filters = [{"id": lzma.FILTER_LZMA2, "preset": 6, "dict_size": 32 << 20}]
    with (
        lzma.open(target, "wb", filters=filters) as file,
        tarfile.open(fileobj=file, mode="w") as tar,
    ):
        for name in names:
            if (directory / name).exists():
                tar.add(directory / name, name, filter=anonymous)


def check_neutral(directory: Path, binary: Path) -> None:
    """Fails if a file names this machine or a directory on it."""
    paths = {str(path) for path in (binary.parent, Path.cwd(), Path(__file__).resolve().parent)}
    words = [re.escape(path) for path in paths - {"/", "/tmp"}]
    words.append(rf"\b{re.escape(socket.gethostname())}-\d{{4,5}}\b")
    pattern = re.compile("|".join(words).encode())
    for file in directory.rglob("*"):
        if file.is_file() and (found := pattern.search(file.read_bytes())):
            raise RuntimeError(f"{file} contains {found[0]!r}")


def make_item(binary: Path, scenario: Scenario, entry: Path) -> None:
    final = uninterrupted_results(binary, scenario)
    is_backup = isinstance(scenario, Backup)
    with started(binary, scenario) as cluster:
        scenario.begin(cluster, will_stop=True)
        stored = record(cluster, scenario.stored_checks())
        state = scenario.state(cluster)
        for name in stored.keys() & final.keys():
            if stored[name] == final[name]:
                raise RuntimeError(f"the remaining input does not change the result of {name}")
        for command in scenario.last_commands():
            cluster.run(*command)
        if scenario.crashes:
            cluster.close()
        else:
            cluster.stop()
        check_neutral(cluster.directory, binary)
        if scenario.compacts:
            cluster.force_snapshot(scenario.masters)
        nodes = [] if is_backup else [*scenario.masters, "w1"]
        names = [*nodes, *scenario.kept, "scripts", "input"]
        archive(cluster.directory, names, entry / f"{scenario.name}.tar.xz")
    item: dict[str, Any] = {
        "before_start": [["masters", "restore", "backup", "--data", "m1"]] if is_backup else [],
        "masters": scenario.masters,
        "worker": scenario.worker_after_restart,
        "has_users": scenario.has_users,
        "state": state,
        "stored": stored,
        "commands": scenario.restores() + scenario.commands(),
        "final": final,
    }
    (entry / f"{scenario.name}.json").write_text(json.dumps(item, indent=1) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("binary", type=Path, help="the release's rainstorm program")
    parser.add_argument("entry", type=Path, help="the folder to write the entry to")
    parser.add_argument("items", nargs="*", help="the items to make; default: all")
    arguments = parser.parse_args()
    binary = arguments.binary.resolve()
    arguments.entry.mkdir(parents=True, exist_ok=True)
    for scenario in scenarios(is_adb8e90=not Cluster(binary, arguments.entry).has_names):
        is_wanted = not arguments.items or scenario.name in arguments.items
        if is_wanted and not (arguments.entry / f"{scenario.name}.json").exists():
            print(scenario.name, flush=True)
            make_item(binary, scenario, arguments.entry)


if __name__ == "__main__":
    main()
