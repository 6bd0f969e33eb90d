//! The `http` connector: a table whose rows are posted to a master, and kept in a log in SDFS.
//!
//! - `body`: decodes the body of a request, whole or not at all
//! - `stored`: copies the commits of the timeline to a log's files
//! - `writer`: commits to a log that is not on the timeline
//! - `files`: adds rows and keys to the files, and removes those that are no longer needed
//! - `admission`: decides which requests are stored
//! - `rows`: reads a log for its subscribers
//! - `source`, `finder`: read a log, from its files and from the leader
//! - `log`: the format of the files
//! - `options`: the options of a table

mod admission;
mod body;
mod files;
mod finder;
mod log;
mod options;
mod rows;
mod source;
mod stored;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use arrow::datatypes::{DataType, TimeUnit};
use rainstorm_core::connector::capability::{Extensions, OptionRoles};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, FormatSlot, SourceRef, TableOptions, enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{MetadataColumn, OptionResult, OptionSpec};
use rainstorm_core::time::instant_type;
use rainstorm_filesystem::TEXT_OPTIONS;

#[doc(hidden)]
pub use self::admission::{Admitted, Keys, RequestSize, Requests, Space};
pub use self::admission::{Append, IdempotencyKey, Outcome};
#[doc(hidden)]
pub use self::body::{Body, read_body};
pub use self::body::{BodyError, BodyFormat, decode_body};
pub use self::options::{DIRECTORY, LogSettings};
#[doc(hidden)]
pub use self::rows::{read_log, with_inline_rows};
use self::source::LogSource;
#[doc(hidden)]
pub use self::source::{LogEnds, offset_in_log};
#[doc(hidden)]
pub use self::stored::{StoredLog, log_definition, write_request};
pub use self::writer::LogWriter;

/// The `http` connector.
#[derive(Debug)]
pub(super) struct Http;

impl Connector for Http {
    fn name(&self) -> &'static str {
        options::NAME
    }

    fn options(&self) -> &'static [OptionSpec] {
        static ALL: LazyLock<Vec<OptionSpec>> =
            LazyLock::new(|| [options::SPECS, TEXT_OPTIONS].concat());
        &ALL
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[FormatSlot { option: options::FORMAT.key, prefix: "" }]
    }

    fn metadata(&self, _options: &BTreeMap<String, String>) -> Vec<MetadataColumn> {
        let instant = instant_type(TimeUnit::Millisecond);
        vec![
            MetadataColumn::new(source::OFFSET, DataType::Int64, "The row's number, from 0."),
            MetadataColumn::new(source::TIMESTAMP, instant, "When the row was stored."),
        ]
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        body::check_columns(table)?;
        Capabilities::of_source(self, table)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(enumerated(Arc::new(LogSource::new(spec, context)?)))
    }

    fn identifies_data(&self, key: &str) -> bool {
        key == options::PATH.key
    }

    fn log_directory(&self) -> Option<&'static str> {
        Some(DIRECTORY)
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { option_roles: self, ..Extensions::default() }
    }
}

impl OptionRoles for Http {
    /// Each request names its own format.
    fn implied_formats(&self) -> &'static [&'static str] {
        &["csv", "json"]
    }

    /// A body is decoded before it is stored, and a log keeps every row that a job has yet to read.
    fn is_for_writers(&self, key: &str) -> bool {
        options::FOR_WRITERS.iter().chain(TEXT_OPTIONS).any(|option| option.matches(key))
            || ["csv.", "json."].iter().any(|prefix| key.starts_with(prefix))
    }
}
