//! The trait that defines a connector.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::util::display::array_value_to_string;
use datafusion::logical_expr::Expr;
use futures::future::BoxFuture;

use super::capability::Extensions;
use super::lookup::LookupSource;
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
/// Only [`name`](Self::name), [`options`](Self::options) and [`describe`](Self::describe) are required.
/// No method does I/O before its result is used, because the planner calls them too.
pub trait Connector: Debug + Send + Sync {
    /// Returns the name, as in `'connector' = 'kafka'`.
    fn name(&self) -> &'static str;

    // Declaration: the options, formats and metadata columns of a table.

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

    /// Returns warnings about a valid table, such as options that are ignored.
    fn warnings(&self, _options: &Values) -> Vec<String> {
        Vec::new()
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

    // Reading: how a table is scanned.

    /// Creates the source of a table.
    ///
    /// # Errors
    /// If the table cannot be read with its options.
    fn source(&self, spec: &SourceSpec, _context: &ConnectorContext) -> OptionResult<SourceRef> {
        let (table, name) = (&spec.table, self.name());
        let message = format!("table '{table}' cannot be read: connector '{name}' only writes");
        Err(OptionError::new(OptionSubject::Connector, message))
    }

    /// Returns whether the source applies `filter` exactly if it is in [`SourceSpec::filters`].
    fn enforces(&self, _table: &TableOptions, _filter: &Expr) -> bool {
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

    /// Returns the number of rows of a table, if its options say so. Joins are ordered by it.
    fn declared_rows(&self, _options: &Values) -> Option<u64> {
        None
    }

    /// Adds to the options of a source what follows from a column's declared length, as in
    /// `VARCHAR(10)`. The Arrow type does not have it.
    fn add_declared_length(&self, _options: &mut Values, _column: &str, _length: u64) {}

    // Lookups: how a lookup join asks a table for rows.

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

    // Log: the log that tables are read from, and the leases on it.

    /// Returns the name of the log that a table is read from, if all tables of a job with that log
    /// must be read by one source. That source gets them as [`SharedTable`](super::SharedTable)s.
    fn shared_log(&self, _options: &Values) -> Option<String> {
        None
    }

    /// Returns the key of the metadata column whose time is the progress of a shared source.
    fn progress_metadata(&self) -> Option<&'static str> {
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

    /// Returns the directory under which CREATE TABLE chooses the option `path`, if Rainstorm keeps
    /// a log of the table's rows there. Such a table must be in the shared catalog.
    fn log_directory(&self) -> Option<&'static str> {
        None
    }

    // Writing: how a table is written.

    /// Creates the sink of a table.
    ///
    /// # Errors
    /// If the table cannot be written with its options.
    fn sink(&self, spec: &SinkSpec, _context: &ConnectorContext) -> OptionResult<SinkRef> {
        let (table, name) = (&spec.table, self.name());
        let message = format!("table '{table}' cannot be written: connector '{name}' only reads");
        Err(OptionError::new(OptionSubject::Connector, message))
    }

    /// Returns whether one subtask writes the table, unless it sets `sink.parallelism`.
    fn has_one_writer(&self, _options: &Values) -> bool {
        false
    }

    /// Returns whether the sink needs the watermark of its input.
    fn awaits_watermark(&self, _options: &Values) -> bool {
        false
    }

    /// Returns the key of the sink's option that defaults to the session's time zone.
    fn time_zone_option(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether rows written to one table may be read from the other.
    fn overlap(&self, _one: &Values, _other: &Values) -> bool {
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

    // Files: what can be done with the stored files of a table.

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

    /// Returns the capabilities that are not part of the released interface.
    #[doc(hidden)]
    fn extensions(&self) -> Extensions<'_> {
        Extensions::default()
    }

    /// Short for [`Delivery::notifies`](super::capability::Delivery::notifies).
    #[doc(hidden)]
    fn notifies(&self) -> bool {
        self.extensions().delivery.notifies()
    }

    /// Short for [`OptionRoles::is_for_connection`](super::capability::OptionRoles::is_for_connection).
    #[doc(hidden)]
    fn is_for_connection(&self, key: &str) -> bool {
        self.extensions().option_roles.is_for_connection(key)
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
