"""Opens the corpus item that stopped_application.py describes."""

import json
import subprocess
from contextlib import closing

from host import HERE
from stopped_application import start
from test_stopped_timeline import STRICT
from webhooks import Receiver


def test_a_history_a_python_function_and_a_webhook_continue(rainstorm):
    archive = HERE.parent / "compat/0.3.0-applications/application.tar.xz"
    subprocess.run(["tar", "-xf", archive], cwd=rainstorm.directory, check=True)
    (rainstorm.directory / "m1" / "original").unlink()
    facts = json.loads((rainstorm.directory / "facts.json").read_text())
    with closing(Receiver()) as receiver:
        api = start(rainstorm, receiver)
        assert [it["after"] for it in receiver.wait_for(2)] == [
            {"id": 1, "n": 2},
            {"id": 2, "n": 3},
        ]
    assert [receiver.messages[0].id, receiver.messages[0].body.decode()] == facts["waiting"]
    past = [api.sql(f"SELECT SUM(n) FROM t AS OF {at}") for at in facts["timestamps"]]
    assert past == [[[1]], [[2]], [[5]]]
    assert ["noise", "function", "EXECUTE"] in api.sql("SHOW PRIVILEGES FOR staff")
    assert api.sql(f"{STRICT} SELECT * FROM noisy ORDER BY g") == facts["noisy"]
    assert api.sql(f"{STRICT} DELETE FROM t; SELECT * FROM noisy") == []
