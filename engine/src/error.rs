//! The crate's one error type.

use std::any::Any;
use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::error::DataFusionError;
use datafusion::physical_expr::PhysicalExpr;

use crate::wording::{ComputeFailure, reason, written_sql};

/// The store name of an `object_store` error that reports a malformed Parquet file.
pub(crate) const PARQUET_STORE: &str = "parquet";

/// The result of an engine call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What went wrong in the engine.
///
/// Every variant documents its cause, the state it leaves behind and what the caller does.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An expression or kernel failed on the rows given to it (division by zero, an overflow, a
    /// cast that does not fit). The task's attempt is over; the job fails with this message,
    /// since the same rows would fail again.
    #[error("{context}")]
    Compute {
        /// What was being done, as a verb phrase.
        context: String,
        /// What DataFusion or Arrow said.
        #[source]
        source: Arc<ComputeFailure>,
    },
    /// A row of an external input does not fit its schema or format, or one of a query does not
    /// fit the table that it goes into. With `'on-error' = 'skip'` rows of inputs are counted and
    /// left out, otherwise the job fails with this message.
    #[error("{location}: {reason}")]
    MalformedRow {
        /// File and line, as in `data/flights.csv:17`, or where the row was to go.
        location: String,
        /// Which field, what was found and what was expected.
        reason: String,
    },
    /// A setting, a WITH option or a graph is not valid. Nothing has been started.
    #[error("{0}")]
    Invalid(String),
    /// A file, directory or object store could not be read or written. What was published before
    /// stays; the caller may try again.
    #[error("{context}")]
    Storage {
        /// What was being done, as a verb phrase with the path.
        context: String,
        /// What the store said.
        #[source]
        source: Arc<object_store::Error>,
    },
    /// A local I/O call failed. The caller may try again.
    #[error("{context}")]
    Io {
        /// What was being done, as a verb phrase.
        context: String,
        /// What the operating system said.
        #[source]
        source: Arc<std::io::Error>,
    },
    /// A checkpoint cannot be read or does not fit the operator that restores from it. The job
    /// is not started; another checkpoint or a changed query is needed.
    #[error("restore {what}: {reason}")]
    Restore {
        /// Operator or file.
        what: String,
        /// What does not fit.
        reason: String,
    },
    /// The job's own memory limit is reached on a worker. The job fails; a larger limit, a shorter
    /// `state.ttl` or more workers help.
    #[error(
        "{operator} holds {held_bytes} bytes of state, over the worker's budget of {budget_bytes} bytes \
         for this job; raise it with SET 'state.memory-budget'"
    )]
    Memory {
        /// The operator that asked for more.
        operator: String,
        /// What it holds.
        held_bytes: usize,
        /// `state.memory-budget`.
        budget_bytes: usize,
    },
    /// The memory limit that all jobs and queries of a process share is reached. The job fails; a
    /// larger limit, fewer jobs or more workers help.
    #[error(
        "{operator} holds {held_bytes} bytes of state, over the process's memory limit of \
         {limit_bytes} bytes, of which other jobs and queries hold {other_jobs_bytes}; raise it with \
         --memory-limit or RAINSTORM_MEMORY_LIMIT, or add workers"
    )]
    ProcessMemory {
        /// The operator of this job that holds most.
        operator: String,
        /// What it holds.
        held_bytes: usize,
        /// What all other jobs and queries of the process hold.
        other_jobs_bytes: usize,
        /// `--memory-limit`.
        limit_bytes: usize,
    },
    /// The peer of a channel is gone because its task ended or failed. The attempt is over; its
    /// cause is reported by that peer.
    #[error("channel closed by its peer")]
    Closed,
    /// The task was told to stop. Nothing is wrong.
    #[error("cancelled")]
    Cancelled,
    /// An invariant of the engine does not hold. The attempt is over; a bug to report.
    #[error("internal error: {0}")]
    Internal(String),
}

/// What a caller can do about an [`Error`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// Trying again may succeed.
    Retry,
    /// The request is wrong and stays wrong.
    Invalid,
    /// The data is wrong.
    Data,
    /// A resource is exhausted or gone for now.
    Unavailable,
    /// A defect of the program.
    Bug,
}

/// Tells whether what a store or the operating system says may pass: a file that is not there, or not for
/// this user, stays so.
fn kind_of(error: &(dyn std::error::Error + 'static)) -> ErrorKind {
    use object_store::Error as Store;
    use std::io::ErrorKind as Io;
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    let stays = causes.any(|cause| {
        let of_store = cause.downcast_ref::<Store>().is_some_and(|error| match error {
            Store::Generic { store, .. } => *store == PARQUET_STORE,
            Store::NotFound { .. }
            | Store::InvalidPath { .. }
            | Store::NotSupported { .. }
            | Store::NotImplemented { .. }
            | Store::PermissionDenied { .. } => true,
            _ => false,
        });
        let of_system = cause.downcast_ref::<std::io::Error>().is_some_and(|error| {
            matches!(
                error.kind(),
                Io::NotFound
                    | Io::PermissionDenied
                    | Io::BrokenPipe
                    | Io::InvalidInput
                    | Io::InvalidData
                    | Io::IsADirectory
                    | Io::NotADirectory
                    | Io::ReadOnlyFilesystem
            )
        });
        of_store || of_system
    });
    if stays { ErrorKind::Invalid } else { ErrorKind::Retry }
}

impl Error {
    /// Makes an error of what somebody panicked with.
    #[must_use]
    pub fn of_panic(who: &str, panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<&str>().copied();
        let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
        match text {
            Some(text) if text.contains("offset overflow") => {
                Self::Invalid("a string column exceeds the limit of 2 GB per batch".to_owned())
            }
            text => Self::Internal(format!("{who} panicked: {}", text.unwrap_or("no message"))),
        }
    }

    /// Tells what a caller can do about this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Compute { .. } | Self::MalformedRow { .. } => ErrorKind::Data,
            Self::Invalid(_)
            | Self::Restore { .. }
            | Self::Memory { .. }
            | Self::ProcessMemory { .. } => ErrorKind::Invalid,
            Self::Storage { source, .. } => kind_of(source.as_ref()),
            Self::Io { source, .. } => kind_of(source.as_ref()),
            Self::Closed | Self::Cancelled => ErrorKind::Unavailable,
            Self::Internal(_) => ErrorKind::Bug,
        }
    }

    /// Returns the causes, outer ones first, each told once and without what `object_store` says
    /// around a store's own words.
    #[must_use]
    pub fn causes(&self) -> Vec<String> {
        let own = self.to_string();
        let mut causes: Vec<String> = Vec::new();
        let mut next = std::error::Error::source(self);
        while let Some(cause) = next {
            next = cause.source();
            let text = cause.to_string();
            // Also where the error came through `std::io`, which hides its type.
            let around = text.strip_prefix("Generic ").and_then(|rest| rest.split_once(" error: "));
            let text = around.map_or(text.as_str(), |(_, own)| own);
            if !causes.last().unwrap_or(&own).ends_with(text) {
                causes.push(text.to_owned());
            }
        }
        causes
    }

    /// Wraps a DataFusion error with what was being done. An error of the engine's own that has
    /// only passed through DataFusion, as one of a table that it read, comes out as it was.
    pub fn compute(context: impl Into<String>, source: impl Into<DataFusionError>) -> Self {
        let source = source.into();
        if let DataFusionError::External(inner) = source.find_root()
            && let Some(own) = inner.downcast_ref::<Self>()
        {
            return own.clone();
        }
        Self::Compute { context: context.into(), source: Arc::new(ComputeFailure(source)) }
    }

    /// Wraps what a query failed with that DataFusion ran: no operator is known, so that the cause
    /// speaks for itself.
    pub fn of_query(source: DataFusionError) -> Self {
        let context = reason(&source);
        Self::compute(context, source)
    }

    /// Wraps what an expression over the columns of a schema failed with.
    pub(crate) fn expression(
        expr: &Arc<dyn PhysicalExpr>,
        schema: &Schema,
        source: DataFusionError,
    ) -> Self {
        Self::compute(format!("compute {}", written_sql(expr, schema)), source)
    }

    /// Wraps an object store's error with what was being done.
    pub fn storage(context: impl Into<String>, source: object_store::Error) -> Self {
        Self::Storage { context: context.into(), source: Arc::new(source) }
    }

    /// Wraps an I/O error with what was being done.
    pub fn io(context: impl Into<String>, source: std::io::Error) -> Self {
        Self::Io { context: context.into(), source: Arc::new(source) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panics_are_told_with_what_they_say() {
        let told = |panic: Box<dyn Any + Send>| Error::of_panic("a task", &*panic).to_string();
        assert_eq!(told(Box::new("why")), "internal error: a task panicked: why");
        assert_eq!(told(Box::new("why".to_owned())), "internal error: a task panicked: why");
        assert_eq!(told(Box::new(7)), "internal error: a task panicked: no message");
        let told = told(Box::new("byte array offset overflow"));
        assert_eq!(told, "a string column exceeds the limit of 2 GB per batch");
    }

    #[test]
    fn what_is_not_there_stays_so() {
        let missing = std::io::Error::from(std::io::ErrorKind::NotFound);
        assert_eq!(Error::io("open", missing).kind(), ErrorKind::Invalid);
        let full = std::io::Error::from(std::io::ErrorKind::StorageFull);
        assert_eq!(Error::io("write", full).kind(), ErrorKind::Retry);
        let lost = object_store::Error::Generic { store: "s3", source: "timed out".into() };
        assert_eq!(Error::storage("read", lost).kind(), ErrorKind::Retry);
    }

    #[test]
    fn causes_are_told_once_and_in_the_stores_words() {
        let full = std::io::Error::other("no space left on device");
        let store = object_store::Error::Generic { store: "local", source: Box::new(full) };
        let error = Error::storage("write 'out/part-0.csv'", store);
        assert_eq!(error.causes(), ["no space left on device"]);

        let full = std::io::Error::other("no space left on device");
        let store = object_store::Error::Generic { store: "local", source: Box::new(full) };
        let error = Error::io("write 'out/part-0.csv'", std::io::Error::from(store));
        assert_eq!(error.causes(), ["no space left on device"]);

        let denied = std::io::Error::from(std::io::ErrorKind::PermissionDenied);
        assert_eq!(Error::io("open 'x'", denied).causes(), ["permission denied"]);
        assert!(Error::Closed.causes().is_empty());
    }
}
