#!/usr/bin/env python3
"""Asks Flink for the values of the expressions in expressions/, and stores them in answers/.

It needs a JDK 25 and pip, with which it downloads Flink's jars once. Only expressions without a
stored answer are asked, unless --all is given. README.md describes the files.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import ExitStack
from functools import cached_property
from pathlib import Path
from typing import Any, NamedTuple

FLINK_VERSION = "2.3.0"
HERE = Path(__file__).resolve().parent
SET_ZONE = re.compile(r"SET 'table\.local-time-zone' = '(.+)';?")
FROM_VALUES = " FROM (VALUES"

Answer = dict[str, Any]


class Question(NamedTuple):
    zone: str
    sql: str

    def query(self) -> str:
        expression, keyword, rest = self.sql.partition(FROM_VALUES)
        return f"SELECT CAST(({expression}) AS STRING) AS v{keyword}{rest}"


def questions(path: Path) -> Iterator[Question]:
    zone = "UTC"
    for line in path.read_text(encoding="utf-8").splitlines():
        if setting := SET_ZONE.fullmatch(line):
            zone = setting[1]
        elif line.strip() and not line.startswith("--"):
            yield Question(zone, line)


def install_flink() -> Path:
    """Returns a directory with Flink's jars. The planner's is unpacked, to make it visible."""
    cache = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "rainstorm"
    jars = cache / f"flink-{FLINK_VERSION}"
    if jars.exists():
        return jars
    cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=cache) as download:
        package = f"apache-flink-libraries=={FLINK_VERSION}"
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps"]
        subprocess.run([*pip, "--target", download, package], check=True)
        lib = Path(download, "pyflink", "lib")
        loader = lib / f"flink-table-planner-loader-{FLINK_VERSION}.jar"
        with zipfile.ZipFile(loader) as archive:
            archive.extract("flink-table-planner.jar", lib)
        loader.unlink()
        lib.rename(jars)
    return jars


class Flink(ExitStack):
    """A JVM that runs Oracle.java. It starts with the first question."""

    @cached_property
    def process(self) -> subprocess.Popen[str]:
        options = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dfile.encoding=UTF-8"]
        options += ["-Duser.timezone=UTC", "-Duser.language=en", "-Duser.country=US"]
        options += ["-Dlog4j2.level=OFF", "--add-opens=java.base/java.util=ALL-UNNAMED"]
        jars = os.pathsep.join(sorted(str(jar) for jar in install_flink().glob("*.jar")))
        classes = self.enter_context(tempfile.TemporaryDirectory())
        javac = ["javac", "-nowarn", "-proc:none", "-cp", jars, "-d", classes]
        subprocess.run([*javac, HERE / "Oracle.java"], check=True)
        java = ["java", *options, "-cp", classes + os.pathsep + jars, "Oracle"]
        pipe = subprocess.PIPE
        return self.enter_context(subprocess.Popen(java, stdin=pipe, stdout=pipe, encoding="utf-8"))

    def ask(self, question: Question) -> Answer:
        reply = self.request({"zone": question.zone, "query": question.query()})
        return {**question._asdict(), **reply}

    def request(self, request: dict[str, Any]) -> Answer:
        assert self.process.stdin and self.process.stdout
        print(json.dumps(request), file=self.process.stdin, flush=True)
        reply: Answer = json.loads(self.process.stdout.readline())
        return reply


def update(flink: Flink, family: str, *, ask_all: bool) -> None:
    path = HERE / "answers" / f"{family}.jsonl"
    stored = path.read_text(encoding="utf-8").split("\n") if path.exists() and not ask_all else []
    known = {Question(it["zone"], it["sql"]): it for it in map(json.loads, filter(None, stored))}
    asked = dict.fromkeys(questions(HERE / "expressions" / f"{family}.txt"))
    answers = [known.get(question) or flink.ask(question) for question in asked]
    lines = (json.dumps(answer, ensure_ascii=False) + "\n" for answer in answers)
    path.write_text("".join(lines), encoding="utf-8")
    errors = sum("error" in answer for answer in answers)
    print(f"{family}: {len(answers)} answers, {errors} of them errors")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("families", nargs="*", help="names of files in expressions/ (default: all)")
    parser.add_argument("--all", action="store_true", help="discard the stored answers")
    arguments = parser.parse_args()
    families = arguments.families or sorted(it.stem for it in HERE.glob("expressions/*.txt"))
    with Flink() as flink:
        for family in families:
            update(flink, family, ask_all=arguments.all)


if __name__ == "__main__":
    main()
