"""Runs DuckDB in a process of its own. Each line of the input is a script as a JSON string."""

import json
import sys

import duckdb

from ..process import FINISHED


def main() -> None:
    with duckdb.connect() as connection:
        for line in sys.stdin:
            try:
                connection.execute(json.loads(line)).fetchall()
            except duckdb.Error as error:
                sys.exit(f"error: {error}")
            print(FINISHED, end="", flush=True)


if __name__ == "__main__":
    main()
