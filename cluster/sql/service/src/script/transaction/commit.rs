//! Commits the rows and the definitions of a transaction in one record, and then runs its deferred steps.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_catalog::Catalog;
use rainstorm_core::Error;
use rainstorm_core::time::Zone;
use rainstorm_planner::Audience;
use rainstorm_planner::steps::{PipelineStep, Step, ViewAction};
use rainstorm_relation::PartWriter;
use rainstorm_timeline::{
    Access, Definition, WithCatalog, Write, WriteMark, WrittenRows, are_tiny,
};

use super::definitions::{altered_tables, conflict_error};
use super::state::{Changes, TableChanges, Transaction};
use crate::events::{Events, Stop, with_state};
use crate::script::views::widened::rebuilt_views;
use crate::script::write::{commit_failed, flush_versions, offload};
use crate::script::{ScriptRun, Scripts};
use crate::session::uncommitted::{Deferred, Uncommitted};
use crate::sql_state;

/// Ends a transaction when it is dropped.
pub(super) struct Ending(pub(super) Arc<Transaction>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// The outcome of a commit.
pub(super) struct Committed {
    pub(super) has_changes: bool,
    /// The steps that are left to run.
    pub(super) deferred: Vec<Deferred>,
}

/// Writes all changes in one record. The rows stay locked until readers see them.
pub(super) async fn commit(
    scripts: &Scripts,
    ending: Ending,
    audience: &Audience,
) -> Result<Committed, Stop> {
    let transaction = Arc::clone(&ending.0);
    transaction.check_not_aborted().map_err(|_| {
        let message = "the transaction has been rolled back, because a statement failed";
        with_state(sql_state::IN_FAILED_TRANSACTION, message.to_owned())
    })?;
    let (timeline, definitions) = (&transaction.timeline, lock(&transaction.definitions).clone());
    let (mut changes, written) = transaction.take_changes();
    for step in definitions.iter().flat_map(|own| &own.deferred) {
        if let Deferred::Purge(purge) = step {
            changes.remove(&purge.directory);
        }
    }
    let tables = tables_to_lock(&transaction, &mut changes);
    let updated = changes.values().filter(|own| own.is_update);
    let updated: Vec<_> = updated.map(|own| Arc::clone(&own.table)).collect();
    let (locks, mut writes) = (timeline.lock(&tables).await?, Vec::new());
    for own in changes.values() {
        check_foreign_commits(&transaction, own, &written)?;
        let write = scripts.with_remedy(&updated, stored(scripts, own.clone()).await).await?;
        writes.push((Arc::clone(&own.table), write));
    }
    let written = written.into_iter().map(|(rows, _)| rows).collect();
    let guard = Arc::new((timeline.recent_writes().committing(written), ending, locks));
    let mut outcome = Committed {
        has_changes: !changes.is_empty() || definitions.is_some(),
        deferred: Vec::new(),
    };
    let rebuilt =
        definitions.as_ref().map(|own| rebuilt_views(&own.base.catalog, &own.own.catalog));
    let committed = if let Some(definitions) = definitions {
        let others = || WithCatalog {
            writes: writes.clone(),
            successions: Vec::new(),
            guard: Some(Arc::clone(&guard) as _),
        };
        let committed =
            commit_definitions(scripts, &transaction, definitions, others, audience).boxed().await;
        committed.map(|deferred| outcome.deferred = deferred)
    } else {
        let writes =
            writes.into_iter().map(|(table, write)| (table.url().to_owned(), write)).collect();
        timeline.write_all(writes, Arc::clone(&guard)).await.map(drop).map_err(commit_failed)
    };
    scripts.with_remedy(&updated, committed).await?;
    lock(&transaction.state).temporaries.clear();
    let (with_versions, altered) =
        changes.iter().filter(|(_, own)| own.has_versions).partition::<Vec<_>, _>(|(url, _)| {
            !tables.iter().any(|(table, access)| table.url() == *url && *access == Access::Alter)
        });
    for (url, _) in with_versions {
        flush_versions(timeline, url).await;
    }
    // The lock of an altered table excludes a flush.
    drop(guard);
    for (url, _) in altered {
        flush_versions(timeline, url).await;
    }
    if let Some(views) = rebuilt.filter(|views| !views.is_empty()) {
        scripts.pipelines.await_builds_of(&views).boxed().await;
    }
    Ok(outcome)
}

/// Gives the changes the newest definitions of their tables, and returns the locks that they need.
fn tables_to_lock(
    transaction: &Transaction,
    changes: &mut Changes,
) -> Vec<(Arc<Definition>, Access)> {
    let lock_of = |(url, own): (&String, &mut TableChanges)| {
        // Another session may have added columns.
        let latest = transaction.timeline.latest_files(url).ok().map(|(table, _)| table);
        let altered = transaction.definition_of(url).filter(|new| Some(new) != latest.as_ref());
        // No other statement has changed the locked rows, so commits need not exclude each other.
        let access = if altered.is_some() { Access::Alter } else { Access::Insert };
        own.table = altered.or(latest).unwrap_or_else(|| Arc::clone(&own.table));
        (Arc::clone(&own.table), access)
    };
    changes.iter_mut().map(lock_of).collect()
}

/// Prepares the changes of one table for a record.
async fn stored(scripts: &Scripts, changes: TableChanges) -> Result<Write, Stop> {
    let TableChanges { table, parts, is_update, .. } = changes;
    if is_update {
        scripts.check_not_followed(&table).boxed().await?;
    }
    let (context, is_tiny) = (scripts.node.connectors.clone(), are_tiny(parts.iter()));
    let mut writer = PartWriter::new(&table, &context);
    let store = async move {
        for part in parts {
            // The table may have had other columns when these rows were written.
            let mut batches = part.read(&table.schema, &context);
            while let Some(rows) = batches.try_next().await? {
                writer.push(rows).await?;
            }
        }
        Ok(writer.finish().await?)
    };
    let parts = if is_tiny { store.boxed().await } else { offload(store).await }?;
    Ok(Write { parts, is_update, notes: Vec::new() })
}

/// Merges the definitions of a transaction into the catalog, and returns the steps that are left to run.
async fn commit_definitions(
    scripts: &Scripts,
    transaction: &Transaction,
    mut own: Uncommitted,
    others: impl Fn() -> WithCatalog,
    audience: &Audience,
) -> Result<Vec<Deferred>, Stop> {
    loop {
        own.rebase(&scripts.planner.catalog.snapshot().await?)
            .map_err(|conflict| conflict_error(&conflict))?;
        let (mut catalog, mut others, mut deferred) =
            (own.own.catalog.clone(), others(), Vec::new());
        for step in &own.deferred {
            match step {
                Deferred::Pipeline(PipelineStep::Apply(id)) if is_served(&catalog, id) => {
                    catalog = scripts.pipelines.applied(catalog, id, audience).boxed().await?;
                    let view = catalog.view_with_id(id);
                    others.successions.extend(view.and_then(|view| {
                        view.predecessor().zip(view.options.get("path").cloned())
                    }));
                }
                Deferred::View(step) if step.action == ViewAction::Build(1) => {
                    start_view(&mut catalog, &step.id);
                    deferred.push(Deferred::View(step.clone()));
                }
                _ => deferred.push(step.clone()),
            }
        }
        let (altered, merged) = (altered_tables(&own.base.catalog, &catalog), catalog.clone());
        let altered = altered.iter().map(|table| table.url().to_owned()).collect();
        // From here on the outcome may be unknown, so a rollback must not delete the new tables.
        lock(&transaction.definitions).iter_mut().for_each(|own| own.created.clear());
        let (planner, alterations, base) = (
            Arc::clone(&scripts.planner),
            Arc::clone(&scripts.sessions.transactions.alterations),
            Arc::clone(&own.base),
        );
        // The commit is never interrupted: the cached catalog must match the stored one.
        let commit = rainstorm_base::spawn(async move {
            let _locks = others.guard.clone();
            let committed = planner.catalog.commit_with(&base, &catalog, others).boxed().await;
            alterations.note(altered);
            committed
        });
        if commit
            .await
            .map_err(|error| Error::Internal(error.to_string()))?
            .map_err(commit_failed)?
        {
            scripts.pipelines.reconcile_views();
            scripts.follow_indexes(&own.base.catalog, &merged);
            return Ok(deferred);
        }
    }
}

fn is_served(catalog: &Catalog, id: &str) -> bool {
    catalog
        .view_with_id(id)
        .and_then(|view| view.view())
        .is_some_and(|view| view.record.served.is_some())
}

/// Makes a new view start with the commit, so that the loss of the leader cannot leave it suspended.
fn start_view(catalog: &mut Catalog, id: &str) {
    let Some(view) = catalog.view_with_id(id) else { return };
    let Some(mut record) = view.materialization().filter(|record| record.served.is_none()) else {
        return;
    };
    record.is_suspended = false;
    catalog.put_table(view.with_materialization(&record));
}

impl ScriptRun {
    /// Commits a transaction, and then waits for the views, sinks and sources that it has created.
    pub(super) async fn commit_and_finish(
        &self,
        ending: Ending,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        let has_definitions = ending.0.has_definitions();
        let audience = if has_definitions { self.audience().await } else { Audience::default() };
        let Committed { has_changes, deferred } =
            commit(&self.scripts, ending, &audience).boxed().await?;
        if has_changes {
            self.session.note_write();
        }
        if has_definitions {
            self.scripts.pipelines.await_forbidden_builds().boxed().await;
        }
        let (mut failure, mut has_failed) = (None, false);
        for step in deferred {
            let outcome = match step {
                Deferred::Created(created) if has_failed => {
                    self.undo(&created).await.map_err(Stop::from)
                }
                step => self.run_deferred(step, timeout, events).boxed().await,
            };
            has_failed = outcome.is_err();
            match outcome {
                Ok(()) => {}
                Err(Stop::Failed(failed)) => failure = failure.or(Some(failed)),
                Err(stop) => return Err(stop),
            }
        }
        failure.map_or(Ok(()), |mut failed| {
            failed.message = format!("the transaction has committed, but {}", failed.message);
            Err(Stop::Failed(failed))
        })
    }

    async fn run_deferred(
        &self,
        step: Deferred,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        let step = match step {
            Deferred::View(step) if step.action == ViewAction::Remove => Step::View(step),
            Deferred::View(mut step) => {
                // A later statement may have renamed or dropped the view.
                let snapshot = self.scripts.planner.catalog.snapshot().await?;
                let Some(view) = snapshot.catalog.view_with_id(&step.id) else { return Ok(()) };
                step.name.clone_from(&view.name);
                Step::View(step)
            }
            Deferred::Pipeline(step) => Step::Pipeline(step),
            Deferred::Purge(purge) => Step::Purge(purge),
            Deferred::Created(_) => return Ok(()),
        };
        self.step_again(step, timeout, events).await
    }

    /// Like [`step`](Self::step), with a type that allows recursion.
    fn step_again<'a>(
        &'a self,
        step: Step,
        timeout: Option<Duration>,
        events: &'a Events,
    ) -> BoxFuture<'a, Result<(), Stop>> {
        self.step(0, step, timeout, Zone::UTC, events).boxed()
    }
}

/// Fails if a job, which takes no row locks, has written rows that a transaction has changed.
fn check_foreign_commits(
    transaction: &Transaction,
    own: &TableChanges,
    written: &[(WrittenRows, WriteMark)],
) -> Result<(), Stop> {
    if transaction.timeline.latest_files(own.table.url())?.1.foreign == own.foreign {
        return Ok(());
    }
    let conflicts = |(rows, locked): &(WrittenRows, WriteMark)| {
        rows.are_of(&own.table) && transaction.watch.conflicts(rows, *locked)
    };
    // The keys that it has added to a table with an enforced key are not among the written rows.
    if !own.is_enforced && !written.iter().any(conflicts) {
        return Ok(());
    }
    let message = format!(
        "could not serialize access: a job or a maintenance statement has changed table '{}' during \
         the transaction",
        own.table.name
    );
    Err(with_state(sql_state::SERIALIZATION_FAILURE, message))
}
