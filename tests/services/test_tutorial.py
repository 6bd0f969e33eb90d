"""Runs the commands of docs/guides/applications.md in a shell."""

import os
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

from host import HERE, TIMEOUT_SECONDS, free_ports, wait_until
from playwright.sync_api import expect
from test_console import page, picture  # noqa: F401

ROOT = HERE.parents[1]
PORTS = ["4680", "7400", "7401", "8080"]


def has_unread_request(port):
    """Returns whether a connection to a port has bytes that its server has not read."""
    sockets = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    connected = (it for it in sockets if it[1].endswith(f":{port:04X}") and it[3] == "01")
    return any(int(it[4].partition(":")[2], 16) for it in connected)


def test_each_alert_counts_once_although_a_worker_is_killed(rainstorm, page):  # noqa: F811
    ports, directory = dict(zip(PORTS, free_ports(4), strict=True)), rainstorm.directory
    text = (ROOT / "docs/guides/applications.md").read_text()
    text = re.sub("|".join(PORTS), lambda it: str(ports[it[0]]), text)
    start, define, send, kill = re.findall(r"```sh\n(.*?)```", text, re.S)
    first, second = re.findall(r"```text\n(.*?)```", text, re.S)
    (directory / "sql-examples").symlink_to(ROOT / "sql-examples")
    (directory / "rainstorm").symlink_to(rainstorm.binary)
    path = f"{directory}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    shell = subprocess.Popen(
        ["timeout", "--signal=KILL", str(2 * TIMEOUT_SECONDS), "bash", "-e"],
        cwd=directory,
        env=rainstorm.environment | {"PATH": path},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )

    def run(commands):
        print(f"{commands}\necho finished", file=shell.stdin, flush=True)
        assert any(line.endswith("finished\n") for line in shell.stdout), commands

    try:
        run(start)
        run(define)
        page.goto(f"http://127.0.0.1:{ports['4680']}")
        # The receiver gets the first message only after its sender has died.
        run("kill -STOP %1")
        run(send)
        risky = page.get_by_role("table", name="risky_cards").locator("tbody tr")
        expect(risky).to_have_text(["bashir"])
        wait_until("the alert is sent", lambda: has_unread_request(ports["8080"]))
        run(kill)
        run("kill -CONT %1")
        expect(risky).to_have_text(["ada", "bashir"])
        picture(page, "tutorial")
        alerts = directory / "alerts.txt"
        wait_until("the second alert arrives", lambda: second in alerts.read_text())
        assert re.fullmatch(f"{first}(repeated bashir\n)+{second}", alerts.read_text())
        with closing(sqlite3.connect(directory / "alerts.db")) as database:
            assert database.execute("SELECT COUNT(*) FROM alerts").fetchall() == [(2,)]
    finally:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.communicate()
        for log in directory.glob("*.log"):
            print(f"{log.name}:\n{log.read_text()[-6000:]}")
