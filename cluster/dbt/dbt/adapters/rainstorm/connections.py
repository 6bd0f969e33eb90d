"""The profile of a Rainstorm target, and its sessions."""

from contextlib import suppress
from dataclasses import dataclass

import psycopg2
from dbt.adapters.contracts.connection import Connection
from dbt.adapters.events.logging import AdapterLogger
from dbt.adapters.postgres.connections import PostgresConnectionManager, PostgresCredentials
from dbt_common.exceptions import DbtConfigError

logger = AdapterLogger("Rainstorm")


@dataclass(kw_only=True)
class RainstormCredentials(PostgresCredentials):
    database: str = "rainstorm"
    password: str = ""
    autocommit: bool | None = True

    def __post_init__(self) -> None:
        if self.database != "rainstorm":
            raise DbtConfigError(f"the database is 'rainstorm', not '{self.database}'")
        # DDL takes effect at once, and a transaction refuses the statements that start jobs.
        if not self.autocommit:
            raise DbtConfigError("dbt-rainstorm needs autocommit; remove it from the profile")

    @property
    def type(self) -> str:
        return "rainstorm"


class WarningLog:
    """Takes the place of psycopg2's list of notices, and shows the server's warnings."""

    def append(self, notice: str) -> None:
        severity, _, message = notice.partition(":")
        # dbt sends COMMIT before each hook that runs outside a transaction.
        is_shown = severity == "WARNING" and "no transaction in progress" not in message
        (logger.warning if is_shown else logger.debug)(message.strip())


class RainstormConnectionManager(PostgresConnectionManager):
    TYPE = "rainstorm"

    @classmethod
    def open(cls, connection: Connection) -> Connection:
        if connection.state != "open":
            handle = super().open(connection).handle
            handle.notices = WarningLog()
            with handle.cursor() as cursor:
                cursor.execute("set 'table.sql-dialect' = 'postgres'")
        return connection

    def commit(self) -> None:
        self.end_transaction("commit")
        super().commit()

    def end_transaction(self, statement: str) -> None:
        """Ends a transaction that a macro has begun with BEGIN, if there is one."""
        status = self.get_thread_connection().handle.get_transaction_status()
        extensions = psycopg2.extensions
        if status in (extensions.TRANSACTION_STATUS_INTRANS, extensions.TRANSACTION_STATUS_INERROR):
            self.add_query(statement, auto_begin=False)

    def cancel(self, connection: Connection) -> None:
        """Sends a cancel request, which needs no second session."""
        # The connection may have been closed.
        with suppress(psycopg2.InterfaceError):
            connection.handle.cancel()
