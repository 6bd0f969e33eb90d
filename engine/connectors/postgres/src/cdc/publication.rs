//! Creates, repairs and drops the publications that Rainstorm owns.
//!
//! All jobs share one publication for each table. A job that starts holds the advisory lock
//! [`STARTING`] from before it looks for its publications until its slot exists. Publications are
//! dropped only under that lock, and only if none of our slots exists.

use postgres_protocol::escape::{escape_identifier, escape_literal};
use rainstorm_core::{Error, Result};
use tokio_postgres::error::SqlState;

use super::published::PublishedTable;
use crate::connection::Connection;
use crate::error::{Context, of_client, permanent, transient};

/// The beginning of the names that Rainstorm generates for slots.
pub(super) const GENERATED_PREFIX: &str = "rainstorm_";
/// The beginning of the names of a shared source's slot and publication.
pub(super) const SOURCE_PREFIX: &str = "rainstorm_source_";
/// The comment on the publication of a shared source that has created its slot, whose name follows.
pub(super) const SOURCE_COMMENT: &str = "Rainstorm drops this publication together with the slot ";
/// The keys of two advisory locks. The first number is "rain" in ASCII.
const STARTING: &str = "1918986606, 1";
const CHANGING: &str = "1918986606, 2";
/// Begins a transaction that waits neither long for a lock nor for a synchronous standby.
pub(super) const BEGIN: &str = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '2s'; \
    SET LOCAL synchronous_commit = local";
/// The comment on a publication. The slots that `slot.name` has named follow it.
const COMMENT: &str = "Rainstorm drops this publication after its last slot. Named slots:";
/// The first version that can publish generated columns, and that requires it.
pub(super) const GENERATED_COLUMNS_VERSION: i32 = 18;

/// Whether a publication has all changes of a table. Older servers have no `rowfilter`.
const IS_COMPLETE: &str = "SELECT p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate \
    AND EXISTS (SELECT FROM pg_publication_tables t WHERE t.pubname = p.pubname \
        AND format('%I.%I', t.schemaname, t.tablename) = $2 \
        AND ($3 OR to_jsonb(t) ->> 'rowfilter' IS NULL)) \
    FROM pg_publication p WHERE p.pubname::text = $1";
/// The publications that have our form and that the user may change.
const OWN: &str = "SELECT p.pubname::text, obj_description(p.oid, 'pg_publication'), \
    coalesce(to_jsonb(p) ->> 'pubgencols' = 'n', false) FROM pg_publication p \
    WHERE p.pubname ~ '^rainstorm_[0-9]+$' AND p.pubviaroot AND NOT p.puballtables \
    AND pg_has_role(p.pubowner, 'USAGE') AND NOT EXISTS (SELECT FROM pg_publication_rel r \
        WHERE r.prpubid = p.oid AND p.pubname::text <> 'rainstorm_' || r.prrelid::text)";
/// The slots that could read a publication, each with whether its reader, if any, is Rainstorm.
/// Those of shared sources, with the prefix `$1` or in a comment `$2`, read none of them.
const SLOTS: &str = "SELECT s.slot_name::text, a.application_name = 'rainstorm' \
    FROM pg_replication_slots s LEFT JOIN pg_stat_activity a ON a.pid = s.active_pid \
    WHERE s.database = current_database() AND s.plugin = 'pgoutput' \
    AND NOT starts_with(s.slot_name::text, $1) AND NOT EXISTS (SELECT FROM pg_publication p \
        WHERE obj_description(p.oid, 'pg_publication') = $2::text || s.slot_name::text)";

/// A publication that Rainstorm has created.
struct OwnPublication {
    name: String,
    /// The slots with chosen names that have read it. Release 0.2.0 did not record them.
    named_slots: Option<Vec<String>>,
    /// Whether it makes the server reject updates of a table with a generated column.
    lacks_generated_columns: bool,
}

impl OwnPublication {
    async fn all(connection: &Connection) -> Result<Vec<Self>> {
        let rows = connection.query(OWN, &[]).await.map_err(of_client)?;
        let own = rows.iter().map(|row| {
            let slots = row.get::<_, Option<&str>>(1).and_then(|it| it.strip_prefix(COMMENT));
            Self {
                name: row.get(0),
                named_slots: slots.map(|it| it.split_whitespace().map(str::to_owned).collect()),
                lacks_generated_columns: row.get(2),
            }
        });
        Ok(own.collect())
    }

    /// Returns the publications that no slot can need.
    async fn unused(connection: &Connection) -> Result<Vec<Self>> {
        let mut own = Self::all(connection).await?;
        let mut has_unknown_slot = false;
        let slots = connection.query(SLOTS, &[&SOURCE_PREFIX, &SOURCE_COMMENT]).await;
        for row in slots.map_err(of_client)? {
            let (slot, is_read_by_us): (String, Option<bool>) = (row.get(0), row.get(1));
            let is_named = own.iter().flat_map(|it| &it.named_slots).any(|it| it.contains(&slot));
            if slot.starts_with(GENERATED_PREFIX) || is_named || is_read_by_us == Some(true) {
                return Ok(Vec::new());
            }
            has_unknown_slot |= is_read_by_us.is_none();
        }
        own.retain(|it| it.named_slots.is_some() || !has_unknown_slot);
        Ok(own)
    }

    fn drop_statement(&self) -> String {
        format!("DROP PUBLICATION IF EXISTS {};", self.name)
    }
}

/// Keeps the publications of a database until [`end_start`], or until the connection ends.
pub(super) async fn begin_start(connection: &Connection) -> Result<()> {
    connection.run(&format!("SELECT pg_advisory_lock_shared({STARTING})")).await
}

pub(super) async fn end_start(connection: &Connection) -> Result<()> {
    connection.run(&format!("SELECT pg_advisory_unlock_shared({STARTING})")).await
}

/// A job that is about to read publications through a slot.
pub(super) struct Subscriber<'a> {
    pub(super) connection: &'a Connection,
    /// The server's major version.
    pub(super) version: i32,
    pub(super) slot: &'a str,
    /// Whether the job has no position yet, so that its publications may be created.
    pub(super) is_new: bool,
}

impl Subscriber<'_> {
    /// Checks the publications of `tables`, and creates all missing ones or none. After an error, the
    /// connection must be closed.
    pub(super) async fn publish(&self, tables: &[PublishedTable]) -> Result<()> {
        let connection = self.connection;
        connection.run(&format!("{BEGIN}; SELECT pg_advisory_xact_lock({CHANGING})")).await?;
        for table in tables {
            self.check_or_create(table).await?;
        }
        for own in OwnPublication::all(connection).await? {
            let name = &own.name;
            if own.lacks_generated_columns {
                let setting = "publish_generated_columns = stored";
                connection.run(&format!("ALTER PUBLICATION {name} SET ({setting})")).await?;
            }
            let is_read = tables.iter().any(|table| table.publication == *name);
            if let Some(mut slots) = own.named_slots.filter(|_| is_read)
                && !self.slot.starts_with(GENERATED_PREFIX)
                && !slots.iter().any(|slot| slot == self.slot)
            {
                slots.push(self.slot.to_owned());
                connection.run(&comment(name, &slots)).await?;
            }
        }
        connection.run("COMMIT").await
    }

    async fn check_or_create(&self, table: &PublishedTable) -> Result<()> {
        let (name, publication) = (&table.remote.name, escape_identifier(&table.publication));
        match is_complete(self.connection, &table.publication, name, false).await? {
            Some(true) => return Ok(()),
            Some(false) => return Err(permanent(incomplete(&table.publication, name, false))),
            None => {}
        }
        if let Some(harm) = table.harm(self.connection).await? {
            return Err(permanent(harm));
        }
        let settings = settings(self.version);
        let create = format!("CREATE PUBLICATION {publication} FOR TABLE ONLY {name} {settings}");
        if !(self.is_new && table.has_own_publication) {
            let first = if table.has_own_publication {
                String::new()
            } else {
                format!("run {create}, and ")
            };
            return Err(permanent(format!(
                "publication {publication} of {name} does not exist; {first}start the job without \
                 a checkpoint"
            )));
        }
        let statements = format!("{create}; {}", comment(&publication, &[]));
        let created = self.connection.batch_execute(&statements).await;
        created.map_err(|error| of_change(error, name)).during(format_args!("run {create}"))
    }
}

/// Returns whether a publication has all changes of a table, if the publication exists.
pub(super) async fn is_complete(
    connection: &Connection,
    publication: &str,
    table: &str,
    may_filter: bool,
) -> Result<Option<bool>> {
    let found = connection.query_opt(IS_COMPLETE, &[&publication, &table, &may_filter]).await;
    Ok(found.map_err(of_client)?.map(|row| row.get(0)))
}

/// Explains that a publication is not [complete](is_complete).
pub(super) fn incomplete(publication: &str, table: &str, may_filter: bool) -> String {
    let rows = if may_filter { "" } else { " without a row filter" };
    format!(
        "publication {} does not have all changes of {table}; it must publish insert, update, \
         delete and truncate{rows}, and for a partitioned table set \
         publish_via_partition_root",
        escape_identifier(publication)
    )
}

/// Returns the WITH clause of our publications on a server with this major version.
pub(super) fn settings(version: i32) -> &'static str {
    if version >= GENERATED_COLUMNS_VERSION {
        "WITH (publish_via_partition_root = true, publish_generated_columns = stored)"
    } else {
        "WITH (publish_via_partition_root = true)"
    }
}

/// Converts the error of a statement that changes a publication, and that needs a lock on `object`.
pub(super) fn of_change(error: tokio_postgres::Error, object: &str) -> Error {
    let is = |state: SqlState| error.code() == Some(&state);
    if is(SqlState::LOCK_NOT_AVAILABLE) {
        transient(format!("waiting for an open transaction that has locked {object}"))
    } else if is(SqlState::DUPLICATE_OBJECT) || is(SqlState::UNIQUE_VIOLATION) {
        // A former leader was faster, or a job of an older release, which takes no lock.
        transient(error)
    } else {
        of_client(error)
    }
}

fn comment(publication: &str, named_slots: &[String]) -> String {
    let text = format!("{COMMENT} {}", named_slots.join(" "));
    format!("COMMENT ON PUBLICATION {publication} IS {}", escape_literal(text.trim_end()))
}

/// Drops our publications if none of our slots remains in the database.
pub(super) async fn drop_unused(connection: &Connection) -> Result<()> {
    if OwnPublication::unused(connection).await?.is_empty() {
        return Ok(());
    }
    connection.run(&format!("{BEGIN}; SELECT pg_advisory_xact_lock({STARTING})")).await?;
    let unused = OwnPublication::unused(connection).await?;
    let drops: String = unused.iter().map(OwnPublication::drop_statement).collect();
    connection.run(&format!("{drops} COMMIT")).await
}

/// Drops our publication of a table if it makes the server reject the table's updates, whichever
/// jobs read it.
pub(super) async fn drop_if_harmful(connection: &Connection, table: &PublishedTable) -> Result<()> {
    let Some(harm) = table.harm(connection).await? else { return Ok(()) };
    let own = OwnPublication::all(connection).await?;
    if let Some(own) = own.iter().find(|it| it.name == table.publication) {
        tracing::warn!(publication = own.name, harm, "dropping a publication that blocks writes");
        connection.run(&format!("{BEGIN}; {} COMMIT", own.drop_statement())).await?;
    }
    Ok(())
}
