//! The connector `postgres-cdc`.
//!
//! One source reads all of a job's tables from a database, as one split with a `position`. On the
//! master, the `enumerator` checks the server and chooses the `slot`. On a worker, the `reader` runs a
//! `session`, which copies the `snapshot` and then follows the `log`. Both turn rows into `changes`.
//! A session that resumes verifies the server's `history`, and the `fingerprint` of each table reveals
//! the changes that the log does not show.
//!
//! A shared source is a `mirror`, which the leader reads with the same mechanisms.

mod changes;
mod cursor;
mod enumerator;
mod fingerprint;
mod history;
mod log;
mod mirror;
mod obstacle;
mod options;
mod pgoutput;
mod position;
mod postponed;
mod publication;
mod published;
mod reader;
mod session;
mod slot;
mod snapshot;
mod warnings;

use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use futures::future::BoxFuture;
use rainstorm_core::Result;
use rainstorm_core::connector::capability::{Extensions, Mirroring};
use rainstorm_core::connector::upstream::{TYPES, Upstream};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, SourceMode, SourceRef, TableOptions, enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{MetadataColumn, OptionResult, OptionSpec, Options};
use rainstorm_core::time::instant_type;

use self::options::{Database, DeclaredTable};
use crate::Values;
use crate::types::check_columns;

const COMMIT_TIME: &str = "op_ts";

/// Reads the rows of a PostgreSQL table, and then its changes.
#[derive(Debug)]
pub struct PostgresCdc;

impl Connector for PostgresCdc {
    fn name(&self) -> &'static str {
        "postgres-cdc"
    }

    fn options(&self) -> &'static [OptionSpec] {
        options::ALL
    }

    fn metadata(&self, _options: &Values) -> Vec<MetadataColumn> {
        let name =
            |key, description| MetadataColumn::new(key, DataType::Utf8View, description).constant();
        let time =
            "When the change was committed. Rows of the snapshot have 1970-01-01 00:00:00 UTC.";
        vec![
            MetadataColumn::new(COMMIT_TIME, instant_type(TimeUnit::Millisecond), time),
            name("database_name", "The name of the database."),
            name("schema_name", "The name of the schema."),
            name("table_name", "The name of the table."),
        ]
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        let options = Options::new(&table.options);
        options::ALL.iter().try_for_each(|option| options.check(option))?;
        options::server(&table.options, &ConnectorContext::for_planning())?;
        if options.is_set(&TYPES) {
            return Err(options.error(&TYPES, "is only for a source; a table declares its types"));
        }
        DeclaredTable::parse(&table.options, &table.table_schema, false)?;
        check_columns(&table.table_schema)?;
        Ok(Capabilities { source: Some(SourceMode::Changelog), sink: None, bounded: false })
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        let database = Database::parse(spec, context)?;
        Ok(enumerated(Arc::new(enumerator::LogEnumerator::new(database))))
    }

    fn shared_log(&self, options: &Values) -> Option<String> {
        options::server(options, &ConnectorContext::for_planning()).ok().map(|it| it.to_string())
    }

    fn progress_metadata(&self) -> Option<&'static str> {
        Some(COMMIT_TIME)
    }

    fn release(
        &self,
        options: Values,
        context: ConnectorContext,
    ) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            let name = options.get(options::SLOT.key).cloned().unwrap_or_default();
            let server = options::server(&options, &context)?;
            slot::release(&server, &name).await?;
            match options.get(options::PUBLICATION.key) {
                Some(publication) => mirror::drop_publication(&server, publication).await,
                None => Ok(()),
            }
        })
    }

    fn identifies_data(&self, key: &str) -> bool {
        [options::DATABASE.key, options::SCHEMA.key, options::TABLE.key].contains(&key)
    }

    fn warnings(&self, options: &Values) -> Vec<String> {
        let is_ignored = |key: &&String| options::IGNORED.iter().any(|it| it.matches(key));
        let ignored = options.keys().filter(is_ignored);
        let mut warnings: Vec<_> =
            ignored.map(|key| format!("option '{key}' has no effect")).collect();
        if matches!(Options::new(options).choice(&options::STARTUP), Ok(Some("latest-offset"))) {
            let warning = "without a snapshot, deletions of earlier rows are passed on only if the table has REPLICA IDENTITY FULL";
            warnings.push(warning.to_owned());
        }
        warnings
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { mirroring: Some(self), ..Extensions::default() }
    }
}

impl Mirroring for PostgresCdc {
    fn upstream(
        &self,
        options: &Values,
        id: &str,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Upstream>> {
        Ok(Arc::new(mirror::Mirror::parse(options, id, context)?))
    }

    fn retained_bytes(
        &self,
        options: Values,
        context: ConnectorContext,
    ) -> BoxFuture<'static, Result<Option<u64>>> {
        Box::pin(async move {
            let name = options.get(options::SLOT.key).cloned().unwrap_or_default();
            let connection = options::server(&options, &context)?.connect().await?;
            Ok(slot::Slot::find(&connection, &name).await?.and_then(|slot| slot.retained_bytes))
        })
    }
}
