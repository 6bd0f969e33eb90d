//! Runs the statements that change the rows of a table without a job of their own.
//!
//! A statement first prepares its changes under locks, and may fail or be cancelled meanwhile. One
//! commit to the timeline then makes them all visible.
//!
//! - `queries`: runs its queries, also over transient rows
//! - `changes`: collects the rows that it removes and adds
//! - `loads`: has a worker collect the rows of a large COPY
//! - `conflicts`: ON CONFLICT
//! - `keys`: sets of keys, and the check of an enforced key
//! - `unique`: the checks of unique indexes
//! - `duplicates`: finds a value that several rows have
//! - `errors`: the violations of constraints
//! - `locks`: the locks of single keys
//! - `isolation`: waits for the locks of transactions, and finds conflicts
//! - `sequences`: the values of sequences and of identity columns
//! - `writer`: locks the table, and commits
//! - `parts`: statements whose WITH clause changes rows
//! - `by_key`: statements that name their rows by keys, or have them as values
//! - `posted`: inserts the rows of an HTTP request
//! - `restored`: keeps a restored script from writing twice

mod by_key;
mod changes;
mod conflicts;
mod duplicates;
mod errors;
mod isolation;
mod keys;
pub(crate) mod loads;
mod locks;
mod parts;
mod posted;
mod queries;
mod restored;
mod sequences;
mod unique;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::time::{Zone, with_shown_zone};
use rainstorm_planner::indexed::{Arguments, Node};
use rainstorm_planner::steps::Step;
use rainstorm_planner::write::Purpose;
use rainstorm_planner::write::{WriteKind, WritePlan};
use rainstorm_proto::client::Progress;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_runtime::batch_query::tables_of;
use tokio::sync::{Semaphore, mpsc};

pub(crate) use self::by_key::Written;
pub(in crate::script) use self::by_key::{Repeated, Rows};
use self::changes::Collected;
pub(in crate::script) use self::duplicates::Duplicates;
pub(in crate::script) use self::errors::commit_failed;
pub(crate) use self::locks::KeyLocks;
pub(crate) use self::posted::{Posted, PostedRows, Poster};
use self::queries::job_rows;
pub(in crate::script) use self::sequences::Position;
use self::sequences::Sequences;
pub(in crate::script) use self::unique::check_stored;
use self::writer::{Outcome, Prepared, Writer, confirmation};
pub(in crate::script) use self::writer::{flush_versions, offload};
use super::full_disk::deleted_from;
use super::sessions::Sessions;
use super::tables::not_repeated;
use super::{QUEUED_ROWS, ScriptRun};
use crate::events::{Events, Stop, send, show};
use crate::statements::Statements;

const COMMITTED_EARLY: &str = "this statement and those before it are committed separately, because \
    together they exceed 'transaction.size-limit' or the leader's memory";

/// What the writes of one leader share.
pub(crate) struct Writes {
    context: ConnectorContext,
    statements: Arc<Statements>,
    sessions: Arc<Sessions>,
    key_locks: KeyLocks,
    posted_plannings: Semaphore,
    pub(in crate::script) sequences: Arc<Sequences>,
}

impl Writes {
    pub(crate) fn new(
        context: &ConnectorContext,
        statements: &Arc<Statements>,
        sessions: &Arc<Sessions>,
    ) -> Self {
        Self {
            context: context.clone(),
            statements: Arc::clone(statements),
            sessions: Arc::clone(sessions),
            key_locks: KeyLocks::default(),
            posted_plannings: Semaphore::new(posted::PLANNINGS_MAX),
            sequences: Arc::new(Sequences::new(&context.storage)),
        }
    }
}

impl ScriptRun {
    /// Runs a statement, with the job that returns its rows if it has one. `number` counts the jobs of
    /// the script up to there.
    pub(super) async fn write(
        &self,
        plan: WritePlan,
        (number, job): (usize, Option<Step>),
        timeout: Option<Duration>,
        zone: Zone,
        events: &Events,
    ) -> Result<(), Stop> {
        if self.has_passed(number).await? {
            return send(events, not_repeated(plan.kind.verb())).await;
        }
        let deleted = deleted_from(&plan);
        let altered = (plan.purpose != Purpose::Statement).then(|| plan.table.name.clone());
        let apply = async {
            let _permit = self.scripts.statements.queries.admit(self.session.user.as_ref())?;
            if plan.has_parts() {
                return self.write_parts(plan, timeout, events).boxed().await;
            }
            let prepare = self.prepare_write(plan, (number, job), events).boxed();
            let (writer, mut prepared) = self.waiting(timeout, events, prepare).await?;
            let outcome = std::mem::take(&mut prepared.outcome);
            // From here on, a timeout must not report a statement as failed that has been committed.
            if writer.plan.purpose != Purpose::Validation {
                writer.commit(prepared).await?.inspect(|_| self.session.note_write());
            }
            Ok::<_, Stop>((writer, outcome))
        };
        let apply = async {
            let outcome = self.scripts.with_remedy(&deleted, apply.await).await;
            outcome.map_err(|stop| errors::of_alteration(stop, altered.as_deref()))
        };
        let (writer, Outcome { count, replaced, returned }) = match self.session.transaction() {
            Some(transaction) => {
                let _turn = transaction.turn.lock().await;
                transaction.check_not_aborted()?;
                let aborts =
                    |_: &Stop| _ = (!self.writes.is_replanned()).then(|| transaction.rewind(true));
                apply.await.inspect_err(aborts)?
            }
            None => apply.await?,
        };
        let of_input = lock(&writer.queries.notes).take_warnings(true).into_iter();
        let mut warnings: Vec<_> =
            of_input.map(|warning| self.session.quoting.warning(warning)).collect();
        warnings.extend((replaced > 0).then(|| {
            format!(
                "table '{}' has lost {replaced} of its rows, whose keys the statement gave to others: \
                 its PRIMARY KEY is NOT ENFORCED, so a row replaces the one with its key",
                writer.plan.table.name
            )
        }));
        for warning in warnings {
            send(events, Event::Warning(warning)).await?;
        }
        if altered.is_some() {
            return Ok(());
        }
        let mut progress = Progress { rows_out: count, ..writer.queries.progress() };
        if progress.job_id.is_empty() {
            // The client adds up progress by job id, so the id only has to be unique.
            progress.job_id = unique_id().to_string();
        }
        send(events, Event::Progress(progress)).await?;
        if let Some(query) = writer.plan.result() {
            let schema = Arc::new(with_shown_zone(query.plan.schema().inner(), zone));
            show(events, schema, returned.rows).await?;
        }
        send(events, Event::Message(confirmation(&writer.plan, count))).await
    }

    async fn prepare_write(
        &self,
        plan: WritePlan,
        (number, mut job): (usize, Option<Step>),
        events: &Events,
    ) -> Result<(Writer, Prepared), Stop> {
        let (scripts, timeline) = (&self.scripts, self.scripts.timeline().await?);
        let (client, limits) = (self.session.client.clone(), self.session.limits);
        let transaction = self.session.transaction();
        let mut planned = scripts.writes.writer(plan.into(), timeline, transaction, client, limits);
        planned.lock_table().await?;
        self.writes.check_not_altered(&planned.plan.table)?;
        self.pin_transaction().boxed().await?;
        if let Some(prepared) = self.prepare_by_key(&planned).boxed().await? {
            return Ok((planned, prepared));
        }
        loop {
            let (mut plan, mut locks) = (WritePlan::clone(&planned.plan), None);
            if plan.kind.reads_table() {
                let (timeline, open) = (&planned.timeline, planned.transaction.as_ref());
                locks = Some(Box::pin(writer::lock_alone(timeline, open, &mut plan)).await?);
                if plan.kind != WriteKind::Lock {
                    Box::pin(scripts.check_not_followed(&plan.table)).await?;
                }
                planned.widen_limits(&mut plan);
                // Its queries must see every change of the locked tables.
                self.session.reader().floor.raise(planned.timeline.now());
            }
            let context =
                self.prepare_queries(&mut plan.queries_mut(), false, events).boxed().await?;
            scripts.batch.workers.warn_of_write(&plan, &context, events).boxed().await?;
            let mut writer = planned.with_queries(plan, context);
            let rows = match job.take() {
                Some(job) => self.collect_from_job(&writer, (number, job), events).boxed().await?,
                None => offload(writer.clone().collect_from_query()).await?,
            };
            if let Some(transaction) = writer.overflows(&rows) {
                let must_repeat = locks.take().is_some();
                scripts.commit_implicit(transaction, &self.session.reader().floor).await?;
                send(events, Event::Warning(COMMITTED_EARLY.to_owned())).await?;
                (planned.transaction, writer.transaction) = (None, None);
                planned.lock_table().await?;
                if must_repeat {
                    continue;
                }
            }
            let own = writer.clone();
            let Some(locks) = locks else {
                let prepared = own.prepare_insert(rows);
                return Ok((writer, offload(prepared).await?));
            };
            let prepared = offload(async move {
                match own.claim(&rows.removed, &rows.added).await? {
                    Some(row) => Ok(Err(row)),
                    None => own.prepare(rows, locks).await.map(Ok),
                }
            });
            match prepared.await? {
                Ok(prepared) => return Ok((writer, prepared)),
                Err(row) if writer.plan.has_job() => {
                    let reason = "the job of this statement cannot be repeated";
                    return Err(row.not_available(&writer.plan.table.name, reason));
                }
                // The row may have changed by then, so the statement starts again.
                Err(row) => writer.wait_for(row).await?,
            }
        }
    }

    /// Prepares a statement that names its rows by their keys, and reads nothing else.
    async fn prepare_by_key(&self, writer: &Writer) -> Result<Option<Prepared>, Stop> {
        let (plan, reader) = (&writer.plan, self.session.reader());
        let reads_more = |query: &Arc<BatchQuery>| tables_of(query).len() > 1;
        let is_possible = plan.kind.reads_table()
            && !reader.settings.is_strict
            && !plan.returning.iter().any(reads_more);
        let change = plan.change.as_ref().filter(|_| is_possible);
        let Some(node) = change.and_then(|change| Node::of(&change.query, false)) else {
            return Ok(None);
        };
        let arguments = Arguments::at(self.scripts.node.clock.now_ms());
        let prepared = writer.prepare_by_key(&node, &arguments).await?;
        reader.floor.raise(writer.timeline.now());
        Ok(prepared)
    }

    async fn collect_from_job(
        &self,
        writer: &Writer,
        (number, job): (usize, Step),
        events: &Events,
    ) -> Result<Collected, Stop> {
        let (sender, receiver) = mpsc::channel(QUEUED_ROWS);
        let rows = job_rows(receiver, events.clone(), &writer.queries);
        let collect = offload(writer.clone().collect_inserted(rows));
        // The sender is dropped with the job, which tells the collector if that has stopped early.
        let job = async move { self.step(number, job, None, Zone::UTC, &sender).boxed().await };
        match tokio::join!(job.boxed(), collect) {
            // To the job, a collector that has failed looks like a lost client.
            (Ok(()) | Err(Stop::Disconnected), collected) => collected,
            (Err(stop), _) => Err(stop),
        }
    }
}
