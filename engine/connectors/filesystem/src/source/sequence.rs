//! Reads all files of a table one after another, as a single split.
//!
//! A retraction must not overtake the row that it retracts, so files of changes have one reader,
//! whatever the parallelism is. The split's position holds the splits of the unfinished files.

use std::borrow::Borrow;
use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use rainstorm_base::format::Format;
use rainstorm_core::connector::{
    Divisible, PieceSize, Pieces, Read, RowDetails, Source, Split, SplitReader, SplitState, Watch,
};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use serde_json::{Value, json};

use super::FilesystemSource;

const FORMAT: Format = Format::new("file sequence", 1);
/// The id of the split. No file path begins with a slash.
const ALL_FILES: &str = "/all files";

/// A table whose files are read in order. If it is unbounded, its reader returns
/// [`Read::NotBefore`] once, when it has read the files that existed.
#[derive(Debug)]
pub(crate) struct FileSequence {
    files: Arc<FilesystemSource>,
}

impl FileSequence {
    pub(crate) fn new(files: Arc<FilesystemSource>) -> Self {
        Self { files }
    }
}

#[async_trait]
impl Source for FileSequence {
    fn bounded(&self) -> bool {
        self.files.bounded()
    }

    fn waits(&self) -> bool {
        !self.bounded()
    }

    fn split_name(&self, _id: &str) -> String {
        self.files.options.path.clone()
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        let mut files = self.files.splits(1).await?;
        files.sort_by_cached_key(|file| self.files.rank(file));
        let entries: Vec<_> = files.iter().map(entry).collect();
        Ok(vec![Split { id: ALL_FILES.to_owned(), position: print(&entries) }])
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        self.files.check_restore(splits).await
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let mut files: Vec<_> =
            parse(&split.position)?.into_iter().map(SplitState::unread).collect();
        let watch = self.files.watch(&mut files)?;
        Ok(Box::new(SequenceReader {
            source: Arc::clone(&self.files),
            current: None,
            queue: files.into_iter().map(|file| queued(file.split)).collect(),
            appended: VecDeque::new(),
            pieces: None,
            watch,
            look: None,
            looks: Some(0),
            skipped_rows: 0,
            notes: InputNotes::default(),
        }))
    }
}

/// Encodes the split of a file. A position is needed after each batch, and may list thousands of
/// files, so those in the queue are encoded only once.
fn entry(file: &Split) -> String {
    json!([file.id, file.position]).to_string()
}

fn print(entries: &[impl Borrow<str>]) -> String {
    format!(r#"{{"version":{},"files":[{}]}}"#, FORMAT.version(), entries.join(","))
}

fn queued(file: Split) -> (String, Split) {
    (entry(&file), file)
}

fn parse(position: &str) -> Result<Vec<Split>> {
    const WHAT: &str = "the position in a sequence of files";
    let split = |file: &Value| {
        let part = |index: usize| file.get(index)?.as_str().map(str::to_owned);
        Some(Split { id: part(0)?, position: part(1)? })
    };
    let stored = FORMAT.parse(position).map_err(|newer| Error::restore(WHAT, newer))?;
    let files = stored["files"].as_array().and_then(|files| files.iter().map(split).collect());
    files.ok_or_else(|| Error::restore(WHAT, "it is not a list of files"))
}

/// Returns the splits of single files and the placeholders, taking them out of any sequence.
pub(super) fn files_of(splits: &[Split]) -> Result<Vec<SplitState>> {
    let mut files = Vec::new();
    for split in splits {
        if split.id == ALL_FILES {
            files.extend(parse(&split.position)?);
        } else {
            files.push(split.clone());
        }
    }
    Ok(files.into_iter().map(SplitState::unread).collect())
}

/// Like [`files_of`], for the splits of a checkpoint. A sequence that cannot be read stays as it is.
pub(crate) fn unpacked(splits: &[SplitState]) -> Vec<SplitState> {
    let unpack = |state: &SplitState| {
        let is_sequence = state.split.id == ALL_FILES && !state.finished;
        match is_sequence.then(|| parse(&state.split.position)) {
            Some(Ok(files)) => files.into_iter().map(SplitState::unread).collect(),
            _ => vec![state.clone()],
        }
    };
    splits.iter().flat_map(unpack).collect()
}

struct SequenceReader {
    source: Arc<FilesystemSource>,
    /// The id of the file that is being read, and its reader.
    current: Option<(String, Box<dyn SplitReader>)>,
    /// The files after it, each with its [`entry`]. New files are looked for only if it is empty.
    queue: VecDeque<(String, Split)>,
    /// The followed files that have new lines. The watch stores how far they have been cut.
    appended: VecDeque<Split>,
    /// Cuts the first of them.
    pieces: Option<Box<dyn Pieces>>,
    watch: Option<Arc<dyn Watch>>,
    /// The pending poll.
    look: Option<BoxFuture<'static, Result<Vec<Split>>>>,
    /// The number of finished polls, until the reader has announced that it has caught up.
    looks: Option<usize>,
    /// The skipped rows of the finished readers.
    skipped_rows: u64,
    /// The warnings about the files, until they are taken.
    notes: InputNotes,
}

impl SequenceReader {
    /// Returns whether the polls so far have found all files that existed. A file that has just been
    /// written is found by the second.
    fn has_found_all(&self) -> bool {
        let is_waiting = self.watch.as_ref().is_some_and(|watch| watch.has_incomplete_files());
        self.looks.is_some_and(|looks| looks > usize::from(is_waiting))
    }

    /// Opens the next file or piece. Returns `None` at the end of a bounded table, and when catching
    /// up is to be announced. Cancel safe.
    async fn open_next(&mut self) -> Result<Option<(String, Box<dyn SplitReader>)>> {
        loop {
            if let Some((_, file)) = self.queue.front() {
                let reader = self.source.open(file).await?;
                return Ok(self.queue.pop_front().map(|(_, file)| (file.id, reader)));
            }
            let Some(watch) = self.watch.clone() else { return Ok(None) };
            if let Some((pieces, file)) = self.pieces.as_mut().zip(self.appended.front()) {
                let (piece, reader) = pieces.next().await?;
                watch.cut(&file.id, &pieces.position(), pieces.has_more());
                if !pieces.has_more() {
                    self.pieces = None;
                    self.appended.pop_front();
                }
                return Ok(Some((piece.id, reader)));
            }
            if let Some(file) = self.appended.front() {
                let size = PieceSize { readers: 1, bytes: PieceSize::BYTES };
                self.pieces = Some(self.source.pieces(file, size).await?);
                continue;
            }
            if self.has_found_all() {
                return Ok(None);
            }
            let look = || {
                let watch = Arc::clone(&watch);
                async move { watch.look().await }.boxed()
            };
            let found = self.look.get_or_insert_with(look).await;
            (self.look, self.looks) = (None, self.looks.map(|looks| looks + 1));
            let found = found?;
            watch.add(&found);
            if watch.follows() {
                self.appended.extend(found);
            } else {
                self.queue.extend(found.into_iter().map(queued));
            }
        }
    }
}

#[async_trait]
impl SplitReader for SequenceReader {
    async fn read(&mut self) -> Result<Read> {
        loop {
            if let Some((_, reader)) = &mut self.current {
                let read = reader.read().await;
                self.notes.merge(reader.take_notes());
                match read? {
                    Read::End => self.skipped_rows += reader.skipped_rows(),
                    rows => return Ok(rows),
                }
                self.current = None;
            }
            self.current = self.open_next().await?;
            if self.current.is_none() && self.has_found_all() {
                self.looks = None;
                return Ok(Read::NotBefore(Instant::MIN));
            }
            if self.current.is_none() {
                return Ok(Read::End);
            }
        }
    }

    fn take_details(&mut self) -> RowDetails {
        self.current.as_mut().map_or_default(|(_, reader)| reader.take_details())
    }

    fn take_notes(&mut self) -> InputNotes {
        std::mem::take(&mut self.notes)
    }

    fn position(&self) -> String {
        let current = self.current.iter();
        let current = current.map(|(id, it)| Split { id: id.clone(), position: it.position() });
        let unknown = self.watch.iter().flat_map(|watch| watch.splits());
        let changing: Vec<_> = unknown.chain(current).map(|split| entry(&split)).collect();
        let entries = changing.iter().chain(self.queue.iter().map(|(entry, _)| entry));
        print(&entries.map(String::as_str).collect::<Vec<_>>())
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped_rows + self.current.as_ref().map_or(0, |(_, reader)| reader.skipped_rows())
    }

    fn memory_bytes(&self) -> usize {
        self.current.as_ref().map_or(0, |(_, reader)| reader.memory_bytes())
    }
}
