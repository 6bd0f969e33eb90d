//! The groups as rows of a state table.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::Int64Type;
use rainstorm_core::graph::Emit;
use rainstorm_core::hash::key_group;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::GroupAggregate;
use crate::operator::aggregate::accumulators::{Membership, pick};
use crate::state::checkpoint::narrow::NarrowColumns;
use crate::state::{SpillLayout, StateWriter};

/// State columns before the keys: the row count, and whether a result was emitted.
pub(super) const GROUP_COLUMNS: usize = 2;

impl GroupAggregate {
    /// Returns the layout for spilling. The end of the input needs the groups without a result.
    pub(super) fn layout(&self) -> Option<SpillLayout> {
        let keys = GROUP_COLUMNS..GROUP_COLUMNS + self.keys.len();
        let groups = self.table.layout(keys).due_by(|rows, _| {
            let emitted = rows.column(1).as_boolean_opt();
            let waits = |row: usize| emitted.is_none_or(|emitted| !emitted.value(row));
            Ok((0..rows.num_rows()).map(|row| waits(row).then_some(TimestampMs::MAX)).collect())
        });
        let tables = vec![groups, self.layout_of_values()];
        let layout = SpillLayout::new(std::slice::from_ref(&self.keys), tables)?;
        Some(SpillLayout { headroom: usize::from(self.emit == Emit::Final), ..layout })
    }

    pub(super) fn write_groups(&mut self, ids: &[u32], writer: &mut StateWriter) -> Result<()> {
        let emitted = ids.iter().map(|id| self.groups.emitted[*id as usize]);
        let emitted = BooleanArray::from(emitted.collect::<Vec<_>>());
        let mut columns = NarrowColumns::default();
        columns.extend([Arc::new(pick(&self.groups.rows, ids)) as _, Arc::new(emitted) as _]);
        let keys = self.table.keys(ids)?;
        let key_groups = self.key_groups(ids, &keys)?;
        columns.extend(keys);
        for column in &mut self.columns {
            columns.extend(column.state(ids)?);
        }
        columns.extend(self.members.iter().flat_map(|members| members.state(ids)));

        self.table.save(ids, columns.finish(ids.len())?, key_groups, writer)
    }

    fn key_groups(&self, ids: &[u32], keys: &[ArrayRef]) -> Result<Vec<u16>> {
        if self.partition_keys == keys.len() {
            return Ok(self.table.key_groups(ids, self.key_group_count));
        }
        let hashes = self.partition_hashes(ids.len(), keys)?;
        Ok(hashes.into_iter().map(|hash| key_group(hash, self.key_group_count)).collect())
    }

    pub(super) fn restore_groups(&mut self, rows: &RecordBatch) -> Result<()> {
        let mismatch = |reason: &str| Error::Restore {
            what: "GroupAggregate".to_owned(),
            reason: reason.to_owned(),
        };
        let states: usize = self.columns.iter().map(|column| column.state_columns()).sum();
        let columns = GROUP_COLUMNS + self.keys.len() + states;
        if ![columns, columns + Membership::STATE_COLUMNS].contains(&rows.num_columns()) {
            return Err(mismatch("the numbers of keys or aggregates differ"));
        }
        let (group, rest) = rows.columns().split_at(GROUP_COLUMNS);
        let (keys, mut states) = rest.split_at(self.keys.len());
        let counts = group[0].as_primitive_opt::<Int64Type>();
        let emitted = group[1].as_boolean_opt();
        let (Some(counts), Some(emitted)) = (counts, emitted) else {
            return Err(mismatch("the row counts are missing"));
        };
        self.find(rows.num_rows(), keys, None)?;
        for (row, id) in self.ids.iter().enumerate() {
            self.groups.rows[*id as usize] = counts.value(row);
            self.groups.emitted[*id as usize] = emitted.value(row);
        }
        // The single-node release held new keys back until the input had ended.
        if !self.emits || self.emit == Emit::First {
            let unemitted = |id: &u32| !self.groups.emitted[*id as usize];
            let unemitted = self.ids.iter().copied().filter(unemitted).collect::<Vec<_>>();
            self.groups.touch(&unemitted);
        }
        for column in &mut self.columns {
            let (state, rest) = states.split_at(column.state_columns());
            column.restore(&self.ids, state)?;
            states = rest;
        }
        let Some(members) = &mut self.members else { return Ok(()) };
        members.restore(&self.ids, counts.values(), states)
    }
}
