//! The derivations of each row of a recursive query with UNION.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Int8Array, Int64Array};
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};

use super::levels::{rows_of, weight};
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 1;
/// The memory of the count of one row at one depth, in bytes.
const COUNT_BYTES: usize = 24;

/// A row counts at its least depth. If it loses that depth, it returns at a greater one only when all
/// lesser depths are finished. By then, the derivations that depended on the row itself are gone.
///
/// State: the keyed delta `depths`, version 1. Columns: the row, a depth, and its derivations there.
pub(super) struct Depths {
    schema: SchemaRef,
    table: KeyedTable,
    rows: Pages<Derivations>,
    /// The rows that may return, by their next depth.
    revisits: BTreeMap<i64, Vec<u32>>,
    count_entries: usize,
}

#[derive(Default)]
struct Derivations {
    /// Depths in ascending order, each with its number of derivations, which is not zero.
    counts: Vec<(i64, i64)>,
    /// The depth with which the row is in the result, and in the joins of the recursive part.
    active: Option<i64>,
}

struct Change {
    id: u32,
    depth: i64,
    weight: i8,
}

impl Depths {
    pub(super) fn new(schema: &SchemaRef) -> Result<Self> {
        Ok(Self {
            schema: Arc::clone(schema),
            table: KeyedTable::new("depths", VERSION, GroupTable::new(schema.fields())?, None),
            rows: Pages::default(),
            revisits: BTreeMap::new(),
            count_entries: 0,
        })
    }

    /// Returns the least depth at which a row may return.
    pub(super) fn next_revisit(&self) -> Option<i64> {
        self.revisits.keys().next().copied()
    }

    /// Applies all changes of the derivations at one depth. Returns the changes of the result with their depths.
    pub(super) fn apply(
        &mut self,
        depth: i64,
        batches: &[Batch],
    ) -> Result<Vec<(Batch, Int64Array)>> {
        let mut touched = self.revisits.remove(&depth).unwrap_or_default();
        for batch in batches {
            let ids = self.table.ids_of(batch.num_rows(), batch.rows().columns())?;
            self.count(&ids, |row| (depth, weight(batch, row)));
            touched.extend(ids);
        }
        touched.sort_unstable();
        touched.dedup();
        let mut changes = Vec::new();
        for id in &touched {
            self.decide(*id, depth, &mut changes);
        }
        let batches =
            changes.chunks(TARGET_BATCH_ROWS).map(|changes| self.batch_of(changes)).collect();
        for id in touched.into_iter().filter(|id| self.rows[*id as usize].counts.is_empty()) {
            self.table.free(id);
        }
        batches
    }

    /// Adds derivations. `change` gives the depth and the signed number for an index into `ids`.
    fn count(&mut self, ids: &[u32], change: impl Fn(usize) -> (i64, i64)) {
        self.table.mark(ids);
        self.rows.grow(self.table.id_bound(), Derivations::default);
        for (index, id) in ids.iter().enumerate() {
            let (depth, added) = change(index);
            let counts = &mut self.rows[*id as usize].counts;
            match counts.binary_search_by_key(&depth, |(depth, _)| *depth) {
                Ok(place) if counts[place].1 + added == 0 => {
                    counts.remove(place);
                    self.count_entries -= 1;
                }
                Ok(place) => counts[place].1 += added,
                Err(place) => {
                    // Most rows have one depth.
                    counts.reserve_exact(1);
                    counts.insert(place, (depth, added));
                    self.count_entries += 1;
                }
            }
        }
    }

    /// Decides whether a row counts at a depth, once its derivations up to there are final.
    fn decide(&mut self, id: u32, depth: i64, changes: &mut Vec<Change>) {
        let row = &mut self.rows[id as usize];
        let least = row.counts.first().map(|(depth, _)| *depth);
        if row.active == least {
            return;
        }
        changes.extend(row.active.take().map(|depth| Change { id, depth, weight: -1 }));
        match least {
            Some(later) if later > depth => self.revisits.entry(later).or_default().push(id),
            Some(depth) => {
                row.active = least;
                changes.push(Change { id, depth, weight: 1 });
            }
            None => {}
        }
    }

    fn batch_of(&self, changes: &[Change]) -> Result<(Batch, Int64Array)> {
        let ids: Vec<_> = changes.iter().map(|change| change.id).collect();
        let rows = rows_of(&self.schema, &self.table.keys(&ids)?, ids.len())?;
        let weights = Int8Array::from_iter_values(changes.iter().map(|change| change.weight));
        Ok((Batch::changes(rows, weights)?, changes.iter().map(|change| change.depth).collect()))
    }

    pub(super) fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        for changed in self.table.take_changes(writer)?.chunks(TARGET_BATCH_ROWS) {
            let entries = changed.iter().flat_map(|id| {
                self.rows[*id as usize].counts.iter().map(|(depth, count)| (*id, *depth, *count))
            });
            let (ids, depths, counts): (Vec<_>, Vec<_>, Vec<_>) = entries.collect();
            let mut columns = self.table.keys(&ids)?;
            columns.extend([depths, counts].map(|values| Arc::new(Int64Array::from(values)) as _));
            self.table.save(
                &ids,
                unnamed_batch(columns, ids.len())?,
                vec![0; ids.len()],
                writer,
            )?;
        }
        Ok(())
    }

    pub(super) fn restore(&mut self, state: &StateReader) -> Result<()> {
        let width = self.schema.fields().len();
        for (_, rows) in self.table.saved(state)? {
            let depths = int64_column(&rows, width)?;
            let counts = int64_column(&rows, width + 1)?;
            let ids = self.table.ids_of(rows.num_rows(), &rows.columns()[..width])?;
            self.count(&ids, |row| (depths.value(row), counts.value(row)));
        }
        for row in self.rows.iter_mut() {
            row.active = row.counts.first().map(|(depth, _)| *depth);
        }
        Ok(())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.rows.memory_bytes() + self.count_entries * COUNT_BYTES
    }
}
