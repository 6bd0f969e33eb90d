"""A session of a cluster whose source `shop` mirrors a server."""

from collections import Counter

import psycopg
import pytest
from database import Database, Rows
from mysql import Mysql
from postgres import Postgres
from program import Rainstorm

NATIVE = "'types' = 'native'"


class Mirrored:
    """A cluster of one master and one worker, and the server that it reads."""

    def __init__(self, server: Postgres | Mysql, rainstorm: Rainstorm) -> None:
        self.server, self.rainstorm = server, rainstorm
        self.database = Database(rainstorm)
        self.connection = self.database.connect()

    def sql(self, text: str) -> Rows:
        cursor = self.connection.execute(text.encode())
        return list(cursor) if cursor.description else []

    def error(self, text: str) -> str:
        with pytest.raises(psycopg.Error) as raised:
            self.sql(text)
        return str(raised.value)

    def warnings(self, text: str) -> str:
        notices: list[str] = []

        def note(notice: psycopg.errors.Diagnostic) -> None:
            notices.append(notice.message_primary or "")

        self.connection.add_notice_handler(note)
        self.sql(text)
        self.connection.remove_notice_handler(note)
        return "\n".join(notices)

    def create(self, tables: str = "ALL TABLES", more: str = "") -> str:
        """Creates the source, and returns its warnings."""
        return self.warnings(f"CREATE SOURCE shop {self.server.source(more)} FOR {tables}")

    def flush(self) -> None:
        self.sql("FLUSH SOURCE shop")

    def assert_same(self, query: str, ours: str | None = None) -> None:
        """Compares the answers to a query, in which `shop.` qualifies the tables."""
        self.flush()
        expected = Counter(self.server.sql(query.replace("shop.", "")))
        assert Counter(self.sql(ours or query)) == expected, query

    def verify(self, what: str) -> dict[str, str]:
        """Runs VERIFY, and returns the results other than `equal`, with their details."""
        rows = self.sql(f"VERIFY {what}")
        assert rows
        found: dict[str, str] = {}
        for relation, result, *_, detail in rows:
            if result != "equal":
                found[relation] = f"{found.get(relation, '')}{result}: {detail or ''}\n"
        return found

    def close(self) -> None:
        self.connection.close()
