//! `TopN`: the first N rows of each key. With N = 1 it deduplicates.

mod changes;
mod windows;

use std::sync::Arc;

use arrow::array::{ArrayRef, Int8Array, Int64Array};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{ChangelogMode, Emit, OperatorNode, Ranking, TopNSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::changes::{Change, Ranked, changes};
use self::windows::OpenWindows;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::pages::{ArenaRef, Pages};
use crate::state::table::ordered_groups::{Order, OrderedGroups};
use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};

/// The operator flushes by itself when more groups than this have changed.
const DIRTY_MAX: usize = 65_536;

/// Stores the rows of each key in order and emits those within the rank range. Changes are
/// buffered; a flush emits the difference between a group's current and previous top rows.
///
/// For `ROW_NUMBER` over append-only input, only the top rows are stored. Otherwise all rows are,
/// since a retraction promotes the next one.
///
/// State: [`OrderedGroups`] and, for a window Top-N, the watermarks.
pub(crate) struct TopN {
    spec: TopNSpec,
    output: SchemaRef,
    groups: OrderedGroups,
    /// The groups that may have changed since the last flush, and where their rows start in
    /// `before`.
    dirty: Vec<(u32, usize)>,
    is_dirty: Pages<bool>,
    /// The previously emitted rows of the dirty groups.
    before: Vec<Ranked>,
    /// The number of dirty groups that the current flush has processed.
    flushed: usize,
    /// See [`DIRTY_MAX`], which does not apply in a view.
    dirty_max: usize,
    /// Whether rows beyond the rank range are dropped.
    drops_rest: bool,
    /// Whether changes are emitted; with [`Emit::Final`] not before the input has ended.
    emits: bool,
    is_over: bool,
    windows: Option<OpenWindows>,
    /// The groups of closed windows, which the current flush removes.
    complete: Vec<u32>,
    /// The net increase in keys with several rows, if each key should have one.
    crowded: i64,
}

impl TopN {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if rows cannot be ordered.
    pub(crate) fn new(
        spec: &TopNSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let has_peers = spec.ranking != Ranking::RowNumber;
        let order = Order { keys: &spec.keys, by: &spec.order_by, has_peers };
        let emits = spec.emit != Emit::Final;
        let context = &OperatorContext { state_ttl: context.ttl_of(spec.ttl), ..context.clone() };
        Ok(Self {
            groups: OrderedGroups::new(
                &order,
                &node.inputs[0],
                context.key_group_count,
                context.state_ttl.filter(|_| emits && spec.window.is_none()),
            )?,
            drops_rest: spec.input == ChangelogMode::AppendOnly && !has_peers,
            spec: spec.clone(),
            output: node.output.clone(),
            dirty: Vec::new(),
            is_dirty: Pages::default(),
            before: Vec::new(),
            flushed: 0,
            dirty_max: DIRTY_MAX,
            crowded: 0,
            emits,
            is_over: false,
            windows: OpenWindows::new(spec, context)?,
            complete: Vec::new(),
        })
    }

    /// Records the emitted rows of a group that is about to change.
    fn touch(&mut self, id: u32) {
        if std::mem::replace(&mut self.is_dirty[id as usize], true) {
            return;
        }
        self.dirty.push((id, self.before.len()));
        if self.emits {
            let mut before = std::mem::take(&mut self.before);
            self.rank(id, &mut before);
            self.before = before;
        }
    }

    /// Returns about one batch of changes, for the next dirty groups.
    fn next_changes(&mut self) -> Vec<Change> {
        let by_number = self.spec.numbered && self.spec.ranking == Ranking::RowNumber;
        let (mut changed, mut after) = (Vec::new(), Vec::new());
        while changed.len() < TARGET_BATCH_ROWS
            && let Some(&(id, first)) = self.dirty.get(self.flushed)
        {
            self.flushed += 1;
            let end = self.dirty.get(self.flushed).map_or(self.before.len(), |(_, next)| *next);
            after.clear();
            self.rank(id, &mut after);
            let differs = |weight, ranked| changed.push(Change { group: id, ranked, weight });
            let compare = |one: &Ranked, other: &Ranked| self.compare(one, other);
            changes(&self.before[first..end], &after, by_number, compare, differs);
            self.is_dirty[id as usize] = false;
        }
        changed
    }

    fn emit(&self, changed: &[Change], out: &mut Output) -> Result<()> {
        let ids: Vec<u32> = changed.iter().map(|change| change.group).collect();
        let places: Vec<ArenaRef> = changed.iter().map(|change| change.ranked.place).collect();
        let mut columns = self.groups.decode(&ids, &places)?.columns().to_vec();
        if self.spec.numbered {
            let numbers = changed.iter().map(|change| change.ranked.number as i64);
            let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(numbers));
            columns.push(cast_to_field(numbers, self.output.field(columns.len()))?);
        }
        let rows = record_batch(self.output.clone(), columns, changed.len())
            .map_err(|error| Error::compute("number rows", error))?;
        let weights = Int8Array::from_iter_values(changed.iter().map(|change| change.weight));

        if self.spec.emit == Emit::Final {
            return out.push(Batch::insert(rows));
        }
        out.push(Batch::changes(rows, weights)?)
    }
}

impl Operator for TopN {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let batch = match &mut self.windows {
            Some(windows) => windows.late_filter.admit_changes(&batch, out)?,
            None => batch,
        };
        let (rows, weights) = batch.into_parts();
        let weights = weights.filter(|weights| weights.values().contains(&-1));
        if weights.is_some() && self.spec.input == ChangelogMode::AppendOnly {
            return Err(Error::Internal(
                "TopN received a retraction on append-only input".to_owned(),
            ));
        }

        let wanted = i64::try_from(self.spec.last).unwrap_or(i64::MAX);
        let ids = if self.drops_rest {
            self.groups.find_first(&rows, wanted, now)?
        } else {
            self.groups.find(&rows, now)?
        };
        self.is_dirty.grow(self.groups.bound(), || false);
        let known = self.dirty.len();
        for (row, id) in ids.into_iter().enumerate() {
            if self.drops_rest && self.groups.is_beyond(id, row, wanted) {
                continue;
            }
            self.touch(id);
            let weight = weights.as_ref().map_or(1, |weights| weights.value(row));
            // Evicts first, so that a single-row group never allocates a list.
            if self.drops_rest && self.groups.group(id).len() >= wanted {
                self.groups.pop(id);
            }
            let was_crowded = self.groups.group(id).len() > 1;
            self.groups.add(id, row, weight.into());
            if self.spec.expects_one {
                self.crowded += i64::from(self.groups.group(id).len() > 1) - i64::from(was_crowded);
            }
        }
        if let Some(windows) = &mut self.windows {
            let new: Vec<u32> = self.dirty[known..].iter().map(|(id, _)| *id).collect();
            windows.schedule(&new, &self.groups)?;
        }
        if self.emits && self.dirty.len() > self.dirty_max { self.flush(out) } else { Ok(()) }
    }

    /// Without windows, an emitted row can have any age, so only the final watermark is forwarded.
    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if let Some(windows) = &mut self.windows {
            self.complete = windows.advance(watermark);
            if !self.emits {
                self.dirty = self.complete.iter().map(|id| (*id, 0)).collect();
            }
            if !self.complete.is_empty() {
                self.resume(out)?;
            }
            return Ok(watermark);
        }
        if watermark < Watermark::MAX {
            return Ok(Watermark::MIN);
        }
        self.emits = true;
        self.flush(out)?;
        self.is_over = true;
        Ok(watermark)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        if self.groups.next_sweep().is_some_and(|sweep| sweep <= now) {
            self.flush(out)?;
            // If the flush has paused, the timer stays due.
            if self.dirty.is_empty() {
                self.groups.sweep(now);
            }
        }
        Ok(None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.groups.next_sweep()
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        if self.emits { self.resume(out) } else { Ok(()) }
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        for changed in self.next_changes().chunks(2 * TARGET_BATCH_ROWS) {
            self.emit(changed, out)?;
        }
        if self.flushed < self.dirty.len() {
            out.pause();
            return Ok(());
        }
        self.flushed = 0;
        self.before.clear();
        self.groups.tidy(self.dirty.drain(..).map(|(id, _)| id));
        if !self.complete.is_empty() {
            self.groups.remove(std::mem::take(&mut self.complete));
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        // Between barriers the new row of a key may have overtaken the retraction of the old one.
        let most = &mut self.groups.counts.crowded_keys;
        *most = (*most).max(self.crowded.try_into().unwrap_or(0));
        self.windows.iter().try_for_each(|it| it.late_filter.watermarks.write(writer))?;
        if self.is_over { self.groups.write_nothing(writer) } else { self.groups.write(writer) }
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.windows.iter_mut().try_for_each(|it| it.late_filter.watermarks.restore(state))?;
        let restored = self.groups.restore(state)?;
        self.windows
            .iter_mut()
            .try_for_each(|windows| windows.schedule(&restored, &self.groups))?;
        self.is_dirty.grow(self.groups.bound(), || false);
        if !self.emits {
            for id in restored {
                self.touch(id);
            }
        }
        Ok(())
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        self.groups.spill_layout(|rows| match (self.spec.window, self.spec.emit) {
            (Some((time, over_after_ms)), _) => rows.due_after(time, over_after_ms),
            (None, Emit::Final) => rows.due_at(TimestampMs::MAX),
            (None, _) => rows,
        })
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
            + self.is_dirty.memory_bytes()
            + self.dirty.capacity() * size_of::<(u32, usize)>()
            + self.before.capacity() * size_of::<Ranked>()
    }

    fn expect_unmatched(&mut self) {
        self.groups.expect_unmatched();
    }

    fn expect_barriers(&mut self) {
        self.dirty_max = usize::MAX;
    }

    fn event_time(&self) -> EventTimeStatus {
        let next_window_end =
            self.windows.as_ref().filter(|_| !self.emits).and_then(OpenWindows::next_end);
        EventTimeStatus { late_rows: self.counts().late_rows, partly_late_rows: 0, next_window_end }
    }

    fn counts(&self) -> Counts {
        self.windows.as_ref().map_or(self.groups.counts, |it| it.late_filter.counts)
    }
}

#[cfg(test)]
mod tests;
