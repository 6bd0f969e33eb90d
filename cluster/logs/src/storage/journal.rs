//! A node's log on its local disk.
//!
//! Lines are appended to the open segment: uncompressed to its file, where they survive a kill, and
//! in memory, where they are searched. A full segment is rewritten with compression and an index.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::disk::write_atomically;
use rainstorm_base::sync::lock;
use tokio::sync::watch;

use super::block::{Block, Builder};
use super::part::Part;
use super::segment::{self, Segment};

/// The text per compressed block. Larger blocks compress better, and smaller ones are skipped more
/// often.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;

/// The segment sizes and retention limits of a node's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Config {
    /// The bytes of text that complete a segment. Default 8 MiB. They are held in memory until
    /// then.
    pub segment_bytes: usize,
    /// The bytes of text that complete a segment after 30 seconds. Default 256 KiB. It limits how
    /// much of the open segment is uploaded to SDFS repeatedly.
    pub small_segment_bytes: usize,
    /// The size limit of the complete segments on disk. Default 1 GiB. The oldest are deleted
    /// first.
    pub kept_bytes: u64,
    /// The retention time. Default 7 days.
    pub kept_time: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            segment_bytes: 8 << 20,
            small_segment_bytes: 256 << 10,
            kept_bytes: 1 << 30,
            kept_time: Duration::from_hours(7 * 24),
        }
    }
}

/// After this time, `small_segment_bytes` complete a segment.
const SMALL_SEGMENT_AGE: Duration = Duration::from_secs(30);
/// After this time, a segment is completed whatever its size.
pub(crate) const SEGMENT_AGE_MAX: Duration = Duration::from_hours(1);

/// A node's log, which one thread writes and many read.
#[derive(Debug)]
pub struct Journal {
    directory: PathBuf,
    config: Config,
    state: Mutex<State>,
    /// The number of the next line.
    end: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct State {
    /// Sizes of the complete segments, by the numbers of their first lines.
    complete: BTreeMap<u64, u64>,
    /// Blocks of the open segment, and its file.
    open: Vec<Arc<Block>>,
    file: Option<File>,
    /// Whether the open segment has unsynced data.
    is_dirty: bool,
    /// The complete segments before this number are archived.
    archived: u64,
}

impl State {
    /// Resumes the segment that an earlier process left open.
    fn resume_open(&mut self, first: u64, path: &Path, segment: &Segment) -> io::Result<()> {
        let length = fs::metadata(path)?.len();
        if segment.damaged_bytes > segment.torn_bytes {
            // Keep the damaged file, so that every search reports it.
            self.complete.insert(first, length);
            return fs::rename(path, path.with_file_name(file_name(first, true)));
        }
        if segment.blocks.is_empty() {
            return fs::remove_file(path);
        }
        let blocks = segment.blocks.iter().map(|stored| segment.block(stored));
        self.open.extend(blocks.filter_map(|block| block.ok().flatten()));
        let file = self.file.insert(OpenOptions::new().append(true).open(path)?);
        file.set_len(length - segment.torn_bytes)
    }
}

/// Returns the file name of a segment. Line numbers start from the time in µs since 1970, so names
/// are never reused.
fn file_name(first: u64, is_complete: bool) -> String {
    format!("{first:020}.{}", if is_complete { "log" } else { "open" })
}

/// Returns the number in the name of a segment, and whether that is complete.
fn parse_name(path: &Path) -> Option<(u64, bool)> {
    let is_complete = match path.extension()?.to_str()? {
        "log" => true,
        "open" => false,
        _ => return None,
    };
    Some((path.file_stem()?.to_str()?.parse().ok()?, is_complete))
}

/// Lists the segments in a directory, in their order.
fn list(directory: &Path) -> io::Result<BTreeMap<u64, (PathBuf, bool)>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let Some((first, is_complete)) = parse_name(&path) else { continue };
        // If completing a segment was interrupted, both files may exist.
        if is_complete || !found.contains_key(&first) {
            found.insert(first, (path, is_complete));
        }
    }
    Ok(found)
}

/// The log of a node that is not running.
#[derive(Debug)]
pub struct OfflineLog {
    /// The node's last name.
    pub node: Arc<str>,
    /// The number of the first line.
    pub begin: u64,
    pub(crate) parts: Vec<Part>,
}

impl OfflineLog {
    /// Opens the log in a directory.
    ///
    /// # Errors
    /// If the directory cannot be read.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let found = list(directory)?;
        let begin = found.keys().next().copied().unwrap_or(0);
        let last = found.values().next_back().map(|(path, _)| Segment::open(path)).transpose()?;
        let node = last.and_then(|last| last.node()).unwrap_or_default();
        let parts = found.into_values().map(|(path, _)| Part::File(path)).collect();
        Ok(Self { node, begin, parts })
    }
}

impl Journal {
    /// Opens the log in a directory, creating it if necessary.
    ///
    /// Line numbers continue from the current time at least, because a power loss may have erased
    /// lines that a reader has already seen.
    ///
    /// # Errors
    /// If the directory cannot be read or written. Damage is not an error.
    pub fn open(directory: &Path, config: Config, now_us: i64) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let found = list(directory)?;
        let last = found.keys().next_back().copied();
        let (mut state, mut end) = (State::default(), 0);
        for (first, (path, is_complete)) in found {
            if is_complete {
                state.complete.insert(first, fs::metadata(&path)?.len());
                let _ = fs::remove_file(directory.join(file_name(first, false)));
                if Some(first) != last {
                    continue;
                }
            }
            let segment = match Segment::open(&path) {
                Ok(segment) => segment,
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    return Err(io::Error::new(
                        error.kind(),
                        format!("{}: {error}", path.display()),
                    ));
                }
                // The current time is past the line numbers of an unreadable segment.
                Err(_) => continue,
            };
            end = segment.blocks.last().map_or(first, |last| last.stats.end());
            if !is_complete {
                state.resume_open(first, &path, &segment)?;
            }
        }
        end = end.max(u64::try_from(now_us).unwrap_or(0));
        let (directory, state) = (directory.to_owned(), Mutex::new(state));
        Ok(Self { directory, config, state, end: watch::Sender::new(end) })
    }

    /// Returns a watch of the next line number.
    pub(crate) fn end(&self) -> watch::Receiver<u64> {
        self.end.subscribe()
    }

    /// Returns the number of the oldest retained line.
    pub(crate) fn begin(&self) -> u64 {
        let state = lock(&self.state);
        let first = state.open.first().map(|block| block.stats.first);
        state.complete.keys().next().copied().or(first).unwrap_or(*self.end.borrow())
    }

    /// Returns the parts that may have lines from the number `from` on.
    pub(crate) fn parts(&self, from: u64) -> Vec<Part> {
        let state = lock(&self.state);
        // A segment ends where the next one begins, or before.
        let open = state.open.first().map_or(*self.end.borrow(), |block| block.stats.first);
        let ends = state.complete.keys().skip(1).copied().chain([open]);
        let complete = state.complete.keys().zip(ends).filter(|(_, end)| *end > from);
        let complete = complete.map(|(first, _)| self.directory.join(file_name(*first, true)));
        let open = state.open.iter().filter(|block| block.stats.end() > from);
        complete.map(Part::File).chain(open.cloned().map(Part::Open)).collect()
    }

    /// Returns the log's limits.
    pub fn config(&self) -> Config {
        self.config
    }

    /// Returns the log's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Records that the complete segments before `before` are archived.
    pub(crate) fn archived(&self, before: u64) {
        lock(&self.state).archived = before;
    }

    /// Returns the complete segments from a number on.
    pub(crate) fn complete_from(&self, first: u64) -> Vec<(u64, PathBuf)> {
        let state = lock(&self.state);
        let path = |first: u64| self.directory.join(file_name(first, true));
        state.complete.range(first..).map(|(first, _)| (*first, path(*first))).collect()
    }

    /// Encodes the open segment as a complete one, and returns it with its first line number.
    ///
    /// # Errors
    /// If it cannot be compressed.
    pub(crate) fn open_segment(&self) -> io::Result<Option<(u64, Vec<u8>)>> {
        let open = lock(&self.state).open.clone();
        let Some(first) = open.first() else { return Ok(None) };
        Ok(Some((first.stats.first, segment::encode(&joined(&open))?)))
    }

    /// Appends lines. They are searchable from now on, even if the write fails.
    ///
    /// # Errors
    /// If the write fails.
    pub(crate) fn append(&self, lines: &mut Builder, now_us: i64) -> io::Result<()> {
        let end = *self.end.borrow();
        let is_first = self.first_open().is_none();
        let first = if is_first { u64::try_from(now_us).unwrap_or(0).max(end) } else { end };
        let Some(block) = lines.take(first) else { return Ok(()) };
        let addition = segment::addition(&block);
        let end = block.stats.end();
        let file = {
            let mut state = lock(&self.state);
            state.open.push(Arc::new(block));
            state.is_dirty = true;
            state.file.take()
        };
        let written = self.write(file, &addition);
        self.end.send_replace(end);
        lock(&self.state).file = Some(written.inspect_err(|error| _ = self.make_room(error))?);
        Ok(())
    }

    fn write(&self, file: Option<File>, addition: &[u8]) -> io::Result<File> {
        if let Some(mut file) = file {
            file.write_all(addition)?;
            return Ok(file);
        }
        let Some(first) = self.first_open() else { return Err(io::ErrorKind::NotFound.into()) };
        let path = self.directory.join(file_name(first, false));
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        if file.metadata()?.len() == 0 {
            file.write_all(segment::MAGIC)?;
        }
        file.write_all(addition)?;
        Ok(file)
    }

    fn first_open(&self) -> Option<u64> {
        lock(&self.state).open.first().map(|block| block.stats.first)
    }

    /// Syncs the open segment to disk.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn sync(&self) -> io::Result<()> {
        let file = {
            let mut state = lock(&self.state);
            let is_dirty = std::mem::take(&mut state.is_dirty);
            state.file.as_ref().filter(|_| is_dirty).map(File::try_clone)
        };
        file.transpose()?.map_or(Ok(()), |file| file.sync_data())
    }

    /// Returns whether the open segment is large or old enough to be completed.
    pub(crate) fn is_full(&self, now_us: i64) -> bool {
        let state = lock(&self.state);
        let Some(first) = state.open.first() else { return false };
        let bytes = state.open.iter().map(|block| block.text().len()).sum::<usize>();
        let age = Duration::from_micros((now_us as u64).saturating_sub(first.stats.first));
        bytes >= self.config.segment_bytes
            || (age >= SMALL_SEGMENT_AGE && bytes >= self.config.small_segment_bytes)
            || age >= SEGMENT_AGE_MAX
    }

    /// Completes the open segment and applies retention. If the disk is full, the oldest archived
    /// segments are deleted to make room.
    ///
    /// # Errors
    /// If the write still fails. The segment then stays open.
    pub(crate) fn complete(&self, now_us: i64) -> io::Result<()> {
        let Some((first, bytes)) = self.open_segment()? else { return Ok(()) };
        let name = file_name(first, true);
        while let Err(error) = write_atomically(&self.directory, &name, &bytes) {
            let _ = fs::remove_file(self.directory.join(format!("{name}.new")));
            if !self.make_room(&error) {
                return Err(error);
            }
        }
        {
            let mut state = lock(&self.state);
            state.complete.insert(first, bytes.len() as u64);
            state.open.clear();
            state.file = None;
        }
        let _ = fs::remove_file(self.directory.join(file_name(first, false)));
        self.remove_old(now_us);
        Ok(())
    }

    /// Discards the open segment, and returns its number of lines.
    pub(crate) fn discard_open(&self) -> u64 {
        let first = self.first_open();
        let mut state = lock(&self.state);
        state.file = None;
        let lines = state.open.drain(..).map(|block| block.stats.count).sum();
        drop(state);
        if let Some(first) = first {
            let _ = fs::remove_file(self.directory.join(file_name(first, false)));
        }
        lines
    }

    fn remove_old(&self, now_us: i64) {
        let oldest = (now_us as u64).saturating_sub(self.config.kept_time.as_micros() as u64);
        loop {
            let is_too_much = {
                let state = lock(&self.state);
                let bytes = state.complete.values().sum::<u64>();
                // A segment is as old as its last line, and the next one begins after that.
                let is_old = state.complete.keys().nth(1).is_some_and(|next| *next <= oldest);
                is_old || (bytes > self.config.kept_bytes && state.complete.len() > 1)
            };
            if !is_too_much || !self.remove_oldest() {
                return;
            }
        }
    }

    /// Deletes the oldest segment if the disk is full and the segment is archived.
    fn make_room(&self, error: &io::Error) -> bool {
        let is_safe = {
            let state = lock(&self.state);
            state.complete.keys().next().is_some_and(|first| *first < state.archived)
        };
        error.kind() == io::ErrorKind::StorageFull && is_safe && self.remove_oldest()
    }

    fn remove_oldest(&self) -> bool {
        let oldest = lock(&self.state).complete.pop_first();
        oldest.is_some_and(|(first, _)| {
            fs::remove_file(self.directory.join(file_name(first, true))).is_ok()
        })
    }
}

/// Merges small consecutive blocks into large ones.
fn joined(blocks: &[Arc<Block>]) -> Vec<Block> {
    let mut joined = Vec::new();
    let mut rest = blocks.iter().peekable();
    while let Some(first) = rest.next() {
        let mut lines = Builder::new(Arc::clone(&first.node));
        first.lines().for_each(|line| lines.push(line));
        let mut end = first.stats.end();
        while let Some(block) = rest.next_if(|block| {
            let is_small = lines.bytes() + block.text().len() <= BLOCK_BYTES;
            is_small && block.node == first.node && block.stats.first == end
        }) {
            block.lines().for_each(|line| lines.push(line));
            end = block.stats.end();
        }
        joined.extend(lines.take(first.stats.first));
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Level, Record, Text};
    use crate::search::Search;
    use crate::search::query::Query;

    const START_US: i64 = 1_000_000_000_000_000;

    fn say(journal: &Journal, message: &str, now_us: i64) {
        let text = Text::new(format_args!("{message}"));
        let record = Record { time_us: now_us, level: Level::Info, target: "test".into(), text };
        let mut lines = Builder::new("node".into());
        lines.push((&record).into());
        journal.append(&mut lines, now_us).unwrap();
    }

    fn found(parts: &[Part]) -> (String, Vec<String>) {
        let (mut lines, mut troubles) = (Vec::new(), Vec::new());
        let _ = Search::new(Query::default(), false).run(parts, |outcome| {
            lines.extend(outcome.found.into_iter().map(|found| found.record.text.line));
            troubles.extend(outcome.damages.into_iter().map(|(text, _)| text));
            std::ops::ControlFlow::Continue(())
        });
        (lines.join(" "), troubles)
    }

    fn open(directory: &Path) -> Journal {
        Journal::open(directory, Config::default(), 0).unwrap()
    }

    #[test]
    fn damage_to_the_open_segment_is_reported() {
        let directory = tempfile::tempdir().unwrap();
        let journal = open(directory.path());
        say(&journal, "a", START_US);
        say(&journal, "b", START_US + 9);
        let path = directory.path().join(file_name(START_US as u64, false));
        let mut bytes = fs::read(&path).unwrap();
        bytes[segment::MAGIC.len() + 20] ^= 1;
        fs::write(&path, bytes).unwrap();
        let journal = open(directory.path());
        say(&journal, "c", START_US + 20);
        let (lines, troubles) = found(&journal.parts(0));
        assert_eq!((&*lines, troubles.len(), journal.begin()), ("b c", 1, START_US as u64));
    }

    #[test]
    fn a_segment_of_a_newer_release_is_refused_and_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(file_name(START_US as u64, false));
        fs::write(&path, "rainstorm log 2\nanother layout").unwrap();
        let told = "version 2 of the format 'log'";
        let error = Journal::open(directory.path(), Config::default(), 0).unwrap_err();
        assert!(error.to_string().contains(told), "{error}");
        let (_, troubles) = found(&[Part::File(path)]);
        assert!(troubles[0].contains(told), "{troubles:?}");
    }

    #[test]
    fn lines_outlive_a_process_that_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        let here = directory.path();
        let journal = open(here);
        say(&journal, "a", START_US);
        say(&journal, "b", START_US + 9);
        drop(journal);
        assert_eq!(found(&OfflineLog::open(here).unwrap().parts).0, "a b");
        // It was killed while it wrote a third line.
        let path = here.join(file_name(START_US as u64, false));
        let mut file = OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(b"rlB\x01abc").unwrap();
        let journal = open(here);
        say(&journal, "c", START_US + 20);
        assert_eq!(found(&journal.parts(0)), ("a b c".to_owned(), Vec::new()));
        assert_eq!(found(&OfflineLog::open(here).unwrap().parts), ("a b c".to_owned(), Vec::new()));
        journal.complete(START_US + 30).unwrap();
        say(&journal, "d", START_US - 5);
        drop(journal);
        let journal = open(here);
        assert_eq!(found(&journal.parts(0)).0, "a b c d");
        assert_eq!(found(&journal.parts(START_US as u64 + 2)).0, "a b c d");
        assert_eq!(found(&journal.parts(START_US as u64 + 3)).0, "d");
        assert_eq!(journal.begin(), START_US as u64);
        assert_eq!(*journal.end().borrow(), START_US as u64 + 4);
        assert!(journal.parts(START_US as u64 + 4).is_empty());
    }

    #[test]
    fn old_lines_and_too_many_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let journal = open(directory.path());
        let day_us = 24 * 3_600_000_000;
        for day in 0..10 {
            say(&journal, &day.to_string(), START_US + day * day_us);
            journal.complete(START_US + day * day_us).unwrap();
        }
        assert_eq!(found(&journal.parts(0)).0, "2 3 4 5 6 7 8 9");
        let few = Config { kept_bytes: 600, ..Config::default() };
        let journal = Journal::open(directory.path(), few, 0).unwrap();
        say(&journal, "10", START_US + 9 * day_us);
        journal.complete(START_US + 9 * day_us).unwrap();
        let left = found(&journal.parts(0)).0;
        assert!(left.ends_with("9 10") && !left.contains('5'), "{left}");
    }

    #[test]
    fn a_segment_is_full_by_its_size_or_its_age() {
        let directory = tempfile::tempdir().unwrap();
        let config = Config { segment_bytes: 100, small_segment_bytes: 10, ..Config::default() };
        let journal = Journal::open(directory.path(), config, 0).unwrap();
        assert!(!journal.is_full(START_US));
        say(&journal, "a", START_US);
        let after = |time: Duration| journal.is_full(START_US + time.as_micros() as i64);
        assert!(!after(SMALL_SEGMENT_AGE) && after(SEGMENT_AGE_MAX));
        say(&journal, "ten letters", START_US);
        assert!(!after(SMALL_SEGMENT_AGE / 2) && after(SMALL_SEGMENT_AGE));
        say(&journal, &"a".repeat(100), START_US);
        assert!(after(Duration::ZERO));
    }

    #[test]
    fn a_full_disk_costs_only_segments_that_are_archived() {
        let directory = tempfile::tempdir().unwrap();
        for first in [10, 20] {
            fs::write(directory.path().join(file_name(first, true)), segment::MAGIC).unwrap();
        }
        let journal = Journal::open(directory.path(), Config::default(), 30).unwrap();
        let full = io::ErrorKind::StorageFull.into();
        assert!(!journal.make_room(&full));
        journal.archived(11);
        assert_eq!([journal.make_room(&full), journal.make_room(&full)], [true, false]);
        assert_eq!(journal.begin(), 20);
    }
}
