//! The recent changes of files, for watches.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use rainstorm_raft::Index;

use crate::error::{FsError, Result};

/// How many changes are kept. A watch that falls further behind expires.
const KEPT: usize = 1 << 16;
/// A page ends with the log entry in which it reaches this many changes.
const PAGE_CHANGES: usize = 1024;

/// A change of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The index of its entry in the Raft log. One entry may have several changes.
    pub index: u64,
    /// The file.
    pub path: Arc<str>,
    /// The range of new bytes, starting at 0 if the file was created or replaced. `None` if it was
    /// deleted.
    pub written: Option<Range<u64>>,
}

/// All changes after an index, in order. They are not part of snapshots.
#[derive(Debug)]
pub(crate) struct History {
    complete_after: Index,
    changes: VecDeque<Change>,
}

impl History {
    pub(crate) fn after(index: Index) -> Self {
        Self { complete_after: index, changes: VecDeque::new() }
    }

    pub(crate) fn push(&mut self, change: Change) {
        if self.changes.len() == KEPT
            && let Some(oldest) = self.changes.pop_front()
        {
            self.complete_after = oldest.index;
        }
        self.changes.push_back(change);
    }

    /// Returns the next changes at or below `path`, and the index up to which they are complete.
    ///
    /// # Errors
    /// `Expired`.
    pub(crate) fn page(&self, path: &str, after: Index) -> Result<(Vec<Change>, Index)> {
        if after < self.complete_after {
            return Err(FsError::Expired { index: after });
        }
        let first = self.changes.partition_point(|change| change.index <= after);
        let last = self.changes.range(first..).take(PAGE_CHANGES).next_back();
        let until = last.map_or(after, |change| change.index);
        let is_watched = |change: &&Change| {
            let rest = change.path.strip_prefix(path);
            rest.is_some_and(|rest| path.is_empty() || rest.is_empty() || rest.starts_with('/'))
        };
        let page = self.changes.range(first..).take_while(|change| change.index <= until);
        Ok((page.filter(is_watched).cloned().collect(), until))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_have_whole_entries_and_a_watch_that_would_miss_a_change_expires() {
        let mut history = History::after(0);
        for number in 0..=KEPT as u64 {
            history.push(Change { index: number / 1000 + 1, path: "a".into(), written: None });
        }
        assert!(matches!(history.page("a", 0), Err(FsError::Expired { index: 0 })));
        let (changes, until) = history.page("a", 1).unwrap();
        assert_eq!((changes.len(), until), (2000, 3));
        assert_eq!(history.page("b", 1).unwrap(), (Vec::new(), 3));
    }
}
