//! Merges a chain of deltas into its live rows.

use std::collections::BTreeMap;

use arrow::compute::concat_batches;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::{Error, OperatorId, Result};

use crate::state::table::slots::{SlotSet, numbers};
use crate::state::{StateKind, StateTable};

/// Small pieces of a table are concatenated up to this size.
const GATHERED_BYTES: usize = 1 << 20;

/// Tables of several operators and subtasks, in the order in which they were written.
pub type StateTables = Vec<(OperatorId, StateTable)>;

/// The operator, the subtask, and the table's name and version.
type TableKey = (OperatorId, u32, String, u16);

/// The first and last slots of some deltas.
#[derive(Debug, Clone)]
pub struct SlotBounds(Vec<(TableKey, u64, u64)>);

impl SlotBounds {
    /// Returns the bounds of tables, if all are deltas with rows.
    #[must_use]
    pub fn of(tables: &StateTables) -> Option<Self> {
        let bounds = |(operator, table): &(OperatorId, StateTable)| {
            let StateKind::Delta { subtask } = table.kind else { return None };
            let slots = numbers(table.rows.columns().last()).ok()?;
            let key = (*operator, subtask, table.name.clone(), table.version);
            Some((key, *slots.iter().min()?, *slots.iter().max()?))
        };
        tables.iter().map(bounds).collect::<Option<_>>().map(Self)
    }
}

/// Merges a chain of deltas from newest to oldest, retaining only the tombstones in memory.
#[derive(Debug, Default)]
pub struct Merger {
    deleted: BTreeMap<TableKey, SlotSet>,
}

impl Merger {
    /// Returns whether no row of some older deltas is live, so that they need not be read.
    #[must_use]
    pub fn has_deleted(&self, bounds: &SlotBounds) -> bool {
        bounds.0.iter().all(|(key, first, last)| {
            self.deleted.get(key).is_some_and(|deleted| deleted.covers(*first, *last))
        })
    }

    /// Takes tables that are older than all previous ones, and returns their live rows.
    ///
    /// # Errors
    /// `Restore` if a delta has no slots.
    pub fn older(&mut self, tables: StateTables) -> Result<StateTables> {
        let mut standing = Vec::new();
        for (operator, table) in tables.into_iter().rev() {
            let key = |subtask| (operator, subtask, table.name.clone(), table.version);
            match table.kind {
                StateKind::Tombstones { subtask } => {
                    self.deleted.entry(key(subtask)).or_default().add_rows(&table.rows)?;
                }
                StateKind::Delta { subtask }
                    if let Some(deleted) = self.deleted.get(&key(subtask)) =>
                {
                    standing.push((operator, without(table, deleted)?));
                }
                StateKind::Delta { .. } | StateKind::Full => standing.push((operator, table)),
            }
        }
        standing.retain(|(_, table)| table.rows.num_rows() > 0);
        standing.reverse();
        Ok(standing)
    }

    /// Returns all tombstones seen so far. If the chain has older tables that were not merged,
    /// write the tombstones before the live rows.
    ///
    /// # Errors
    /// `Compute`, which indicates a bug.
    pub fn tombstones(self) -> Result<StateTables> {
        let table = |((operator, subtask, name, version), deleted): (_, SlotSet)| {
            let (kind, rows) = (StateKind::Tombstones { subtask }, deleted.to_rows()?);
            Ok((operator, StateTable { name, version, kind, rows, key_groups: None }))
        };
        self.deleted.into_iter().map(table).collect()
    }
}

fn without(table: StateTable, deleted: &SlotSet) -> Result<StateTable> {
    let slots = numbers(table.rows.columns().last())?;
    let stands = slots.iter().map(|slot| !deleted.contains(*slot)).collect();
    table.filter(stands)
}

/// Concatenates small pieces of the same table, each of which would otherwise be a block of its own
/// in a file. `tables` must not contain tombstones.
///
/// # Errors
/// `Compute` if Arrow cannot concatenate them.
pub fn gather(mut tables: StateTables) -> Result<StateTables> {
    let key =
        |(operator, table): &(OperatorId, StateTable)| (*operator, table.kind, table.name.clone());
    tables.sort_by_cached_key(key);
    let mut bytes = 0;
    let runs = tables.chunk_by(|one, next| {
        bytes += row_bytes(&one.1.rows);
        let is_alike = key(one) == key(next) && one.1.rows.schema() == next.1.rows.schema();
        let joins = is_alike && bytes + row_bytes(&next.1.rows) < GATHERED_BYTES;
        bytes = if joins { bytes } else { 0 };
        joins
    });
    runs.map(concat).collect()
}

fn concat(pieces: &[(OperatorId, StateTable)]) -> Result<(OperatorId, StateTable)> {
    let (operator, mut whole) = pieces[0].clone();
    if pieces.len() > 1 {
        let tables = || pieces.iter().map(|(_, table)| table);
        whole.rows = concat_batches(whole.rows.schema_ref(), tables().map(|table| &table.rows))
            .map_err(|error| Error::compute("concatenate deltas", error))?;
        if let Some(groups) = &mut whole.key_groups {
            groups.extend(tables().skip(1).flat_map(|table| table.key_groups.iter().flatten()));
        }
    }
    Ok((operator, whole))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, RecordBatch, UInt64Array};
    use proptest::prelude::*;

    use super::*;
    use crate::state::table::slots::ChangedSlots;
    use crate::state::{StateReader, StateWriter};

    /// A list of numbers, each in the key group of its last digit, and the chain of its deltas.
    #[derive(Default)]
    struct Model {
        values: Vec<u64>,
        changed: ChangedSlots,
        chain: StateTables,
    }

    impl Model {
        fn snapshot(&mut self) {
            let (deleted, ids) = self.changed.take(self.values.len());
            let values: Vec<u64> = ids.iter().map(|id| self.values[*id as usize]).collect();
            let groups = values.iter().map(|value| (value % 10) as u16).collect();
            let values = Arc::new(UInt64Array::from(values)) as ArrayRef;
            let rows = RecordBatch::try_from_iter([("value", values)]).unwrap();
            let slots = ids.iter().map(|id| self.changed.slot(*id)).collect();
            let mut writer = StateWriter::default();
            writer.tombstones("values", 1, &deleted).unwrap();
            writer.delta("values", 1, rows, groups, slots).unwrap();
            self.chain.extend(writer.finish().0.into_iter().map(|table| (OperatorId(1), table)));
        }

        fn compact(&mut self, from: usize) {
            let mut merger = Merger::default();
            let standing = merger.older(self.chain.split_off(from)).unwrap();
            self.chain.extend(merger.tombstones().unwrap());
            self.chain.extend(gather(standing).unwrap());
        }

        fn check(&self, groups: std::ops::Range<u16>) {
            let tables = self.chain.iter().map(|(_, table)| table.clone()).collect();
            let read = StateReader::new(tables, groups.clone()).keyed("values", 1).unwrap();
            let mut found: Vec<u64> = read
                .iter()
                .flat_map(|rows| numbers(rows.columns().last()).unwrap())
                .copied()
                .collect();
            let mut expected = self.values.clone();
            expected.retain(|value| groups.contains(&((value % 10) as u16)));
            found.sort_unstable();
            expected.sort_unstable();
            assert_eq!(found, expected);
        }
    }

    proptest! {
        #[test]
        fn deltas_give_the_whole_however_they_are_compacted_and_divided(
            steps in prop::collection::vec((0..10, 0..1000_usize), 0..100),
            cut in 0..10_u16,
        ) {
            let mut model = Model::default();
            for (step, number) in steps {
                let id = number % model.values.len().max(1);
                match step {
                    0 | 1 => model.values.extend((number as u64..).take(number % 90)),
                    2..=5 if !model.values.is_empty() => {
                        model.values[id] += 1001;
                        model.changed.mark(id as u32);
                    }
                    6 => model.changed.drop_first(model.values.drain(..id).len()),
                    7 => model.compact(number % model.chain.len().max(1)),
                    _ => model.snapshot(),
                }
            }
            model.snapshot();
            model.check(0..cut);
            model.check(cut..10);
        }
    }
}
