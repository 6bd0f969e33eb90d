//! The in-memory suffix of the Raft log.

use std::collections::VecDeque;

use crate::message::{Content, Entry, Group, Index, Position, Term};

/// The entries after a base position. A snapshot covers the log up to the base.
#[derive(Debug, Clone)]
pub(crate) struct RaftLog {
    base: Position,
    entries: VecDeque<Entry>,
    /// The configuration at the base and each later one, with the index of its entry.
    groups: Vec<(Index, Group)>,
    /// The total size of the entries.
    bytes: usize,
}

impl RaftLog {
    pub(crate) fn new(base: Position, group: Group) -> Self {
        Self { base, entries: VecDeque::new(), groups: vec![(base.index, group)], bytes: 0 }
    }

    /// Returns the position before the first entry.
    pub(crate) fn base(&self) -> Position {
        self.base
    }

    pub(crate) fn last(&self) -> Position {
        self.entries.back().map_or(self.base, |entry| entry.at)
    }

    /// Returns the latest configuration and the index of its entry.
    pub(crate) fn group(&self) -> (&Group, Index) {
        let (index, group) = self.groups.last().expect("there is one at the base");
        (group, *index)
    }

    /// Returns the configuration in effect at `index`.
    pub(crate) fn group_at(&self, index: Index) -> &Group {
        let later = self.groups.partition_point(|(since, _)| *since <= index);
        &self.groups[later.saturating_sub(1)].1
    }

    /// Returns the term at `index`, if that is the base or an entry in memory.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.get(index).map(|entry| entry.at.term)
    }

    fn get(&self, index: Index) -> Option<&Entry> {
        let place = index.checked_sub(self.base.index + 1)?;
        self.entries.get(usize::try_from(place).ok()?)
    }

    /// Returns the entries from `from` to `to`, inclusive.
    pub(crate) fn range(&self, from: Index, to: Index) -> Vec<Entry> {
        (from..=to).map_while(|index| self.get(index)).cloned().collect()
    }

    /// Returns about `bytes_max` of entries starting at `from`, and at least one if any exists.
    pub(crate) fn batch(&self, from: Index, bytes_max: usize) -> Vec<Entry> {
        let mut left = Some(bytes_max);
        (from..)
            .map_while(|index| self.get(index))
            .take_while(|entry| {
                let takes = left.is_some();
                left = left.and_then(|left| left.checked_sub(entry.content.size()));
                takes
            })
            .cloned()
            .collect()
    }

    /// Returns the last index whose term is earlier than the term at `index`.
    pub(crate) fn before_term_of(&self, index: Index) -> Index {
        let term = self.term_at(index);
        let earlier = |index: &Index| self.term_at(*index) != term;
        (self.base.index..index).rev().find(earlier).unwrap_or(self.base.index)
    }

    /// Appends the next entry.
    pub(crate) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.at.index, self.last().index + 1, "entries have no gaps");
        if let Content::Group(group) = &entry.content {
            self.groups.push((entry.at.index, group.clone()));
        }
        self.bytes += entry.content.size();
        self.entries.push_back(entry);
    }

    /// Removes the entry at `index` and all later ones.
    pub(crate) fn truncate_from(&mut self, index: Index) {
        let cut = self.entries.drain((index - self.base.index - 1) as usize..);
        self.bytes -= cut.map(|entry| entry.content.size()).sum::<usize>();
        self.groups.retain(|(since, _)| *since < index || *since == self.base.index);
    }

    /// Returns the index to compact to if the entries exceed `kept_bytes`. Only half of that is
    /// kept, so that compaction is rare.
    pub(crate) fn excess(&self, kept_bytes: usize) -> Option<Index> {
        if self.entries.is_empty() || self.bytes <= kept_bytes && kept_bytes > 0 {
            return None;
        }
        let mut left = self.bytes;
        let has_too_much = |entry: &&Entry| {
            let before = left;
            left -= entry.content.size();
            kept_bytes == 0 || before > kept_bytes / 2
        };
        self.entries.iter().take_while(has_too_much).last().map(|entry| entry.at.index)
    }

    /// Moves the base to `index` and drops the entries up to it.
    pub(crate) fn compact_to(&mut self, index: Index) {
        let Some(term) = self.term_at(index) else { return };
        let group = self.group_at(index).clone();
        let gone = self.entries.drain(..(index - self.base.index) as usize);
        self.bytes -= gone.map(|entry| entry.content.size()).sum::<usize>();
        self.base = Position { term, index };
        self.groups.retain(|(since, _)| *since > index);
        self.groups.insert(0, (index, group));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use uuid::Uuid;

    use super::*;

    fn filled(terms: &[Term]) -> RaftLog {
        let mut entries =
            RaftLog::new(Position { term: 1, index: 10 }, Group::of(Uuid::from_u128(1)));
        for (index, term) in (11..).zip(terms) {
            let content = Content::Command(Bytes::from(vec![0; 100]));
            entries.push(Entry { at: Position { term: *term, index }, content });
        }
        entries
    }

    #[test]
    fn parts_of_a_log_are_found_by_index_and_size() {
        let entries = filled(&[1, 1, 2, 2, 4]);
        assert_eq!((entries.term_at(9), entries.term_at(10)), (None, Some(1)));
        assert_eq!((entries.term_at(13), entries.term_at(16)), (Some(2), None));
        assert_eq!(entries.batch(12, 150).len(), 2);
        assert_eq!(entries.batch(12, 0).len(), 1);
        assert_eq!(entries.batch(16, 100), []);
        assert_eq!((entries.before_term_of(15), entries.before_term_of(14)), (14, 12));
        assert_eq!(entries.before_term_of(12), 10);
    }

    #[test]
    fn the_group_is_that_of_the_last_entry_which_names_one() {
        let group = |node| Group::of(Uuid::from_u128(node));
        let mut entries = filled(&[1, 1]);
        for (index, node) in [(13, 2), (14, 3)] {
            let at = Position { term: 1, index };
            entries.push(Entry { at, content: Content::Group(group(node)) });
        }
        assert_eq!(entries.group(), (&group(3), 14));
        assert_eq!((entries.group_at(12), entries.group_at(13)), (&group(1), &group(2)));
        entries.truncate_from(14);
        assert_eq!(entries.group(), (&group(2), 13));
        entries.compact_to(13);
        assert_eq!((entries.group(), entries.last().index), ((&group(2), 13), 13));
    }
}
