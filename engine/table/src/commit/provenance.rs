//! Where the rows of a compacted file came from.
//!
//! A compacted file is a concatenation of *runs*. A run is the content of one file that a sink
//! committed. Offsets count rows in Parquet, and bytes of the decompressed content in text files,
//! as read positions do.
//!
//! The provenance is Zstandard-compressed JSON in `_commits/_provenance/`. It is separate from the
//! log and from the file, because a plain scan does not need it.

use std::ops::Range;

use object_store::ObjectStoreExt as _;
use rainstorm_base::format::{Format, Unreadable};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use serde::{Deserialize, Serialize};

use super::packs::FOLDER;
use super::record::{Author, Origin, Rewritten};
use crate::table_root::TableRoot;
use crate::write::writer::join;

const FORMAT: Format = Format::new("provenance", 1);

/// The content of a file that was replaced, or a part of it, within a compacted file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The replaced file's name, without the folder.
    pub file: String,
    /// Where the span began in the replaced file, and where that file ended.
    pub from: u64,
    pub file_end: u64,
    /// Where the span begins in the compacted file.
    pub at: u64,
    pub length: u64,
    /// The number of lines between the header and `at`.
    pub lines: u64,
}

impl Span {
    /// Returns its place in the compacted file.
    pub fn range(&self) -> Range<u64> {
        self.at..self.at + self.length
    }
}

/// The rows that a sink committed as one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub span: Span,
    pub origin: Origin,
    /// The index of the commit's author in [`Provenance::writers`], and its checkpoint.
    pub writer: usize,
    pub epoch: u64,
    /// Whether INSERT OVERWRITE wrote it.
    pub(crate) replaces: bool,
    pub(crate) time_ms: TimestampMs,
    pub rows: Option<u64>,
    /// The size and the version hash of the original file, which decide the worker that reads the
    /// run in a monitored table.
    pub bytes: u64,
    pub version: u32,
}

/// The runs of a compacted file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Provenance {
    /// The length of the CSV header, which the file and all that it replaced have in common.
    pub header: u64,
    /// The authors of the runs, each with checkpoint 0.
    pub writers: Vec<Author>,
    pub runs: Vec<Run>,
    /// The earlier compacted files that held these runs. A stopped job may have a position in one.
    pub(crate) formers: Vec<Span>,
}

#[derive(Serialize)]
struct Stored<'a> {
    version: u32,
    #[serde(flatten)]
    provenance: &'a Provenance,
}

/// Returns a name without its folder.
pub fn base_name(name: &str) -> &str {
    name.rsplit_once('/').map_or(name, |(_, base)| base)
}

/// Returns the name of a file in a folder, which may be empty.
pub fn in_folder(folder: &str, base: &str) -> String {
    if folder.is_empty() { base.to_owned() } else { format!("{folder}/{base}") }
}

/// Returns the folder of provenance files.
pub(super) fn folder() -> String {
    format!("{FOLDER}/_provenance/")
}

/// Returns the name of a compacted file's provenance. It has no extension that a glob would match.
pub(super) fn name_of(file: &str) -> String {
    folder() + base_name(file).split('.').next().unwrap_or_default()
}

impl Provenance {
    /// Reads the provenance of a compacted file. Returns `None` if the file has been deleted.
    #[boxed]
    pub async fn read(root: &TableRoot, file: &str) -> Result<Option<Self>> {
        let path = join(&root.path, &name_of(file))?;
        let Some(bytes) = root.get(&path).await? else { return Ok(None) };
        let name = format!("the provenance '{}'", root.display(&path));
        let damaged = || Error::Invalid(format!("{name} is malformed"));
        let text = zstd::decode_all(&*bytes).map_err(|_| damaged())?;
        match FORMAT.decode::<Self>(&text) {
            Ok(read) if read.is_valid() => Ok(Some(read)),
            Err(Unreadable::Newer(newer)) => Err(Error::unreadable(&name, newer)),
            _ => Err(damaged()),
        }
    }

    /// Returns whether the runs are consecutive and have authors.
    fn is_valid(&self) -> bool {
        let follows = |at: u64, run: &Run| {
            let is_valid = run.span.at == at && run.writer < self.writers.len();
            at.checked_add(run.span.length).filter(|_| is_valid)
        };
        !self.runs.is_empty() && self.runs.iter().try_fold(self.header, follows).is_some()
    }

    #[boxed]
    pub async fn write(&self, root: &TableRoot, file: &str) -> Result<()> {
        let path = join(&root.path, &name_of(file))?;
        let action = || format!("write '{}'", root.display(&path));
        let encode = || {
            let mut text = std::io::BufWriter::new(zstd::Encoder::new(Vec::new(), 0)?);
            serde_json::to_writer(
                &mut text,
                &Stored { version: FORMAT.version(), provenance: self },
            )?;
            text.into_inner()?.finish()
        };
        let bytes = encode().map_err(|error| Error::io(action(), error))?;
        let put = root.store.put(&path, bytes.into()).await;
        put.map(drop).map_err(|error| Error::storage(action(), error))
    }

    /// Returns the offset after the last run.
    pub fn end(&self) -> u64 {
        self.runs.last().map_or(self.header, |run| run.span.range().end)
    }

    /// Returns the spans of all files that this one has replaced.
    pub fn spans(&self) -> impl Iterator<Item = &Span> {
        self.runs.iter().map(|run| &run.span).chain(&self.formers)
    }

    /// Returns the index of an author in `writers`, and adds it if necessary.
    pub fn writer(&mut self, author: &Author) -> usize {
        let is_it = |it: &Author| it.is_same_sink(author) && it.generation == author.generation;
        // Only recent writers are searched: a table may have one for each run.
        let recent = self.writers.iter().enumerate().rev().take(16);
        let found = recent.filter(|(_, it)| is_it(it)).map(|(index, _)| index).next();
        found.unwrap_or_else(|| {
            self.writers.push(Author { epoch: 0, ..author.clone() });
            self.writers.len() - 1
        })
    }

    /// Returns the author of a run.
    pub fn author(&self, run: &Run) -> Author {
        Author { epoch: run.epoch, ..self.writers[run.writer].clone() }
    }

    /// Returns the authors with the lowest and the highest checkpoint of each generation.
    pub(crate) fn authors(&self) -> Vec<Author> {
        Author::extremes(self.runs.iter().map(|run| self.author(run)).collect())
    }

    /// Appends some runs of the compacted file `name`. `lines` is the number of lines before them.
    pub fn append(&mut self, name: &str, other: &Self, runs: Range<usize>, lines: u64) {
        let runs = &other.runs[runs];
        let (Some(first), Some(last)) = (runs.first(), runs.last()) else { return };
        let (from, end, at) = (first.span.at, last.span.range().end, self.end());
        let moved = |span: &Span| {
            let (start, stop) = (span.at.max(from), span.range().end.min(end));
            Span {
                file: span.file.clone(),
                from: span.from + (start - span.at),
                file_end: span.file_end,
                at: at + (start - from),
                length: stop.saturating_sub(start),
                lines: lines + span.lines.saturating_sub(first.span.lines),
            }
        };
        for run in runs {
            let writer = self.writer(&other.writers[run.writer]);
            self.runs.push(Run { span: moved(&run.span), writer, ..run.clone() });
        }
        self.formers.extend(other.formers.iter().map(moved).filter(|span| span.length > 0));
        let (file, file_end) = (base_name(name).to_owned(), other.end());
        self.formers.push(Span { file, from, file_end, at, length: end - from, lines });
    }

    /// Summarizes the runs for the log. Returns `None` if there are none.
    pub fn summary(&self, level: u32) -> Option<Rewritten> {
        let commits = || self.runs.iter().map(|run| run.origin.commit);
        let times = || self.runs.iter().map(|run| run.time_ms);
        Some(Rewritten {
            first: self.runs.first()?.origin,
            last: self.runs.last()?.origin,
            commits: (commits().min()?, commits().max()?),
            times: times().min().zip(times().max()),
            level,
            runs: self.runs.len() as u64,
            folded: None,
        })
    }
}

/// Returns the maximal ranges of consecutive indexes that have the same class, with that class.
pub fn stretches<T: PartialEq>(classes: impl Iterator<Item = T>) -> Vec<(T, Range<usize>)> {
    let mut stretches: Vec<(T, Range<usize>)> = Vec::new();
    for (index, class) in classes.enumerate() {
        match stretches.last_mut() {
            Some((last, range)) if *last == class => range.end = index + 1,
            _ => stretches.push((class, index..index + 1)),
        }
    }
    stretches
}
