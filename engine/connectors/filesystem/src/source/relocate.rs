//! Moves a read position from a file that was compacted and deleted to the same rows in the file
//! that has them now.

use std::collections::HashMap;

use object_store::path::Path;
use rainstorm_core::Result;
use rainstorm_table::commit::log::{CommitLog, Entry, Since};
use rainstorm_table::commit::provenance::{Provenance, Span, base_name};
use rainstorm_table::commit::record::folder_of;
use rainstorm_table::selection::covering_log;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::writer::join;
use tokio::sync::Mutex;

use super::position::Position;

/// How many spans are cached before the cache is emptied. The provenance of one file may add more.
const CACHED_SPANS_MAX: usize = 250_000;

/// Finds where the rows of replaced files are. A restored job may ask for thousands of them.
#[derive(Debug, Default)]
pub(super) struct Relocator(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    /// The directory with the log.
    table: Option<TableRoot>,
    log: CommitLog,
    /// The compacted files of the table, newest first.
    compacted: Vec<String>,
    /// By the name of the compacted file.
    indexes: HashMap<String, Index>,
}

/// The spans of a compacted file, by the name of the file that they came from.
#[derive(Debug)]
struct Index {
    header: u64,
    spans: HashMap<String, Vec<Span>>,
}

impl Relocator {
    /// Returns the position of the unread rows of the file at `path`, or `None` if they are not all
    /// in one file of the table. `is_rows` says whether positions count rows or bytes.
    pub(super) async fn find(
        &self,
        root: &TableRoot,
        path: &Path,
        position: &Position,
        is_rows: bool,
    ) -> Result<Option<Position>> {
        if *path == root.path {
            return Ok(None);
        }
        let cache = &mut *self.0.lock().await;
        if cache.table.is_none()
            && let Some((table, log)) = covering_log(root).await?
        {
            (cache.table, cache.log) = (Some(table), log);
        }
        let Some(root) = &cache.table.clone() else { return Ok(None) };
        let name = root.relative(path);
        let mut is_current = false;
        loop {
            if let Some(moved) = cache.find(root, name, position, is_rows).await? {
                return Ok(Some(moved));
            }
            if is_current {
                return Ok(None);
            }
            is_current = !cache.refresh(root).await?;
        }
    }
}

impl Cache {
    /// Reads the new commits. Returns whether the compacted files have changed.
    async fn refresh(&mut self, root: &TableRoot) -> Result<bool> {
        self.log.refresh(root, Since::LastOverwrite).await?;
        let entries = self.log.entries().into_iter().rev().filter(Entry::is_spliced);
        let compacted: Vec<String> = entries.map(|entry| entry.name.to_owned()).collect();
        self.indexes.retain(|name, _| compacted.contains(name));
        Ok(std::mem::replace(&mut self.compacted, compacted) != self.compacted)
    }

    async fn find(
        &mut self,
        root: &TableRoot,
        name: &str,
        position: &Position,
        is_rows: bool,
    ) -> Result<Option<Position>> {
        let mut files: Vec<_> =
            self.compacted.iter().filter(|file| folder_of(file) == folder_of(name)).collect();
        files.sort_by_key(|file| !self.indexes.contains_key(*file));
        for file in files {
            if !self.indexes.contains_key(file) {
                let Some(provenance) = Provenance::read(root, file).await? else { continue };
                if self.indexes.values().map(|it| it.spans.len()).sum::<usize>() > CACHED_SPANS_MAX
                {
                    self.indexes.clear();
                }
                self.indexes.insert(file.clone(), Index::of(&provenance));
            }
            let index = self.indexes.get(file);
            if let Some(moved) =
                index.and_then(|it| it.translate(base_name(name), position, is_rows))
            {
                return Ok(Some(Position { moved: Some(join(&root.path, file)?.into()), ..moved }));
            }
        }
        Ok(None)
    }
}

impl Index {
    fn of(provenance: &Provenance) -> Self {
        let mut spans: HashMap<String, Vec<Span>> = HashMap::new();
        for span in provenance.spans() {
            spans.entry(span.file.clone()).or_default().push(span.clone());
        }
        Self { header: provenance.header, spans }
    }

    /// Translates a position in `file`, if one span has all the rows that it has yet to read.
    fn translate(&self, file: &str, position: &Position, is_rows: bool) -> Option<Position> {
        let start = if is_rows { position.row } else { position.byte }.max(self.header);
        let end = |span: &Span| position.end().min(span.file_end).max(start);
        let has_all = |span: &&Span| span.from <= start && end(span) <= span.from + span.length;
        let span = self.spans.get(file)?.iter().find(has_all)?;
        let (at, until) = (span.at + (start - span.from), span.at + (end(span) - span.from));
        let (row, byte) = if is_rows { (at, 0) } else { (0, at) };
        Some(Position {
            row,
            byte,
            lines: span.lines + position.lines.max(u64::from(self.header > 0)),
            until: Some(until),
            ended: at == until,
            file: None,
            is_committed: true,
            ..position.clone()
        })
    }
}
