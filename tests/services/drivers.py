"""PostgreSQL's drivers for Java, Node.js and Go, which are installed on first use."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from broker import maven_jars
from host import HERE, cached, conda_program

JDBC_VERSION, NODE_POSTGRES_VERSION, PGX_VERSION = "42.7.15", "8.23.1", "5.13.0"
PG_CURSOR_VERSION = "2.22.1"


def environment_with(program: str, package: str) -> dict[str, str]:
    """Returns an environment whose PATH has a program, which is installed if it is missing."""
    found = shutil.which(program) or conda_program(program, package, [package])
    return os.environ | {"PATH": f"{os.environ['PATH']}:{os.path.dirname(found)}", "TZ": "UTC"}


def jdbc_jars() -> Path:
    artifact = f"-Dartifact=org.postgresql:postgresql:{JDBC_VERSION}"
    return maven_jars(f"pgjdbc-{JDBC_VERSION}", "dependency:copy", artifact)


def node_modules() -> Path:
    """Returns a directory of modules that has node-postgres and its cursors."""

    def install(directory: Path) -> None:
        command = ["npm", "install", "--prefix", ".", "--ignore-scripts", "--no-audit"]
        command += [f"pg@{NODE_POSTGRES_VERSION}", f"pg-cursor@{PG_CURSOR_VERSION}"]
        subprocess.run(command, cwd=directory, env=environment_with("npm", "nodejs"), check=True)

    name = f"node-postgres-{NODE_POSTGRES_VERSION}-{PG_CURSOR_VERSION}"
    return cached(name, install) / "node_modules"


def pgx_client() -> Path:
    """Returns the compiled program of clients/orders.go."""
    source = HERE / "clients" / "orders.go"

    def build(directory: Path) -> None:
        environment = environment_with("go", "go-nocgo") | {"CGO_ENABLED": "0", "GONOSUMDB": "*"}
        shutil.copy(source, directory)
        pgx = f"github.com/jackc/pgx/v5/pgxpool@v{PGX_VERSION}"
        for arguments in (["mod", "init", "orders"], ["get", pgx], ["build", "."]):
            subprocess.run(["go", *arguments], cwd=directory, env=environment, check=True)

    digest = hashlib.sha256(source.read_bytes()).hexdigest()[:12]
    return cached(f"pgx-{PGX_VERSION}-{digest}", build) / "orders"
