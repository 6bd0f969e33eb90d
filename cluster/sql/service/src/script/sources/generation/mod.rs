//! One copy of a mirrored table, and how it is reconciled with the log.
//!
//! A table with a key is copied in ranges while the log is applied to it. Each range is followed by the
//! recent changes that its snapshot lacks, so it never undoes one. A range may be ahead of the log, but the
//! log then repeats those changes. So the table is consistent once the log has passed the last range.
//!
//! A table without a key is copied from one snapshot, and committed at once with the changes that this lacks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow::array::{BooleanArray, RecordBatch};
use rainstorm_base::format::Format;
use rainstorm_catalog::{GenerationId, TableDefinition};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{KeyRange, Subscription, Upstream};
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Part, PartWriter, Snapshot};
use rainstorm_timeline::{Definition, MirrorWrite, Timeline};
use serde::{Deserialize, Serialize};
use tokio::task::{AbortHandle, Id};

use super::changes::{Resolved, TableEvent, resolve, rewritten, since_truncation, whole_rows};
use super::ranges::{Copied, RANGE_ROWS, read_range};
use super::status::Progress;
use rainstorm_timeline::with_uncommitted;

const FORMAT: Format = Format::new("mirrored table", 1);
/// What the timeline stores about a generation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct State {
    version: u32,
    subscription: Subscription,
    phase: Phase,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    Copying(Copying),
    Consistent,
    Stopped(String),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Copying {
    /// The last key that has been copied.
    after: Option<String>,
    has_all_ranges: bool,
    /// The keys of rows that must be read again, because the log has omitted some of their values.
    doubtful: BTreeSet<String>,
    /// The end of the last range.
    end: Option<String>,
    rows: u64,
    /// Whether the log has changed the table. Until then, a range has only new keys.
    has_changes: bool,
}

/// The task that reads a range. Dropping it ends the task.
struct Request(AbortHandle);

impl Drop for Request {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A copy that is under way. It is only in memory.
#[derive(Default)]
struct Reading {
    /// The events that the next snapshot may lack.
    recent: Vec<TableEvent>,
    request: Option<Request>,
    /// Whether a range has been read, so that the events before `recent` are known to be visible.
    has_begun: bool,
    copied: Option<Copied>,
    /// The rows of the next range, once one has been read.
    range_rows: Option<usize>,
    /// The rows that the request in progress has read.
    rows: Arc<AtomicU64>,
}

/// One generation of a mirrored table.
pub(super) struct Generation {
    id: GenerationId,
    pub(super) table: TableDefinition,
    pub(super) relation: Arc<Definition>,
    state: State,
    /// Whether the timeline lacks `state`.
    is_changed: bool,
    reading: Option<Reading>,
    /// The changes of the next commit that do not come from the log.
    parts: Vec<Part>,
}

fn table_of(
    name: &str,
    id: &GenerationId,
    subscription: &Subscription,
) -> Result<(TableDefinition, Arc<Definition>)> {
    let table = rainstorm_planner::table_of_generation(name, id, &subscription.shape)
        .map_err(Error::Invalid)?;
    let relation =
        table.managed().ok_or_else(|| Error::Internal(format!("'{name}' has no rows")))?;
    Ok((table, relation))
}

impl Generation {
    pub(super) fn new(name: &str, id: GenerationId, subscription: Subscription) -> Result<Self> {
        let state = State {
            version: FORMAT.version(),
            subscription,
            phase: Phase::Copying(Copying::default()),
        };
        Ok(Self { is_changed: true, ..Self::of_state(name, id, state)? })
    }

    /// Returns the generation as the timeline has it, if it does.
    pub(super) fn stored(
        name: &str,
        id: GenerationId,
        timeline: &Timeline,
    ) -> Result<Option<Self>> {
        let Some(checkpoint) = timeline.checkpoint(&id.url()) else { return Ok(None) };
        let state = FORMAT.decode(checkpoint.manifest.as_bytes());
        Self::of_state(name, id, state.map_err(|it| Error::restore(format!("table '{name}'"), it))?)
            .map(Some)
    }

    fn of_state(name: &str, id: GenerationId, state: State) -> Result<Self> {
        let (table, relation) = table_of(name, &id, &state.subscription)?;
        Ok(Self { id, table, relation, state, is_changed: false, reading: None, parts: Vec::new() })
    }

    pub(super) fn subscription(&self) -> &Subscription {
        &self.state.subscription
    }

    pub(super) fn is_consistent(&self) -> bool {
        matches!(self.state.phase, Phase::Consistent) && !self.is_changed
    }

    pub(super) fn is_stopped(&self) -> bool {
        matches!(self.state.phase, Phase::Stopped(_))
    }

    pub(super) fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    pub(super) fn progress(&self) -> Progress {
        let unstored =
            self.reading.as_ref().map_or(0, |reading| reading.rows.load(Ordering::Relaxed));
        match &self.state.phase {
            Phase::Copying(it) => {
                Progress::Copying(it.rows + unstored, self.state.subscription.estimated_rows)
            }
            Phase::Consistent => Progress::Consistent,
            Phase::Stopped(cause) => Progress::Stopped(cause.clone()),
        }
    }

    /// Notes whether a newer generation will have the columns that are added. Returns whether that is news.
    pub(super) fn set_superseded(&mut self, is_superseded: bool) -> bool {
        std::mem::replace(&mut self.state.subscription.ignores_new_columns, is_superseded)
            != is_superseded
    }

    pub(super) fn set_connector_state(&mut self, state: String) {
        (self.state.subscription.state, self.is_changed) = (state, true);
    }

    pub(super) fn stop(&mut self, cause: String) {
        if !self.is_stopped() {
            tracing::warn!(table = self.table.name, cause, "a table of a source has stopped");
            (self.state.phase, self.is_changed, self.reading) = (Phase::Stopped(cause), true, None);
        }
    }

    /// Forgets the range that is being read. It is requested again.
    pub(super) fn interrupt(&mut self) {
        self.reading = None;
    }

    /// Adds columns, with their values in the present rows.
    pub(super) async fn extend(
        &mut self,
        (subscription, values): (Subscription, RecordBatch),
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<()> {
        let (table, relation) = table_of(&self.table.name, &self.id, &subscription)?;
        if values.columns().iter().any(|value| value.is_valid(0)) {
            let rows = Snapshot { relation: Arc::clone(&relation), ..self.rows(timeline).await? };
            self.parts = rewritten(&rows, Some(&values), context).await?;
        }
        (self.table, self.relation, self.state.subscription) = (table, relation, subscription);
        (self.is_changed, self.reading) = (true, None);
        Ok(())
    }

    async fn rows(&self, timeline: &Arc<Timeline>) -> Result<Snapshot> {
        timeline.mirrored_rows(&self.relation).await
    }

    /// Returns the next request of its copy, if one is due. Its task must be [noted](Self::note_task).
    pub(super) fn request(
        &mut self,
        upstream: &Arc<dyn Upstream>,
        context: &ConnectorContext,
    ) -> Option<impl Future<Output = Result<Copied>> + Send + use<>> {
        let Phase::Copying(copying) = &self.state.phase else { return None };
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
        let (upstream, subscription) = (Arc::clone(upstream), self.state.subscription.clone());
        let (has_begun, count) = (reading.has_begun, Arc::clone(&reading.rows));
        let (relation, context) = (Arc::clone(&self.relation), context.clone());
        Some(async move {
            if !has_begun {
                upstream.await_visibility(&subscription).await?;
            }
            read_range(&*upstream, &subscription, range, (&relation, &context), &count).await
        })
    }

    /// Makes its next commit begin with the changes of a transaction that has spilled.
    pub(super) fn add_spilled(&mut self, parts: Vec<Part>) {
        if !self.is_stopped() {
            self.parts.extend(parts);
        }
    }

    pub(super) fn note_task(&mut self, task: AbortHandle) {
        let request = Request(task);
        if let Some(reading) = &mut self.reading {
            reading.request = Some(request);
        }
    }

    /// Returns whether it still wants the result of this task. An earlier one may have other columns.
    pub(super) fn awaits(&self, task: Id) -> bool {
        self.reading.iter().flat_map(|it| &it.request).any(|request| request.0.id() == task)
    }

    pub(super) fn receive(&mut self, copied: Copied) {
        if let Some(reading) = &mut self.reading {
            reading.range_rows = Some(copied.next_rows);
            (reading.copied, reading.request, reading.has_begun) = (Some(copied), None, true);
        }
    }

    /// Returns what it commits with these events of the log, which then has this position.
    pub(super) async fn advance(
        &mut self,
        events: Vec<TableEvent>,
        has_passed: impl Fn(&str) -> bool,
        (timeline, context): (&Arc<Timeline>, &ConnectorContext),
    ) -> Result<Option<MirrorWrite>> {
        let mut parts = std::mem::take(&mut self.parts);
        match &self.state.phase {
            Phase::Consistent if !events.is_empty() => {
                let mut rows = self.rows(timeline).await?;
                if !parts.is_empty() {
                    rows = with_uncommitted(rows, parts.clone());
                }
                let resolved = resolve(timeline, &rows, &events, context).await?;
                // A transaction is committed whole, or not at all.
                if resolved.lacks_a_row {
                    parts.clear();
                }
                parts.extend(self.accept(resolved));
            }
            Phase::Copying(_) if self.relation.key.is_empty() => {
                parts.extend(self.copy_at_once(events, has_passed, context).await?);
            }
            Phase::Copying(copying) => {
                let mut copying = copying.clone();
                parts.extend(self.copy_range(&mut copying, events, timeline, context).await?);
                let is_read = copying.has_all_ranges && copying.doubtful.is_empty();
                self.reading.take_if(|_| is_read);
                let is_consistent = is_read && copying.end.as_deref().is_some_and(has_passed);
                self.is_changed |= is_consistent;
                self.state.phase =
                    if is_consistent { Phase::Consistent } else { Phase::Copying(copying) };
            }
            Phase::Consistent | Phase::Stopped(_) => {}
        }
        let state = std::mem::take(&mut self.is_changed)
            .then(|| serde_json::json!(self.state).to_string().into());
        let (relation, ends) = (Arc::clone(&self.relation), self.is_stopped());
        Ok((state.is_some() || !parts.is_empty()).then_some(MirrorWrite {
            relation,
            parts,
            state,
            ends,
        }))
    }

    /// Returns the changes of a consistent table, or stops it if they are incomplete.
    pub(super) fn accept(&mut self, resolved: Resolved) -> Vec<Part> {
        if resolved.lacks_a_row {
            self.stop("the log has updated a row that the copy lacks".to_owned());
            return Vec::new();
        }
        resolved.parts
    }

    /// Applies events and any range that has been read, to a table with a key.
    async fn copy_range(
        &mut self,
        copying: &mut Copying,
        mut events: Vec<TableEvent>,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<Vec<Part>> {
        self.is_changed |= !events.is_empty() && !std::mem::replace(&mut copying.has_changes, true);
        if let Some(reading) = &mut self.reading {
            reading.recent.extend(events.iter().cloned());
            if let Some(Copied { range, rows, last_key, includes, end, .. }) = reading.copied.take()
            {
                let is_included =
                    |event: &&TableEvent| event.transactions().iter().all(|it| includes(it));
                reading.recent.drain(..reading.recent.iter().take_while(is_included).count());
                events.extend(
                    rows.into_iter()
                        .map(TableEvent::of_copied)
                        .chain(reading.recent.iter().cloned()),
                );
                let count = reading.rows.swap(0, Ordering::Relaxed);
                if let KeyRange::Key(key) = range {
                    copying.doubtful.remove(&key);
                } else {
                    (copying.has_all_ranges, copying.rows) =
                        (last_key.is_none(), copying.rows + count);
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
            return Ok(resolve(timeline, &self.rows(timeline).await?, &events, context)
                .await?
                .parts);
        }
        let mut writer = PartWriter::new(&self.relation, context);
        for changes in changes {
            writer.push(Batch::insert(changes.rows.clone())).await?;
        }
        writer.finish().await
    }

    /// Keeps the events of a table without a key, until the log has passed its copy.
    async fn copy_at_once(
        &mut self,
        events: Vec<TableEvent>,
        has_passed: impl Fn(&str) -> bool,
        context: &ConnectorContext,
    ) -> Result<Vec<Part>> {
        self.reading.iter_mut().for_each(|reading| reading.recent.extend(events.iter().cloned()));
        let is_passed =
            |reading: &mut Reading| reading.copied.as_ref().is_some_and(|it| has_passed(&it.end));
        let Some(Reading { mut recent, copied: Some(Copied { mut parts, includes, .. }), .. }) =
            self.reading.take_if(is_passed)
        else {
            return Ok(Vec::new());
        };
        recent.retain(|event| !event.transactions().iter().all(|it| includes(it)));
        let ((truncates, changes), mut writer) =
            (since_truncation(&recent), PartWriter::new(&self.relation, context));
        if truncates {
            parts.clear();
        }
        for changes in changes {
            let is_missing: BooleanArray =
                changes.transactions.iter().map(|it| Some(!includes(it))).collect();
            writer.push(whole_rows(changes, &self.relation)?.filter(&is_missing)?).await?;
        }
        parts.extend(writer.finish().await?);
        (self.state.phase, self.is_changed) = (Phase::Consistent, true);
        Ok(parts)
    }
}
