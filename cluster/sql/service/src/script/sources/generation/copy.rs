//! Copies a table, and reconciles the copy with the log.
//!
//! A table with a key is copied in ranges while the log is applied to it. Each range is followed by the
//! recent changes that its snapshot lacks, so it never undoes one. A range may be ahead of the log, but the
//! log then repeats those changes. So the table is consistent once the log has passed the last range.
//!
//! A table without a key is copied from one snapshot, and committed at once with the changes that this lacks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::RecordBatch;
use rainstorm_catalog::SharedSource;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{
    Action, ForeignKey, KeyRange, ParentChanges, Shape, Upstream,
};
use rainstorm_relation::{Part, PartWriter, TaskWorkers};
use rainstorm_timeline::{Timeline, with_uncommitted};
use tokio::task::{AbortHandle, Id};

use super::{Copying, Generation, Phase};
use crate::script::sources::changes::{TableEvent, filtered, insertions, since_truncation};
use crate::script::sources::foreign_keys::{apply_to_copy, omission};
use crate::script::sources::open::held_bytes_max;
use crate::script::sources::ranges::{
    Copied, RANGE_ROWS, RangeRequest, Summary, WORKER_TABLE_ROWS,
};
use crate::script::sources::spellings::{Spellings, UNKNOWN_CHARACTERS};

/// The task that reads a range. Dropping it ends the task.
struct Request(AbortHandle);

impl Drop for Request {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A copy that is under way. It is only in memory.
#[derive(Default)]
pub(super) struct Reading {
    /// The events that the next snapshot may lack.
    recent: Vec<TableEvent>,
    /// The deletions of parents that it may lack.
    cascades: Vec<(ForeignKey, ParentChanges)>,
    request: Option<Request>,
    /// Whether a range has been read, so that the events before `recent` are known to be visible.
    has_begun: bool,
    /// Whether a worker has failed to read a range. It may be unable to reach the database.
    stays_on_leader: bool,
    copied: Option<Copied>,
    /// The rows of the next range, once one has been read.
    range_rows: Option<usize>,
    /// The rows that the request in progress has read.
    pub(super) rows: Arc<AtomicU64>,
}

/// Applies the deletions of parents that a snapshot lacks to its rows. Returns why one had to be omitted.
fn apply_cascades(
    rows: &mut [RecordBatch],
    cascades: &[(ForeignKey, ParentChanges)],
    shape: &Shape,
    includes: &dyn Fn(&str) -> bool,
) -> Result<Option<String>> {
    let mut spellings = Spellings::default();
    let mut omitted = None;
    for (key, parents) in cascades {
        let Some(parents) = spellings.in_batches(rows, parents, shape)? else {
            omitted = Some(omission(key, UNKNOWN_CHARACTERS));
            continue;
        };
        let cascade = (key.clone(), parents);
        for rows in &mut *rows {
            *rows = apply_to_copy(rows, &cascade, includes)?;
        }
    }
    Ok(omitted)
}

impl Generation {
    /// Returns whether its copy has yet to begin, so that it will have all changes so far.
    fn is_untouched(&self) -> bool {
        let Phase::Copying(copying) = &self.state.phase else { return false };
        self.reading.is_none() && copying.rows == 0 && !copying.has_changes
    }

    /// Notes the action of a foreign key for the range that is being read. Returns `false` if a copy cannot
    /// be reconciled with it: only a deletion by key may be repeated.
    pub(in crate::script::sources) fn note_cascade(
        &mut self,
        key: &ForeignKey,
        parents: &ParentChanges,
    ) -> bool {
        let can_repeat = !self.relation.key.is_empty() && !parents.is_deletion.contains(&false);
        if let Some(reading) = self.reading.as_mut().filter(|_| can_repeat) {
            reading.cascades.push((key.clone(), parents.clone()));
        }
        can_repeat || !self.is_copying() || self.is_untouched()
    }

    /// Lets its copy finish without an action of a foreign key. Returns `false` if it must stop instead.
    pub(in crate::script::sources) fn omit_cascade(
        &mut self,
        key: &ForeignKey,
        cause: &str,
    ) -> bool {
        // Without a key, the log could later retract a row with values that the copy lacks.
        let only_deletes = key.on_delete == Some(Action::Cascade) && key.on_update.is_none();
        let can_finish = self.may_omit
            && (self.is_copying() || self.state.omission.is_some())
            && (only_deletes || !self.relation.key.is_empty());
        if can_finish && !self.is_untouched() && self.state.omission.is_none() {
            self.state.omission = Some(cause.to_owned());
            self.is_changed = true;
        }
        can_finish || self.is_untouched()
    }

    /// Returns the next request of its copy, if one is due. Its task must be [noted](Self::note_task).
    pub(in crate::script::sources) fn request(
        &mut self,
        (upstream, position): (&Arc<dyn Upstream>, &str),
        workers: Option<(&Arc<dyn TaskWorkers>, &SharedSource)>,
        context: &ConnectorContext,
    ) -> Option<impl Future<Output = Result<Copied>> + Send + use<>> {
        let Phase::Copying(copying) = &self.state.phase else { return None };
        let is_first = copying.after.is_none() && !copying.has_all_ranges;
        if is_first
            && copying.end.as_ref().is_some_and(|start| !upstream.has_passed(position, start))
        {
            return None;
        }
        let on_error = self.state.on_error;
        let range = match copying.doubtful.first() {
            _ if self.relation.key.is_empty() => KeyRange::All,
            _ if !copying.has_all_ranges => {
                let rows = self.reading.as_ref().and_then(|reading| reading.range_rows);
                KeyRange::After(copying.after.clone(), rows.unwrap_or(RANGE_ROWS))
            }
            doubtful => KeyRange::Key(doubtful?.clone()),
        };
        let reading = self.reading.get_or_insert_default();
        if reading.copied.is_some() || reading.request.is_some() {
            return None;
        }
        let subscription = self.state.subscription.clone();
        let is_large =
            copying.rows.max(subscription.estimated_rows.unwrap_or(0)) >= WORKER_TABLE_ROWS;
        let workers = workers
            .filter(|_| is_large && !reading.stays_on_leader && !matches!(range, KeyRange::Key(_)));
        let workers = workers.map(|(workers, source)| (Arc::clone(workers), source.clone()));
        let relation = Arc::clone(&self.relation);
        let request =
            RangeRequest { subscription, range, relation, on_error, bytes_max: held_bytes_max() };
        let (has_begun, count) = (reading.has_begun, Arc::clone(&reading.rows));
        let (upstream, context) = (Arc::clone(upstream), context.clone());
        Some(async move {
            if !has_begun {
                upstream.await_visibility(&request.subscription).await?;
            }
            let is_taken_over = workers.is_some();
            if let Some((workers, source)) = workers
                && let Some(copied) = request.on_worker(&workers, source, &*upstream).await
            {
                count.store(copied.summary.count, Ordering::Relaxed);
                return Ok(copied);
            }
            let (mut copied, _) =
                Box::pin(request.read(&*upstream, false, &context, &count)).await?;
            copied.is_taken_over = is_taken_over;
            Ok(copied)
        })
    }

    pub(in crate::script::sources) fn note_task(&mut self, task: AbortHandle) {
        let request = Request(task);
        if let Some(reading) = &mut self.reading {
            reading.request = Some(request);
        }
    }

    /// Returns whether it still wants the result of this task. An earlier one may have other columns.
    pub(in crate::script::sources) fn awaits(&self, task: Id) -> bool {
        self.reading.iter().flat_map(|it| &it.request).any(|request| request.0.id() == task)
    }

    pub(in crate::script::sources) fn receive(&mut self, copied: Copied) {
        if let Some(reading) = &mut self.reading {
            reading.stays_on_leader |= copied.is_taken_over;
            reading.range_rows = Some(copied.summary.next_rows);
            (reading.copied, reading.request, reading.has_begun) = (Some(copied), None, true);
        }
    }

    /// Applies events and any range that has been read, to a table with a key.
    pub(super) async fn copy_range(
        &mut self,
        copying: &mut Copying,
        mut events: Vec<TableEvent>,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<Vec<Part>> {
        self.is_changed |= !events.is_empty() && !std::mem::replace(&mut copying.has_changes, true);
        let mut written = Vec::new();
        if let Some(reading) = &mut self.reading {
            reading.recent.extend(events.iter().cloned());
            if let Some(mut copied) = reading.copied.take() {
                // Only a range that the log has not touched is committed as a worker has written it.
                if copying.has_changes || !reading.cascades.is_empty() {
                    copied.load(&self.relation, context).await?;
                } else {
                    self.spellings = Spellings::default();
                }
                let Copied { summary, mut rows, parts, includes, .. } = copied;
                let Summary { range, misfits, losses, last_key, end, .. } = summary;
                written = parts;
                let is_included =
                    |event: &&TableEvent| event.transactions().iter().all(|it| includes(it));
                reading.recent.drain(..reading.recent.iter().take_while(is_included).count());
                reading
                    .cascades
                    .retain(|(_, parents)| !parents.transactions.iter().all(|it| includes(it)));
                for rows in &rows {
                    self.spellings.note(rows);
                }
                let shape = &self.state.subscription.shape;
                let omitted = apply_cascades(&mut rows, &reading.cascades, shape, &includes)?;
                self.state.omission = self.state.omission.take().or(omitted);
                self.state.misfits.extend(misfits);
                events.extend(
                    rows.into_iter()
                        .map(|rows| TableEvent::Changes(insertions(rows, Vec::new())))
                        .chain(reading.recent.iter().cloned()),
                );
                let count = reading.rows.swap(0, Ordering::Relaxed);
                if let KeyRange::Key(key) = range {
                    copying.doubtful.remove(&key);
                } else {
                    (copying.has_all_ranges, copying.rows) =
                        (last_key.is_none(), copying.rows + count);
                    self.losses.extend(losses);
                    copying.after = last_key.or(copying.after.take());
                }
                (copying.end, self.is_changed) = (Some(end), true);
            }
        }
        // The old key of such a row may have other values by now, or may not have been copied.
        let (_, changes) = since_truncation(&events);
        let moved =
            changes.iter().flat_map(|it| &it.incomplete).filter_map(|it| it.moved_to.clone());
        for key in moved {
            self.is_changed |= copying.doubtful.insert(key);
        }
        if copying.has_changes && !events.is_empty() {
            return Ok(self
                .resolve(timeline, &self.rows(timeline).await?, &events, context)
                .await?
                .parts);
        }
        let mut writer = PartWriter::new(&self.relation, context);
        for changes in changes {
            writer.push(Batch::insert(changes.rows.clone())).await?;
        }
        Ok([written, writer.finish().await?].concat())
    }

    /// Keeps the events of a table without a key, until the log has passed its copy.
    pub(super) async fn copy_at_once(
        &mut self,
        events: Vec<TableEvent>,
        has_passed: impl Fn(&str) -> bool,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<Vec<Part>> {
        self.reading.iter_mut().for_each(|reading| reading.recent.extend(events.iter().cloned()));
        let is_passed = |reading: &mut Reading| {
            reading.copied.as_ref().is_some_and(|it| has_passed(&it.summary.end))
        };
        let Some(Reading {
            mut recent,
            copied:
                Some(Copied { mut parts, summary: Summary { misfits, losses, .. }, includes, .. }),
            ..
        }) = self.reading.take_if(is_passed)
        else {
            return Ok(Vec::new());
        };
        recent.retain(|event| !event.transactions().iter().all(|it| includes(it)));
        let (truncates, changes) = since_truncation(&recent);
        if truncates {
            parts.clear();
        }
        let missing = changes.into_iter().map(|changes| {
            let is_missing: Vec<_> = changes.transactions.iter().map(|it| !includes(it)).collect();
            filtered(changes, &is_missing).map(TableEvent::Changes)
        });
        let missing = missing.collect::<Result<Vec<_>>>()?;
        let copied = with_uncommitted(self.rows(timeline).await?, parts.clone());
        parts.extend(self.resolve(timeline, &copied, &missing, context).await?.parts);
        self.state.misfits.extend(misfits);
        self.losses.extend(losses);
        (self.state.phase, self.is_changed) = (Phase::Consistent, true);
        Ok(parts)
    }
}
