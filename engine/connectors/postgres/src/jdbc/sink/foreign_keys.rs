//! Lets the sinks of tables with foreign keys pass each other: all upserts go before the deletions that need them.
//!
//! If rows of another table still refer to a deleted row, a transaction commits only its upserts, and no progress.
//! The other table's sink can then move or delete its rows. The retry repeats the upserts, which changes nothing.

use rainstorm_core::{Error, Result};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::statements::Statements;
use crate::connection::Connection;
use crate::error::{of_client, transient};

/// Returns the query for the foreign keys that would delete or change rows of table `$1` itself, or of a table
/// that a ledger names. It has the other table, whether that is `$1`, and the condition between its row `f` and the row `t`.
fn cascades(ledger: Option<&str>) -> String {
    let is_written = ledger.map_or_else(String::new, |ledger| {
        format!(
            "OR EXISTS (SELECT FROM {ledger} l WHERE lower(l.writer) = lower(n.nspname || '.' || r.relname)
                OR lower(l.writer) = lower(r.relname) AND pg_table_is_visible(r.oid))"
        )
    });
    format!(
        "SELECT c.conrelid::regclass::text, c.conrelid = c.confrelid, (
            SELECT string_agg(format('f.%I = t.%I', f.attname, t.attname), ' AND ')
            FROM unnest(c.conkey, c.confkey) k (own, referenced)
            JOIN pg_attribute f ON (f.attrelid, f.attnum) = (c.conrelid, k.own)
            JOIN pg_attribute t ON (t.attrelid, t.attnum) = (c.confrelid, k.referenced))
        FROM pg_constraint c JOIN pg_class r ON r.oid = c.conrelid JOIN pg_namespace n ON n.oid = r.relnamespace
        WHERE c.confrelid = $1 AND c.contype = 'f' AND c.confdeltype IN ('c', 'n', 'd')
            AND has_table_privilege(c.conrelid, 'SELECT') AND (c.conrelid = c.confrelid {is_written})"
    )
}

/// The deletions of an open transaction.
pub(super) struct Deletions<'a> {
    pub(super) connection: &'a Connection,
    pub(super) statements: &'a Statements,
    pub(super) table: u32,
    /// The quoted name of the ledger's table, if the sink has one.
    pub(super) ledger: Option<&'a str>,
}

impl Deletions<'_> {
    /// Applies them, or else changes nothing and returns why they must wait. Once the transaction `has_upserted`,
    /// the rows of its own table are no reason to wait.
    pub(super) async fn try_apply(&self, has_upserted: bool) -> Result<Option<Error>> {
        let Self { connection, statements, table, ledger } = self;
        let found = connection.query_typed(&cascades(*ledger), &[(table, Type::OID)]).await;
        for key in found.map_err(of_client)?.iter().filter(|key| !(has_upserted && key.get(1))) {
            let (other, condition): (&str, &str) = (key.get(0), key.get(2));
            let query = format!(
                "SELECT EXISTS (SELECT FROM {other} f, {} AND {condition})",
                statements.deleted_rows
            );
            if connection.query_typed_one(&query, &[]).await.map_err(of_client)?.get(0) {
                return Ok(Some(transient(format!(
                    "a deletion would cascade to rows of {other}, so it waits for the sink of that table; if that \
                     has no sink any more, delete its rows from {}",
                    ledger.unwrap_or_default()
                ))));
            }
        }
        // A deferred foreign key would otherwise fail only the commit. The rollback of the checks defers it again.
        let delete = format!(
            "SAVEPOINT deletions; {}; SAVEPOINT checks; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO checks; RELEASE deletions",
            statements.delete
        );
        match connection.batch_execute(&delete).await {
            Err(error) if error.code() == Some(&SqlState::FOREIGN_KEY_VIOLATION) => {
                connection.run("ROLLBACK TO deletions; RELEASE deletions").await?;
                Ok(Some(transient(of_client(error))))
            }
            deleted => deleted.map(|()| None).map_err(of_client),
        }
    }
}
