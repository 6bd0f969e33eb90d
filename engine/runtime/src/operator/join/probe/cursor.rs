//! The position within a batch that is being joined.

use rainstorm_core::batch::TARGET_BATCH_ROWS;

use super::pairs::Pairs;

/// Iterates over the candidate pairs of a batch in pieces of about one batch, however many a single
/// row has.
#[derive(Debug, Default)]
pub(crate) struct Cursor {
    /// The next row to find candidates for.
    row: usize,
    /// Candidates of the earlier rows, and how many of them were returned.
    found: Pairs,
    given: usize,
}

impl Cursor {
    /// Returns the next candidates for a batch of `rows` rows, if any. `find` adds those of one
    /// row.
    pub(crate) fn next(
        &mut self,
        rows: usize,
        mut find: impl FnMut(usize, &mut Pairs),
    ) -> Option<Pairs> {
        if self.given == self.found.len() {
            let mut pairs = Pairs::default();
            pairs.probe.reserve(rows - self.row);
            pairs.stored.reserve(rows - self.row);
            while self.row < rows && pairs.len() < TARGET_BATCH_ROWS {
                find(self.row, &mut pairs);
                self.row += 1;
            }
            if pairs.len() <= 2 * TARGET_BATCH_ROWS {
                return Some(pairs).filter(|pairs| !pairs.is_empty());
            }
            (self.found, self.given) = (pairs, 0);
        }
        let first = self.given;
        self.given = self.found.len().min(first + TARGET_BATCH_ROWS);
        Some(self.found.slice(first..self.given))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_candidates_come_once_and_in_bounded_pieces() {
        let matches = [0, 3, 50_000, 0, 9000, 9000, 1, 0];
        let of = |row: usize| (0..matches[row]).map(move |stored| (row as u32, stored));
        let find = |row, pairs: &mut Pairs| of(row).for_each(|(row, it)| pairs.push(row, it));
        let (mut cursor, mut found) = (Cursor::default(), Vec::new());
        while let Some(pairs) = cursor.next(matches.len(), find) {
            assert!(pairs.len() <= 2 * TARGET_BATCH_ROWS);
            found.extend(pairs.probe.into_iter().zip(pairs.stored));
        }
        assert!(found.into_iter().eq((0..matches.len()).flat_map(of)));
    }
}
