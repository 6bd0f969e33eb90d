//! Runs the statements that change the rows of a table without a job of their own.
//!
//! A statement first prepares its changes under locks, and may fail or be cancelled meanwhile. One
//! commit to the timeline then makes them all visible.
//!
//! - `queries`: runs its queries, also over transient rows
//! - `changes`: collects the rows that it removes and adds
//! - `conflicts`: ON CONFLICT
//! - `keys`: sets of keys, and the check of an enforced key
//! - `errors`: the violations of constraints
//! - `locks`: the locks of single keys
//! - `writer`: locks the table, and commits
//! - `values`: repeats an INSERT … VALUES without planning it
//! - `restored`: keeps a restored script from writing twice

mod changes;
mod conflicts;
mod errors;
mod keys;
pub(crate) mod locks;
mod queries;
mod restored;
pub(crate) mod values;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use rainstorm_engine::time::{Zone, with_shown_zone};
use rainstorm_planner::script::Step;
use rainstorm_planner::write::WritePlan;
use rainstorm_proto::client::Progress;
use rainstorm_proto::client::execute_event::Event;
use tokio::sync::mpsc;

use self::changes::Collected;
use self::queries::job_rows;
use self::writer::{Prepared, Writer, confirmation, offload};
use super::tables::not_repeated;
use super::{QUEUED_ROWS, ScriptRun};
use crate::events::{Events, Stop, send, show};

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
        let permit = self.scripts.statements.queries.admit(self.user.as_ref())?;
        let prepare = self.prepare_write(plan, (number, job), events).boxed();
        let (writer, mut prepared) = self.waiting(timeout, events, prepare).await?;
        let (count, returned) = (prepared.count, std::mem::take(&mut prepared.returned));
        let replaced = prepared.replaced;
        // From here on, a timeout must not report a statement as failed that has been committed.
        writer.commit(prepared).await?;
        self.note_write();
        drop(permit);
        let mut warnings = lock(&writer.queries.notes).take_warnings(true);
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
        let mut progress = Progress { rows_out: count, ..writer.queries.progress() };
        if progress.job_id.is_empty() {
            // The client adds up progress by job id, so the id only has to be unique.
            progress.job_id = unique_id().to_string();
        }
        send(events, Event::Progress(progress)).await?;
        if let Some(query) = &writer.plan.returning {
            let schema = Arc::new(with_shown_zone(query.plan.schema().inner(), zone));
            show(events, schema, returned.rows).await?;
        }
        send(events, Event::Message(confirmation(&writer.plan, count))).await
    }

    async fn prepare_write(
        &self,
        mut plan: WritePlan,
        (number, job): (usize, Option<Step>),
        events: &Events,
    ) -> Result<(Writer, Prepared), Stop> {
        let (scripts, mut locks) = (&self.scripts, None);
        let timeline = scripts.timeline("this statement").await?;
        if plan.kind.reads_table() {
            locks = Some(Box::pin(writer::lock_alone(&timeline, &mut plan)).await?);
            Box::pin(scripts.check_not_followed(&plan.table)).await?;
            // Its queries must see every change of the locked tables.
            self.reader().floor.raise(timeline.now());
        }
        let context = self.prepare_queries(&mut plan.queries_mut(), events).boxed().await?;
        let writer = Writer::new(Arc::new(plan), timeline, context);
        let collected = match job {
            Some(job) => self.collect_from_job(&writer, (number, job), events).boxed().await?,
            None => offload(writer.clone().collect_from_query()).await?,
        };
        let locks = match locks {
            Some(locks) => locks,
            None => Box::pin(writer.lock_for(&collected, &scripts.key_locks)).await?,
        };
        let prepared = offload(writer.clone().prepare(collected, locks)).await?;
        Ok((writer, prepared))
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
