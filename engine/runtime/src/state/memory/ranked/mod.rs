//! Sorted multisets of rows, encoded as byte strings that compare like the rows.

mod saved;

pub(crate) use self::saved::RowChanges;
use self::saved::{SavedRows, UNSAVED};
use super::pages::{ArenaRef, ByteArena};

/// A sorted run with more rows than this is split.
const RUN_ROWS_MAX: usize = 512;
/// Removed rows are compacted away only once they take this many bytes.
const GAPS_BYTES_MIN: usize = 1 << 20;

/// A distinct row and its multiplicity.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RankedRow {
    pub(crate) place: ArenaRef,
    /// Insertions minus retractions; negative if a retraction arrived before its insertion.
    pub(crate) copies: i32,
    /// The row's number in checkpoints, if its group is [saved by row](saved).
    pub(crate) number: u32,
}

/// The arena for the encoded rows of all groups.
#[derive(Debug, Default)]
pub(crate) struct RowBytes {
    arena: ByteArena,
    gaps_bytes: usize,
}

impl RowBytes {
    /// Returns the bytes of a row.
    #[inline]
    pub(crate) fn get(&self, place: ArenaRef) -> &[u8] {
        self.arena.get(place)
    }

    fn put(&mut self, row: &[u8], copies: i32) -> RankedRow {
        RankedRow { place: self.arena.push(row), copies, number: UNSAVED }
    }

    /// Marks the bytes of a row as garbage.
    fn release(&mut self, place: ArenaRef) {
        self.gaps_bytes += self.get(place).len();
    }

    /// Marks the bytes of a group's rows as garbage.
    pub(crate) fn forget(&mut self, group: &RankedRows) {
        group.visit(|row| {
            self.release(row.place);
            true
        });
    }

    /// Returns whether most bytes are garbage. They stay readable until
    /// [`compacted`](Self::compacted).
    pub(crate) fn has_gaps(&self) -> bool {
        self.gaps_bytes > GAPS_BYTES_MIN && self.gaps_bytes > self.arena.len_bytes() / 2
    }

    /// Returns a new arena with only the rows of `groups`, and updates their locations.
    pub(crate) fn compacted<'a>(&self, groups: impl Iterator<Item = &'a mut RankedRows>) -> Self {
        let mut compacted = Self::default();
        for group in groups {
            let rows: &mut dyn Iterator<Item = &mut RankedRow> = match group {
                RankedRows::None => continue,
                RankedRows::One(row) => &mut std::iter::once(row),
                RankedRows::Many(many) => &mut many.runs.iter_mut().flatten(),
            };
            rows.for_each(|row| row.place = compacted.arena.push(self.get(row.place)));
            if let RankedRows::Many(many) = group {
                many.list_unsaved();
            }
        }
        compacted
    }

    /// Returns the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.arena.memory_bytes()
    }
}

/// The distinct rows of one group, in sort order. Most groups have a single row.
#[derive(Debug, Default)]
pub(crate) enum RankedRows {
    #[default]
    None,
    One(RankedRow),
    Many(Box<ManyRows>),
}

#[derive(Debug, Default)]
pub(crate) struct ManyRows {
    /// Non-empty sorted runs whose concatenation is sorted.
    runs: Vec<Vec<RankedRow>>,
    /// The number of distinct rows.
    rows: usize,
    /// The sum of their multiplicities.
    copies: i64,
    /// Present while the last snapshot has numbered the rows.
    saved: Option<Box<SavedRows>>,
}

impl RankedRows {
    /// Returns the number of rows, including duplicates.
    pub(crate) fn len(&self) -> i64 {
        match self {
            Self::None => 0,
            Self::One(row) => row.copies.into(),
            Self::Many(many) => many.copies,
        }
    }

    /// Returns whether there are neither rows nor pending retractions.
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    fn last(&self) -> Option<&RankedRow> {
        match self {
            Self::None => None,
            Self::One(row) => Some(row),
            Self::Many(many) => many.runs.last()?.last(),
        }
    }

    /// Returns whether `row` sorts at or after the last row.
    pub(crate) fn is_behind(&self, bytes: &RowBytes, row: &[u8]) -> bool {
        self.last().is_none_or(|last| row >= bytes.get(last.place))
    }

    /// Returns whether every row with the prefix `order` sorts after all present rows.
    pub(crate) fn ends_before(&self, bytes: &RowBytes, order: &[u8]) -> bool {
        self.last().is_some_and(|last| {
            let last = bytes.get(last.place);
            last[..last.len().min(order.len())] < *order
        })
    }

    /// Returns whether `row` has a non-zero multiplicity.
    pub(crate) fn contains(&self, bytes: &RowBytes, row: &[u8]) -> bool {
        match self {
            Self::None => false,
            Self::One(one) => bytes.get(one.place) == row,
            Self::Many(many) => many.search(bytes, row).1.is_ok(),
        }
    }

    /// Adds `copies`, which may be negative, to the multiplicity of `row` and returns the result.
    /// Its bytes stay readable until the arena is [compacted](RowBytes::compacted).
    pub(crate) fn add(&mut self, bytes: &mut RowBytes, row: &[u8], copies: i32) -> RankedRow {
        match self {
            Self::None => {
                let added = bytes.put(row, copies);
                *self = Self::One(added);
                added
            }
            Self::One(one) if bytes.get(one.place) == row => {
                one.copies += copies;
                let added = *one;
                if added.copies == 0 {
                    bytes.release(added.place);
                    *self = Self::None;
                }
                added
            }
            Self::One(one) => {
                let runs = vec![vec![*one]];
                let mut many = ManyRows { runs, rows: 1, copies: one.copies.into(), saved: None };
                let added = many.add(bytes, row, copies);
                *self = Self::Many(Box::new(many));
                added
            }
            Self::Many(many) => {
                let added = many.add(bytes, row, copies);
                if many.runs.is_empty() {
                    *self = Self::None;
                }
                added
            }
        }
    }

    /// Removes one copy of the last row.
    pub(crate) fn pop(&mut self, bytes: &mut RowBytes) {
        let last = match self {
            Self::None => return,
            Self::One(row) => row,
            Self::Many(many) => {
                many.copies -= 1;
                let Some(row) = many.runs.last_mut().and_then(|run| run.last_mut()) else { return };
                SavedRows::note_change(&mut many.saved, row, many.rows);
                row
            }
        };
        last.copies -= 1;
        if last.copies != 0 {
            return;
        }
        // Its bytes remain until the arena is compacted.
        bytes.release(last.place);
        match self {
            Self::Many(many) if many.rows > 1 => {
                many.rows -= 1;
                many.runs.pop_if(|run| run.pop().is_some() && run.is_empty());
            }
            _ => *self = Self::None,
        }
    }

    /// Visits the rows in order while `visit` returns true.
    pub(crate) fn visit(&self, mut visit: impl FnMut(&RankedRow) -> bool) {
        match self {
            Self::None => {}
            Self::One(row) => {
                visit(row);
            }
            Self::Many(many) => {
                let _ = many.runs.iter().flatten().all(visit);
            }
        }
    }

    /// Returns the rows before `row`, nearest first, and the rows from `row` on, in order.
    pub(crate) fn around<'a>(
        &'a self,
        bytes: &RowBytes,
        row: &[u8],
    ) -> (
        impl Iterator<Item = &'a RankedRow> + use<'a>,
        impl Iterator<Item = &'a RankedRow> + use<'a>,
    ) {
        let none: &[Vec<RankedRow>] = &[];
        let (earlier, (before, after), later) = match self {
            Self::None => (none, (&[][..], &[][..]), none),
            Self::One(one) => {
                let index = usize::from(bytes.get(one.place) < row);
                (none, std::slice::from_ref(one).split_at(index), none)
            }
            Self::Many(many) => {
                let (at, Ok(index) | Err(index)) = many.search(bytes, row);
                (&many.runs[..at], many.runs[at].split_at(index), &many.runs[at + 1..])
            }
        };
        (earlier.iter().flatten().chain(before).rev(), after.iter().chain(later.iter().flatten()))
    }

    /// Returns an estimate of its heap memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Self::None | Self::One(_) => 0,
            // Runs are usually at least half full.
            Self::Many(many) => {
                size_of::<ManyRows>()
                    + size_of::<Vec<RankedRow>>()
                    + many.rows.max(2) * size_of::<RankedRow>() * 3 / 2
                    + many.saved.as_ref().map_or(0, |saved| saved.memory_bytes())
            }
        }
    }
}

impl ManyRows {
    /// Returns the run that `row` belongs to, and the result of a binary search within it.
    fn search(&self, bytes: &RowBytes, row: &[u8]) -> (usize, Result<usize, usize>) {
        let is_before =
            |run: &Vec<RankedRow>| run.last().is_some_and(|last| bytes.get(last.place) < row);
        let at = self.runs[..self.runs.len() - 1].partition_point(is_before);
        (at, self.runs[at].binary_search_by(|other| bytes.get(other.place).cmp(row)))
    }

    fn add(&mut self, bytes: &mut RowBytes, row: &[u8], copies: i32) -> RankedRow {
        self.copies += i64::from(copies);
        let (at, place) = self.search(bytes, row);
        let run = &mut self.runs[at];
        match place {
            Ok(index) => {
                run[index].copies += copies;
                SavedRows::note_change(&mut self.saved, &mut run[index], self.rows);
                let added = run[index];
                if added.copies == 0 {
                    bytes.release(run.remove(index).place);
                    self.rows -= 1;
                    if run.is_empty() {
                        self.runs.remove(at);
                    }
                }
                added
            }
            Err(index) => {
                let mut added = bytes.put(row, copies);
                SavedRows::note_change(&mut self.saved, &mut added, self.rows);
                run.insert(index, added);
                self.rows += 1;
                if run.len() > RUN_ROWS_MAX {
                    let rest = run.split_off(RUN_ROWS_MAX / 2);
                    self.runs.insert(at + 1, rest);
                }
                added
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Compared with a sorted map, with more rows than one run has.
    #[test]
    fn rows_stay_in_order_whatever_comes_and_goes() {
        let (mut bytes, mut rows) = (RowBytes::default(), RankedRows::default());
        let mut model: BTreeMap<Vec<u8>, i32> = BTreeMap::new();
        let mut random = 7_u64;
        for step in 0..20_000 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let row = format!("row {:04}", (random >> 33) % 3000).into_bytes();
            // Insertions dominate at first, and removals later.
            let comes = (random >> 20) % 10 < if step < 10_000 { 7 } else { 3 };
            let known = model.get(&row).copied().unwrap_or(0);
            let copies = if comes { 1 } else { -known.max(1) };
            rows.add(&mut bytes, &row, copies);
            if known + copies == 0 {
                model.remove(&row);
            } else {
                model.insert(row, known + copies);
            }
            if bytes.has_gaps() {
                bytes = bytes.compacted([&mut rows].into_iter());
            }
        }
        let mut found = Vec::new();
        rows.visit(|row| {
            found.push((bytes.get(row.place).to_vec(), row.copies));
            true
        });
        assert!(found.len() > RUN_ROWS_MAX, "{}", found.len());
        assert_eq!(rows.len(), model.values().map(|copies| i64::from(*copies)).sum::<i64>());
        assert_eq!(found, model.into_iter().collect::<Vec<_>>());
    }

    #[test]
    fn the_last_row_is_taken_away_copy_by_copy() {
        let (mut bytes, mut rows) = (RowBytes::default(), RankedRows::default());
        for row in ["b", "a", "b"] {
            rows.add(&mut bytes, row.as_bytes(), 1);
        }
        assert!(rows.is_behind(&bytes, b"b") && !rows.is_behind(&bytes, b"a"));
        rows.pop(&mut bytes);
        assert_eq!(rows.len(), 2);
        rows.pop(&mut bytes);
        assert!(rows.is_behind(&bytes, b"a"));
        rows.pop(&mut bytes);
        assert!(rows.is_empty());
    }
}
