//! The trait that defines a connector.

use std::collections::BTreeMap;
use std::fmt::Debug;

use datafusion::logical_expr::Expr;

use super::{ConnectorContext, SinkMode, SinkRef, SourceRef, TableOptions};
use crate::graph::{SinkSpec, SourceSpec};
use crate::option::{MetadataColumn, OptionError, OptionResult, OptionSpec, OptionSubject};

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
/// No method does I/O, because the planner calls them too.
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

    /// Returns the metadata columns of a table with these options, those of its format included.
    fn metadata(&self, _options: &Values) -> Vec<MetadataColumn> {
        Vec::new()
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

    /// Returns whether an option says *which* data the table has. Only those options feed operator
    /// ids, so a stopped job resumes after a change of the others, such as a password.
    fn identifies_data(&self, _key: &str) -> bool {
        true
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
}
