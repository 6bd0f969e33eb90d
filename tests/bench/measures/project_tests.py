"""The CPU time of `rainstorm test`, for copies of the example project's tests."""

import resource
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from ..engines.rainstorm import Runner
from ..queries import ROOT
from ..results import Figure

TESTS = 20


def write_project(project: Path) -> None:
    shutil.copytree(ROOT / "sql-examples/project", project)
    files = sorted(project.rglob("*.test.sql"))
    present = sum(file.read_text().count("\nTEST ") for file in files)
    if TESTS % present:
        raise RuntimeError(f"copies of {present} tests do not add up to {TESTS}")
    for copy in range(1, TESTS // present):
        for file in files:
            shutil.copy(file, file.with_name(f"{copy}-{file.name}"))


def cpu_seconds_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(runner: Runner) -> Iterator[Figure]:
    seconds: list[float] = []
    with runner.options.new_directory() as directory:
        write_project(directory / "shop")
        for _ in range(runner.options.runs):
            start = cpu_seconds_of_children()
            command = [str(runner.program), "test", "shop"]
            subprocess.run(command, cwd=directory, check=True, capture_output=True)
            seconds.append(cpu_seconds_of_children() - start)
    yield Figure("the rows are tests", TESTS, seconds, "")
