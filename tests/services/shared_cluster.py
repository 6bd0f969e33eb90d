"""A cluster that tests use one after another, each with a schema of its own."""

import tempfile
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from api import Api
from database import Database
from host import free_ports
from program import Rainstorm
from seaweedfs import isolated


class SharedCluster:
    """One master and one worker, which start when the first test needs them."""

    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary, self.directory = binary, directory
        self.database: Database | None = None

    def start(self) -> Database:
        owner = Rainstorm(self.binary, Path(tempfile.mkdtemp(dir=self.directory)))
        # Tables name their S3 endpoint. The default one is a closed port on loopback.
        owner.environment = isolated(owner.environment, f"http://127.0.0.1:{free_ports(1)[0]}")
        owner.environment["AWS_EC2_METADATA_DISABLED"] = "true"
        try:
            return Database(owner)
        except BaseException:
            owner.close()
            raise

    @contextmanager
    def tenant(self, directory: Path) -> Iterator[Tenant]:
        """Yields a client with a new schema. A cluster that cannot be emptied is replaced."""
        self.database = self.database or self.start()
        tenant = Tenant(self.database, directory)
        try:
            with closing(tenant):
                yield tenant
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        if self.database is not None:
            self.database.rainstorm.close()
            self.database = None


class Tenant(Rainstorm):
    """A client of a shared cluster. Its test must leave the nodes, users and secrets alone."""

    def __init__(self, database: Database, directory: Path) -> None:
        self.owner = database.rainstorm
        super().__init__(self.owner.binary, directory)
        self.addresses, self.schema = self.owner.addresses, f"test_{uuid.uuid4().hex[:8]}"
        self.environment = self.owner.environment | {
            f"RAINSTORM_{command}_SET": f"search_path={self.schema}"
            for command in ("SQL", "RUN", "SUBMIT")
        }
        self.submitted: set[str] = set()
        self.api = Api.of(self.owner)
        self.api.sql(f"CREATE SCHEMA {self.schema}")

    def start_cluster(self, masters: int = 1, workers: int = 1) -> None:
        if (masters, workers) != (1, 1):
            raise ValueError("the shared cluster has one master and one worker")

    def submit(self, name: str, text: str, *flags: str) -> None:
        self.submitted.add(name)
        super().submit(name, text, *flags)

    def log(self, name: str) -> str:
        return self.owner.log(name)

    def close(self) -> None:
        """Drops the schema, and stops and removes the jobs."""
        self.api.sql(f"DROP SCHEMA {self.schema} CASCADE")
        for name in sorted(self.submitted):
            # This is refused if the job has ended. Removing it fails if it still runs.
            self.api.run(f"STOP JOB '{name}'")
            self.api.sql(f"DROP JOB IF EXISTS '{name}'")
