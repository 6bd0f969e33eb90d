//! `TemporalJoin`: joins each row with the version of its key that was valid at a time.

mod pairing;
mod times;

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{Array, AsArray, BooleanArray, RecordBatch};
use datafusion::common::JoinType;
use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{Nearest, OperatorNode, TemporalJoinSpec};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::{TimestampMs, Watermark};

use self::pairing::Pairing;
use self::times::{Deadlines, ordinals};
use super::probe::keys::{split_by_mask, without_nulls};
use crate::operator::late_rows::without_late_rows;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::table::due_keys::DueKeys;
use crate::state::table::timed_rows::{Entry, TimedRows};
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// Joins the rows of port 0 with the versions on port 1.
///
/// If left rows have a time, each waits until the watermark passes it, and late ones are dropped.
/// Late versions count for the rows that still wait. Of the versions that the watermark has passed,
/// only the last is kept. If left rows have no time, they are joined at once.
///
/// A retraction is a version that deletes its key. If it has only the time of the row that it
/// retracts, it replaces that version, so the planner drops the old rows of updates.
///
/// State: the [`TimedRows`] `waiting` and `versions`, in which deletions are marked, and the list
/// `passed`.
pub(crate) struct TemporalJoin {
    spec: TemporalJoinSpec,
    key_columns: [Vec<usize>; 2],
    /// `None` if left rows have no time.
    deadlines: Option<Deadlines>,
    pairing: Pairing,
    keys: DueKeys,
    waiting: TimedRows,
    versions: TimedRows,
    passed: KeyGroupWatermarks,
    /// The keys that the current watermark has yet to be applied to.
    due: VecDeque<u32>,
    counts: Counts,
}

impl TemporalJoin {
    pub(crate) fn new(
        spec: &TemporalJoinSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let (left_keys, right_keys): (Vec<_>, Vec<_>) = spec.on.iter().copied().unzip();
        let (left, right, count) =
            (&node.inputs[LEFT], &node.inputs[RIGHT], context.key_group_count);
        let deadlines = |time: usize| Deadlines::new(left.field(time).data_type(), spec.nearest);
        Ok(Self {
            spec: spec.clone(),
            deadlines: spec.left_time.map(deadlines),
            pairing: Pairing {
                is_outer: spec.join_type == JoinType::Left,
                filter: spec.filter.clone(),
                output: Arc::clone(&node.output),
            },
            keys: DueKeys::new(left, &left_keys)?,
            waiting: TimedRows::new("waiting", left, &left_keys, &[], count)?,
            versions: TimedRows::new("versions", right, &right_keys, &spec.order_by, count)?,
            key_columns: [left_keys, right_keys],
            passed: KeyGroupWatermarks::new(context.key_groups.clone(), count),
            due: VecDeque::new(),
            counts: Counts::default(),
        })
    }

    fn add_versions(&mut self, batch: &Batch) -> Result<()> {
        let has_key = without_nulls(batch.rows(), self.key_columns[RIGHT].iter().copied());
        let has_key = has_key.map(|valid| BooleanArray::new(valid.into_inner(), None));
        let batch = has_key.map_or_else(|| Ok(batch.clone()), |mask| batch.filter(&mask))?;
        let ids = self.versions.stage(batch.rows(), &mut self.keys)?;
        let times = self.spec.right_time.map(|time| ordinals(batch.column(time))).transpose()?;
        let exists = self.spec.exists.map(|column| batch.column(column).as_boolean());
        let retracts = |row: usize| batch.weights().is_some_and(|it| it.value(row) < 0);
        for (row, id) in ids.iter().copied().enumerate() {
            let own = times.as_ref().map_or(Some(0), |it| it.is_valid(row).then(|| it.value(row)));
            let latest = self.versions.latest(id).filter(|_| retracts(row));
            // A deletion without a later time of its own replaces the last version.
            let Some(time) = own.max(latest) else { continue };
            let exists = exists.is_none_or(|it| it.is_valid(row) && it.value(row));
            self.versions.push(id, row, time, retracts(row) || !exists);
            if let Some(deadlines) = self.deadlines {
                self.keys.schedule(id, deadlines.of(time));
            }
        }
        for id in ids {
            if self.deadlines.is_none() {
                self.versions.sort(id);
                self.keep_last_of(id, self.versions.list(id).len());
            }
            self.free_if_empty(id);
        }
        Ok(())
    }

    /// Of a key's first `count` versions, keeps only the last, and not even that if it deletes the
    /// key permanently.
    fn keep_last_of(&mut self, id: u32, count: usize) {
        let Some(last) = count.checked_sub(1) else { return };
        // Without a watermark, an older version may still follow a deletion that has a time.
        let is_final = self.deadlines.is_some() || self.spec.right_time.is_none();
        let deletes = is_final && self.versions.is_marked(self.versions.list(id)[last].row);
        self.versions.remove_first(id, last + usize::from(deletes));
    }

    fn free_if_empty(&mut self, id: u32) {
        if self.versions.latest(id).is_none() && self.waiting.latest(id).is_none() {
            self.keys.free(id);
        }
    }

    /// Returns the version that a row with this time gets. The key's versions must be sorted.
    fn version_at(&self, id: u32, time: i64) -> Option<u32> {
        let versions = self.versions.list(id);
        let below = || versions.partition_point(|version| version.time < time);
        let up_to = |time: i64| versions.partition_point(|version| version.time <= time);
        // Of several versions with one time, the last counts.
        let end = match self.spec.nearest {
            Nearest::AtOrBefore => up_to(time),
            Nearest::Before => below(),
            Nearest::AtOrAfter => up_to(versions.get(below())?.time),
            Nearest::After => up_to(versions.get(up_to(time))?.time),
        };
        let Entry { row, .. } = versions[end.checked_sub(1)?];
        (!self.versions.is_marked(row)).then_some(row)
    }

    fn join_now(&mut self, batch: &Batch, out: &mut Output) -> Result<()> {
        let ids = self.keys.intern(batch.rows(), &self.key_columns[LEFT])?;
        for id in &ids {
            self.versions.sort(*id);
        }
        let chosen: Vec<_> = ids.iter().map(|id| self.version_at(*id, i64::MAX)).collect();
        for id in ids {
            self.free_if_empty(id);
        }
        out.push(self.pairing.join(batch, &chosen, &self.versions)?)
    }

    fn add_waiting(
        &mut self,
        rows: &RecordBatch,
        (time, deadlines): (usize, Deadlines),
        out: &mut Output,
    ) -> Result<()> {
        let mut rows = rows.clone();
        if let Some(timed) = without_nulls(&rows, [time]) {
            let untimed;
            (rows, untimed) = split_by_mask(&rows, &BooleanArray::new(timed.into_inner(), None))?;
            let chosen = vec![None; untimed.num_rows()];
            out.push(self.pairing.join(&Batch::insert(untimed), &chosen, &self.versions)?)?;
        }
        let is_uniform = self.passed.is_uniform();
        let hashes =
            if is_uniform { Vec::new() } else { hash_keys(&rows, &self.key_columns[LEFT])? };
        let passed = |row: usize| self.passed.for_hash(hashes.get(row).copied().unwrap_or(0));
        let times = ordinals(rows.column(time))?;
        let in_time = times.values().iter().enumerate();
        let in_time: BooleanArray =
            in_time.map(|(row, time)| Some(deadlines.of(*time) > passed(row))).collect();
        self.counts.late_rows += in_time.false_count() as u64;
        let rows = without_late_rows(&rows, &in_time, out)?;
        let ids = self.waiting.stage(&rows, &mut self.keys)?;
        for (row, (id, time)) in ids.iter().zip(ordinals(rows.column(time))?.values()).enumerate() {
            self.waiting.push(*id, row, *time, false);
            self.keys.schedule(*id, deadlines.of(*time));
        }
        Ok(())
    }

    /// Drops the versions that no row can get any more, and schedules the key's next event.
    fn tidy(&mut self, id: u32, deadlines: Deadlines) {
        let passed = self.passed.minimum();
        let is_old = |version: &Entry| deadlines.of(version.time) <= passed;
        let old = self.versions.list(id).partition_point(is_old);
        let next = [self.versions.list(id).get(old), self.waiting.list(id).front()];
        if let Some(time) = next.into_iter().flatten().map(|entry| entry.time).min() {
            self.keys.schedule(id, deadlines.of(time));
        }
        self.keep_last_of(id, old);
        self.free_if_empty(id);
    }
}

impl Operator for TemporalJoin {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        match self.spec.left_time.zip(self.deadlines) {
            _ if port == RIGHT => self.add_versions(&batch),
            Some(time) => self.add_waiting(batch.rows(), time, out),
            None => self.join_now(&batch, out),
        }
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.passed.advance(watermark.0);
        self.due = self.keys.take_due(watermark.0).into();
        self.resume(out)?;
        Ok(watermark)
    }

    /// Emits one batch of the rows that are due.
    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some(deadlines) = self.deadlines.filter(|_| !self.due.is_empty()) else {
            return Ok(());
        };
        let passed = self.passed.minimum();
        let (mut rows, mut chosen, mut taken) = (Vec::new(), Vec::new(), Vec::new());
        while rows.len() < TARGET_BATCH_ROWS
            && let Some(id) = self.due.pop_front()
        {
            self.waiting.sort(id);
            self.versions.sort(id);
            let before = rows.len();
            let due = self.waiting.list(id).iter().take_while(|it| deadlines.of(it.time) <= passed);
            for entry in due.take(TARGET_BATCH_ROWS - before) {
                rows.push(entry.row);
                chosen.push(self.version_at(id, entry.time));
            }
            taken.push((id, rows.len() - before));
        }
        let left = Batch::insert(self.waiting.decode(&rows)?);
        out.push(self.pairing.join(&left, &chosen, &self.versions)?)?;
        for (id, count) in taken {
            self.waiting.remove_first(id, count);
            match self.waiting.list(id).front() {
                Some(next) if deadlines.of(next.time) <= passed => self.due.push_front(id),
                _ => self.tidy(id, deadlines),
            }
        }
        if !self.due.is_empty() {
            out.pause();
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.passed.write(writer)?;
        self.waiting.snapshot(writer)?;
        self.versions.snapshot(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        let deadlines = self.deadlines;
        let due = |time| deadlines.map(|deadlines| deadlines.of(time));
        self.passed.restore(state)?;
        self.waiting.restore(state, &mut self.keys, due)?;
        self.versions.restore(state, &mut self.keys, due)
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let deadlines = self.deadlines;
        let due = move |time, _, _| deadlines.map(|deadlines: Deadlines| deadlines.of(time));
        let tables = vec![self.waiting.layout(due), self.versions.layout(due)];
        SpillLayout::new(&self.key_columns, tables)
    }

    fn memory_bytes(&self) -> usize {
        self.keys.memory_bytes() + self.waiting.memory_bytes() + self.versions.memory_bytes()
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}
