//! The failures of queries on workers.

use std::fmt;

use datafusion::error::DataFusionError;
use rainstorm_core::condition::Condition;
use rainstorm_core::{Error, ErrorKind};
use rainstorm_jobs::Failure;
use rainstorm_jobs::codec::reports::{decode_kind, encode_kind};
use rainstorm_proto::current::queries::FailedQuery;
use rainstorm_proto::master::FailedReport;

/// The first failure of a query, which later stages pass on unchanged.
#[derive(Debug, Clone)]
pub struct QueryError {
    /// The error that the user gets.
    pub failure: Failure,
    /// The condition of that error, if it has one.
    pub condition: Option<Condition>,
    /// The name of the worker whose loss was the cause, if any.
    pub lost: Option<String>,
}

impl QueryError {
    pub(crate) fn lost(worker: &str, cause: impl Into<String>) -> Self {
        let message = format!("worker {worker} was lost during the query");
        let failure = Failure { message, causes: vec![cause.into()], kind: ErrorKind::Unavailable };
        Self { failure, condition: None, lost: Some(worker.to_owned()) }
    }

    pub(crate) fn of_report(report: FailedQuery) -> Self {
        let condition = Condition::named(&report.condition);
        let report = report.failure.unwrap_or_default();
        let kind = decode_kind(&report);
        let FailedReport { message, causes, unreachable, .. } = report;
        Self { failure: Failure { message, causes, kind }, condition, lost: unreachable }
    }

    pub(crate) fn into_report(self) -> FailedQuery {
        let Failure { message, causes, kind } = self.failure;
        let kind = encode_kind(kind).into();
        FailedQuery {
            failure: Some(FailedReport {
                task: None,
                message,
                causes,
                kind,
                unreachable: self.lost,
            }),
            condition: self.condition.map_or_default(Condition::name).to_owned(),
        }
    }
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.failure.clone().text())
    }
}

impl std::error::Error for QueryError {}

impl From<Error> for QueryError {
    fn from(error: Error) -> Self {
        Self { condition: error.condition(), failure: error.into(), lost: None }
    }
}

impl From<DataFusionError> for QueryError {
    fn from(error: DataFusionError) -> Self {
        if let DataFusionError::External(inner) = error.find_root()
            && let Some(first) = inner.downcast_ref::<Self>()
        {
            return first.clone();
        }
        Error::of_query(error).into()
    }
}

impl From<QueryError> for DataFusionError {
    fn from(error: QueryError) -> Self {
        Self::External(Box::new(error))
    }
}
