//! The groups of updating windows, which wait until their window fires and are freed when it closes.

use std::time::Duration;

use arrow::array::ArrayRef;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::graph::{
    Emit, GroupAggregateSpec, OperatorNode, UpdatingWindowAggregateSpec, WindowUpdates,
};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::TimestampMs;

use super::saved::GROUP_COLUMNS;
use super::{DIRTY_MAX, GroupAggregate};
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::pages::Pages;
use crate::state::memory::timers::Timers;
use crate::state::spill::layout::TableLayout;
use crate::state::table::watermarks::KeyGroupWatermarks;
use crate::state::{StateReader, StateWriter};

/// A [`GroupAggregate`] whose last keys are the three columns of a window.
///
/// A group that waits for its window to fire is marked as dirty, but is missing from the list that a flush reads.
pub(crate) struct WindowGroups {
    pub(crate) aggregate: GroupAggregate,
    /// The times up to which windows have closed.
    pub(crate) closed: KeyGroupWatermarks,
    updates: WindowUpdates,
    /// The `window_time` of each group. Ids are reused, so a timer is checked against it.
    times: Pages<TimestampMs>,
    firing: Timers,
    closing: Timers,
}

impl GroupAggregate {
    /// Hashes the keys that determine the key group.
    pub(super) fn partition_hashes(&self, rows: usize, keys: &[ArrayRef]) -> Result<Vec<u64>> {
        let mut hashes = vec![0; rows];
        if self.partition_keys > 0 {
            hash_columns(&keys[..self.partition_keys], &mut hashes)?;
        }
        Ok(hashes)
    }
}

impl WindowGroups {
    /// Creates the groups of rows that end with the columns of their window, as in the input of `node`.
    pub(crate) fn new(
        spec: &UpdatingWindowAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let width = node.inputs[0].fields().len();
        let grouping = GroupAggregateSpec {
            keys: spec.aggregate.keys.iter().copied().chain(width - 3..width).collect(),
            aggregates: spec.aggregate.aggregates.clone(),
            input: spec.input,
            emit: Emit::Changes,
            ttl: Some(Duration::ZERO),
            weights: None,
        };
        let mut aggregate = GroupAggregate::new(&grouping, node, context)?;
        aggregate.partition_keys = spec.aggregate.keys.len();
        aggregate.dirty_max = usize::MAX;
        Ok(Self {
            aggregate,
            closed: KeyGroupWatermarks::of_windows(
                context.key_groups.clone(),
                context.key_group_count,
            ),
            updates: spec.updates,
            times: Pages::default(),
            firing: Timers::default(),
            closing: Timers::default(),
        })
    }

    /// Adds changes whose windows have not closed.
    pub(crate) fn update(
        &mut self,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let known = self.aggregate.groups.dirty.len();
        self.aggregate.process(0, batch, now, out)?;
        let groups = &mut self.aggregate.groups;
        let new: Vec<_> =
            groups.dirty.extract_if(known.., |id| !groups.emitted[*id as usize]).collect();
        let fired = self.schedule(&new)?;
        self.aggregate.groups.dirty.extend(fired);
        Ok(())
    }

    /// Sets the timers of groups, and returns those whose windows have fired. The others wait.
    fn schedule(&mut self, ids: &[u32]) -> Result<Vec<u32>> {
        let keys = self.aggregate.table.keys(ids)?;
        let hashes = self.aggregate.partition_hashes(ids.len(), &keys)?;
        let times = milliseconds(&keys[keys.len() - 1])?;
        self.times.grow(self.aggregate.table.id_bound(), || TimestampMs::MAX);
        let mut fired = Vec::with_capacity(ids.len());
        for ((id, time), hash) in ids.iter().zip(times.values()).zip(hashes) {
            self.times[*id as usize] = *time;
            self.closing.set(*time, *id);
            if self.aggregate.groups.emitted[*id as usize]
                || self.updates.has_fired(*time, self.closed.for_hash(hash))
            {
                fired.push(*id);
            } else {
                self.aggregate.groups.withhold(*id);
                self.firing.set(*time, *id);
            }
        }
        Ok(fired)
    }

    /// Returns whether so many groups have changed that they should be flushed.
    pub(crate) fn is_full(&self) -> bool {
        self.aggregate.groups.dirty.len() > DIRTY_MAX
    }

    /// Fires the windows that a watermark has reached. Returns whether any windows close, in which case the caller
    /// must flush completely and then [free](Self::free_closed) them.
    pub(crate) fn advance(&mut self, watermark: TimestampMs) -> bool {
        self.closed.advance(self.updates.closed_at(watermark));
        let fired = self.firing.take_due(watermark);
        // The next checkpoint must record that their results have been emitted.
        self.aggregate.table.mark(&fired);
        self.aggregate.groups.dirty.extend(fired);
        self.closing.first().is_some_and(|time| time <= self.closed.minimum())
    }

    /// Frees the groups of closed windows. Their results stay.
    pub(crate) fn free_closed(&mut self) {
        let mut ids = self.closing.take_due(self.closed.minimum());
        let groups = &mut self.aggregate.groups;
        ids.retain(|id| {
            let time = self.times[*id as usize];
            let is_closed = time <= self.closed.minimum()
                && std::mem::take(&mut groups.rows[*id as usize]) != 0;
            if is_closed {
                groups.settle(*id, false);
                self.closed.note_fired(time, time);
            }
            is_closed
        });
        self.aggregate.free(&ids);
    }

    /// Returns the end of the first window that has yet to fire.
    pub(crate) fn next_window_end(&self) -> Option<TimestampMs> {
        self.firing.first().map(|time| time + 1)
    }

    pub(crate) fn write(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.aggregate.snapshot(writer)?;
        self.closed.write(writer)
    }

    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.closed.restore(state)?;
        for (_, rows) in self.aggregate.table.saved(state)? {
            self.aggregate.restore_groups(&rows)?;
            let ids = std::mem::take(&mut self.aggregate.ids);
            self.aggregate.table.mark(&ids);
            self.schedule(&ids)?;
        }
        Ok(())
    }

    /// Returns the layout for spilling, in which all windows of a key stay together.
    pub(crate) fn layout(&self) -> TableLayout {
        let keys = GROUP_COLUMNS..GROUP_COLUMNS + self.aggregate.partition_keys;
        let time = keys.end + 2;
        let updates = self.updates;
        self.aggregate.table.layout(keys).due_by(move |rows, passed| {
            let times = milliseconds(rows.column(time))?;
            Ok(times.values().iter().map(|time| Some(updates.next_due(*time, passed))).collect())
        })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.aggregate.memory_bytes()
            + self.times.memory_bytes()
            + self.firing.memory_bytes()
            + self.closing.memory_bytes()
    }
}
