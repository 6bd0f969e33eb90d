//! Takes a snapshot, and finds the transactions that it has.
//!
//! MySQL does not tell them. They lie between the transactions that were executed before the snapshot
//! and those that are settled after it. The two sets are equal if nothing commits in between, and a
//! lock makes them equal for the locked tables.

use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{KeyRange, RemoteName};

use super::scan::Scan;
use crate::catalog::{self, RemoteTable};
use crate::connection::{Connection, Server};
use crate::error::{code, permanent, transient};
use crate::gtid::GtidSet;
use crate::settings::Settings;
use crate::sql::table_name;
use crate::table::Table;

const BEGIN: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY";
/// How often an exact snapshot is tried without a lock.
const ATTEMPTS_WITHOUT_LOCK: usize = 20;
/// The time for which writers are left alone after a lock has made them wait in vain.
const PAUSE_AFTER_LOCK: Duration = Duration::from_secs(5);
/// The code of an error that says that the server is read-only.
const READ_ONLY: u16 = 1290;

pub(crate) struct Snapshot {
    session: Session,
    /// The tables, which cannot be altered while the snapshot exists.
    pub(crate) tables: Vec<RemoteTable>,
    /// Transactions that the snapshot has. If it is exact, it has no other change of its tables.
    pub(crate) included: GtidSet,
    /// All transactions that it has, and all that have defined its tables.
    pub(crate) end: GtidSet,
}

/// A connection that may be dropped in the middle of a large result.
struct Session {
    connection: Option<Connection>,
    has_unread_rows: bool,
}

impl Drop for Session {
    fn drop(&mut self) {
        // Within a runtime, `mysql_async` reads the rest of the result before it disconnects.
        // Elsewhere it closes the socket, which ends the query and releases the table.
        if let Some(connection) = self.connection.take().filter(|_| self.has_unread_rows) {
            drop(std::thread::Builder::new().spawn(move || drop(connection)));
        }
    }
}

impl Snapshot {
    pub(crate) async fn take(
        server: &Server,
        names: &[RemoteName],
        is_exact: bool,
    ) -> Result<Self> {
        let (mut connection, settings) = Settings::connect(server).await?;
        let included = if is_exact {
            begin_exact(server, &mut connection, names).await?
        } else {
            begin(&mut connection).await?
        };
        let tables = catalog::hold(&mut connection, &settings, names).await?;
        let end = connection.settled().await?;
        let session = Session { connection: Some(connection), has_unread_rows: false };
        Ok(Self { session, tables, included, end })
    }

    /// Starts to read a table, which has this index in the snapshot.
    pub(crate) async fn scan<'a>(
        &'a mut self,
        index: usize,
        table: &'a Table,
        range: &KeyRange,
    ) -> Result<Scan<'a>> {
        let columns = table.columns_in(&self.tables[index]).map_err(permanent)?;
        let Session { connection, has_unread_rows } = &mut self.session;
        let connection = connection.as_mut().ok_or_else(|| permanent("the snapshot has ended"))?;
        Scan::start(connection, has_unread_rows, table, columns, range).await
    }
}

async fn begin(connection: &mut Connection) -> Result<GtidSet> {
    let before = connection.executed().await?;
    connection.run(BEGIN).await?;
    Ok(before)
}

async fn begin_exact(
    server: &Server,
    connection: &mut Connection,
    names: &[RemoteName],
) -> Result<GtidSet> {
    for _ in 0..ATTEMPTS_WITHOUT_LOCK {
        let before = begin(connection).await?;
        if connection.settled().await? == before {
            return Ok(before);
        }
    }
    let mut locker = server.connect().await?;
    lock(&mut locker, names).await?;
    let before = begin(connection).await?;
    // This fails if the session, and so its lock, has ended early.
    locker.run("UNLOCK TABLES").await?;
    Ok(before)
}

/// Keeps writers out of these tables. They wait at most a second for the attempt.
async fn lock(connection: &mut Connection, names: &[RemoteName]) -> Result<()> {
    let mut names: Vec<_> = names.iter().map(table_name).collect();
    names.sort();
    names.dedup();
    let list = names.join(", ");
    connection.run("SET lock_wait_timeout = 1").await?;
    // New writers overtake a request for a read lock, so it delays nobody, but it may starve.
    for mode in ["READ", "WRITE"] {
        let locks: Vec<_> = names.iter().map(|name| format!("{name} {mode}")).collect();
        let statement = format!("LOCK TABLES {}", locks.join(", "));
        let expected = [code::LOCK_TIMEOUT, code::DATABASE_DENIED, READ_ONLY];
        match connection.attempt(&statement, &expected).await? {
            None => return Ok(()),
            Some(code::DATABASE_DENIED) => {
                return Err(permanent(format!(
                    "the server is too busy for a snapshot of {list} without a short lock; grant \
                     LOCK TABLES on the database to the user"
                )));
            }
            Some(_) => {}
        }
    }
    connection.clock.sleep(PAUSE_AFTER_LOCK).await;
    Err(transient(format!("an open transaction delays the snapshot of {list}")))
}
