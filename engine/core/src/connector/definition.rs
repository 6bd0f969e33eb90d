//! The trait that defines a connector.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::ArrayRef;
use arrow::util::display::array_value_to_string;
use datafusion::logical_expr::Expr;
use futures::future::BoxFuture;

use super::files::ExportSpec;
use super::inference::TableCatalog;
use super::lookup::LookupSource;
use super::upstream::Upstream;
use super::{ConnectorContext, SinkMode, SinkRef, SourceRef, TableOptions};
use crate::graph::{ChangelogMode, SinkSpec, SinkTarget, SourceSpec, TargetRead};
use crate::option::{MetadataColumn, OptionError, OptionResult, OptionSpec, OptionSubject};
use crate::storage::Storage;
use crate::time::SimulatedClock;
use crate::{Error, OperatorId, Result};

type Values = BTreeMap<String, String>;

/// The kinds of changes that a source emits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceMode {
    /// Insertions only.
    Insert,
    /// Rows that replace the row with their PRIMARY KEY (weight 1), and deletions (weight -1), in
    /// which only the key may be set. The changes of one key come from one split, in order.
    Upsert,
    /// Insertions and retractions of whole rows. An update is a retraction and then an insertion.
    Changelog,
}

/// What can be done with one table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// The changes that the table emits, or `None` if it cannot be read.
    pub source: Option<SourceMode>,
    /// The changes that the table accepts, or `None` if it cannot be written.
    pub sink: Option<SinkMode>,
    /// Whether reading the table ends.
    pub bounded: bool,
}

impl Capabilities {
    /// Describes a table that only inserts and is only read. Creating its source validates it.
    ///
    /// # Errors
    /// As [`Connector::source`].
    pub fn of_source(connector: &dyn Connector, table: &TableOptions) -> OptionResult<Self> {
        let spec = table.source_spec(connector.name());
        let bounded = connector.source(&spec, &ConnectorContext::for_planning())?.bounded();
        Ok(Self { source: Some(SourceMode::Insert), sink: None, bounded })
    }
}

/// An option that names a format, such as `value.format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormatSlot {
    /// The option's key.
    pub option: &'static str,
    /// What precedes the format's name in the keys of its options: `value.` for `value.csv.…`.
    pub prefix: &'static str,
}

/// A kind of table, named by the option `'connector'`.
///
/// No method does I/O before its result is used, because the planner calls them too.
pub trait Connector: Debug + Send + Sync {
    /// Returns the name, as in `'connector' = 'kafka'`.
    fn name(&self) -> &'static str;

    /// Returns the options. Those of formats, and those that every source takes, are not listed.
    fn options(&self) -> &'static [OptionSpec];

    /// Returns the options that name a [message format](crate::format::message). A table accepts
    /// the options of the formats that it names.
    fn formats(&self) -> &'static [FormatSlot] {
        &[]
    }

    /// Returns the formats that those options may name beside the message formats.
    fn own_formats(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the formats whose options a table accepts, whichever format it names.
    #[doc(hidden)]
    fn implied_formats(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the metadata columns of a table with these options, those of its format included.
    fn metadata(&self, _options: &Values) -> Vec<MetadataColumn> {
        Vec::new()
    }

    /// Explains why an option that is not declared is refused, if there is more to say than that it
    /// is unknown.
    fn refusal(&self, _key: &str, _options: &Values) -> Option<OptionError> {
        None
    }

    /// Validates a table, whose option keys are known to be declared. A requirement that only the
    /// source or only the sink has is checked when that is created.
    ///
    /// # Errors
    /// If an option is missing or invalid, or a column is not supported.
    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities>;

    /// Creates the source of a table.
    ///
    /// # Errors
    /// If the table cannot be read with its options.
    fn source(&self, spec: &SourceSpec, _context: &ConnectorContext) -> OptionResult<SourceRef> {
        let (table, name) = (&spec.table, self.name());
        let message = format!("table '{table}' cannot be read: connector '{name}' only writes");
        Err(OptionError::new(OptionSubject::Connector, message))
    }

    /// Creates the sink of a table.
    ///
    /// # Errors
    /// If the table cannot be written with its options.
    fn sink(&self, spec: &SinkSpec, _context: &ConnectorContext) -> OptionResult<SinkRef> {
        let (table, name) = (&spec.table, self.name());
        let message = format!("table '{table}' cannot be written: connector '{name}' only reads");
        Err(OptionError::new(OptionSubject::Connector, message))
    }

    /// Returns whether a lookup join asks [`lookup`](Self::lookup) for rows, instead of reading the
    /// table once.
    fn answers_lookups(&self, _options: &Values) -> bool {
        false
    }

    /// Creates the source that answers lookups by these columns of `spec.schema`.
    ///
    /// # Errors
    /// If the table cannot be looked up by these columns.
    fn lookup(
        &self,
        spec: &SourceSpec,
        _keys: &[usize],
        _context: &ConnectorContext,
    ) -> OptionResult<Box<dyn LookupSource>> {
        let message = format!("table '{}' does not answer lookups", spec.table);
        Err(OptionError::new(OptionSubject::Connector, message))
    }

    /// Returns the name of the log that a table is read from, if all tables of a job with that log
    /// must be read by one source. That source gets them as [`SharedTable`](super::SharedTable)s.
    fn shared_log(&self, _options: &Values) -> Option<String> {
        None
    }

    /// Returns whether reading a log changes nothing in its database, which then has no replication
    /// slot for the reader. A cluster that is restored from a backup continues to read such a log.
    #[doc(hidden)]
    fn reads_without_slot(&self) -> bool {
        false
    }

    /// Says how reading a table changes another system, other than by a replication slot, if it does. A
    /// cluster that is restored from a backup does not resume such a reader by itself.
    #[doc(hidden)]
    fn effect_of_reading(&self, _options: &Values) -> Option<String> {
        None
    }

    /// Returns whether its sink stores and sends nothing. A cluster that is restored from a backup assumes
    /// that any other sink without a path in SDFS changes another system.
    #[doc(hidden)]
    fn discards_rows(&self) -> bool {
        false
    }

    /// Returns the key of the metadata column whose time is the progress of a shared source.
    fn progress_metadata(&self) -> Option<&'static str> {
        None
    }

    /// Creates the database that CREATE SOURCE mirrors with these options, whose keys are known to be
    /// declared. `id` tells the source from all others. It has 32 hexadecimal digits.
    ///
    /// # Errors
    /// If the connector mirrors no database, or an option is missing, invalid or only for a table.
    #[doc(hidden)]
    fn upstream(
        &self,
        _options: &Values,
        _id: &str,
        _context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Upstream>> {
        let message = format!("connector '{}' cannot mirror a database", self.name());
        Err(OptionError::new(OptionSubject::Connector, message))
    }

    /// Returns the catalog of its tables, if CREATE CATALOG accepts the connector as a type.
    #[doc(hidden)]
    fn catalog(&self) -> Option<&dyn TableCatalog> {
        None
    }

    /// Returns the key of an option that is a path only together with these other options.
    #[doc(hidden)]
    fn directory_option(&self, _options: &Values) -> Option<&'static str> {
        None
    }

    /// Returns how often a table is committed, if that is too costly for every second. It is the
    /// default freshness of a sink.
    #[doc(hidden)]
    fn commit_interval(&self, _options: &Values) -> Option<Duration> {
        None
    }

    /// Releases what a source held, given the options of its [`Lease`](super::Lease). It succeeds if
    /// that is gone already.
    fn release(
        &self,
        _options: Values,
        _context: ConnectorContext,
    ) -> BoxFuture<'static, Result<()>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Returns how many bytes of log the other system keeps for a [`Lease`](super::Lease) with these
    /// options, if that is known.
    #[doc(hidden)]
    fn retained_bytes(
        &self,
        _options: Values,
        _context: ConnectorContext,
    ) -> BoxFuture<'static, Result<Option<u64>>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// Returns the directory under which CREATE TABLE chooses the option `path`, if Rainstorm keeps
    /// a log of the table's rows there. Such a table must be in the shared catalog.
    fn log_directory(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether the positions of its readers are recorded, so that their data is retained.
    #[doc(hidden)]
    fn records_positions(&self) -> bool {
        self.log_directory().is_some()
    }

    /// Returns whether an option says *which* data the table has, as a topic does. A stopped job
    /// does not resume after a change of such an option. No other option feeds an operator id.
    ///
    /// Checkpoints depend on the answer, so it must not change for an option that was released.
    fn identifies_data(&self, _key: &str) -> bool {
        false
    }

    /// Returns whether an option of a table can change the rows that its source reads or rejects.
    /// Scans that differ only in other options write their dead letters once.
    fn affects_rows(&self, _key: &str, _options: &Values) -> bool {
        true
    }

    /// Returns whether an option says only how rows are accepted, written or kept. No source uses
    /// it, so it can be changed while a materialized view reads the table.
    #[doc(hidden)]
    fn is_for_writers(&self, key: &str) -> bool {
        key.starts_with("sink.")
    }

    /// Returns whether an option says only where the other system is, or how to log in. It can be changed
    /// while a materialized view reads the table. The default knows the usual names.
    #[doc(hidden)]
    fn is_for_connection(&self, key: &str) -> bool {
        const NAMES: [&str; 5] = ["hostname", "port", "url", "username", "password"];
        const PREFIXES: [&str; 7] =
            ["ssl", "connect", "debezium.database.", "properties.", "s3.", "azure.", "gcs."];
        const OF_REGISTRY: [&str; 4] = [".url", ".basic-auth.", ".bearer-auth.", ".ssl."];
        // These properties of Kafka choose the rows.
        const READING: [&str; 3] = ["isolation.level", "auto.offset.reset", "group.id"];
        let is_named = NAMES.contains(&key)
            || PREFIXES.iter().any(|prefix| key.starts_with(prefix))
            || OF_REGISTRY.iter().any(|part| key.contains(part));
        is_named && key != "connector" && !READING.iter().any(|name| key.ends_with(name))
    }

    /// Returns warnings about a valid table, such as options that are ignored.
    fn warnings(&self, _options: &Values) -> Vec<String> {
        Vec::new()
    }

    /// Returns whether the source applies `filter` exactly if it is in [`SourceSpec::filters`].
    fn enforces(&self, _table: &TableOptions, _filter: &Expr) -> bool {
        false
    }

    /// Returns whether rows written to one table may be read from the other.
    fn overlap(&self, _one: &Values, _other: &Values) -> bool {
        false
    }

    /// Returns whether the source accepts a [request](crate::graph::ScanRequest) for positions.
    fn supplies_positions(&self) -> bool {
        false
    }

    /// Returns whether a query that reads only bounded tables of this kind runs in batch mode,
    /// unless the user chooses a mode.
    fn prefers_batch_mode(&self) -> bool {
        false
    }

    /// Returns whether a table cannot be replayed, so that a job that reads it cannot be restored.
    /// This may inspect a local path.
    fn is_read_once(&self, _options: &Values) -> bool {
        false
    }

    /// Returns whether the tables describe the cluster itself. Their TIMESTAMP columns are in UTC.
    fn is_system(&self) -> bool {
        false
    }

    /// Adds to the options of a source what follows from a column's declared length, as in
    /// `VARCHAR(10)`. The Arrow type does not have it.
    fn add_declared_length(&self, _options: &mut Values, _column: &str, _length: u64) {}

    /// Returns whether one subtask writes the table, unless it sets `sink.parallelism`.
    fn has_one_writer(&self, _options: &Values) -> bool {
        false
    }

    /// Returns whether the other system acts on each change, as the receiver of a webhook does. It then
    /// gets net changes by default and those of a key in order, and its refusal suspends a sink.
    #[doc(hidden)]
    fn notifies(&self) -> bool {
        false
    }

    /// Returns whether the sink supports INSERT OVERWRITE.
    fn can_overwrite(&self) -> bool {
        false
    }

    /// Returns the name of the partition that has the first of `values` in a column, as an
    /// [`OverwriteClause`](crate::graph::OverwriteClause) has it.
    ///
    /// # Errors
    /// `Compute` if the value cannot be formatted.
    fn partition_folder(&self, column: &str, values: &ArrayRef) -> Result<String> {
        let value = array_value_to_string(values, 0)
            .map_err(|error| Error::compute("name a partition", error))?;
        Ok(format!("{column}={value}"))
    }

    /// Classifies a source that [overlaps](Self::overlap) the target of an INSERT OVERWRITE.
    /// `is_batch` is true if the batch engine runs the query, which lists its input on the worker.
    fn target_read(&self, _source: &Values, _target: &Values, _is_batch: bool) -> TargetRead {
        TargetRead::Untracked
    }

    /// Returns the number of rows of a table, if its options say so. Joins are ordered by it.
    fn declared_rows(&self, _options: &Values) -> Option<u64> {
        None
    }

    /// Returns whether the splits of a table are files.
    fn has_files(&self) -> bool {
        false
    }

    /// Returns whether the columns of a table can be inferred from the data at its `path`.
    fn can_infer_columns(&self) -> bool {
        false
    }

    /// Returns whether the stored data of a table can be [maintained](super::Sink::maintain) and
    /// purged.
    fn can_maintain(&self) -> bool {
        false
    }

    /// Returns the key of the option in which ALTER TABLE … ADD lists the columns that older data
    /// lacks, separated by semicolons.
    fn added_columns_option(&self) -> Option<&'static str> {
        None
    }

    /// Checks that COPY can write a file.
    ///
    /// # Errors
    /// `Invalid` if an option is invalid, or a column is not supported.
    #[doc(hidden)]
    fn check_export(&self, _file: &ExportSpec) -> Result<()> {
        Err(Error::Invalid(format!("COPY cannot write with connector '{}'", self.name())))
    }

    /// Returns whether the sink needs the watermark of its input.
    fn awaits_watermark(&self, _options: &Values) -> bool {
        false
    }

    /// Returns the key of the sink's option that defaults to the session's time zone.
    fn time_zone_option(&self) -> Option<&'static str> {
        None
    }
}

impl ConnectorContext {
    /// Returns a context without stores, in which sources and sinks can be created but not run.
    #[must_use]
    pub fn for_planning() -> Self {
        Self { storage: Storage::default(), clock: Arc::new(SimulatedClock::new(0)) }
    }

    /// Returns the context of a table, whose options may say how to reach its store.
    #[doc(hidden)]
    pub fn for_table(&self, options: &Values) -> Self {
        Self { storage: self.storage.for_table(options), clock: Arc::clone(&self.clock) }
    }
}

impl TableOptions {
    /// Returns the source that reads all columns of the self.
    #[must_use]
    pub fn source_spec(&self, connector: &str) -> SourceSpec {
        SourceSpec {
            id: OperatorId(0),
            table: self.table.clone(),
            connector: connector.to_owned(),
            options: self.options.clone(),
            table_schema: Arc::clone(&self.table_schema),
            schema: Arc::clone(&self.table_schema),
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        }
    }

    /// Returns the sink that appends to the self.
    #[must_use]
    pub fn sink_spec(&self, connector: &str) -> SinkSpec {
        SinkSpec {
            id: OperatorId(0),
            table: self.table.clone(),
            target: SinkTarget::Connector {
                connector: connector.to_owned(),
                options: self.options.clone(),
                overwrite: false,
                partition_by: self.partition_by.clone(),
                primary_key: self.primary_key.clone(),
            },
            schema: Arc::clone(&self.table_schema),
            changelog: ChangelogMode::AppendOnly,
            upsert_key: None,
        }
    }
}
