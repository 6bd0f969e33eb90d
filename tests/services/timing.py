"""A pytest plugin that prints the time of each test file beside its budget.

The option `budgets` in pytest.ini has a line `FILE SECONDS` for each file. Exceeding a budget fails
nothing, because times depend on the machine's load.
"""

import os
from collections.abc import Generator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

DEFAULT_BUDGET_SECONDS = 30


@dataclass
class Usage:
    seconds: float = 0
    cpu_seconds: float = 0


def cpu_seconds() -> float:
    """Returns the CPU time of this process and of its children that have ended."""
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


class Timing:
    def __init__(self, budgets: dict[str, int]) -> None:
        self.budgets = budgets
        self.files: dict[str, Usage] = {}
        self.last_cpu_seconds = 0.0

    def pytest_collection_finish(self) -> None:
        self.last_cpu_seconds = cpu_seconds()

    @pytest.hookimpl(wrapper=True)  # type: ignore[untyped-decorator]
    def pytest_runtest_makereport(self) -> Generator[None, Any, Any]:
        report = yield
        before, self.last_cpu_seconds = self.last_cpu_seconds, cpu_seconds()
        # The report carries its attributes from a worker to the process that prints.
        report.cpu_seconds = self.last_cpu_seconds - before
        return report

    def pytest_runtest_logreport(self, report: Any) -> None:
        usage = self.files.setdefault(Path(report.nodeid.partition("::")[0]).stem, Usage())
        usage.seconds += report.duration
        usage.cpu_seconds += getattr(report, "cpu_seconds", 0)

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        if not self.files:
            return
        terminalreporter.section("seconds of each file, summed over its tests")
        terminalreporter.line(f"{'':32}{'time':>7}{'budget':>7}{'CPU':>7}")
        budgets = {file: self.budgets.get(file, DEFAULT_BUDGET_SECONDS) for file in self.files}
        for file, usage in sorted(self.files.items()):
            terminalreporter.line(row(file, usage, budgets[file]))
        total = Usage(
            seconds=sum(usage.seconds for usage in self.files.values()),
            cpu_seconds=sum(usage.cpu_seconds for usage in self.files.values()),
        )
        terminalreporter.line(row("total", total, sum(budgets.values())))


def row(name: str, usage: Usage, budget: int) -> str:
    mark = "  OVER BUDGET" if usage.seconds > budget else ""
    return f"{name:32}{usage.seconds:7.0f}{budget:7}{usage.cpu_seconds:7.0f}{mark}"


def pytest_addoption(parser: Any) -> None:
    parser.addini("budgets", "the seconds that each test file may take", type="linelist")


def pytest_configure(config: Any) -> None:
    lines = (line.split() for line in config.getini("budgets"))
    config.pluginmanager.register(Timing({file: int(seconds) for file, seconds in lines}))
