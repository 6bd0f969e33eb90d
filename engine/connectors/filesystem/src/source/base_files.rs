//! Resumes a follower of upserts whose unread file has been compacted by key and deleted.
//!
//! The follower reads the base files that hold the file's changes now. Reading an upsert again
//! changes nothing, so the split keeps its position until all of them have been read.

use std::collections::{HashMap, VecDeque};
use std::sync::Mutex;

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::{Read, RowDetails, Split, SplitReader};
use rainstorm_core::sync::lock;
use rainstorm_table::commit::log::Entry;
use rainstorm_table::commit::record::folder_of;
use rainstorm_table::selection::covering_log;
use rainstorm_table::write::writer::join;

use super::locate::parse_path;
use super::position::Position;
use super::reader::FileReader;
use super::{FilesystemSource, rank};
use crate::watch::monitor::missed_deletions;

/// For each base file, the split that reads it. Many unread files may be in the same base.
#[derive(Debug, Default)]
pub(super) struct Claims(Mutex<HashMap<String, Split>>);

impl Claims {
    /// Returns whether `split` is the first to ask for a base file.
    fn take(&self, base: &str, split: &Split) -> bool {
        let mut claims = lock(&self.0);
        claims.entry(base.to_owned()).or_insert_with(|| split.clone()) == split
    }
}

impl FilesystemSource {
    /// Returns the base files that have replaced the file of a follower's split, if there are any.
    ///
    /// # Errors
    /// `Invalid` if they may lack some of its deletions, and `Storage`.
    pub(super) async fn base_files(&self, split: &Split) -> Result<Vec<Split>> {
        let position = Position::parse(&split.position)?;
        let follows_upserts = self.options.monitor.is_some() && self.order_columns.is_some();
        if !follows_upserts || position.log.is_some() {
            return Ok(Vec::new());
        }
        let Some((root, log)) = covering_log(&self.root()?).await? else { return Ok(Vec::new()) };
        let path = parse_path(position.moved.as_ref().unwrap_or(&split.id))?;
        let (name, (place, is_selected)) = (root.relative(&path), rank::place_of(position.rank));
        let mut files = log.entries();
        if files.iter().any(|file| file.name == name) {
            return Ok(Vec::new());
        }
        files.retain(|it| {
            it.is_compacted_by_key() && it.folder() == folder_of(name) && it.last_commit >= place
        });
        if files.iter().all(|file| file.first_commit() > place) {
            return Ok(Vec::new());
        }
        if Some(place) <= log.end().state().dropped_until {
            return Err(missed_deletions(&root));
        }
        let split = |file: &Entry<'_>| {
            let rank = rank::of_origin(file.origin, is_selected);
            let position = Position { rank, is_committed: true, ..Position::default() }.print();
            Ok(Split { id: join(&root.path, file.name)?.into(), position })
        };
        files.iter().map(split).collect()
    }

    /// Opens the [base files](Self::base_files) of a split. Returns `None` if there are none.
    pub(super) async fn open_base_files(
        &self,
        split: &Split,
    ) -> Result<Option<Box<dyn SplitReader>>> {
        let bases = self.base_files(split).await?;
        if bases.is_empty() {
            return Ok(None);
        }
        let mut files = VecDeque::new();
        for base in bases.iter().filter(|base| self.claims.take(&base.id, split)) {
            let mut position = Position::parse(&base.position)?;
            if let Some(file) = self.open_file(base, &mut position).await? {
                files.push_back(FileReader::new(file, position, None)?);
            }
        }
        let position = Position::parse(&split.position)?;
        Ok(Some(Box::new(BaseReader { position, files, skipped_rows: 0 })))
    }
}

/// Reads base files one after another, in place of the file at `position`.
struct BaseReader {
    position: Position,
    files: VecDeque<FileReader>,
    /// The skipped rows of the finished files.
    skipped_rows: u64,
}

#[async_trait]
impl SplitReader for BaseReader {
    async fn read(&mut self) -> Result<Read> {
        while let Some(file) = self.files.front_mut() {
            match file.read().await? {
                Read::End => self.skipped_rows += file.skipped_rows(),
                rows => return Ok(rows),
            }
            self.files.pop_front();
        }
        self.position.ended = true;
        Ok(Read::End)
    }

    fn take_details(&mut self) -> RowDetails {
        self.files.front_mut().map_or_default(FileReader::take_details)
    }

    fn position(&self) -> String {
        self.position.print()
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped_rows + self.files.front().map_or(0, FileReader::skipped_rows)
    }

    fn memory_bytes(&self) -> usize {
        self.files.iter().map(FileReader::memory_bytes).sum()
    }
}
