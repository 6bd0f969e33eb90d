//! A copy-on-write map from paths to records, so that listings and snapshots see a consistent state
//! without blocking writers.

use std::ops::Bound;
use std::sync::Arc;

use super::record::Record;

/// A page with more records is split. It bounds what a write moves or copies.
const PAGE_RECORDS: usize = 512;
/// The step by which a page's capacity grows and shrinks, to waste little memory.
const PAGE_STEP: usize = 16;

/// A path and its record.
pub(crate) type File = (Arc<str>, Arc<Record>);

/// Records sorted by path. Cloning is O(1), and the next write copies the page list and one page.
#[derive(Debug, Clone, Default)]
pub(crate) struct Records {
    /// No page is empty.
    pages: Arc<Vec<Arc<Vec<File>>>>,
    inline_bytes: u64,
}

/// The files and subdirectories directly in a directory.
#[derive(Debug, Default)]
pub(crate) struct DirectoryListing {
    pub(crate) files: Vec<File>,
    pub(crate) directories: Vec<String>,
}

impl Records {
    pub(crate) fn len(&self) -> usize {
        self.pages.iter().map(|page| page.len()).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    /// Returns the total size of the inline content.
    pub(crate) fn inline_bytes(&self) -> u64 {
        self.inline_bytes
    }

    pub(crate) fn get(&self, path: &str) -> Option<&Arc<Record>> {
        let (number, slot) = self.search(path);
        slot.ok().map(|slot| &self.pages[number][slot].1)
    }

    /// Sets the record of a path and returns the previous one.
    pub(crate) fn insert(&mut self, path: Arc<str>, record: Arc<Record>) -> Option<Arc<Record>> {
        let (number, slot) = self.search(&path);
        let pages = Arc::make_mut(&mut self.pages);
        if pages.is_empty() {
            pages.push(Arc::default());
        }
        let page = Arc::make_mut(&mut pages[number]);
        self.inline_bytes += record.tail.len() as u64;
        let slot = match slot {
            Ok(slot) => {
                self.inline_bytes -= page[slot].1.tail.len() as u64;
                return Some(std::mem::replace(&mut page[slot].1, record));
            }
            Err(slot) => slot,
        };
        if page.len() == page.capacity() {
            page.reserve_exact(PAGE_STEP);
        }
        page.insert(slot, (path, record));
        if page.len() > PAGE_RECORDS {
            let upper = page.split_off(PAGE_RECORDS / 2);
            page.shrink_to_fit();
            pages.insert(number + 1, Arc::new(upper));
        }
        None
    }

    pub(crate) fn remove(&mut self, path: &str) -> Option<Arc<Record>> {
        let (number, Ok(slot)) = self.search(path) else { return None };
        let pages = Arc::make_mut(&mut self.pages);
        let page = Arc::make_mut(&mut pages[number]);
        let (_, record) = page.remove(slot);
        if page.is_empty() {
            pages.remove(number);
        } else if page.capacity() > page.len() + PAGE_STEP {
            page.shrink_to_fit();
        }
        self.inline_bytes -= record.tail.len() as u64;
        Some(record)
    }

    /// Returns a snapshot of all files, in order.
    pub(crate) fn files(&self) -> impl Iterator<Item = File> + use<> {
        self.files_from(Bound::Unbounded)
    }

    /// Returns a snapshot of the files below `directory` whose paths sort after `after`, in order.
    pub(crate) fn below(&self, directory: &str, after: &str) -> impl Iterator<Item = File> + use<> {
        let prefix = directory_prefix(directory);
        self.files_from(Bound::Excluded(after.max(prefix.as_str())))
            .take_while(move |(path, _)| path.starts_with(&prefix))
    }

    /// Lists the direct children of a directory, skipping deeper paths.
    pub(crate) fn directory(&self, directory: &str) -> DirectoryListing {
        let prefix = directory_prefix(directory);
        let mut listing = DirectoryListing::default();
        let mut files = self.files_from(Bound::Included(&prefix));
        while let Some((path, record)) = files.next() {
            let Some(rest) = path.strip_prefix(&prefix) else { break };
            if let Some((name, _)) = rest.split_once('/') {
                // '0' follows '/': the first path that is not inside the directory.
                files = self.files_from(Bound::Included(&format!("{prefix}{name}0")));
                listing.directories.push(format!("{prefix}{name}"));
            } else {
                listing.files.push((path, record));
            }
        }
        listing
    }

    fn files_from(&self, start: Bound<&str>) -> impl Iterator<Item = File> + use<> {
        let (mut number, mut slot) = match start.map(|path| self.search(path)) {
            Bound::Unbounded => (0, 0),
            Bound::Excluded((number, Ok(slot))) => (number, slot + 1),
            Bound::Excluded((number, Err(slot)))
            | Bound::Included((number, Ok(slot) | Err(slot))) => (number, slot),
        };
        let pages = Arc::clone(&self.pages);
        std::iter::from_fn(move || {
            if slot == pages.get(number)?.len() {
                (number, slot) = (number + 1, 0);
            }
            let file = pages.get(number)?[slot].clone();
            slot += 1;
            Some(file)
        })
    }

    /// Returns the page of a path, and the slot that it has or would get there.
    fn search(&self, path: &str) -> (usize, Result<usize, usize>) {
        let number = self.pages.partition_point(|page| *page[0].0 <= *path).saturating_sub(1);
        let Some(page) = self.pages.get(number) else { return (0, Err(0)) };
        (number, page.binary_search_by(|(other, _)| (**other).cmp(path)))
    }
}

fn directory_prefix(directory: &str) -> String {
    if directory.is_empty() { String::new() } else { format!("{directory}/") }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use prost::Message as _;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::chunks::id::ChunkId;
    use crate::chunks::index::DIRECT_CHUNKS;
    use crate::chunks::list::{ChunkList, ChunkRef};

    fn records(paths: impl IntoIterator<Item = impl Into<Arc<str>>>) -> Records {
        let mut records = Records::default();
        for path in paths {
            records.insert(path.into(), Arc::default());
        }
        records
    }

    fn paths(files: impl IntoIterator<Item = File>) -> Vec<String> {
        files.into_iter().map(|(path, _)| path.to_string()).collect()
    }

    #[test]
    fn it_agrees_with_a_sorted_map_and_clones_stay_as_they_were() {
        let mut random = StdRng::seed_from_u64(1);
        let (mut records, mut model, mut clones) =
            (Records::default(), BTreeMap::new(), Vec::new());
        for share_of_inserts in [0.9, 0.5, 0.0, 0.0, 0.0, 0.7] {
            for _ in 0..8000 {
                let path: Arc<str> = random.random_range(0..2500).to_string().into();
                let next =
                    model.range::<str, _>((Bound::Excluded(&*path), Bound::Unbounded)).next();
                assert_eq!(
                    records.below("", &path).next().map(|it| it.0).as_ref(),
                    next.map(|it| it.0)
                );
                if random.random_bool(share_of_inserts) {
                    let record = Arc::new(Record::inline(vec![0; random.random_range(0..9)]));
                    assert_eq!(
                        records.insert(path.clone(), record.clone()),
                        model.insert(path, record)
                    );
                } else {
                    assert_eq!(records.remove(&path), model.remove(&*path));
                }
            }
            clones.push((records.clone(), model.clone()));
        }
        for (records, model) in clones {
            assert_eq!(records.inline_bytes(), model.values().map(|it| it.size).sum::<u64>());
            assert!(records.files().eq(model));
        }
    }

    #[test]
    fn a_record_takes_at_most_300_bytes_beyond_its_path_and_inline_bytes() {
        let records = records((0..5000).map(|number| (number * 7919 % 5000).to_string()));
        let slots = records.pages.iter().map(|page| page.capacity()).sum::<usize>();
        let in_page = (slots * size_of::<File>()).div_ceil(records.len());
        // Those of the path and of the record.
        let reference_counts = 4 * size_of::<usize>();
        let chunks = [ChunkRef { id: ChunkId::of(&[]), length: u32::MAX }; DIRECT_CHUNKS];
        let in_memory = in_page + reference_counts + size_of::<Record>() + size_of_val(&chunks);
        let chunks = ChunkList { chunks: chunks.into(), is_indexed: true };
        let record =
            Record { size: u64::MAX, last_modified_ms: i64::MAX, chunks, ..Record::default() };
        let on_disk = rainstorm_proto::files::Record::from(&record).encoded_len();
        assert!(in_memory <= 300 && on_disk <= 300, "{in_memory} and {on_disk} bytes");
    }

    #[test]
    fn a_prefix_is_whole_segments() {
        let records = records(["a", "a-b", "a/b", "a/b/c", "a0", "b"]);
        assert_eq!(paths(records.below("a", "")), ["a/b", "a/b/c"]);
        assert_eq!(paths(records.below("a", "a/b")), ["a/b/c"]);
        assert_eq!(paths(records.below("a", "a")), ["a/b", "a/b/c"]);
        assert_eq!(paths(records.below("", "a/b/c")), ["a0", "b"]);
        assert_eq!(records.below("a/b/c", "").count(), 0);
    }

    #[test]
    fn a_directory_lists_files_and_directories_once() {
        let listing = records(["a/b/1", "a/b/2", "a/b-c/3", "a/d", "a/b", "e"]).directory("a");
        assert_eq!(paths(listing.files), ["a/b", "a/d"]);
        assert_eq!(listing.directories, ["a/b-c", "a/b"]);
    }
}
