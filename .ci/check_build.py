"""Reads Cargo's JSON messages, and fails on any warning, or if the build exceeds budgets.toml."""

import json
import subprocess
import sys
import tomllib
from dataclasses import dataclass, field
from pathlib import Path


@dataclass
class Build:
    has_succeeded: bool = False
    findings: set[str] = field(default_factory=set)
    test_executables: int = 0
    libraries: dict[str, str] = field(default_factory=dict)


def read_build() -> Build:
    build = Build()
    for line in sys.stdin:
        match json.loads(line):
            case {"reason": "build-finished", "success": success}:
                build.has_succeeded = success
            case {"reason": "compiler-message", "message": {"rendered": text}}:
                if text not in build.findings:
                    print(text, flush=True)
                build.findings.add(text)
            case {"profile": {"test": True}, "target": {"test": True}}:
                build.test_executables += 1
            case {"target": {"kind": ["lib"], "name": name}, "filenames": [library, *_]}:
                if name.startswith("rainstorm_"):
                    build.libraries[name] = library
    return build


def code_kib(library: str) -> int:
    """Returns the size of the machine code in an rlib."""
    sections = subprocess.check_output(["size", "-A", library], text=True).splitlines()
    return sum(int(line.split()[1]) for line in sections if line.startswith(".text")) // 1024


def check_budgets(build: Build) -> list[str]:
    """Prints each size beside its budget, and returns the violations."""
    budgets = tomllib.loads(Path(__file__).with_name("budgets.toml").read_text())
    rows = [("test executables", build.test_executables, budgets["test-executables"])]
    for name, library in sorted(build.libraries.items()):
        rows.append((f"KiB of code in {name}", code_kib(library), budgets["code-kib"].get(name, 0)))
    print(f"{'':44}{'size':>8}{'budget':>8}")
    for subject, size, budget in rows:
        print(f"{subject:44}{size:8}{budget:8}")
    return [
        f"{size} {subject} exceed the budget of {budget} in .ci/budgets.toml"
        for subject, size, budget in rows
        if size > budget
    ]


def main() -> None:
    build = read_build()
    if not build.has_succeeded:
        sys.exit("the build failed")
    failures = check_budgets(build)
    if build.findings:
        failures.append(f"the compiler and Clippy have reported {len(build.findings)} findings")
    if failures:
        sys.exit("\n".join(failures))


if __name__ == "__main__":
    main()
