//! Finds the rows that have a key, in the files of a table.
//!
//! The index is a cache: files never change, so a file's entries are right for as long as it is
//! in the table, whoever has written it. They are kept in sorted runs, of which the large ones are on
//! local disk.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use rainstorm_core::Result;
use rainstorm_core::memory::{Extent, SpillDisk, SpillFile};

use crate::digest::Digest;
use crate::spec::schema::Field;

/// A digest, the number of a file and a position in it, in big-endian bytes.
type Entry = [u8; 24];
pub(crate) type FileNumber = u32;

/// A lookup reads one block of each run.
const BLOCK_ENTRIES: usize = 170;
/// A longer run is spilled. Runs halve in length, so about twice as many entries are in memory.
const RUN_ENTRIES_IN_MEMORY: usize = if cfg!(test) { 500 } else { 1 << 20 };

fn digest_of(entry: &Entry) -> Digest {
    Digest::from_be_bytes(entry.as_chunks().0[0])
}

fn place_of(entry: &Entry) -> (FileNumber, u32) {
    let words = entry.as_chunks().0;
    (u32::from_be_bytes(words[4]), u32::from_be_bytes(words[5]))
}

#[derive(Default)]
struct Run {
    length: usize,
    /// The first and the last digest of each block.
    ranges: Vec<(Digest, Digest)>,
    blocks: Vec<Vec<Entry>>,
    /// Takes the place of `blocks`.
    spilled: Option<(SpillFile, Vec<Extent>)>,
}

impl Run {
    /// Stores sorted entries, of which there are at most `count`.
    fn new(count: usize, mut entries: impl Iterator<Item = Result<Entry>>) -> Result<Self> {
        let mut run = Self::default();
        if count > RUN_ENTRIES_IN_MEMORY && SpillDisk::global().limit_bytes() > 0 {
            run.spilled = Some((SpillFile::create(SpillDisk::global())?, Vec::new()));
        }
        loop {
            let mut block = Vec::with_capacity(BLOCK_ENTRIES.min(count));
            for entry in entries.by_ref().take(BLOCK_ENTRIES) {
                block.push(entry?);
            }
            let Some((first, last)) = block.first().zip(block.last()) else { return Ok(run) };
            run.ranges.push((digest_of(first), digest_of(last)));
            run.length += block.len();
            match &mut run.spilled {
                Some((file, extents)) => extents.push(file.append(block.as_flattened())?),
                None => run.blocks.push(block),
            }
        }
    }

    fn block(&self, index: usize) -> Result<Cow<'_, [Entry]>> {
        Ok(match &self.spilled {
            Some((file, extents)) => file.read(extents[index])?.as_chunks().0.to_vec().into(),
            None => Cow::Borrowed(&self.blocks[index]),
        })
    }

    fn entries(&self) -> impl Iterator<Item = Result<Entry>> {
        (0..self.ranges.len()).flat_map(|index| {
            let (entries, error) = match self.block(index) {
                Ok(block) => (block.into_owned(), None),
                Err(error) => (Vec::new(), Some(Err(error))),
            };
            entries.into_iter().map(Ok).chain(error)
        })
    }

    /// Merges two runs, without the entries of the files that are not `live`.
    fn merge(&self, other: &Self, live: &hashbrown::HashSet<FileNumber>) -> Result<Self> {
        let [mut left, mut right] = [self, other].map(|run| run.entries().peekable());
        let merged = std::iter::from_fn(|| match (left.peek(), right.peek()) {
            (Some(Ok(one)), Some(Ok(other))) if digest_of(other) < digest_of(one) => right.next(),
            _ => left.next().or_else(|| right.next()),
        });
        let is_dead = |entry: &Entry| !live.contains(&place_of(entry).0);
        Self::new(self.length + other.length, merged.filter(|it| !it.as_ref().is_ok_and(is_dead)))
    }

    fn find(
        &self,
        mut keys: &[Digest],
        found: &mut impl FnMut(Digest, FileNumber, u32),
    ) -> Result<()> {
        let mut index = 0;
        while let Some(key) = keys.first() {
            index += self.ranges[index..].partition_point(|range| range.1 < *key);
            let Some((first, last)) = self.ranges.get(index) else { break };
            keys = &keys[keys.partition_point(|key| key < first)..];
            let wanted = &keys[..keys.partition_point(|key| key <= last)];
            if !wanted.is_empty() {
                for entry in self.block(index)?.iter() {
                    if wanted.binary_search(&digest_of(entry)).is_ok() {
                        let (file, position) = place_of(entry);
                        found(digest_of(entry), file, position);
                    }
                }
            }
            // The last key of this block may continue in the next.
            keys = &keys[wanted.partition_point(|key| key < last)..];
            index += 1;
        }
        Ok(())
    }
}

#[derive(Default)]
pub(crate) struct KeyIndex {
    key: Vec<Field>,
    /// The indexed files by path.
    files: HashMap<String, FileNumber>,
    next_number: FileNumber,
    /// Each is more than twice as long as the next.
    runs: Vec<Run>,
}

impl KeyIndex {
    /// Forgets all files if the key has changed.
    pub(crate) fn set_key(&mut self, key: &[Field]) {
        if self.key != key {
            *self = Self { key: key.to_vec(), ..Self::default() };
        }
    }

    /// Forgets all files but these.
    pub(crate) fn retain(&mut self, paths: &HashSet<&str>) {
        self.files.retain(|path, _| paths.contains(path.as_str()));
        if self.files.is_empty() {
            self.runs.clear();
        }
    }

    pub(crate) fn number_of(&self, path: &str) -> Option<FileNumber> {
        self.files.get(path).copied()
    }

    /// Indexes a file unless it is known, given the key of each of its rows.
    pub(crate) fn insert(&mut self, path: &str, keys: &[Digest]) -> Result<FileNumber> {
        if let Some(number) = self.number_of(path) {
            return Ok(number);
        }
        let number = self.next_number;
        self.next_number += 1;
        let mut entries = vec![Entry::default(); keys.len()];
        for ((entry, key), position) in entries.iter_mut().zip(keys).zip(0_u32..) {
            entry[..16].copy_from_slice(&key.to_be_bytes());
            entry[16..20].copy_from_slice(&number.to_be_bytes());
            entry[20..].copy_from_slice(&position.to_be_bytes());
        }
        entries.sort_unstable_by_key(digest_of);
        self.runs.push(Run::new(entries.len(), entries.into_iter().map(Ok))?);
        self.files.insert(path.to_owned(), number);
        while let [.., older, newer] = &self.runs[..]
            && older.length <= 2 * newer.length
        {
            let merged = older.merge(newer, &self.files.values().copied().collect())?;
            self.runs.truncate(self.runs.len() - 2);
            self.runs.push(merged);
        }
        Ok(number)
    }

    /// Reports the key, the file and the position of each row that has one of these sorted keys. That
    /// includes deleted rows, and may include forgotten files.
    pub(crate) fn find(
        &self,
        keys: &[Digest],
        mut found: impl FnMut(Digest, FileNumber, u32),
    ) -> Result<()> {
        self.runs.iter().try_for_each(|run| run.find(keys, &mut found))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_rows_of_a_key_are_found_in_memory_and_on_disk() {
        let mut index = KeyIndex::default();
        let mut expected = Vec::new();
        let wanted = [0, 3, 77, 400, 9999];
        for (file, distinct) in [1000, 1, 5, 500, 100, 78].into_iter().enumerate() {
            let keys: Vec<Digest> = (0..400).map(|row| row * 7 % distinct).collect();
            let number = index.insert(&file.to_string(), &keys).unwrap();
            let rows = (0..).zip(keys).filter(|(_, key)| wanted.contains(key));
            expected.extend(rows.map(|(position, _)| (number, position)));
        }
        assert!(index.runs[0].spilled.is_some());
        let mut found = Vec::new();
        index.find(&wanted, |_, file, position| found.push((file, position))).unwrap();
        found.sort_unstable();
        assert_eq!(found, expected);
    }

    #[test]
    fn the_entries_of_forgotten_files_do_not_accumulate() {
        let mut index = KeyIndex::default();
        for file in 0..200 {
            let path = file.to_string();
            index.insert(&path, &[1; 100]).unwrap();
            index.retain(&[path.as_str()].into());
            assert!(index.runs.iter().map(|run| run.length).sum::<usize>() <= 400);
        }
    }
}
