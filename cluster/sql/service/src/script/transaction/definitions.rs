//! Keeps the DDL of a transaction until its commit.
//!
//! A statement changes only the transaction's own catalog, and locks the tables that it alters or drops.
//! Its steps that need a committed definition, such as the build of a view, are deferred.

use std::sync::Arc;

use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Conflict, TableDefinition};
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_planner::steps::{PipelineStep, RUN_ID, Step, ViewAction};
use rainstorm_planner::transaction::TransactionStep;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Definition;

use super::state::Transaction;
use crate::events::{Stop, with_state};
use crate::planning::Planned;
use crate::script::access::log_ddl;
use crate::script::{Scripts, purge, tables};
use crate::session::state::SessionState;
use crate::session::uncommitted::{Deferred, Uncommitted, changed_tables, storage_of};
use crate::sql_state;

fn is_marker(step: &Step) -> bool {
    matches!(step, Step::Transaction(TransactionStep::NoteDefinition))
}

/// Returns whether the changes that a script makes to the catalog belong to its transaction. The first UPDATE
/// or DELETE of a table marks it at once, so that concurrent ones do not conflict.
pub(in crate::script) fn defines_in_transaction(planned: &Planned) -> bool {
    planned.shared_catalog().is_some()
        && (planned.uncommitted.is_some() || planned.steps.iter().any(is_marker))
}

/// Returns the error of a transaction whose definitions conflict with those of another session.
pub(super) fn conflict_error(conflict: &Conflict) -> Stop {
    let message = format!(
        "could not serialize access: another session has changed {conflict} or its dependents"
    );
    with_state(sql_state::SERIALIZATION_FAILURE, message)
}

/// Returns the tables whose writers must wait for a change of the catalog, because it alters or drops them.
pub(super) fn altered_tables(before: &Catalog, after: &Catalog) -> Vec<Arc<Definition>> {
    let is_kept = |old: &TableDefinition, storage: &Arc<Definition>| {
        after.exact_table(&old.name).is_some_and(|new| {
            new.constraints == old.constraints
                && new.attributes.declarations.columns == old.attributes.declarations.columns
                && new.unique_indexes().eq(old.unique_indexes())
                && storage_of(new).as_ref() == Some(storage)
        })
    };
    let changed = changed_tables(before, after).into_iter();
    changed.filter_map(|old| storage_of(old).filter(|storage| !is_kept(old, storage))).collect()
}

impl Scripts {
    /// Gives a transaction the definitions of a script, and takes the deferred steps out of the script.
    /// Returns `false` if the script must be planned again.
    pub(in crate::script) async fn define_in(
        &self,
        transaction: &Transaction,
        request: &ExecuteRequest,
        planned: &mut Planned,
    ) -> Result<bool, Stop> {
        let session = &request.session;
        self.purges.check_unused(session, &purge::purged_by(&planned.steps)).await?;
        if !self.planner.commit(session, planned, false).await? {
            return Ok(false);
        }
        if let Some(before) = planned.replaced_temporary() {
            lock(&transaction.state).temporaries.push(before.clone());
        }
        let Some(start) = planned.shared_catalog() else { return Ok(true) };
        let mut own = planned.uncommitted.clone().unwrap_or_else(|| Uncommitted::new(start));
        let (is_changed, deferred) = (*planned.catalog() != start.catalog, own.deferred.len());
        if is_changed {
            own.advance(planned.catalog());
        }
        own.created.extend(tables::created_by(&planned.steps).iter().filter_map(|created| {
            // A statement that names an existing directory does not own it.
            let directory = storage_of(&created.table)?;
            let run = request.variables.get(RUN_ID).filter(|run| !run.is_empty())?;
            (!created.table.temporary && directory.url().contains(run))
                .then(|| directory.url().to_owned())
        }));
        if planned.steps.iter().any(is_marker) {
            log_ddl(planned);
        }
        let is_permanent = planned.steps.iter().any(|step| takes_effect_at_once(step, &own));
        planned.retain_steps(|step| {
            let later = deferred_form(step, &own);
            let stays = later.as_ref().is_none_or(|later| matches!(later, Deferred::Created(_)));
            own.deferred.extend(later);
            stays && (is_permanent || !is_marker(step))
        });
        if is_changed || own.deferred.len() > deferred {
            self.planner.uncommitted.register(&transaction.id, &transaction.definitions);
            *lock(&transaction.definitions) = Some(own);
        }
        Ok(true)
    }

    /// Completes a rollback: it restores the temporary objects of the session, and deletes the files of the
    /// tables that no longer exist.
    pub(super) async fn undo_definitions(&self, transaction: &Transaction, session: &str) {
        let undone = std::mem::take(&mut lock(&transaction.state).undone);
        if let Some((temporary, state)) = undone.temporary.zip(self.planner.sessions.get(session)) {
            self.planner
                .sessions
                .put(session, SessionState { temporary, settings: state.settings.clone() });
        }
        for directory in undone.directories {
            Box::pin(self.purges.discard(&directory)).await;
        }
    }
}

/// Returns what a step does at the commit, if it cannot run before.
fn deferred_form(step: &Step, own: &Uncommitted) -> Option<Deferred> {
    match step {
        Step::View(step) => {
            let [committed, now] =
                [&own.base, &own.own].map(|version| version.catalog.view_with_id(&step.id));
            let waits = step.action == ViewAction::Remove || step.is_implied || committed != now;
            waits.then(|| Deferred::View(step.clone()))
        }
        Step::Purge(purge) => Some(Deferred::Purge(purge.clone())),
        Step::Created(created) if created.table.is_materialized_view() => {
            Some(Deferred::Created(created.clone()))
        }
        Step::Pipeline(
            step @ (PipelineStep::Draft { explains: false, .. }
            | PipelineStep::Apply(_)
            | PipelineStep::Source { .. }
            | PipelineStep::WarnOfOtherRows(_)
            | PipelineStep::SetHistory(..)),
        ) => Some(Deferred::Pipeline(step.clone())),
        _ => None,
    }
}

/// Returns whether a step changes something that a rollback does not restore.
fn takes_effect_at_once(step: &Step, own: &Uncommitted) -> bool {
    match step {
        Step::View(_) => deferred_form(step, own).is_none(),
        Step::Pipeline(PipelineStep::Verify(verify)) => verify.repairs,
        Step::Maintain(_, operation) => !matches!(operation, Maintenance::ShowPartitions(_)),
        Step::AlterJob { .. }
        | Step::StopJob { .. }
        | Step::DropJob { .. }
        | Step::Secret(_)
        | Step::User(_)
        | Step::Pipeline(PipelineStep::CreateExternal { .. }) => true,
        _ => false,
    }
}
