"""Makes the corpus item of an `http` table: the data of a cluster whose job is behind its log.

    python tests/services/stopped_http_job.py BINARY tests/compat/ENTRY/http.tar.xz

It has a log with segments and idempotency keys, the position of a stopped job, and a user's token.
test_stopped_job.py resumes it.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from api import Api, json_lines, result
from host import wait_until
from program import Rainstorm

REQUESTS, ROWS_PER_REQUEST = 300, 20
ROWS = REQUESTS * ROWS_PER_REQUEST
COUNT = "SELECT COUNT(*), COUNT(DISTINCT n) FROM copied"


def post(api: Api, number: int) -> bool:
    """Sends a request, and returns whether it is a repetition."""
    rows = json_lines(range(number * ROWS_PER_REQUEST, (number + 1) * ROWS_PER_REQUEST))
    return bool(result(api.post("posted", rows, f"request-{number}"))["repeated"])


def fill(rainstorm: Rainstorm) -> None:
    rainstorm.start_cluster()
    api = Api.of(rainstorm)
    api.sql("""CREATE TABLE posted (n BIGINT) WITH ('connector' = 'http', 'retention' = '1 s');
        CREATE TABLE copied (n BIGINT)""")
    rainstorm.submit(
        "copy",
        "SET 'execution.checkpointing.interval' = '200 ms';"
        "INSERT INTO copied SELECT * FROM posted;",
    )
    rainstorm.wait_for_state("copy", "running")
    post(api, 0)
    wait_until("the job has rows", lambda: api.sql(COUNT)[0][0])
    rainstorm.kill_node("w1")
    wait_until("the job restarts", lambda: api.get("jobs/copy")["restarts"])
    rainstorm.start_node("w1")
    rainstorm.wait_for_state("copy", "running")
    rainstorm.run("cancel", "copy")
    for number in range(1, REQUESTS):
        post(api, number)
    ((token,),) = api.sql(
        "CREATE USER ada PASSWORD 'ada-password' ROLE admin; CREATE TOKEN t FOR ada"
    )
    (rainstorm.directory / "token").write_text(token)


def main(binary: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        rainstorm = Rainstorm(Path(binary).resolve(), Path(directory))
        try:
            fill(rainstorm)
        finally:
            rainstorm.close()
        names = ["--exclude=logs", "m1", "w1", "copy.sql", "token"]
        subprocess.run(["tar", "-cJf", Path(archive).resolve(), *names], cwd=directory, check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
