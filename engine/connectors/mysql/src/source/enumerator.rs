//! Checks the server and the tables for a job, and lists the source's one split.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::connector::{ConnectorContext, SourceReader, Split, SplitEnumerator};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::OptionResult;
use rainstorm_core::{Error, Result};

use super::declared::Database;
use super::position::SplitPosition;
use super::reader::LogReader;
use crate::catalog;
use crate::error::{Context, is_transient};
use crate::log::LogPosition;
use crate::settings::Settings;
use crate::stored::Stored;

/// The id of the one split.
const SPLIT: &str = "log";

#[derive(Debug)]
pub(crate) struct LogEnumerator {
    database: Arc<Database>,
}

impl LogEnumerator {
    pub(crate) fn parse(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        Ok(Self { database: Arc::new(Database::parse(spec, context)?) })
    }

    /// Returns the position of a new job. With a snapshot, the worker finds it.
    async fn beginning(&self) -> Result<SplitPosition> {
        let (database, mut position) = (&self.database, SplitPosition::default());
        let (mut connection, settings) = Settings::connect(&database.server).await?;
        let names = database.names(&mut connection, &position).await?;
        connection.run("START TRANSACTION READ ONLY").await?;
        database
            .resolve(&catalog::hold(&mut connection, &settings, &names).await?, &mut position)?;
        if database.tables.iter().any(|table| table.has_snapshot) {
            return Ok(SplitPosition::default());
        }
        position.log = Some(LogPosition::after(connection.executed().await?));
        Ok(position)
    }
}

#[async_trait]
impl SplitEnumerator for LogEnumerator {
    fn bounded(&self) -> bool {
        false
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let position = self.beginning().await.during(&self.database.action)?;
        Ok(vec![Split { id: SPLIT.to_owned(), position: position.encode() }])
    }

    /// A snapshot has all rows, and precedes the first checkpoint. Without one, a job starts at the
    /// end of the log. An offset is a number of transactions.
    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        if self.database.tables.iter().all(|table| table.has_snapshot) {
            return Ok(BTreeMap::new());
        }
        let executed = async { self.database.server.connect().await?.executed().await };
        let end = executed.await.during(&self.database.action)?.count();
        Ok([(SPLIT.to_owned(), end..end)].into())
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        let Some(split) = splits.first() else { return Ok(()) };
        let Some(position) = SplitPosition::decode(&split.position)?.log else { return Ok(()) };
        let connected = Settings::connect(&self.database.server).await;
        let (mut connection, _) = connected.during(&self.database.action)?;
        match position.check(&mut connection).await {
            Err(error) if !is_transient(&error) => Err(Error::restore(SplitPosition::WHAT, error)),
            checked => checked.map(drop).during(&self.database.action),
        }
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(LogReader::new(Arc::clone(&self.database))))
    }
}
