"""Makes the corpus item of a cluster with a history, a Python function and a waiting webhook.

    python tests/services/stopped_application.py BINARY tests/compat/ENTRY/application.tar.xz

test_stopped_application.py opens it.
"""

import json
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from api import Api, result
from host import wait_until
from program import Rainstorm
from webhooks import Receiver

DEFINITIONS = """
CREATE TABLE t (id INT PRIMARY KEY, n INT);
ALTER TABLE t SET HISTORY = INTERVAL '36500' DAY;
CREATE FUNCTION noise(n INT) RETURNS BIGINT LANGUAGE PYTHON AS $$
import random
return random.randrange(10**9)
$$;
CREATE ROLE staff; GRANT EXECUTE ON FUNCTION noise TO staff;
CREATE MATERIALIZED VIEW noisy AS SELECT noise(n) AS g, COUNT(*) AS c FROM t GROUP BY g;
CREATE SINK hook FROM t WITH ('connector' = 'webhook', 'url' = '{{env:HOOK}}')
"""
WRITES = ["INSERT INTO t VALUES (1, 1)", "UPDATE t SET n = 2", "INSERT INTO t VALUES (2, 3)"]


def start(rainstorm: Rainstorm, receiver: Receiver) -> Api:
    python = {"RAINSTORM_PYTHON": sys.executable, "RAINSTORM_PYTHON_FUNCTIONS": "true"}
    rainstorm.environment |= python | {"HOOK": receiver.url}
    rainstorm.start_cluster()
    return Api.of(rainstorm)


def make(rainstorm: Rainstorm, receiver: Receiver) -> None:
    api = start(rainstorm, receiver)
    api.sql(DEFINITIONS)
    timestamps = [result(api.run(WRITES[0]))["timestamp"]]
    receiver.wait_for(1)
    receiver.answer = lambda _: 503
    timestamps.append(result(api.run(WRITES[1]))["timestamp"])
    wait_until("a message is repeated", lambda: len(receiver.messages) > 2)
    timestamps.append(result(api.run(WRITES[2]))["timestamp"])
    waiting = receiver.messages[-1]
    facts = {"timestamps": timestamps, "waiting": [waiting.id, waiting.body.decode()]}
    facts["noisy"] = api.sql("SELECT * FROM noisy ORDER BY g", min_timestamp=timestamps[-1])
    (rainstorm.directory / "facts.json").write_text(json.dumps(facts))


def main(binary: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as directory, closing(Receiver()) as receiver:
        with closing(Rainstorm(Path(binary).resolve(), Path(directory))) as rainstorm:
            make(rainstorm, receiver)
        names = ["--exclude=logs", "m1", "w1", "facts.json"]
        subprocess.run(["tar", "-cJf", Path(archive).resolve(), *names], cwd=directory, check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
