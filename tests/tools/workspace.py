"""The working directory of a tool, and the database that the tool connects to."""

import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pexpect
import psycopg
from drivers import environment_with
from host import TIMEOUT_SECONDS
from toolchains import PROJECTS, node_modules

USER, DATABASE = "postgres", "rainstorm"


class Workspace:
    def __init__(self, directory: Path, port: int) -> None:
        self.directory = directory
        self.port = port
        self.url = f"postgresql://{USER}@127.0.0.1:{port}/{DATABASE}?sslmode=disable"
        inherited = {name: value for name, value in os.environ.items() if name[:2] != "PG"}
        self.environment = inherited | {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "DATABASE_URL": self.url,
            "JDBC_URL": f"jdbc:postgresql://127.0.0.1:{port}/{DATABASE}?user={USER}",
            "XDG_CONFIG_HOME": str(directory / "config"),
            "REDGATE_DISABLE_TELEMETRY": "true",
            "DO_NOT_TRACK": "1",
            "NO_COLOR": "1",
            "TZ": "UTC",
        }

    def copy_project(self, name: str) -> None:
        shutil.copytree(PROJECTS / name, self.directory, dirs_exist_ok=True)

    def copy_node_project(self, name: str) -> None:
        """Copies a project, and puts Node.js and the programs of its modules on the PATH."""
        self.copy_project(name)
        modules = node_modules()
        (self.directory / "node_modules").symlink_to(modules)
        self.environment["PATH"] = f"{modules}/.bin:{environment_with('node', 'nodejs')['PATH']}"

    def run(self, *command: str | Path, answers: str = "", status: int = 0) -> str:
        """Runs a program that must exit with `status`, and returns its output and its errors."""
        print(f"$ {shlex.join(map(str, command))}", flush=True)
        result = subprocess.run(
            command,
            cwd=self.directory,
            env=self.environment,
            input=answers,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
        print(result.stdout, flush=True)
        if result.returncode != status:
            raise AssertionError(f"{command[0]} exited with {result.returncode}, not {status}")
        return result.stdout

    def answer_in_terminal(self, command: list[str], question: str, keys: str) -> None:
        """Runs a program that needs a terminal, and types `keys` once it has shown `question`."""
        print(f"$ {shlex.join(command)}", flush=True)
        path = shutil.which(command[0], path=self.environment["PATH"])
        options = {"cwd": self.directory, "env": self.environment, "timeout": TIMEOUT_SECONDS}
        with pexpect.spawn(path, command[1:], encoding="utf-8", **options) as program:
            program.logfile_read = sys.stdout
            program.expect_exact(question)
            program.send(keys)
            program.expect(pexpect.EOF)
        if program.exitstatus != 0:
            raise AssertionError(f"{command[0]} exited with {program.exitstatus}")

    def report(self, *command: str | Path) -> list[str]:
        """Runs a program of a project, and returns the lines that it marks with `> `."""
        lines = self.run(*command).splitlines()
        return [line.removeprefix("> ").strip() for line in lines if line.startswith("> ")]

    def sql(self, text: str) -> list[tuple[Any, ...]]:
        """Runs a statement through a client other than the tool."""
        with psycopg.connect(self.url, autocommit=True, application_name="test") as connection:
            result = connection.execute(text.encode())
            return result.fetchall() if result.description else []

    def is_rainstorm(self) -> bool:
        return "Rainstorm" in self.sql("SELECT version()")[0][0]

    def columns(self, table: str) -> list[str]:
        rows = self.sql(
            "SELECT column_name FROM information_schema.columns "
            f"WHERE table_schema = 'public' AND table_name = '{table}' ORDER BY ordinal_position"
        )
        return [name for (name,) in rows]
