#!/usr/bin/env python3
"""Records the CPU time of commands in the file that CI_TIMES names, and reports it.

cpu_time.py step NAME COMMAND...     runs a step of CI
cpu_time.py crate NAME COMMAND...    runs the compiler
cpu_time.py suite EXECUTABLE ...     runs a test executable, as Cargo's runner
cpu_time.py report                   prints the sums by kind and name
"""

import contextlib
import ctypes
import os
import re
import signal
import sys
import time
from collections import defaultdict
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36


def run(command: list[str]) -> int:
    """Runs a command, and reaps its orphans, whose CPU time would otherwise be lost."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    ignored_by_python = (signal.SIGPIPE, signal.SIGXFSZ)
    child = os.posix_spawnp(command[0], command, os.environ, setsigdef=ignored_by_python)
    signal.signal(signal.SIGTERM, lambda number, _: os.kill(child, number))
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    ended = None
    while ended != child:
        ended, status = os.wait()
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


def record(log: Path, kind: str, name: str, command: list[str]) -> int:
    start = time.monotonic()
    code = run(command)
    times = os.times()
    cpu = times.children_user + times.children_system
    with log.open("a") as file:
        file.write(f"{kind}\t{name}\t{cpu}\t{time.monotonic() - start}\n")
    return code


def report(log: Path) -> None:
    rows = [line.split("\t") for line in log.read_text().splitlines()]
    for wanted in ("crate", "suite", "step"):
        cpu: dict[str, float] = defaultdict(float)
        elapsed: dict[str, float] = defaultdict(float)
        for kind, name, cpu_seconds, seconds in rows:
            if kind == wanted:
                cpu[name] += float(cpu_seconds)
                elapsed[name] += float(seconds)
        print(f"\n{'seconds by ' + wanted:44}{'CPU':>8}{'elapsed':>8}")
        for name in sorted(cpu, key=cpu.__getitem__, reverse=True):
            print(f"{name:44}{cpu[name]:8.0f}{elapsed[name]:8.0f}")
        print(f"{'total':44}{sum(cpu.values()):8.0f}")


def main() -> None:
    log = Path(os.environ["CI_TIMES"])
    match sys.argv[1:]:
        case ["report"]:
            report(log)
        case ["suite", executable, *arguments]:
            suite = re.fullmatch(r"(.+)-[0-9a-f]{16}", Path(executable).name)
            name = suite[1] if suite else "examples in comments"
            sys.exit(record(log, "suite", name, [executable, *arguments]))
        case ["step" | "crate" as kind, name, *command] if command:
            sys.exit(record(log, kind, name, command))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
