//! The released methods of the planner.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use arrow::datatypes::DataType;
use rainstorm_binder::context;
use rainstorm_optimizer::steps;
use rainstorm_parser::error::SqlErrors;

use super::catalog::Catalog;
use super::script::{Script, Step, TimedStep};
use super::session::Session;
use crate::finding::Finding;
use crate::planner::Planner;
use crate::stored;

impl Planner {
    /// Plans a whole script, and applies its definitions and settings to the session.
    ///
    /// # Errors
    /// All syntax errors of the script, or else all errors of its first invalid statement. The
    /// session is then unchanged.
    pub fn plan(&self, session: &mut Session, script: &Script) -> Result<Vec<Step>, SqlErrors> {
        let steps = self.plan_cancellable(session, script, &Arc::default(), &|_| {})?;
        Ok(steps.into_iter().map(|timed| timed.step).collect())
    }

    /// Plans a script as [`plan`](Self::plan) does, and fails soon after `cancelled` is set.
    ///
    /// The planner has no timer. It calls `begin` before each statement with the time that the
    /// statement may take, and the caller sets `cancelled` if that passes before the next call.
    ///
    /// # Errors
    /// As [`plan`](Self::plan), or one with the code [`Cancelled`](rainstorm_parser::error::SqlErrorCode::Cancelled).
    pub fn plan_cancellable(
        &self,
        session: &mut Session,
        script: &Script,
        cancelled: &Arc<AtomicBool>,
        begin: &dyn Fn(Option<Duration>),
    ) -> Result<Vec<TimedStep>, SqlErrors> {
        let mut own = context::Session::from(&*session);
        let steps = self.plan_script(&mut own, script, cancelled, begin)?;
        *session = own.into();
        let released = |steps::TimedStep { step, timeout, semantics, .. }| {
            Some(TimedStep { step: Step::of(step)?, timeout, semantics })
        };
        Ok(steps.into_iter().filter_map(released).collect())
    }

    /// Returns the errors and warnings of a script, in source order.
    ///
    /// Unlike [`plan`](Self::plan), it continues after an invalid statement, and it also reports
    /// where the two dialects differ.
    #[must_use]
    pub fn check(&self, session: &Session, script: &Script) -> Vec<Finding> {
        self.findings(&session.into(), script)
    }

    /// Returns the types of the parameters of a query or a write, by their numbers. A parameter
    /// is left out if nothing determines its type, or if the statement is invalid: planning it with
    /// values reports that.
    #[must_use]
    #[expect(clippy::needless_pass_by_value, reason = "a released signature")]
    pub fn parameter_types(&self, session: Session, script: &Script) -> BTreeMap<usize, DataType> {
        let fields = self.parameter_fields((&session).into(), script).into_iter();
        fields.map(|(number, field)| (number, field.data_type().clone())).collect()
    }

    /// Loads a catalog from the output of [`Catalog::to_document`] or [`Catalog::to_script`]. A
    /// definition that is no longer valid does not prevent the others from loading: see
    /// [`Catalog::unreadable`].
    ///
    /// # Errors
    /// If the text has a newer format, or is damaged outside its definitions.
    pub fn catalog(&self, script: &str) -> Result<Catalog, SqlErrors> {
        stored::catalog(self.functions(), script).map(Catalog::from)
    }

    /// Restores the temporary objects of a session from their [`Catalog::to_script`]. Also returns an
    /// error message for each object that cannot be restored.
    ///
    /// # Errors
    /// If the script cannot be parsed.
    pub fn temporary_objects(&self, script: &str) -> Result<(Catalog, Vec<String>), SqlErrors> {
        self.restore_temporary(script).map(|(catalog, lost)| (catalog.into(), lost))
    }
}
