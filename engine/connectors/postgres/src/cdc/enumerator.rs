//! Prepares the server for a job, and lists the source's one split.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::{Lease, SourceReader, Split, SplitEnumerator};
use rainstorm_core::time::Instant;
use tokio::sync::Mutex;

use super::options::{Database, SLOT};
use super::position::{Evidence, Position};
use super::publication::{Subscriber, drop_if_harmful};
use super::published::PublishedTable;
use super::reader::LogReader;
use super::slot::{
    Slot, check_capacity, check_position, check_server, drop_invalidated, identify, lease_name,
    new_name,
};
use super::warnings;
use crate::catalog::quoted;
use crate::connection::Connection;
use crate::connection::replication::Replication;
use crate::error::{Context, is_transient, permanent};

/// The id of the one split.
const SPLIT: &str = "log";
/// How long a new job waits for a slot or a sender. That covers a job that is stopping, such as the
/// previous build of a view. Any other holder keeps them until someone acts.
const BUSY_PATIENCE: Duration = Duration::from_secs(10);
/// How long the preparation of the server, and the search for warnings, may take.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(20);
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct LogEnumerator {
    database: Arc<Database>,
    /// Since when the server has had no slot or no sender for the job.
    busy_since: Mutex<Option<Instant>>,
}

impl LogEnumerator {
    pub(super) fn new(database: Database) -> Self {
        Self { database: Arc::new(database), busy_since: Mutex::default() }
    }

    /// Returns the position of a new job. Its slot is created with the snapshot.
    async fn beginning(&self) -> Result<Position> {
        let server = &self.database.server;
        let mut busy_since = self.busy_since.lock().await;
        let earlier = busy_since.take();
        let connection = server.connect().await?;
        let version = server.within(PREPARATION_TIMEOUT, check_server(&connection)).await?;
        let position = match server.within(PREPARATION_TIMEOUT, self.reserve(&connection)).await {
            Err(error) if is_transient(&error) => {
                let now = server.context.clock.instant();
                let is_lasting =
                    now.since(*busy_since.insert(earlier.unwrap_or(now))) > BUSY_PATIENCE;
                return Err(if is_lasting { permanent(error) } else { error });
            }
            reserved => reserved?,
        };
        server.within(PREPARATION_TIMEOUT, self.publish(&connection, version, position)).await
    }

    /// Checks that the server has a sender and a slot for the job. Returns a position without tables.
    async fn reserve(&self, connection: &Connection) -> Result<Position> {
        let Database { server, tables, is_temporary, .. } = &*self.database;
        let (system, _) = identify(&mut Replication::connect(server).await?).await?;
        let named = tables.iter().find_map(|table| table.slot.clone()).filter(|_| !is_temporary);
        let slot = named.unwrap_or_else(new_name);
        let is_own = Slot::find(connection, &slot).await?.is_none();
        if !is_temporary {
            drop_invalidated(connection, &slot).await?;
        }
        let existing = Slot::find(connection, &slot).await?;
        existing.as_ref().map_or(Ok(()), |it| it.check_free(&slot))?;
        // Beside an existing slot, a temporary one supplies the snapshot.
        if existing.is_none() || tables.iter().any(|table| table.has_snapshot) {
            check_capacity(connection).await?;
        }
        let evidence = Evidence::default();
        Ok(Position { slot, is_own, system, tables: BTreeMap::new(), lsn: None, evidence })
    }

    /// Checks all tables, adds them to `position`, and then publishes them.
    async fn publish(
        &self,
        connection: &Connection,
        version: i32,
        mut position: Position,
    ) -> Result<Position> {
        let mut tables = Vec::new();
        for declared in &self.database.tables {
            let table = PublishedTable::find(connection, declared).await?;
            drop_if_harmful(connection, &table).await?;
            position.tables.insert(quoted(&declared.name), table.shape(connection).await?);
            tables.push(table);
        }
        let subscriber = Subscriber { connection, version, slot: &position.slot, is_new: true };
        subscriber.publish(&tables).await?;
        Ok(position)
    }
}

#[async_trait]
impl SplitEnumerator for LogEnumerator {
    fn bounded(&self) -> bool {
        false
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let position = Box::pin(self.beginning()).await.during(&self.database.action)?;
        Ok(vec![Split { id: SPLIT.to_owned(), position: position.encode() }])
    }

    async fn server_warnings(&self) -> Vec<String> {
        let warnings = Box::pin(warnings::of_server(&self.database));
        self.database.server.within(WARNINGS_TIMEOUT, warnings).await.unwrap_or_default()
    }

    fn lease(&self, splits: &[Split]) -> Option<Lease> {
        let Position { slot, is_own, system, .. } =
            Position::decode(&splits.first()?.position).ok()?;
        let name = lease_name(&slot, &system);
        let mut options = self.database.server_options.clone();
        options.insert(SLOT.key.to_owned(), slot);
        (!self.database.is_temporary).then_some(Lease { name, options, is_new: is_own })
    }

    /// A snapshot has all rows, and precedes the first checkpoint. Without one, a job starts at the
    /// end of the log.
    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        if self.database.tables.iter().all(|table| table.has_snapshot) {
            return Ok(BTreeMap::new());
        }
        let identified =
            async { identify(&mut Replication::connect(&self.database.server).await?).await };
        let (_, end) = identified.await.during(&self.database.action)?;
        Ok([(SPLIT.to_owned(), end.0..end.0)].into())
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        let Some(split) = splits.first() else { return Ok(()) };
        let (position, server) = (Position::decode(&split.position)?, &self.database.server);
        let check = async {
            let (connection, mut replication) =
                (server.connect().await?, Replication::connect(server).await?);
            check_position(&connection, &mut replication, &position).await
        };
        check.await.during(&self.database.action)
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(LogReader::new(Arc::clone(&self.database))))
    }
}
