//! Prepares the server for a job, and lists the source's one split.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::{Lease, SourceReader, Split, SplitEnumerator};

use super::options::{Database, SLOT};
use super::position::Position;
use super::published::PublishedTable;
use super::reader::LogReader;
use super::slot::{Slot, check_position, check_server, identify, new_name};
use crate::catalog::quoted;
use crate::connection::replication::Replication;
use crate::error::{Context, transient};

/// The id of the one split.
const SPLIT: &str = "log";

#[derive(Debug)]
pub(super) struct LogEnumerator(pub(super) Arc<Database>);

impl LogEnumerator {
    /// Returns the position of a new job. Its slot is created with the snapshot.
    async fn beginning(&self) -> Result<Position> {
        let Database { server, tables, is_temporary, .. } = &*self.0;
        let connection = server.connect().await?;
        check_server(&connection).await?;
        let (system, _) = identify(&mut Replication::connect(server).await?).await?;
        let named = tables.iter().find_map(|table| table.slot.clone()).filter(|_| !is_temporary);
        let slot = named.unwrap_or_else(new_name);
        let existing = Slot::find(&connection, &slot).await?;
        if let Some(process) = existing.as_ref().and_then(|it| it.user) {
            return Err(transient(format!(
                "replication slot '{slot}' is used by server process {process}; each job needs \
                 its own 'slot.name', or none"
            )));
        }
        let mut shapes = BTreeMap::new();
        for declared in tables {
            let table = PublishedTable::find(&connection, declared).await?;
            shapes.insert(quoted(&declared.name), table.shape(&connection).await?);
            table.publish(&connection, declared.publication.is_none()).await?;
        }
        Ok(Position { slot, is_own: existing.is_none(), system, tables: shapes, lsn: None })
    }
}

#[async_trait]
impl SplitEnumerator for LogEnumerator {
    fn bounded(&self) -> bool {
        false
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let position = self.beginning().await.during(&self.0.action)?;
        Ok(vec![Split { id: SPLIT.to_owned(), position: position.encode() }])
    }

    fn lease(&self, splits: &[Split]) -> Option<Lease> {
        let Position { slot, is_own, system, .. } =
            Position::decode(&splits.first()?.position).ok()?;
        let name = format!("replication slot '{slot}' of PostgreSQL system {system}");
        let mut options = self.0.server_options.clone();
        options.insert(SLOT.key.to_owned(), slot);
        (!self.0.is_temporary).then_some(Lease { name, options, is_new: is_own })
    }

    /// A snapshot has all rows, and precedes the first checkpoint. Without one, a job starts at the
    /// end of the log.
    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        if self.0.tables.iter().all(|table| table.has_snapshot) {
            return Ok(BTreeMap::new());
        }
        let identified = async { identify(&mut Replication::connect(&self.0.server).await?).await };
        let (_, end) = identified.await.during(&self.0.action)?;
        Ok([(SPLIT.to_owned(), end.0..end.0)].into())
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        let Some(split) = splits.first() else { return Ok(()) };
        let (position, server) = (Position::decode(&split.position)?, &self.0.server);
        let check = async {
            let (connection, mut replication) =
                (server.connect().await?, Replication::connect(server).await?);
            check_position(&connection, &mut replication, &position).await
        };
        check.await.during(&self.0.action)
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(LogReader::new(Arc::clone(&self.0))))
    }
}
