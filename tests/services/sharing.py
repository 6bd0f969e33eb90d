"""Servers that the processes of one pytest run share."""

import copy
import fcntl
import pickle
import tempfile
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Any

from host import locked


class SharedServers:
    """The first process that needs a server starts it, and stops it after the others have ended."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.started = ExitStack()
        self.users = (directory / "users.lock").open("w")
        fcntl.flock(self.users, fcntl.LOCK_SH)

    def get(self, name: str, start: Callable[[Path], AbstractContextManager[Any]]) -> Any:
        """Returns a copy of a server's object. It has no `process`, so a test cannot stop it."""
        description = self.directory / f"{name}.pickle"
        with locked(description):
            if not description.exists():
                data = Path(tempfile.mkdtemp(prefix=name, dir=self.directory))
                server = copy.copy(self.started.enter_context(start(data)))
                vars(server).pop("process", None)
                description.write_bytes(pickle.dumps(server))
                self.started.callback(description.unlink)
            return pickle.loads(description.read_bytes())

    def close(self) -> None:
        with self.users, self.started:
            fcntl.flock(self.users, fcntl.LOCK_UN)
            fcntl.flock(self.users, fcntl.LOCK_EX)
