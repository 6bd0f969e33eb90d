//! The values of large groups as rows of a state table, so that a change writes only itself.
//!
//! State: the keyed delta `values`, version 1, with the columns of `groups`. A row has the keys, and the
//! two lists of one aggregate; its other columns are NULL. The lists hold changes of counts, which a
//! restore adds up in any order. All rows of one group and aggregate share a slot.

use arrow::array::{ArrayRef, new_null_array};
use arrow::datatypes::DataType;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::{Error, Result};

use super::GroupAggregate;
use super::saved::GROUP_COLUMNS;
use crate::operator::aggregate::accumulators::ValueChanges;
use crate::state::spill::layout::TableLayout;
use crate::state::table::columns::unnamed_batch;
use crate::state::table::slots::SlotSet;
use crate::state::{StateReader, StateWriter};

pub(crate) const VALUES: &str = "values";
const VERSION: u16 = 1;

fn slot(aggregate: usize, id: u32) -> u64 {
    (aggregate as u64) << 32 | u64::from(id)
}

impl GroupAggregate {
    pub(super) fn layout_of_values(&self) -> TableLayout {
        TableLayout::new(VALUES, VERSION, GROUP_COLUMNS..GROUP_COLUMNS + self.keys.len())
            .restored_last()
    }

    /// Begins a snapshot. Returns whether it saves the values of large groups as changes. Those of
    /// windows and of groups with a TTL are always saved whole, because they expire together.
    pub(super) fn begin_values(&mut self, writer: &mut StateWriter) -> Result<bool> {
        let saves_changes = writer.allows_tables_of(SemanticsVersion::V5)
            && !writer.wants_all()
            && !self.table.expires()
            && self.partition_keys == self.keys.len();
        let mut outdated = Vec::new();
        for (aggregate, column) in self.columns.iter_mut().enumerate() {
            let Some(lists) = column.value_lists() else { continue };
            if !saves_changes {
                lists.end_journal();
            }
            let slots = lists.take_outdated().into_iter().map(|id| slot(aggregate, id));
            outdated.extend(slots.map(|slot| slot..slot + 1));
        }
        writer.tombstones(VALUES, VERSION, &SlotSet::of(outdated))?;
        Ok(saves_changes)
    }

    /// Deletes all saved values.
    pub(super) fn delete_values(&mut self, writer: &mut StateWriter) -> Result<()> {
        let mut slots = SlotSet::default();
        if self.value_slots_end > 0 {
            slots.push(0..std::mem::take(&mut self.value_slots_end));
        }
        writer.tombstones(VALUES, VERSION, &slots)
    }

    /// Writes the changes of the large groups among `ids`. It must precede the state of these groups.
    pub(super) fn write_values(&mut self, ids: &[u32], writer: &mut StateWriter) -> Result<()> {
        let mut all = Vec::new();
        for (aggregate, column) in self.columns.iter_mut().enumerate() {
            let changes = column.value_lists().map(|lists| lists.take_changes(ids)).transpose()?;
            all.extend(changes.flatten().map(|changes| (aggregate, changes)));
        }
        let Some((_, first)) = all.first() else { return Ok(()) };
        self.value_slots_end = slot(self.columns.len(), 0);
        // The state of any group has the types of the columns.
        let states = self.columns.iter_mut().map(|column| column.state(&first.ids[..1]));
        let states = states.collect::<Result<Vec<Vec<ArrayRef>>>>()?;
        for (aggregate, ValueChanges { ids, mut lists }) in all {
            let nulls = |data_type: &DataType| new_null_array(data_type, ids.len());
            let mut columns = vec![nulls(&DataType::Int64), nulls(&DataType::Boolean)];
            columns.extend(self.table.keys(&ids)?);
            for (index, state) in states.iter().enumerate() {
                // The lists are moved, because the writer counts only the memory of unshared columns.
                let own = if index == aggregate { std::mem::take(&mut lists) } else { Vec::new() };
                let others = state[own.len()..].iter().map(|column| nulls(column.data_type()));
                columns.extend(own.into_iter().chain(others));
            }
            let key_groups = self.table.key_groups(&ids, self.key_group_count);
            let slots = ids.iter().map(|id| slot(aggregate, *id)).collect();
            writer.delta(VALUES, VERSION, unnamed_batch(columns, ids.len())?, key_groups, slots)?;
        }
        Ok(())
    }

    /// Adds the values of large groups to the state.
    pub(crate) fn restore_values(&mut self, state: &StateReader) -> Result<()> {
        let widths = self.columns.iter().map(|column| column.state_columns());
        let width = GROUP_COLUMNS + self.keys.len() + widths.sum::<usize>();
        for rows in state.keyed(VALUES, VERSION)? {
            if rows.num_columns() != width {
                let reason = "the numbers of keys or aggregates differ";
                return Err(Error::restore("GroupAggregate", reason));
            }
            let (keys, mut states) = rows.columns()[GROUP_COLUMNS..].split_at(self.keys.len());
            self.find(rows.num_rows(), keys, None)?;
            self.table.mark(&self.ids);
            for column in &mut self.columns {
                let (own, rest) = states.split_at(column.state_columns());
                if let Some(lists) = column.value_lists() {
                    lists.restore_changes(&self.ids, own)?;
                }
                states = rest;
            }
        }
        Ok(())
    }
}
