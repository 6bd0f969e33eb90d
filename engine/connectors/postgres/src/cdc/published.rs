//! Checks that the changes of a table can be read, and publishes them.

use postgres_protocol::escape::escape_identifier;
use rainstorm_core::Result;
use rainstorm_core::connector::TableLayout;
use tokio_postgres::error::SqlState;

use super::options::DeclaredTable;
use super::position::Shape;
use crate::catalog::{RemoteColumn, RemoteTable};
use crate::connection::Connection;
use crate::error::{Context, of_client, permanent};

/// Whether a publication has all changes of a table. Older servers have no `rowfilter`.
const IS_COMPLETE: &str = "SELECT p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate \
    AND EXISTS (SELECT FROM pg_publication_tables t WHERE t.pubname = p.pubname \
        AND format('%I.%I', t.schemaname, t.tablename) = $2 AND to_jsonb(t) ->> 'rowfilter' IS NULL) \
    FROM pg_publication p WHERE p.pubname::text = $1";
const OTHER_PARTITION: &str = "SELECT c.oid::regclass::text FROM pg_partition_tree($1::oid) t \
    JOIN pg_class c ON c.oid = t.relid WHERE t.isleaf AND c.relreplident::text <> $2 LIMIT 1";

/// A declared table on the server.
pub(super) struct PublishedTable {
    pub(super) remote: RemoteTable,
    /// The physical columns that are read.
    pub(super) columns: Vec<RemoteColumn>,
    pub(super) publication: String,
}

impl PublishedTable {
    pub(super) async fn find(connection: &Connection, declared: &DeclaredTable) -> Result<Self> {
        let remote = RemoteTable::find(connection, &declared.name).await?;
        let columns = remote.read_as(&TableLayout::of(&declared.schema).physical)?;
        let publication =
            declared.publication.clone().unwrap_or_else(|| format!("rainstorm_{}", remote.oid));
        Ok(Self { remote, columns, publication })
    }

    /// Returns what a job that starts now relies on.
    pub(super) async fn shape(&self, connection: &Connection) -> Result<Shape> {
        let RemoteTable { oid, name, kind, identity, columns, .. } = &self.remote;
        let key: Vec<_> = columns.iter().filter(|it| it.is_key && identity == "d").collect();
        let refuse = |problem: String| Err(permanent(format!("{name} {problem}")));
        if !["r", "p"].contains(&kind.as_str()) {
            return refuse(
                "is not a table, so it has no changes; read it with connector 'jdbc'".to_owned(),
            );
        }
        if identity != "f" && key.is_empty() {
            let cause = match identity.as_str() {
                "d" => "no primary key, or a deferrable one",
                "i" => "REPLICA IDENTITY USING INDEX",
                _ => "REPLICA IDENTITY NOTHING",
            };
            return refuse(format!("has {cause}; run ALTER TABLE {name} REPLICA IDENTITY FULL"));
        }
        if let Some(column) =
            self.columns.iter().chain(key.iter().copied()).find(|it| it.is_generated)
        {
            let column = &column.name;
            return refuse(format!(
                "generates column '{column}', which is not in its log; declare it as a computed column"
            ));
        }
        if let Some(row) =
            connection.query_opt(OTHER_PARTITION, &[oid, identity]).await.map_err(of_client)?
        {
            let partition: &str = row.get(0);
            return refuse(format!(
                "has another REPLICA IDENTITY than its partition {partition}; give them the same"
            ));
        }
        let types = columns.iter().map(|it| (it.name.clone(), it.type_id)).collect();
        Ok(Shape { oid: *oid, key: key.iter().map(|it| it.name.clone()).collect(), types })
    }

    /// Checks the table's publication. If it is missing and `may_create`, it is created.
    pub(super) async fn publish(&self, connection: &Connection, may_create: bool) -> Result<()> {
        let (table, publication) = (&self.remote.name, escape_identifier(&self.publication));
        let found = connection
            .query_opt(IS_COMPLETE, &[&self.publication, table])
            .await
            .map_err(of_client)?;
        let create = format!(
            "CREATE PUBLICATION {publication} FOR TABLE ONLY {table} WITH (publish_via_partition_root = true)"
        );
        match found {
            Some(row) if row.get(0) => Ok(()),
            Some(_) => Err(permanent(format!(
                "publication {publication} does not have all changes of {table}; it must publish \
                 insert, update, delete and truncate without a row filter"
            ))),
            None if may_create => match connection.batch_execute(&create).await {
                // Another job was faster.
                Err(error)
                    if [Some(&SqlState::DUPLICATE_OBJECT), Some(&SqlState::UNIQUE_VIOLATION)]
                        .contains(&error.code()) =>
                {
                    Ok(())
                }
                created => created.map_err(of_client).during(format_args!("run {create}")),
            },
            None => Err(permanent(format!(
                "publication {publication} does not exist; run {create}, and start the job without a checkpoint"
            ))),
        }
    }
}
