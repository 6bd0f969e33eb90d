//! What all readers of one file share: its name, its constant columns and its error policy.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::{Int64Array, RecordBatch};
use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::common::ScalarValue;
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::{ErrorPolicy, Origin, Origins, RejectedRow};
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Malformed, RowOrigins};
use rainstorm_table::commit::names;
use rainstorm_table::commit::record::FLUSH_JOB;

/// How many rows of a file are logged if their fields were replaced with NULL.
const LOGGED_ROWS: u64 = 5;

/// Where each column of a batch comes from.
pub(super) struct Projection {
    pub(super) schema: SchemaRef,
    pub(super) columns: Vec<ColumnSource>,
}

pub(super) enum ColumnSource {
    File(usize),
    /// A constant: a partition value or NULL.
    Known(ScalarValue),
    /// A number that increases within the file.
    RowNumber,
}

impl Projection {
    pub(super) fn assemble(&self, rows: RecordBatch, first: i64) -> Result<RecordBatch> {
        if rows.schema_ref() == &self.schema {
            return Ok(rows);
        }
        let failed = |error| Error::compute("add the columns that a file lacks", error);
        let column = |(origin, field): (&ColumnSource, &FieldRef)| match origin {
            ColumnSource::File(index) => Ok(Arc::clone(rows.column(*index))),
            // A reader may know of a wider type than the table's definition has.
            ColumnSource::Known(value) if value.data_type() != *field.data_type() => {
                value.cast_to(field.data_type())?.to_array_of_size(rows.num_rows())
            }
            ColumnSource::Known(value) => value.to_array_of_size(rows.num_rows()),
            ColumnSource::RowNumber => {
                Ok(Arc::new(Int64Array::from_iter_values(first..first + rows.num_rows() as i64))
                    as _)
            }
        };
        let columns = self.columns.iter().zip(self.schema.fields()).map(column);
        let columns = columns.collect::<Result<_, _>>().map_err(failed)?;
        record_batch(Arc::clone(&self.schema), columns, rows.num_rows())
            .map_err(|error| failed(error.into()))
    }
}

/// The state that all readers of a file share.
pub(crate) struct FileContext {
    name: Arc<str>,
    pub(super) projection: Projection,
    policy: ErrorPolicy,
    /// The number of rows that were logged.
    logged_rows: AtomicU64,
}

impl FileContext {
    pub(super) fn new(name: &str, projection: Projection, policy: ErrorPolicy) -> Self {
        Self { name: name.into(), projection, policy, logged_rows: AtomicU64::new(0) }
    }

    /// Returns whether the file is a concatenation of others, or has the rows of several statements.
    pub(super) fn is_compacted(&self) -> bool {
        names::is_compacted(&self.name) || names::job_of(&self.name) == Some(FLUSH_JOB)
    }

    /// Returns whether the bytes of records are needed, for a dead-letter table.
    pub(super) fn keeps_bytes(&self) -> bool {
        self.policy.dead_letter_table().is_some()
    }

    /// Fails for a record that exceeds a limit, without waiting for its end. If malformed rows are
    /// tolerated, it is reported when it ends.
    pub(crate) fn check_unfinished(&self, oversized: Option<Malformed>) -> Result<()> {
        oversized.filter(|_| self.policy.fails()).map_or(Ok(()), |it| Err(self.failure(it)))
    }

    /// Returns the error that fails the job for a record.
    pub(super) fn failure(&self, Malformed { line, reason, .. }: Malformed) -> Error {
        Error::MalformedRow { location: format!("{}:{line}", self.name), reason }
    }

    /// Describes malformed records for the task, or fails on the first if they are not tolerated.
    pub(super) fn rejected(&self, malformed: Vec<Malformed>) -> Result<Vec<RejectedRow>> {
        let rejected = |record: Malformed| {
            if self.policy.fails() {
                return Err(self.failure(record));
            }
            let position = format!("{}:{}", self.name, record.line);
            Ok(RejectedRow {
                origin: Origin { position, bytes: record.bytes },
                reason: record.reason,
            })
        };
        malformed.into_iter().map(rejected).collect()
    }

    /// Logs the first few rows in which a field was replaced with NULL.
    pub(super) fn log_nulled(&self, nulled: &[Malformed]) {
        let is_logged = |_: &&Malformed| self.logged_rows.fetch_add(1, Relaxed) < LOGGED_ROWS;
        for Malformed { line, reason, .. } in nulled.iter().take_while(is_logged) {
            tracing::warn!(file = &*self.name, line, reason, "read a malformed field as NULL");
        }
    }

    /// Returns the origins of a batch's rows.
    pub(super) fn origins(&self, places: Places) -> Arc<dyn Origins> {
        Arc::new(FileOrigins { name: Arc::clone(&self.name), places })
    }
}

/// Where the rows of a batch are in their file.
#[derive(Debug)]
pub(super) enum Places {
    Records(RowOrigins),
    /// Consecutive rows of a Parquet file, which follow this many.
    RowsAfter(u64),
    /// Rows of a Parquet file, between which others were pruned.
    Unknown,
}

#[derive(Debug)]
struct FileOrigins {
    name: Arc<str>,
    places: Places,
}

impl Origins for FileOrigins {
    fn origin(&self, row: usize) -> Origin {
        let name = &self.name;
        let found = match &self.places {
            Places::Records(records) => {
                records.of_row(row).map(|(line, bytes)| (format!("{name}:{line}"), bytes))
            }
            Places::RowsAfter(before) => {
                Some((format!("{name}, row {}", before + row as u64 + 1), None))
            }
            Places::Unknown => None,
        };
        let (position, bytes) = found.unwrap_or_else(|| (name.to_string(), None));
        Origin { position, bytes: bytes.map(<[u8]>::to_vec) }
    }
}
