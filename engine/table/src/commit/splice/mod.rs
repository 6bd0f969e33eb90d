//! Copies the rows of several files into one, in order, and records their provenance.
//!
//! The copy does not depend on how a table declares its columns. Text is copied byte for byte, and
//! Parquet with the columns of the files. A file's name tells its format and its compression.

pub(crate) mod parquet;
pub(crate) mod text;

use std::ops::Range;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use object_store::ObjectMeta;
use object_store::buffered::BufWriter;
use rainstorm_core::{Error, Result};
use rainstorm_formats::Compression;
use tokio::io::AsyncWriteExt as _;

use self::parquet::ParquetCopy;
use self::text::TextCopy;
use super::locations;
use super::log::Entry;
use super::provenance::{self, Provenance, Run, Span, base_name, in_folder};
use super::record::{Added, TableFile};
use crate::compaction::outdated::PresentColumns;
use crate::table_root::{TableRoot, version_hash};
use crate::write::writer::join;

/// Files up to this size are uploaded whole, and larger ones in parts of this size.
const UPLOAD_BYTES: usize = 8 << 20;
/// How many parts are uploaded at once.
const UPLOADS_AT_ONCE: usize = 2;
/// How many files are opened at once.
const OPENS_AT_ONCE: usize = 8;

/// A file to copy from. It must have been written by a sink or by [`splice`].
pub(crate) struct Input<'a> {
    entry: Entry<'a>,
    /// The length of its CSV header, if it is copied whole.
    header: u64,
    /// Its provenance and the runs to copy, unless it is copied whole.
    runs: Option<(Provenance, Vec<Range<usize>>)>,
}

impl<'a> Input<'a> {
    /// Copies a file without its first `header` bytes.
    pub(crate) fn whole(entry: Entry<'a>, header: u64) -> Self {
        Self { entry, header, runs: None }
    }

    /// Copies ranges of the runs of a compacted file.
    pub(crate) fn runs_of(
        entry: Entry<'a>,
        provenance: Provenance,
        runs: Vec<Range<usize>>,
    ) -> Self {
        Self { entry, header: provenance.header, runs: Some((provenance, runs)) }
    }
}

/// A file that is open for reading.
pub(crate) struct Opened {
    root: TableRoot,
    meta: ObjectMeta,
}

impl Opened {
    /// Opens a file of the table. Returns `None` if it is gone.
    pub(crate) async fn new(root: &TableRoot, name: &str) -> Result<Option<Self>> {
        let found = locations::open(root, &join(&root.path, name)?).await?;
        Ok(found.map(|(root, meta)| Self { root, meta }))
    }

    /// Returns its size in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.meta.size
    }

    fn name(&self) -> String {
        self.root.display(&self.meta.location)
    }

    fn changed(&self) -> Error {
        Error::Invalid(format!("file '{}' has changed since it was committed", self.name()))
    }
}

/// Returns the extensions of a name that a sink gave to a file, such as `.csv.gz`.
pub fn extensions(name: &str) -> &str {
    let compression = Compression::of_file_name(name).extension();
    let stem = name.strip_suffix(compression).unwrap_or(name);
    &name[stem.rfind('.').unwrap_or(stem.len())..]
}

/// The file that is being written.
struct Upload {
    writer: BufWriter,
    name: String,
    bytes: u64,
}

impl Upload {
    async fn put(&mut self, bytes: Vec<u8>) -> Result<()> {
        self.bytes += bytes.len() as u64;
        let put = self.writer.put(bytes.into()).await;
        put.map_err(|error| Error::storage(format!("write '{}'", self.name), error))
    }
}

enum Copier {
    Parquet(Box<ParquetCopy>),
    Text(Box<TextCopy>),
}

impl Copier {
    /// Copies ranges of a file, and returns the length and the number of lines of each. The last
    /// range may end beyond the file.
    async fn copy(
        &mut self,
        file: &Opened,
        ranges: &[Range<u64>],
        upload: &mut Upload,
    ) -> Result<Vec<(u64, u64)>> {
        match self {
            Self::Parquet(copy) => copy.copy(file, ranges, upload).await,
            Self::Text(copy) => copy.copy(file, ranges, upload).await,
        }
    }
}

/// Writes the rows of `inputs` to a new file in their folder, under its unplaced name. They must
/// have the same extensions and CSV header, and Parquet columns of one name must have one type.
/// A Parquet file gets the `present` columns, if they are given.
///
/// Returns the file for a commit, or else the name of a file that is needed and gone.
pub(crate) async fn splice(
    root: &TableRoot,
    inputs: Vec<Input<'_>>,
    level: u32,
    present: Option<&PresentColumns>,
) -> Result<Result<Added, String>> {
    let nothing = || Error::Internal("there are no rows to compact".to_owned());
    let (first, header) = inputs.first().map(|it| (it.entry, it.header)).ok_or_else(nothing)?;
    let (id, extensions) = (rainstorm_base::ids::unique_id().simple(), extensions(first.name));
    let name = in_folder(first.folder(), &format!("compacted-{id}{extensions}"));
    let opens: Vec<_> = inputs.iter().map(|input| Opened::new(root, input.entry.name)).collect();
    let opened: Vec<_> = futures::stream::iter(opens).buffered(OPENS_AT_ONCE).try_collect().await?;
    let mut files = Vec::new();
    for (input, file) in inputs.iter().zip(opened) {
        match file {
            Some(file) if file.meta.size == input.entry.bytes => files.push(file),
            Some(file) => return Err(file.changed()),
            None => return Ok(Err(input.entry.name.to_owned())),
        }
    }
    let path = join(&root.path, &locations::unplaced(&name))?;
    let writer = BufWriter::with_capacity(Arc::clone(&root.store), path.clone(), UPLOAD_BYTES);
    let writer = writer.with_max_concurrency(UPLOADS_AT_ONCE);
    let mut upload = Upload { writer, name: root.display(&path), bytes: 0 };
    let provenance = match write(root, inputs, &files, header, present, &mut upload).await {
        Ok(Ok(provenance)) => provenance,
        Ok(Err(gone)) => return upload.abort(Ok(Err(gone))).await,
        Err(error) => return upload.abort(Err(error)).await,
    };
    let closed = upload.writer.shutdown().await;
    closed.map_err(|error| Error::io(format!("write '{}'", upload.name), error))?;
    provenance.write(root, &name).await?;
    let rows = provenance.runs.iter().map(|run| run.rows).sum();
    let rewritten = Some(Box::new(provenance.summary(level).ok_or_else(nothing)?));
    Ok(Ok(Added {
        file: TableFile { name, rows, bytes: upload.bytes },
        index: 0,
        rewritten,
        place: None,
    }))
}

impl Upload {
    /// Discards the uploaded parts, and returns the result that is the reason.
    async fn abort<T>(mut self, result: T) -> T {
        if let Err(error) = self.writer.abort().await {
            tracing::warn!(file = self.name, %error, "could not discard an unfinished file");
        }
        result
    }
}

/// Copies the rows, and returns their provenance or the name of one that is gone.
async fn write(
    root: &TableRoot,
    inputs: Vec<Input<'_>>,
    files: &[Opened],
    header: u64,
    present: Option<&PresentColumns>,
    upload: &mut Upload,
) -> Result<Result<Provenance, String>> {
    let mut copier = match files.first() {
        Some(first) if extensions(first.meta.location.as_ref()) != ".parquet" => {
            Copier::Text(Box::new(TextCopy::new(first, header, upload).await?))
        }
        _ => Copier::Parquet(Box::new(ParquetCopy::new(files, present).await?)),
    };
    let (mut provenance, mut lines) = (Provenance { header, ..Provenance::default() }, 0);
    for (Input { entry, mut runs, .. }, file) in inputs.into_iter().zip(files) {
        if runs.is_none() && entry.is_spliced() {
            let Some(own) = Provenance::read(root, entry.name).await? else {
                return Ok(Err(provenance::name_of(entry.name)));
            };
            let all = 0..own.runs.len();
            runs = Some((own, vec![all]));
        }
        let Some((own, runs)) = runs else {
            let rest = header..u64::MAX;
            for (length, count) in copier.copy(file, &[rest], upload).await? {
                add_run(&mut provenance, &entry, &file.meta, length, lines)?;
                lines += count;
            }
            continue;
        };
        let range =
            |it: &Range<usize>| own.runs[it.start].span.at..own.runs[it.end - 1].span.range().end;
        let ranges: Vec<_> = runs.iter().map(range).collect();
        let copied = copier.copy(file, &ranges, upload).await?;
        for ((runs, range), (length, count)) in runs.into_iter().zip(ranges).zip(copied) {
            if length != range.end - range.start || own.header != header {
                return Err(file.changed());
            }
            provenance.append(entry.name, &own, runs, lines);
            lines += count;
        }
    }
    let last = match copier {
        Copier::Parquet(copy) => copy.finish()?,
        Copier::Text(copy) => copy.finish()?,
    };
    upload.put(last).await?;
    Ok(Ok(provenance))
}

/// Records the copy of a file that a sink wrote.
fn add_run(
    provenance: &mut Provenance,
    entry: &Entry<'_>,
    file: &ObjectMeta,
    length: u64,
    lines: u64,
) -> Result<()> {
    let adopted = || Error::Internal(format!("'{}' was not written by a sink", entry.name));
    let author = entry.author.ok_or_else(adopted)?;
    let (from, at) = (provenance.header, provenance.end());
    let name = base_name(entry.name).to_owned();
    let run = Run {
        span: Span { file: name, from, file_end: from + length, at, length, lines },
        origin: entry.origin,
        writer: provenance.writer(author),
        epoch: author.epoch,
        replaces: entry.change.replaces(),
        time_ms: entry.times.map_or(file.last_modified.timestamp_millis(), |(time, _)| time),
        rows: entry.rows,
        bytes: entry.bytes,
        version: version_hash(file) as u32,
    };
    provenance.runs.push(run);
    Ok(())
}
