"""Asks PostgreSQL for the results of the statements in statements/, and stores them in answers/.

`tests/services/run ask-postgres` runs it, and README.md describes the files.
"""

import json
import re
from pathlib import Path
from typing import Any

import psycopg
from postgres import Postgres, postgres_server

HERE = Path(__file__).resolve().parent
DATABASE = "CREATE DATABASE {} TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'"
# Expressions start with a name in lower case, or with one of these keywords.
STATEMENT = re.compile(r"\(?(?!ARRAY\b|CASE\b|CAST\b|NOT\b|NULL\b)[A-Z]{3,}\b")

Answer = dict[str, Any]


def statements(path: Path) -> list[str]:
    lines = path.read_text(encoding="utf-8").splitlines()
    return [line if STATEMENT.match(line) else f"SELECT {line}" for line in lines]


def text(value: bytes | None) -> str | None:
    return None if value is None else value.decode()


def ask(connection: psycopg.Connection[Any], sql: str) -> Answer:
    result = connection.pgconn.exec_(sql.encode())
    if state := result.error_field(psycopg.pq.DiagnosticField.SQLSTATE):
        return {"sql": sql, "error": text(state)}
    if result.status != psycopg.pq.ExecStatus.TUPLES_OK:
        return {"sql": sql, "tag": text(result.command_status)}
    columns = range(result.nfields)
    return {
        "sql": sql,
        "columns": [[text(result.fname(column)), result.ftype(column)] for column in columns],
        "rows": [
            [text(result.get_value(row, column)) for column in columns]
            for row in range(result.ntuples)
        ],
    }


def update(server: Postgres, family: Path) -> None:
    server.sql(DATABASE.format(family.stem))
    with psycopg.connect(server.address, dbname=family.stem, autocommit=True) as connection:
        connection.execute("SET TIME ZONE 'UTC'")
        connection.execute((HERE / "shop.sql").read_bytes())
        answers = [ask(connection, sql) for sql in statements(family)]
    lines = (json.dumps(answer, ensure_ascii=False) + "\n" for answer in answers)
    (HERE / "answers" / f"{family.stem}.jsonl").write_text("".join(lines), encoding="utf-8")
    errors = sum("error" in answer for answer in answers)
    print(f"{family.stem}: {len(answers)} answers, {errors} of them errors")


def main() -> None:
    with postgres_server() as server:
        for family in sorted(HERE.glob("statements/*.txt")):
            update(server, family)


if __name__ == "__main__":
    main()
