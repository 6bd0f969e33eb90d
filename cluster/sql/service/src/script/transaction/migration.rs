//! Runs the statements that change a definition together with the rows of its table.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_base::ids::unique_id;
use rainstorm_core::Error;
use rainstorm_planner::steps::Step;
use rainstorm_planner::transaction::{IMPLICIT_VARIABLE, TransactionStep};
use rainstorm_planner::write::Purpose;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Timestamp;

use super::definitions::altered_tables;
use super::implicit::ImplicitControl;
use crate::events::{Events, Stop};
use crate::planning::Planned;
use crate::script::{Scripts, split};

/// The variable of a request whose implicit transaction the leader has begun for that request alone.
pub(in crate::script) const OWN_VARIABLE: &str = "transaction of the statement";

/// Returns whether a script has such a statement, and is in no transaction.
pub(in crate::script) fn lacks_transaction(planned: &Planned) -> bool {
    planned.steps.iter().any(|step| matches!(step, Step::Transaction(TransactionStep::Required)))
}

/// Returns whether a step checks or converts the rows of a table.
pub fn is_migration(step: &Step) -> bool {
    match step {
        Step::Write(write) => write.purpose != Purpose::Statement,
        other => matches!(other, Step::Transaction(TransactionStep::Truncate(_))),
    }
}

impl Scripts {
    /// Runs such a statement in a transaction of its own. A longer script runs statement by statement.
    pub(in crate::script) async fn run_in_transaction(
        self: &Arc<Self>,
        mut request: ExecuteRequest,
        events: &Events,
    ) -> Result<Timestamp, Stop> {
        if let Some(parts) = split::statements(&request) {
            return self.run_parts(&request, parts, events).await;
        }
        let (id, timeline) = (unique_id().to_string(), self.timeline().await?);
        self.sessions.transactions.begin_implicit(
            id.clone(),
            Arc::clone(&timeline),
            self.sessions.clients.of(&request),
            self.node.clock.now_ms(),
        );
        request.variables.insert(IMPLICIT_VARIABLE.to_owned(), id);
        request.variables.insert(OWN_VARIABLE.to_owned(), String::new());
        let outcome = Arc::clone(self).run_again(request.clone(), events).await;
        let end = if outcome.is_ok() { ImplicitControl::Commit } else { ImplicitControl::Rollback };
        let ended = self.control_implicit(end, &request, events).boxed().await;
        outcome.and(ended).map(|_| timeline.now())
    }

    /// Refuses to check or convert the rows of a table that a job writes, because jobs take no locks.
    pub(in crate::script) fn check_no_job_writes(&self, planned: &Planned) -> Result<(), Stop> {
        let migrates = planned.steps.iter().any(is_migration);
        let Some(before) = planned.shared_catalog().filter(|_| migrates) else {
            return Ok(());
        };
        for table in altered_tables(&before.catalog, planned.catalog()) {
            if let Some(job) = self.running_writer(table.url()) {
                let message = format!(
                    "cannot alter table '{}': job {job} writes it; stop that job first",
                    table.name
                );
                return Err(Error::Invalid(message).into());
            }
        }
        Ok(())
    }
}
