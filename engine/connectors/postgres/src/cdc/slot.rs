//! The server's log, and the replication slot that retains it.

use rainstorm_core::{Error, Result};
use tokio_postgres::error::SqlState;

use super::position::Position;
use crate::connection::fields::malformed;
use crate::connection::replication::{Lsn, Replication};
use crate::connection::{Connection, RETRY_INTERVAL, Server};
use crate::error::{Context, of_client, permanent};

const SERVER: &str = "SELECT current_setting('wal_level'), pg_is_in_recovery()";
const SLOT: &str = "SELECT confirmed_flush_lsn::text, active_pid, wal_status = 'lost', \
    plugin = 'pgoutput' AND database = current_database() \
    FROM pg_replication_slots WHERE slot_name::text = $1";
const DROP: &str = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name::text = $1";
/// How often a slot is tried while the server still sees its last reader.
const DROP_ATTEMPTS: usize = 5;

/// Checks that a server can replicate.
pub(super) async fn check_server(connection: &Connection) -> Result<()> {
    let row = connection.query_one(SERVER, &[]).await.map_err(of_client)?;
    match (row.get(0), row.get(1)) {
        ("logical", false) => Ok(()),
        (_, true) => Err(permanent("the server is a standby; connect to the primary")),
        (level, _) => Err(permanent(format!(
            "the server's wal_level is '{level}'; run ALTER SYSTEM SET wal_level = logical, and restart it"
        ))),
    }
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
    is_lost: bool,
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
        Ok(Some(Self {
            confirmed,
            user: row.get(1),
            is_lost: row.get::<_, Option<bool>>(2) == Some(true),
        }))
    }
}

/// Checks that the log can still be read from a position.
pub(super) async fn check_position(
    connection: &Connection,
    replication: &mut Replication,
    position: &Position,
) -> Result<()> {
    let Some(lsn) = position.lsn else { return Ok(()) };
    let ((system, end), name) = (identify(replication).await?, &position.slot);
    let cause = match Slot::find(connection, name).await? {
        _ if system != position.system || end < lsn => {
            "the server is not the one that the job has read".to_owned()
        }
        None => format!("replication slot '{name}' has been dropped"),
        Some(Slot { is_lost: true, .. }) => {
            format!(
                "the server has removed the log of replication slot '{name}' (max_slot_wal_keep_size)"
            )
        }
        Some(Slot { confirmed: Some(confirmed), .. }) if confirmed <= lsn => return Ok(()),
        Some(_) => {
            format!("replication slot '{name}' has passed that position, or was created again")
        }
    };
    let tables = position.tables.keys().cloned().collect::<Vec<_>>().join(", ");
    Err(Error::Restore {
        what: format!("the changes of {tables} from position {lsn}"),
        reason: format!(
            "{cause}; start the job without a checkpoint, so that it takes a new snapshot"
        ),
    })
}

/// Creates a slot. Returns its position, and the name of the snapshot at that position, which lasts
/// until the next command.
pub(super) async fn create_slot(
    replication: &mut Replication,
    name: &str,
    is_temporary: bool,
) -> Result<(Lsn, String)> {
    let kind = if is_temporary { "TEMPORARY LOGICAL" } else { "LOGICAL" };
    let command = format!("CREATE_REPLICATION_SLOT \"{name}\" {kind} pgoutput EXPORT_SNAPSHOT");
    let row = replication
        .command(&command)
        .await
        .during(format_args!("create replication slot '{name}'"))?;
    let [_, lsn, snapshot, ..] = row.as_slice() else { return Err(malformed()) };
    Ok((Lsn::parse(lsn).ok_or_else(malformed)?, snapshot.clone()))
}

/// Returns a name that no slot has.
pub(super) fn new_name() -> String {
    format!("rainstorm_{}", rainstorm_base::ids::unique_id().simple())
}

/// Drops a slot if it exists.
pub(super) async fn drop_slot(server: &Server, name: &str) -> Result<()> {
    let (connection, mut attempts) = (server.connect().await?, 1..DROP_ATTEMPTS);
    loop {
        match connection.query(DROP, &[&name]).await {
            Err(error)
                if error.code() == Some(&SqlState::OBJECT_IN_USE) && attempts.next().is_some() =>
            {
                server.context.clock.sleep(RETRY_INTERVAL).await;
            }
            dropped => return dropped.map(drop).map_err(of_client),
        }
    }
}
