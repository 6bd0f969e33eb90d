//! The server's log, and the replication slot that retains it.

use std::convert::Infallible;
use std::time::Duration;

use postgres_protocol::escape::escape_identifier;
use rainstorm_core::{Error, Result};
use tokio_postgres::error::SqlState;

use super::obstacle::Obstacle;
use super::publication::{GENERATED_PREFIX, drop_unused};
use crate::connection::fields::malformed;
use crate::connection::replication::{Lsn, Replication};
use crate::connection::{Connection, RETRY_INTERVAL, Server};
use crate::error::{Context, of_client, permanent, transient};

/// The first version whose standbys can keep a copy of a slot.
const FAILOVER_VERSION: i32 = 17;

const SERVER: &str = "SELECT current_setting('wal_level'), pg_is_in_recovery(), \
    current_setting('server_version_num')::int4 / 10000";
const SLOT: &str = "SELECT confirmed_flush_lsn::text, active_pid, wal_status = 'lost', \
    plugin = 'pgoutput' AND database = current_database(), \
    (pg_current_wal_lsn() - restart_lsn)::int8, to_jsonb(s) ->> 'failover' = 'false', \
    to_jsonb(s) ->> 'invalidation_reason' FROM pg_replication_slots s WHERE slot_name::text = $1";
const CAPACITY: &str = "SELECT count(*)::int4, current_setting('max_replication_slots')::int4 \
    FROM pg_replication_slots";
/// Ends the creation of a slot, which outlasts its client while it waits for a transaction.
const END_CREATION: &str = "SELECT pg_terminate_backend(a.pid) FROM pg_replication_slots s \
    JOIN pg_stat_activity a ON a.pid = s.active_pid WHERE s.slot_name::text = $1 \
    AND s.confirmed_flush_lsn IS NULL AND a.usename = current_user AND a.application_name = 'rainstorm'";
const DROP: &str = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name::text = $1";
const DROP_INVALIDATED: &str = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots \
    WHERE wal_status = 'lost' AND NOT active AND database = current_database() \
    AND (slot_name::text = $1 OR slot_name ~ '^rainstorm_[0-9a-f]{32}$')";
/// How often a slot is tried while the server still sees its last reader, and the pause in between.
const DROP_ATTEMPTS: usize = 40;
const DROP_INTERVAL: Duration = Duration::from_millis(100);
/// The transaction for which the creation of a slot waits.
const AWAITED: &str = "SELECT coalesce( \
    (SELECT format('the prepared transaction %L', gid) FROM pg_prepared_xacts \
        WHERE transaction = l.transactionid), \
    (SELECT format('the open transaction of server process %s (user %s, database %s)', \
        pid, usename, datname) FROM pg_stat_activity WHERE backend_xid = l.transactionid LIMIT 1), \
    'an open transaction') FROM pg_locks l JOIN pg_replication_slots s ON s.active_pid = l.pid \
    WHERE s.slot_name::text = $1 AND l.locktype = 'transactionid' AND NOT l.granted LIMIT 1";

/// Checks that a server can replicate. Returns its major version.
pub(super) async fn check_server(connection: &Connection) -> Result<i32> {
    let row = connection.query_one(SERVER, &[]).await.map_err(of_client)?;
    match (row.get(0), row.get(1)) {
        ("logical", false) => Ok(row.get(2)),
        (_, true) => Err(permanent("the server is a standby; connect to the primary")),
        (level, _) => Err(permanent(format!(
            "the server's wal_level is '{level}'; run ALTER SYSTEM SET wal_level = logical, and restart it"
        ))),
    }
}

/// Checks that the server has room for another slot.
pub(super) async fn check_capacity(connection: &Connection) -> Result<()> {
    let row = connection.query_one(CAPACITY, &[]).await.map_err(of_client)?;
    let (used, limit): (i32, i32) = (row.get(0), row.get(1));
    if used < limit {
        return Ok(());
    }
    Err(transient(format!(
        "all {limit} replication slots are in use; drop unused ones, or raise max_replication_slots"
    )))
}

/// Returns the identifier of a server's data, and the end of its log.
pub(super) async fn identify(replication: &mut Replication) -> Result<(String, Lsn)> {
    let row = replication.command("IDENTIFY_SYSTEM").await?;
    let [system, _, end, ..] = row.as_slice() else { return Err(malformed()) };
    Ok((system.clone(), Lsn::parse(end).ok_or_else(malformed)?))
}

/// A slot that exists.
pub(super) struct Slot {
    /// It sends no transaction that was committed before this. It is missing during its creation.
    pub(super) confirmed: Option<Lsn>,
    /// The server process that uses it.
    pub(super) user: Option<i32>,
    pub(super) retained_bytes: Option<u64>,
    /// Why the server has invalidated it, if it has.
    invalidation: Option<String>,
    /// Whether the server could copy it to standbys, and is not asked to.
    lacks_failover: bool,
}

impl Slot {
    pub(super) async fn find(connection: &Connection, name: &str) -> Result<Option<Self>> {
        let Some(row) = connection.query_opt(SLOT, &[&name]).await.map_err(of_client)? else {
            return Ok(None);
        };
        if row.get::<_, Option<bool>>(3) != Some(true) {
            return Err(permanent(format!(
                "replication slot '{name}' is not a pgoutput slot of this database; choose another 'slot.name'"
            )));
        }
        let confirmed = row.get::<_, Option<&str>>(0).and_then(Lsn::parse);
        let is_true = |index: usize| row.get::<_, Option<bool>>(index) == Some(true);
        let invalidation = match row.get::<_, Option<&str>>(6) {
            None | Some("wal_removed") => is_true(2).then_some("max_slot_wal_keep_size"),
            Some("idle_timeout") => Some("idle_replication_slot_timeout"),
            other => other,
        };
        Ok(Some(Self {
            confirmed,
            user: row.get(1),
            retained_bytes: row.get::<_, Option<i64>>(4).and_then(|bytes| bytes.try_into().ok()),
            invalidation: invalidation.map(str::to_owned),
            lacks_failover: is_true(5),
        }))
    }

    /// Refuses a slot that another reader has.
    pub(super) fn check_free(&self, name: &str) -> Result<()> {
        let Some(process) = self.user else { return Ok(()) };
        Err(transient(format!(
            "replication slot '{name}' is used by server process {process}; each job and each view \
             needs its own 'slot.name', or none"
        )))
    }
}

/// A stored position, from which a job or a shared source resumes.
pub(super) trait Bookmark: Sync {
    /// What messages call the reader.
    const READER: &str;

    fn slot(&self) -> &str;

    /// Returns the identifier of the server's data directory.
    fn system(&self) -> &str;

    fn lsn(&self) -> Option<Lsn>;

    /// Returns the error if the log cannot be read from here.
    fn refusal(&self, cause: &str) -> Error;

    fn another_log(&self) -> Error {
        self.refusal(&format!(
            "the server's log is not the one that the {} has read: the server was restored from a \
             copy, or replaced by a standby that was behind",
            Self::READER
        ))
    }
}

/// Checks that the log can still be read from a position.
pub(super) async fn check_position<B: Bookmark>(
    connection: &Connection,
    replication: &mut Replication,
    position: &B,
) -> Result<()> {
    let Some(lsn) = position.lsn() else { return Ok(()) };
    let (system, end) = identify(replication).await?;
    if system != position.system() {
        let cause = format!("the server is not the one that the {} has read", B::READER);
        return Err(position.refusal(&cause));
    }
    if end < lsn {
        return Err(position.another_log());
    }
    confirmed(connection, position).await.map(drop)
}

/// Returns where the slot of a position is. Fails unless it has the log from that position on.
pub(super) async fn confirmed(connection: &Connection, position: &impl Bookmark) -> Result<Lsn> {
    let name = position.slot();
    let cause = match Slot::find(connection, name).await? {
        None => format!("replication slot '{name}' has been dropped"),
        Some(Slot { invalidation: Some(reason), .. }) => format!(
            "the server has invalidated replication slot '{name}' and removed the log ({reason})"
        ),
        Some(Slot { confirmed: Some(lsn), .. }) if Some(lsn) <= position.lsn() => return Ok(lsn),
        Some(_) => {
            format!("replication slot '{name}' has passed that position, or was created again")
        }
    };
    Err(position.refusal(&cause))
}

/// Returns the command that reads the changes of these publications from a position on.
pub(super) fn start_command(slot: &str, from: Lsn, publications: &[&str]) -> String {
    let names: Vec<_> = publications.iter().map(|name| escape_identifier(name)).collect();
    let names = names.join(",").replace('\'', "''");
    format!(
        "START_REPLICATION SLOT \"{slot}\" LOGICAL {from} (proto_version '1', publication_names '{names}')"
    )
}

/// A slot that is to be created.
pub(super) struct NewSlot<'a> {
    pub(super) name: &'a str,
    pub(super) is_temporary: bool,
    /// The server's major version.
    pub(super) version: i32,
}

impl NewSlot<'_> {
    /// Creates the slot. Returns its position, and the name of the snapshot at that position, which
    /// lasts until the next command. The server first waits for all transactions that have written.
    pub(super) async fn create(
        &self,
        replication: &mut Replication,
        server: &Server,
        connection: &Connection,
        obstacle: &Obstacle,
    ) -> Result<(Lsn, String)> {
        let kind = match (self.is_temporary, self.version >= FAILOVER_VERSION) {
            (true, _) => "TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT",
            (false, true) => "LOGICAL pgoutput (SNAPSHOT 'export', FAILOVER true)",
            (false, false) => "LOGICAL pgoutput EXPORT_SNAPSHOT",
        };
        let command = format!("CREATE_REPLICATION_SLOT \"{}\" {kind}", self.name);
        let created = tokio::select! {
            created = replication.command(&command) => created,
            Err(error) = self.report_wait(server, connection, obstacle) => Err(error),
        };
        let row = created.during(format_args!("create replication slot '{}'", self.name))?;
        obstacle.set(None);
        let [_, lsn, snapshot, ..] = row.as_slice() else { return Err(malformed()) };
        Ok((Lsn::parse(lsn).ok_or_else(malformed)?, snapshot.clone()))
    }

    async fn report_wait(
        &self,
        server: &Server,
        connection: &Connection,
        obstacle: &Obstacle,
    ) -> Result<Infallible> {
        loop {
            server.context.clock.sleep(RETRY_INTERVAL).await;
            let row = obstacle.watch(server, connection.query_opt(AWAITED, &[&self.name])).await;
            obstacle.set(row.map_err(of_client)?.map(|row| {
                let transaction: &str = row.get(0);
                format!("waiting for {transaction} to end, since PostgreSQL at {server} cannot create a replication slot before that")
            }));
        }
    }
}

/// Lets standbys copy a slot that was created by an earlier release, or on an earlier server version.
pub(super) async fn enable_failover(
    connection: &Connection,
    replication: &mut Replication,
    name: &str,
) -> Result<()> {
    if let Some(Slot { lacks_failover: true, user: None, .. }) =
        Slot::find(connection, name).await?
    {
        replication.command(&format!("ALTER_REPLICATION_SLOT \"{name}\" (FAILOVER true)")).await?;
    }
    Ok(())
}

/// Returns the name of the lease on a slot of the server with this identifier.
pub(super) fn lease_name(slot: &str, system: &str) -> String {
    format!("replication slot '{slot}' of PostgreSQL system {system}")
}

/// Returns a name that no slot has.
pub(super) fn new_name() -> String {
    format!("{GENERATED_PREFIX}{}", rainstorm_base::ids::unique_id().simple())
}

/// Drops the slot `name` and those with generated names, if the server has invalidated them. Nobody
/// can read such a slot, and it counts towards the server's limit.
pub(super) async fn drop_invalidated(connection: &Connection, name: &str) -> Result<()> {
    match connection.query(DROP_INVALIDATED, &[&name]).await {
        Err(error) if error.code() != Some(&SqlState::UNDEFINED_OBJECT) => Err(of_client(error)),
        _ => Ok(()),
    }
}

/// Drops a slot if it exists, and then our publications if it was the last.
pub(super) async fn release(server: &Server, name: &str) -> Result<()> {
    let (connection, mut attempts) = (server.connect().await?, 1..DROP_ATTEMPTS);
    connection.query(END_CREATION, &[&name]).await.map_err(of_client)?;
    while let Err(error) = connection.query(DROP, &[&name]).await {
        // A temporary slot may also vanish during the statement.
        let passing = [Some(&SqlState::OBJECT_IN_USE), Some(&SqlState::UNDEFINED_OBJECT)];
        if !passing.contains(&error.code()) || attempts.next().is_none() {
            return Err(of_client(error));
        }
        server.context.clock.sleep(DROP_INTERVAL).await;
    }
    drop_unused(&connection).await
}
