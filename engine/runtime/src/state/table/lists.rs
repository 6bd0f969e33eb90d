//! Incremental checkpoints of lists that only grow and are dropped whole, such as the rows of a
//! window.

use std::ops::Range;

use arrow::array::RecordBatch;
use rainstorm_core::Result;

use super::slots::SlotSet;
use crate::state::StateWriter;

/// How much of one list is in checkpoints. Reset it after any change other than an append.
///
/// The first snapshot writes a list in full, because most lists are gone by the next one and then
/// need no tombstone. A list that survives gets a slot, and later snapshots write only appended
/// items.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum ListProgress {
    #[default]
    Nothing,
    InFull,
    Deltas {
        slot: u64,
        items: usize,
    },
}

impl ListProgress {
    /// Returns the range of items that the current snapshot must write.
    pub(crate) fn take_unsaved(&mut self, length: usize) -> Range<usize> {
        match self {
            Self::Nothing | Self::InFull => 0..length,
            Self::Deltas { items, .. } => std::mem::replace(items, length)..length,
        }
    }
}

/// Writes a set of append-only lists as one state table. The owner stores the items.
#[derive(Debug)]
pub(crate) struct AppendLists {
    name: &'static str,
    version: u16,
    /// The slots of the last snapshot, ascending.
    slots: Vec<u64>,
    next_slot: u64,
}

impl AppendLists {
    pub(crate) fn new(name: &'static str, version: u16) -> Self {
        Self { name, version, slots: Vec::new(), next_slot: 0 }
    }

    /// Begins a snapshot of `lists`, and writes tombstones for those that no longer exist.
    pub(crate) fn begin<'a>(
        &mut self,
        lists: impl Iterator<Item = &'a mut ListProgress>,
        writer: &mut StateWriter,
    ) -> Result<()> {
        let before = std::mem::take(&mut self.slots);
        for saved in lists {
            match saved {
                _ if writer.wants_all() => *saved = ListProgress::InFull,
                ListProgress::Nothing => *saved = ListProgress::InFull,
                ListProgress::InFull => {
                    *saved = ListProgress::Deltas { slot: self.next_slot, items: 0 };
                    self.slots.push(self.next_slot);
                    self.next_slot += 1;
                }
                ListProgress::Deltas { slot, .. } => self.slots.push(*slot),
            }
        }
        self.slots.sort_unstable();
        let mut deleted = SlotSet::default();
        for slot in before.into_iter().filter(|slot| self.slots.binary_search(slot).is_err()) {
            deleted.push(slot..slot + 1);
        }
        writer.tombstones(self.name, self.version, &deleted)
    }

    /// Writes the [unsaved](ListProgress::take_unsaved) rows of a list. Without key groups, every
    /// subtask receives them on restore.
    pub(crate) fn write(
        &self,
        saved: ListProgress,
        rows: RecordBatch,
        key_groups: Option<Vec<u16>>,
        writer: &mut StateWriter,
    ) -> Result<()> {
        let slots = match saved {
            ListProgress::Deltas { slot, .. } => Some(vec![slot; rows.num_rows()]),
            ListProgress::Nothing | ListProgress::InFull => None,
        };
        writer.rows(self.name, self.version, rows, key_groups, slots)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray as _, UInt8Array};
    use arrow::datatypes::UInt8Type;

    use super::*;
    use crate::state::{StateKind, StateReader, StateTable};

    type Model = BTreeMap<u8, (ListProgress, Vec<u8>)>;

    fn snapshot(lists: &mut AppendLists, model: &mut Model) -> Vec<StateTable> {
        let mut writer = StateWriter::new(0, None);
        lists.begin(model.values_mut().map(|(saved, _)| saved), &mut writer).unwrap();
        for (saved, items) in model.values_mut() {
            let new: ArrayRef =
                Arc::new(UInt8Array::from(items[saved.take_unsaved(items.len())].to_vec()));
            lists
                .write(*saved, RecordBatch::try_from_iter([("n", new)]).unwrap(), None, &mut writer)
                .unwrap();
        }
        writer.gather().unwrap();
        writer.finish().0
    }

    fn check(steps: Vec<(u8, u8)>) {
        let (mut lists, mut model, mut chain) =
            (AppendLists::new("t", 1), Model::new(), Vec::<StateTable>::new());
        let mut written = 0;
        for (item, (list, step)) in (0..).zip(steps) {
            match step {
                0 => drop(model.remove(&list)),
                _ => model.entry(list).or_default().1.push(item),
            }
            let new = snapshot(&mut lists, &mut model);
            written += new.iter().map(|table| table.rows.num_rows()).sum::<usize>();
            assert!(written <= 2 * usize::from(item + 1), "an item is written twice at most");
            chain.retain(|table| table.kind != StateKind::Full);
            chain.extend(new);
            let read = StateReader::new(chain.clone(), 0..1).list("t", 1).unwrap();
            let mut found: Vec<_> = read
                .iter()
                .flat_map(|it| it.column(0).as_primitive::<UInt8Type>().values())
                .collect();
            let mut expected: Vec<_> = model.values().flat_map(|(_, items)| items).collect();
            found.sort();
            expected.sort();
            assert_eq!(found, expected);
        }
    }

    proptest::proptest! {
        #[test]
        fn the_chain_has_the_lists_that_there_are(
            steps in proptest::collection::vec((0_u8..4, 0_u8..4), 0..30),
        ) {
            check(steps);
        }
    }
}
