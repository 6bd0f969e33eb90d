//! Ranks the rows of a group and compares them with the previously emitted ones.

use std::cmp::Ordering;

use rainstorm_core::graph::Ranking;

use super::TopN;
use crate::state::memory::pages::ArenaRef;

/// A row within the rank range, and its rank.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ranked {
    pub(super) place: ArenaRef,
    pub(super) number: u64,
}

/// A row to emit or retract.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    pub(super) group: u32,
    pub(super) ranked: Ranked,
    pub(super) weight: i8,
}

impl TopN {
    /// Ranks the rows of a group and appends those within the rank range.
    pub(super) fn rank(&self, id: u32, ranked: &mut Vec<Ranked>) {
        let ranking = self.spec.ranking;
        let (mut seen, mut number) = (0_u64, 0_u64);
        let mut before: Option<&[u8]> = None;
        self.groups.group(id).visit(|row| {
            if row.copies <= 0 {
                return true;
            }
            let order = match ranking {
                Ranking::RowNumber => None,
                Ranking::Rank | Ranking::DenseRank => Some(self.groups.order_of(row.place)),
            };
            let mut is_peer = order.is_some() && order == before;
            before = order;
            for _ in 0..row.copies {
                seen += 1;
                number = match ranking {
                    Ranking::RowNumber => seen,
                    _ if is_peer => number,
                    Ranking::Rank => seen,
                    Ranking::DenseRank => number + 1,
                };
                // Copies of a row are peers.
                is_peer = true;
                if number > self.spec.last {
                    return false;
                }
                if number > self.spec.offset {
                    ranked.push(Ranked { place: row.place, number });
                }
            }
            true
        });
    }

    /// Compares rows by their encoding, and by rank if it is part of the output.
    pub(super) fn compare(&self, one: &Ranked, other: &Ranked) -> Ordering {
        let bytes = |ranked: &Ranked| self.groups.row(ranked.place);
        let numbers =
            if self.spec.numbered { one.number.cmp(&other.number) } else { Ordering::Equal };
        bytes(one).cmp(bytes(other)).then(numbers)
    }
}

/// Passes the differences between `before` and `after` to `give`. With `by_number`, each row
/// replaces the one with the same row number. Otherwise all retractions precede all insertions.
pub(super) fn changes(
    before: &[Ranked],
    after: &[Ranked],
    by_number: bool,
    compare: impl Fn(&Ranked, &Ranked) -> Ordering,
    mut give: impl FnMut(i8, Ranked),
) {
    if by_number {
        for place in 0..before.len().max(after.len()) {
            let (old, new) = (before.get(place), after.get(place));
            let is_same = old.zip(new).is_some_and(|(old, new)| compare(old, new).is_eq());
            if !is_same {
                if let Some(old) = old {
                    give(-1, *old);
                }
                if let Some(new) = new {
                    give(1, *new);
                }
            }
        }
        return;
    }
    for (weight, these, others) in [(-1, before, after), (1, after, before)] {
        let mut others = others.iter().peekable();
        for row in these {
            while others.next_if(|other| compare(other, row).is_lt()).is_some() {}
            if others.next_if(|other| compare(other, row).is_eq()).is_none() {
                give(weight, *row);
            }
        }
    }
}
