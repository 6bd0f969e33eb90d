//! Divides the commits of one record among its timestamps. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_relation::Part;

use crate::state::record::{Entries, Entry};

/// The entries of a record, for each of its consecutive timestamps.
#[derive(Default)]
pub(crate) struct Group {
    steps: Vec<Entries>,
    /// The relations that the last step writes.
    written: BTreeSet<String>,
}

impl Group {
    /// Adds a commit, whose steps each need a timestamp of their own. Returns the index of its last step.
    ///
    /// Commits share a timestamp, unless both write a relation whose changes are read apart.
    pub(crate) fn add(&mut self, steps: Vec<Entries>, is_read_apart: impl Fn(&str) -> bool) -> u64 {
        for (index, entries) in steps.into_iter().enumerate() {
            let writes = entries.iter().filter(|(_, entry)| matches!(entry, Entry::Write { .. }));
            let urls: Vec<_> = writes.map(|(url, _)| url.clone()).collect();
            let would_merge =
                urls.iter().any(|url| self.written.contains(url) && is_read_apart(url));
            match self.steps.last_mut() {
                Some(last) if index == 0 && !would_merge => last.extend(entries),
                _ => {
                    self.steps.push(entries);
                    self.written.clear();
                }
            }
            self.written.extend(urls);
        }
        self.steps.len().saturating_sub(1) as u64
    }

    /// Returns the entries of each timestamp.
    pub(crate) fn finish(self) -> Vec<Entries> {
        self.steps.into_iter().map(joined).collect()
    }
}

/// Joins the consecutive writes of each relation, so that it has one change at the timestamp.
fn joined(entries: Entries) -> Entries {
    let (mut joined, mut last) = (Vec::<(String, Entry)>::new(), BTreeMap::<String, usize>::new());
    for (url, entry) in entries {
        let earlier = last.get(&url).map(|index| &mut joined[*index].1);
        match (earlier, entry) {
            (
                Some(Entry::Write { parts, is_update, notes }),
                Entry::Write { parts: more, is_update: is_also_update, notes: more_notes },
            ) => {
                parts.extend(more);
                notes.extend(more_notes);
                *is_update |= is_also_update;
            }
            (_, entry) => {
                last.insert(url.clone(), joined.len());
                joined.push((url, entry));
            }
        }
    }
    for (_, entry) in &mut joined {
        if let Entry::Write { parts, .. } = entry {
            *parts = Part::coalesce(std::mem::take(parts));
        }
    }
    joined
}
