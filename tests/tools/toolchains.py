"""Installs and compiles the tools for Node.js, Go and Java. A result is cached by its sources."""

import hashlib
import shutil
import subprocess
from pathlib import Path

from broker import QUICK_START, maven_jars
from drivers import environment_with
from host import cached

PROJECTS = Path(__file__).resolve().parent / "projects"


def digest(*files: Path) -> str:
    return hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:12]


def node_modules() -> Path:
    """Returns a directory with the modules of projects/package.json."""
    manifest = PROJECTS / "package.json"

    def install(directory: Path) -> None:
        shutil.copy(manifest, directory)
        flags = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        environment = environment_with("npm", "nodejs")
        subprocess.run(["npm", "install", *flags], cwd=directory, env=environment, check=True)

    return cached(f"tools-node-{digest(manifest)}", install) / "node_modules"


def go_program(project: str, package: str = ".", tags: str = "") -> Path:
    """Returns a package's program, compiled with the versions in a project's go.mod."""
    sources = [PROJECTS / project / "go.mod", *sorted((PROJECTS / project).glob("*.go"))]

    def build(directory: Path) -> None:
        for source in sources:
            shutil.copy(source, directory)
        environment = environment_with("go", "go-nocgo") | {"CGO_ENABLED": "0", "GONOSUMDB": "*"}
        command = ["go", "build", "-mod=mod", f"-tags={tags}", "-o", project, package]
        subprocess.run(command, cwd=directory, env=environment, check=True)

    return cached(f"tools-{project}-{digest(*sources)}", build) / project


def java_command(project: str, main_class: str) -> list[str]:
    """Returns the command that runs a class of a project, with the jars of its pom.xml."""
    pom = PROJECTS / project / "pom.xml"
    goal = "dependency:copy-dependencies"
    jars = maven_jars(f"tools-{project}-jars-{digest(pom)}", "-f", str(pom), goal)
    sources = sorted((PROJECTS / project).glob("*.java"))

    def build(directory: Path) -> None:
        command = ["javac", "-proc:none", "-cp", f"{jars}/*", "-d", str(directory)]
        subprocess.run([*command, *sources], check=True)

    classes = cached(f"tools-{project}-{digest(pom, *sources)}", build)
    return ["java", *QUICK_START, "-cp", f"{classes}:{jars}/*", main_class]
