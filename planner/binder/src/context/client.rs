//! The client whose statement is planned, and whether the plan depends on it.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::logical_expr::{LogicalPlan, ScalarUDF};
use rainstorm_parser::error::{SqlError, unsupported};
use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::Span;

use super::QueryContext;

/// PostgreSQL's catalog, as one statement sees it. Making its rows needs all phases of the planner, which
/// therefore know it only by this trait.
pub trait Introspection: Debug + Send + Sync {
    /// Returns the name of the current user.
    fn user(&self) -> &str;
    /// Returns a function for a plan.
    fn function(self: Arc<Self>, name: &str) -> Option<Arc<ScalarUDF>>;
    /// Calls a function with literals, and returns a literal.
    fn evaluate(&self, name: &str, arguments: &[&Value]) -> Result<Expr, SqlError>;
    /// Fills its tables and the sequences in an optimized plan.
    fn with_rows(
        &self,
        plan: LogicalPlan,
        context: QueryContext<'_>,
    ) -> datafusion::common::Result<LogicalPlan>;
}

/// The client whose statement is planned. Stored definitions are planned without one.
#[derive(Debug, Clone, Default)]
pub struct Client(Option<Arc<Statement>>);

#[derive(Debug)]
struct Statement {
    catalog: Arc<dyn Introspection>,
    is_used: AtomicBool,
    needs_leader: AtomicBool,
}

/// It is not part of a session's state.
impl PartialEq for Client {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Client {
    pub fn of(catalog: Arc<dyn Introspection>) -> Self {
        Self(Some(Arc::new(Statement {
            catalog,
            is_used: false.into(),
            needs_leader: false.into(),
        })))
    }

    /// Returns the catalog for a feature of the statement, whose plan then serves no other.
    ///
    /// # Errors
    /// If no client waits for the result.
    pub(crate) fn snapshot(
        &self,
        feature: &str,
        span: Span,
    ) -> Result<&Arc<dyn Introspection>, SqlError> {
        let Some(own) = &self.0 else {
            let message = format!("{feature} is not supported in a materialized view or a sink");
            return Err(
                unsupported(span, message).with_help("it depends on the session that reads it")
            );
        };
        own.is_used.store(true, Ordering::Relaxed);
        Ok(&own.catalog)
    }

    /// Like [`snapshot`](Self::snapshot), for a table or a function that only the leader has.
    pub(crate) fn on_leader(
        &self,
        feature: &str,
        span: Span,
    ) -> Result<&Arc<dyn Introspection>, SqlError> {
        self.0.as_ref().inspect(|own| own.needs_leader.store(true, Ordering::Relaxed));
        self.snapshot(feature, span)
    }

    /// Returns a function of the catalog for a plan.
    pub(crate) fn function(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        Arc::clone(
            rainstorm_parser::pg_schema::is_function(name)
                .then(|| self.on_leader(name, Span::empty()).ok())??,
        )
        .function(name)
    }

    /// Fills the tables of the catalog in an optimized plan.
    pub fn with_rows(
        &self,
        plan: LogicalPlan,
        context: QueryContext<'_>,
    ) -> datafusion::common::Result<LogicalPlan> {
        match self.0.as_ref().filter(|_| self.needs_leader()) {
            Some(own) => own.catalog.with_rows(plan, context),
            None => Ok(plan),
        }
    }

    /// Returns whether the plan so far depends on this client.
    pub fn is_used(&self) -> bool {
        self.0.as_ref().is_some_and(|own| own.is_used.load(Ordering::Relaxed))
    }

    /// Returns whether the plan so far cannot be a job.
    pub fn needs_leader(&self) -> bool {
        self.0.as_ref().is_some_and(|own| own.needs_leader.load(Ordering::Relaxed))
    }

    /// Returns what `$user` means in its search path.
    pub fn user_schema(&self) -> Option<&str> {
        self.0.as_ref().map(|own| own.catalog.user())
    }
}
