//! `GroupAggregate`: aggregation per key without a window.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int8Array};
use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{
    ChangelogMode, Emit, GroupAggregateSpec, LocalGroupAggregateSpec, OperatorNode,
};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::changes::{Changes, EmittedResults};
use self::flush::Flush;
use self::status::GroupStatus;
use super::accumulators::{GroupAccumulator, Membership, column, integers, update_filtered};
use super::call::{Aggregate, Arguments};
use super::partial_state::PartialState;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{Counts, PIECE_BYTES, SpillLayout, StateReader, StateWriter};

const VERSION: u16 = 2;
/// Outside a view, the operator flushes by itself when more groups than this have changed.
const DIRTY_MAX: usize = 65_536;
/// The state size of the groups whose results are read together. Results are copied several times.
const READ_BYTES: usize = 4 << 20;
/// Groups per snapshot piece. The copies of one piece fit in the CPU cache and reuse the same
/// memory.
const PIECE_GROUPS: usize = 16 << 10;
/// The maximum number of snapshot pieces, because `DISTINCT` scans its whole table for each.
const PIECES_MAX: usize = 32;

/// Maintains one result row per key. Changes are buffered; a flush retracts the previous results
/// and emits the current ones, skipping those that are unchanged.
///
/// A retraction may arrive before its insertion, so a group's row count can be negative for a
/// while. A group has a result while its count is positive. Without keys there is one group, which
/// always has a result. Groups expire silently after the state TTL, as in Flink: their results are
/// not retracted, and later retractions of their rows are dropped.
///
/// With [`Emit::Final`], all groups stay buffered until the end of input. With [`Emit::First`], a
/// key is emitted with its first row.
///
/// State: the keyed delta `groups`, version 2. Columns: the row count, whether a result was
/// emitted, the keys, the state of each accumulator, and, if retractions can be dropped, the
/// group's [`Membership`]. The values of [large groups](large_groups) have a table of their own.
pub(crate) struct GroupAggregate {
    keys: Vec<usize>,
    /// How many of the first keys determine the key group.
    partition_keys: usize,
    input: ChangelogMode,
    weights: Option<PhysicalExprRef>,
    counts: Counts,
    /// The columns of an input row, without any partial aggregate.
    input_schema: SchemaRef,
    /// Present once a partial aggregate has arrived.
    encoding: Option<PartialState>,
    schema: SchemaRef,
    table: KeyedTable,
    aggregates: Vec<Arc<Aggregate>>,
    columns: Vec<Box<dyn GroupAccumulator>>,
    /// The maximum number of groups per snapshot piece.
    piece_groups_max: usize,
    /// The end of the slots that saved values can have.
    value_slots_end: u64,
    groups: GroupStatus,
    /// Present if a row can be retracted that has expired or was never inserted.
    members: Option<Membership>,
    before: EmittedResults,
    emit: Emit,
    /// See [`DIRTY_MAX`].
    dirty_max: usize,
    /// The kind of the last flush, which [`resume`](Operator::resume) continues.
    flush: Flush,
    /// Whether changes are emitted; with [`Emit::Final`] not before the input has ended.
    emits: bool,
    /// Whether the input has ended.
    is_over: bool,
    /// Whether this subtask owns the group without a key.
    owns_keyless: bool,
    key_group_count: u16,
    hashes: Vec<u64>,
    ids: Vec<u32>,
}

impl GroupAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if an aggregate cannot handle the input's retractions, or if [`Emit::First`] is
    /// combined with aggregates or retractions; `Compute` if a function rejects its arguments.
    pub(crate) fn new(
        spec: &GroupAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let only_keys = spec.aggregates.is_empty() && !spec.keys.is_empty();
        if spec.emit == Emit::First && !(only_keys && spec.input == ChangelogMode::AppendOnly) {
            let message = "Emit::First requires append-only input, keys and no aggregates";
            return Err(Error::Invalid(message.to_owned()));
        }
        let input = &LocalGroupAggregateSpec::input_of(&node.inputs[0])
            .unwrap_or(Arc::clone(&node.inputs[0]));
        let keys: Vec<_> = spec.keys.iter().map(|key| Arc::clone(&input.fields()[*key])).collect();
        let aggregates = spec
            .aggregates
            .iter()
            .map(|call| Aggregate::new(call, input).map(Arc::new))
            .collect::<Result<Vec<_>>>()?;
        let columns = spec
            .aggregates
            .iter()
            .zip(&aggregates)
            .map(|(call, aggregate)| column(call, aggregate, input, spec.input))
            .collect::<Result<Vec<_>>>()?;
        let emits = spec.emit != Emit::Final;
        let ttl = context.ttl_of(spec.ttl).filter(|_| emits && !keys.is_empty());
        let is_retracted = spec.input == ChangelogMode::Retract && spec.weights.is_none();
        let has_distinct = spec.aggregates.iter().any(|call| call.distinct);
        let mut operator = Self {
            keys: spec.keys.clone(),
            partition_keys: spec.keys.len(),
            input: spec.input,
            weights: spec.weights.clone(),
            counts: Counts::default(),
            input_schema: Arc::clone(input),
            encoding: None,
            schema: Arc::clone(&node.output),
            table: KeyedTable::new("groups", VERSION, GroupTable::new(&keys)?, ttl),
            before: EmittedResults::new(columns.len()),
            aggregates,
            columns,
            piece_groups_max: if has_distinct { usize::MAX } else { PIECE_GROUPS },
            value_slots_end: 0,
            groups: GroupStatus::default(),
            members: (ttl.is_some() && is_retracted).then(Membership::default),
            emit: spec.emit,
            dirty_max: DIRTY_MAX,
            flush: Flush::Optional,
            emits,
            is_over: false,
            owns_keyless: keys.is_empty() && context.key_groups.contains(&0),
            key_group_count: context.key_group_count,
            hashes: Vec::new(),
            ids: Vec::new(),
        };
        operator.grow();
        Ok(operator)
    }

    fn grow(&mut self) {
        let groups = self.table.id_bound();
        self.groups.grow(groups);
        self.members.iter_mut().for_each(|members| members.grow(groups));
        self.columns.iter_mut().for_each(|column| column.grow(groups));
    }

    /// Looks up the group of each row into `self.ids`.
    fn find(&mut self, rows: usize, keys: &[ArrayRef], hashes: Option<&[u64]>) -> Result<()> {
        if hashes.is_none() {
            hash_columns(keys, &mut self.hashes)?;
        }
        self.table.intern(rows, keys, hashes.unwrap_or(&self.hashes), &mut self.ids)?;
        self.grow();
        Ok(())
    }

    /// Looks up the groups of a batch, which the next snapshot saves.
    fn find_groups(&mut self, batch: &Batch) -> Result<()> {
        let keys: Vec<ArrayRef> = self.keys.iter().map(|key| batch.column(*key).clone()).collect();
        let hashes = batch.hashes_of(&self.keys).map(|hashes| hashes.values().as_ref());
        self.find(batch.num_rows(), &keys, hashes)?;
        self.table.mark(&self.ids);
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let fields = &self.schema.fields()[self.keys.len()..];
        let columns = self.columns.iter_mut().zip(fields);
        columns.map(|(column, field)| cast_to_field(column.read(ids)?, field)).collect()
    }

    /// Returns how many groups' results are read together, assuming groups of equal size.
    fn groups_at_once(&self) -> usize {
        let bytes: usize = self.columns.iter().map(|column| column.memory_bytes()).sum();
        (READ_BYTES * self.table.id_bound() / bytes.max(1)).clamp(1, TARGET_BATCH_ROWS)
    }

    /// Handles the end of input, after which results are emitted in every mode.
    fn end_input(&mut self) {
        self.emits = true;
        if !std::mem::replace(&mut self.is_over, true) && self.input == ChangelogMode::Retract {
            (0..self.table.id_bound()).for_each(|id| self.count_unmatched(id));
        }
        if self.owns_keyless && !self.groups.emitted[0] && !self.is_skipped(0) {
            self.groups.touch(&[0]);
        }
    }

    /// Returns the weight of each row; `None` if all are insertions.
    fn weights(&self, batch: &Batch) -> Result<Option<Vec<i8>>> {
        if let Some(expr) = &self.weights {
            let weights =
                expr.evaluate(batch.rows()).and_then(|it| it.into_array(batch.num_rows()));
            let weights =
                weights.map_err(|error| Error::expression(expr, &batch.schema(), error))?;
            return Ok(Some(integers(&weights)?.values().iter().map(|it| *it as i8).collect()));
        }
        let weights = batch.weights().map(Int8Array::values).filter(|all| all.contains(&-1));
        if weights.is_some() && self.input == ChangelogMode::AppendOnly {
            return Err(Error::Internal(
                "GroupAggregate received a retraction on append-only input".to_owned(),
            ));
        }
        Ok(weights.map(|weights| weights.to_vec()))
    }

    /// Updates the row counts of the groups in `self.ids`. Retractions of expired rows get the
    /// weight 0.
    fn count_rows(
        &mut self,
        arguments: &[Arguments],
        mut weights: Option<&mut [i8]>,
    ) -> Result<()> {
        if let Some(members) = &mut self.members {
            let dropped = members.update(&self.ids, arguments, weights.as_deref_mut())?;
            self.table.count_dropped(&mut self.counts, dropped);
        }
        let mut count = |id: &u32, weight: i8| self.groups.rows[*id as usize] += i64::from(weight);
        match weights {
            None => self.ids.iter().for_each(|id| count(id, 1)),
            Some(all) => self.ids.iter().zip(all).for_each(|(id, weight)| count(id, *weight)),
        }
        Ok(())
    }

    /// Counts the retractions of a group whose insertions have not arrived yet.
    fn count_unmatched(&mut self, id: usize) {
        self.counts.unmatched_retractions += self.groups.rows[id].min(0).unsigned_abs();
    }

    fn has_row(&self, id: u32) -> bool {
        self.keys.is_empty() || self.groups.rows[id as usize] > 0
    }

    /// Emits the keys of the current batch that have not been seen before.
    fn emit_new(&mut self, out: &mut Output) -> Result<()> {
        let mut new = Vec::new();
        for id in &self.ids {
            let index = *id as usize;
            self.groups.rows[index] += 1;
            // A restored key that was held back is dirty, and the next flush emits it.
            if !self.groups.emitted[index] && !self.groups.is_dirty(*id) {
                self.groups.emitted[index] = true;
                new.push(*id);
            }
        }
        if new.is_empty() {
            return Ok(());
        }
        self.emit(Changes { ids: new, columns: Vec::new(), weights: None }, out)
    }

    fn emit(&mut self, changes: Changes, out: &mut Output) -> Result<()> {
        let mut columns = self
            .table
            .keys(&changes.ids)?
            .into_iter()
            .zip(self.schema.fields())
            .map(|(column, field)| cast_to_field(column, field))
            .collect::<Result<Vec<_>>>()?;
        columns.extend(changes.columns);
        let count = changes.ids.len();
        let rows = record_batch(Arc::clone(&self.schema), columns, count)
            .map_err(|error| Error::compute("build the output of GroupAggregate", error))?;
        let batch = match changes.weights {
            None => Batch::insert(rows),
            Some(weights) => Batch::changes(rows, Int8Array::from(weights))?,
        };
        for first in (0..count).step_by(TARGET_BATCH_ROWS) {
            out.push(batch.slice(first, TARGET_BATCH_ROWS.min(count - first)))?;
        }
        Ok(())
    }

    /// Marks flushed groups as clean, and frees those that are no longer needed.
    fn settle(&mut self, flushed: &[u32], has_result: &[bool]) {
        for (id, has_result) in flushed.iter().zip(has_result) {
            self.groups.settle(*id, *has_result);
        }
        let mut done = flushed.to_vec();
        done.retain(|id| {
            let is_empty = || {
                self.groups.rows[*id as usize] == 0
                    && self.columns.iter().all(|column| column.is_zero(*id))
            };
            !self.keys.is_empty() && (self.is_over || is_empty())
        });
        self.free(&done);
    }

    fn free(&mut self, ids: &[u32]) {
        if ids.is_empty() {
            return;
        }
        self.columns.iter_mut().for_each(|column| column.free(ids));
        self.members.iter_mut().for_each(|members| members.free(ids));
        for id in ids {
            self.table.free(*id);
        }
    }
}

impl Operator for GroupAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        if self.is_over {
            // Groups are freed after their final result.
            return Err(Error::Internal("rows arrived after the final watermark".to_owned()));
        }
        let batch = self.merge_partials(batch, out)?;
        let arguments_of = |batch: &Batch| -> Result<Vec<Arguments>> {
            self.aggregates.iter().map(|aggregate| aggregate.arguments(batch.rows())).collect()
        };
        let Some((batch, arguments)) = out.failures.evaluate(batch, arguments_of)? else {
            return Ok(());
        };
        let mut weights = self.weights(&batch)?;
        self.find_groups(&batch)?;
        self.table.renew(&self.ids, now);
        if self.emit == Emit::First {
            return self.emit_new(out);
        }
        self.touch_groups(out)?;
        self.count_rows(&arguments, weights.as_deref_mut())?;
        for (column, arguments) in self.columns.iter_mut().zip(arguments) {
            update_filtered(column.as_mut(), &self.ids, arguments, weights.as_deref())?;
        }
        if self.groups.dirty.len() > self.dirty_max { self.flush(out) } else { Ok(()) }
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if watermark == Watermark::MAX {
            self.end_input();
            self.flush(out)?;
        } else if !self.emits {
            // Results that are buffered until the end of input must not be late.
            return Ok(Watermark::MIN);
        }
        Ok(watermark)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        if self.table.next_sweep().is_some_and(|sweep| sweep <= now) {
            self.emit_all(out)?;
            let expired = self.table.expired(now);
            self.retract_errors(&expired, out)?;
            for id in &expired {
                self.count_unmatched(*id as usize);
                self.groups.rows[*id as usize] = 0;
                self.groups.settle(*id, false);
            }
            self.free(&expired);
        }
        Ok(None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.table.next_sweep()
    }

    fn end(&mut self, _port: usize, _out: &mut Output) -> Result<()> {
        self.end_input();
        Ok(())
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        if self.is_over {
            return self.emit_all(out);
        }
        if out.failures.holds_results() {
            return Ok(());
        }
        self.flush = Flush::Optional;
        self.resume(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        self.continue_flush(out)
    }

    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        if self.emit == Emit::Always
            && self.owns_keyless
            && !self.groups.emitted[0]
            && !self.is_skipped(0)
        {
            self.table.mark(&[0]);
            self.groups.touch(&[0]);
        }
        self.flush = Flush::Required;
        self.resume(out)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        if self.keys.is_empty() && !self.owns_keyless {
            return Ok(());
        }
        if self.is_over {
            // All groups were emitted and can no longer change.
            if !self.keys.is_empty() {
                self.delete_values(writer)?;
                return self.table.save_nothing(writer);
            }
            self.table.mark(&[0]);
            self.columns.iter_mut().for_each(|column| column.free(&[0]));
        }
        let ids = self.table.take_changes(writer)?;
        let saves_changes = self.begin_values(writer)?;
        let pieces = (self.memory_bytes() / PIECE_BYTES).clamp(1, PIECES_MAX);
        let piece_groups = self.table.id_bound().div_ceil(pieces).clamp(1, self.piece_groups_max);
        for ids in ids.chunks(piece_groups) {
            if saves_changes {
                self.write_values(ids, writer)?;
            }
            self.write_groups(ids, writer)?;
        }
        Ok(())
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for (times, rows) in self.table.saved(state)? {
            self.restore_groups(&rows)?;
            self.table.restore_times(&self.ids, times.as_ref());
        }
        self.restore_values(state)
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        self.layout()
    }

    fn memory_bytes(&self) -> usize {
        let columns: usize = self.columns.iter().map(|column| column.memory_bytes()).sum();
        self.table.memory_bytes()
            + columns
            + self.groups.memory_bytes()
            + self.members.as_ref().map_or(0, Membership::memory_bytes)
            + self.before.memory_bytes()
    }

    fn expect_unmatched(&mut self) {
        if self.input == ChangelogMode::Retract && self.weights.is_none() {
            self.members.get_or_insert_default();
            self.grow();
        }
    }

    fn expect_barriers(&mut self) {
        self.dirty_max = usize::MAX;
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}

mod changes;
mod flush;
pub(crate) mod large_groups;
mod partials;
mod saved;
mod status;
#[cfg(test)]
mod tests;
pub(crate) mod windows;
