//! Cuts the splits of a source into parts, so that its subtasks get equal work.

use rainstorm_macros::boxed;

use super::{SourceRef, Split};
use crate::Result;

/// With this many splits per subtask, the load is even without cutting any.
const SPLITS_PER_SUBTASK: usize = 4;
/// Splits count as equal if their sizes differ from the median by at most its size divided by this.
const TOLERANCE_DIVISOR: u64 = 4;

/// Returns the parts of unread splits, in an order in which the subtasks can take one each in turn.
///
/// # Errors
/// As [`Source::cut`](super::Source::cut).
#[boxed]
pub async fn cut_evenly(
    source: &SourceRef,
    splits: Vec<Split>,
    subtasks: usize,
) -> Result<Vec<Split>> {
    let sizes: Vec<_> = splits.iter().map(|split| source.split_bytes(split)).collect();
    let cut = |(split, parts)| async move {
        if parts > 1 { source.cut(split, parts).await } else { Ok(vec![split]) }
    };
    let parts: Vec<_> = splits.into_iter().zip(parts_of(&sizes, subtasks)).map(cut).collect();
    let mut parts = futures::future::try_join_all(parts).await?;
    // Each subtask gets one split in each round, so a round must have splits of one size.
    parts.sort_by_key(Vec::len);
    Ok(parts.concat())
}

/// Returns the number of parts for each split, given the sizes that are known. Each part opens its file again,
/// so equal splits stay whole as far as every subtask gets as many of them.
fn parts_of(sizes: &[Option<u64>], subtasks: usize) -> Vec<usize> {
    if sizes.len() >= SPLITS_PER_SUBTASK * subtasks {
        return vec![1; sizes.len()];
    }
    let mut known: Vec<u64> = sizes.iter().copied().flatten().collect();
    known.sort_unstable();
    let median = known.get(known.len() / 2).copied().unwrap_or(0);
    let is_usual = |size: &Option<u64>| {
        size.is_some_and(|size| size.abs_diff(median) <= median / TOLERANCE_DIVISOR)
    };
    let mut whole = sizes.iter().filter(|size| is_usual(size)).count() / subtasks * subtasks;
    let parts = |size| {
        let stays = is_usual(size) && whole > 0;
        whole -= usize::from(stays);
        if stays { 1 } else { subtasks }
    };
    sizes.iter().map(parts).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_remainder_and_unusual_splits_are_cut() {
        assert_eq!(parts_of(&[Some(100); 24], 8), [1; 24]);
        assert_eq!(
            parts_of(&[Some(100), Some(900), Some(110), None, Some(95)], 2),
            [1, 2, 1, 2, 2]
        );
        assert_eq!(parts_of(&[Some(100)], 3), [3]);
        assert_eq!(parts_of(&[None; 8], 2), [1; 8]);
    }
}
