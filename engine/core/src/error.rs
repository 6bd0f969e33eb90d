//! The engine's error type.

use std::any::Any;
use std::sync::Arc;

use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::physical_expr::PhysicalExpr;

use crate::condition::{Condition, Conditioned};
use crate::wording::{ComputeFailure, library_condition, reason, written_sql};

/// The store name of an `object_store` error that reports a malformed Parquet file.
#[doc(hidden)]
pub const PARQUET_STORE: &str = "parquet";

/// The result of an engine call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of the engine.
///
/// Each variant documents its cause, the state it leaves behind and what the caller should do.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An expression or kernel failed on its input (division by zero, an overflow, an invalid
    /// cast). The job fails without a restart, because the same rows would fail again.
    #[error("{}", compute_message(.context, .source))]
    Compute {
        /// The failed operation, as a verb phrase, or the cause if the operation is unknown.
        context: String,
        /// The error from DataFusion or Arrow.
        #[source]
        source: Arc<ComputeFailure>,
    },
    /// An input row does not match its schema or format, or a result row does not fit its sink
    /// table. With `'on-error' = 'skip'`, input rows are counted and skipped; otherwise the job
    /// fails.
    #[error("{location}: {reason}")]
    MalformedRow {
        /// The file and line, as in `data/flights.csv:17`, or the destination of the row.
        location: String,
        /// The field, the value found and the value expected.
        reason: String,
    },
    /// A value does not fit the column into which it is inserted. The statement or job fails.
    #[doc(hidden)]
    #[error("{message}")]
    Unassignable {
        /// The table, the column and the value.
        message: String,
        /// The reason, if it has a condition.
        condition: Option<Condition>,
    },
    /// A setting, a `WITH` option or a job graph is invalid. Nothing has been started.
    #[error("{0}")]
    Invalid(String),
    /// A file, directory or object store could not be read or written. Published data is
    /// unaffected; the caller may retry.
    #[error("cannot {context}")]
    Storage {
        /// The failed operation, as a verb phrase with the path.
        context: String,
        /// The error from the store.
        #[source]
        source: Arc<object_store::Error>,
    },
    /// A local I/O call failed. The caller may retry.
    #[error("cannot {context}")]
    Io {
        /// The failed operation, as a verb phrase.
        context: String,
        /// The error from the operating system.
        #[source]
        source: Arc<std::io::Error>,
    },
    /// Another system, such as a Kafka broker or a schema registry, failed or refused a request.
    #[error("{message}")]
    External {
        /// What failed, where and why. It contains no secret.
        message: String,
        /// Whether a restart of the job may succeed.
        is_transient: bool,
    },
    /// A checkpoint is unreadable or does not match the operator that restores from it. The job
    /// does not start; it needs another checkpoint or a different query.
    #[error("cannot restore {what}: {reason}")]
    Restore {
        /// The operator, state table or file.
        what: String,
        /// The mismatch or corruption that was found.
        reason: String,
    },
    /// The job reached its memory budget on a worker and fails. A larger budget, a shorter state
    /// TTL or more workers help.
    #[error(
        "{operator} holds {held_bytes} bytes of state, over the worker's budget of \
         {budget_bytes} bytes for this job; raise it with SET 'state.memory-budget'"
    )]
    Memory {
        /// The largest consumer in the job.
        operator: String,
        /// The memory used by that consumer.
        held_bytes: usize,
        /// `state.memory-budget`.
        budget_bytes: usize,
    },
    /// The memory limit shared by all jobs and queries of a process is reached, and the job fails.
    /// A larger limit, fewer jobs or more workers help.
    #[error(
        "{operator} holds {held_bytes} bytes of state, over the process's memory limit of \
         {limit_bytes} bytes, of which other jobs and queries hold {other_jobs_bytes}; raise it \
         with --memory-limit or RAINSTORM_MEMORY_LIMIT, or add workers to divide many groups"
    )]
    ProcessMemory {
        /// The largest consumer in this job.
        operator: String,
        /// The memory used by that consumer.
        held_bytes: usize,
        /// The memory used by all other jobs and queries of the process.
        other_jobs_bytes: usize,
        /// `--memory-limit`.
        limit_bytes: usize,
    },
    /// The task at the other end of a channel ended or failed. The attempt is over, and that task
    /// reports the cause.
    #[error("channel closed by its peer")]
    Closed,
    /// The task was cancelled. This is not a failure.
    #[error("cancelled")]
    Cancelled,
    /// An invariant of the engine was violated. The attempt is over; this is a bug.
    #[error("internal error: {0}")]
    Internal(String),
}

/// An engine error passes through DataFusion unchanged; see [`Error::compute`].
impl From<Error> for DataFusionError {
    fn from(error: Error) -> Self {
        Self::External(Box::new(error))
    }
}

/// The class of an [`Error`], which determines how a caller reacts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// A retry may succeed.
    Retry,
    /// The request is invalid, and a retry would fail too.
    Invalid,
    /// The data is invalid.
    Data,
    /// A resource is temporarily exhausted or unavailable.
    Unavailable,
    /// A bug in Rainstorm.
    Bug,
}

impl Condition {
    /// Returns the condition of an expression's error.
    #[must_use]
    pub fn of(error: &DataFusionError) -> Option<Self> {
        let first: &(dyn std::error::Error + 'static) = error;
        for cause in std::iter::successors(Some(first), |cause| cause.source()) {
            if let Some(own) = cause.downcast_ref::<Conditioned>() {
                return Some(own.condition);
            }
            if let Some(own) = cause.downcast_ref::<Error>() {
                return own.condition();
            }
        }
        match error.find_root() {
            DataFusionError::ResourcesExhausted(_) => Some(Self::OutOfMemory),
            DataFusionError::ArrowError(error, _) => match **error {
                ArrowError::DivideByZero => Some(Self::DivisionByZero),
                ArrowError::ArithmeticOverflow(_) => Some(Self::OutOfRange),
                _ => library_condition(&error.to_string()),
            },
            other => library_condition(&other.message()),
        }
    }
}

/// Returns the message of [`Error::Compute`]. A cause is a sentence by itself.
fn compute_message(context: &str, source: &ComputeFailure) -> String {
    if context == reason(&source.0) { context.to_owned() } else { format!("cannot {context}") }
}

/// Classifies a storage or I/O error as transient or permanent. A missing file and a denied
/// permission are permanent.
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
    /// Converts the payload of a panic in `who` to an error.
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

    /// Returns the class of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Compute { .. } | Self::MalformedRow { .. } | Self::Unassignable { .. } => {
                ErrorKind::Data
            }
            Self::Invalid(_)
            | Self::Restore { .. }
            | Self::Memory { .. }
            | Self::ProcessMemory { .. } => ErrorKind::Invalid,
            Self::Storage { source, .. } => kind_of(source.as_ref()),
            Self::Io { source, .. } => kind_of(source.as_ref()),
            Self::External { is_transient: true, .. } => ErrorKind::Retry,
            Self::External { is_transient: false, .. } => ErrorKind::Invalid,
            Self::Closed | Self::Cancelled => ErrorKind::Unavailable,
            Self::Internal(_) => ErrorKind::Bug,
        }
    }

    /// Returns the condition of this error, if it has one.
    #[doc(hidden)]
    #[must_use]
    pub fn condition(&self) -> Option<Condition> {
        match self {
            Self::Compute { source, .. } => Condition::of(&source.0),
            Self::Unassignable { condition, .. } => *condition,
            Self::Memory { .. } | Self::ProcessMemory { .. } => Some(Condition::OutOfMemory),
            _ => None,
        }
    }

    /// Returns the chain of causes, outermost first, without repetitions and without the prefix
    /// that `object_store` adds to a store's message.
    #[must_use]
    pub fn causes(&self) -> Vec<String> {
        let own = self.to_string();
        let mut causes: Vec<String> = Vec::new();
        let mut next = std::error::Error::source(self);
        while let Some(cause) = next {
            next = cause.source();
            let text = cause.to_string();
            // Matches on text because an error that passed through `std::io` has lost its type.
            let around = text.strip_prefix("Generic ").and_then(|rest| rest.split_once(" error: "));
            let text = around.map_or(text.as_str(), |(_, own)| own);
            if !causes.last().unwrap_or(&own).ends_with(text) {
                causes.push(text.to_owned());
            }
        }
        causes
    }

    /// Wraps a DataFusion error with the failed operation. An engine error that only passed through
    /// DataFusion, such as that of a table scan, is returned unchanged.
    pub fn compute(context: impl Into<String>, source: impl Into<DataFusionError>) -> Self {
        let source = source.into();
        if let DataFusionError::External(inner) = source.find_root()
            && let Some(own) = inner.downcast_ref::<Self>()
        {
            return own.clone();
        }
        Self::Compute { context: context.into(), source: Arc::new(ComputeFailure(source)) }
    }

    /// Wraps the error of a batch query. The failing operator is unknown, so the cause becomes the
    /// message.
    pub fn of_query(source: DataFusionError) -> Self {
        let context = reason(&source);
        Self::compute(context, source)
    }

    /// Wraps an error from evaluating `expr` over `schema`.
    #[doc(hidden)]
    pub fn expression(
        expr: &Arc<dyn PhysicalExpr>,
        schema: &Schema,
        source: DataFusionError,
    ) -> Self {
        Self::compute(format!("compute {}", written_sql(expr, schema)), source)
    }

    /// Creates a `Restore` error.
    #[doc(hidden)]
    pub fn restore(what: impl std::fmt::Display, reason: impl std::fmt::Display) -> Self {
        Self::Restore { what: what.to_string(), reason: reason.to_string() }
    }

    /// Refuses stored data that is damaged or has a newer format, outside of a checkpoint.
    #[doc(hidden)]
    pub fn unreadable(what: impl std::fmt::Display, reason: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("cannot read {what}: {reason}"))
    }

    /// Wraps an object store error with the failed operation.
    pub fn storage(context: impl Into<String>, source: object_store::Error) -> Self {
        Self::Storage { context: context.into(), source: Arc::new(source) }
    }

    /// Wraps an I/O error with the failed operation.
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

    #[test]
    fn a_condition_survives_wrapping_whatever_the_message_says() {
        let error = Condition::TooLong.arrow_error("the value 'division by zero' is too long");
        let error = Error::compute("compute f(x)", DataFusionError::from(error).context("a plan"));
        assert_eq!(error.causes(), ["the value 'division by zero' is too long"]);
        assert_eq!(Condition::of(&error.into()), Some(Condition::TooLong));
        let converted = ArrowError::from(Condition::TooLong.error("too long"));
        assert_eq!(Condition::of(&converted.into()), Some(Condition::TooLong));
        assert_eq!(Condition::of(&DataFusionError::Execution("division by zero".into())), None);
    }

    #[test]
    fn errors_of_arrow_get_their_conditions() {
        let of_cast = |message: &str| Condition::of(&ArrowError::CastError(message.into()).into());
        let conditions = [
            of_cast("Cannot cast string 'x' to value of Int32 type"),
            of_cast("Cannot cast string 'x' to value of Date32 type"),
            of_cast("Can't cast value 300 to type Int8"),
        ];
        let expected = [Condition::InvalidText, Condition::InvalidTime, Condition::OutOfRange];
        assert_eq!(conditions, expected.map(Some));
    }
}
