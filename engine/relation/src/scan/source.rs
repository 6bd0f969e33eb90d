//! The bounded source of a relation's rows.
//!
//! Each file and each part is a split. The splits of a job may be opened in another process, or
//! without the snapshot from which they were listed. So the position of a file of upserts also names
//! the other files that may have its keys.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use futures::StreamExt as _;
use rainstorm_base::format::Format;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, ManagedScan, Reads};
use rainstorm_core::connector::{
    ConnectorContext, Divisible, PieceSize, Pieces, Source, SourceRef, Split, SplitReader,
    SplitState, Watch,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::sync::lock;
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::source::position::Position;
use rainstorm_table::specs::ALLOW_EMPTY;
use rainstorm_table::table_root::TableRoot;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::readers::{
    CountingPiece, CountingReader, Envelope, WholeFiles, WholePieces, WholeReader,
};
use super::{Scan, ScanSpec};
use crate::rows::columns::{conform, nullable, union};
use crate::snapshot::{Snapshot, StatementRows};
use crate::stored::StoredTable;
use crate::stored::files::Files;

const FORMAT: Format = Format::new("position among files", 1);
const WHAT: &str = "the position in a table";
/// The id of the split of all rows, and the start of that of a part. No file path begins with a slash.
const ALL_ROWS: &str = "/all rows";
const PART: &str = "/recent changes ";

/// Returns the source of a scan that reads the rows of a managed relation, and `None` for any other.
pub(crate) fn rows_source(
    spec: &SourceSpec,
    context: &ConnectorContext,
) -> Result<Option<SourceRef>> {
    let Some(mark) = ManagedScan::of(&spec.options)?.filter(|mark| mark.reads == Reads::Rows)
    else {
        return Ok(None);
    };
    let statement = context.storage.extension::<StatementRows>();
    if let Some(rows) = statement.and_then(|rows| rows.0.get(mark.relation.url())) {
        return rows.source(spec, context).map(Some);
    }
    let snapshot = snapshot_of(&mark)?;
    let relation = snapshot.as_ref().map_or(&mark.relation, |snapshot| &snapshot.relation);
    let is_in_process = snapshot.as_ref().is_some_and(|snapshot| !snapshot.changes.is_empty());
    let source = RowsSource::new(spec, relation, context);
    Ok(Some(Arc::new(RowsSource { snapshot, is_in_process, ..source })))
}

/// Prepares a scan of the files of a managed relation, which may have none. Returns their splits if
/// the scan's mark names them.
pub(crate) fn pin_files(
    spec: &mut SourceSpec,
    context: &ConnectorContext,
) -> Result<Option<Vec<Split>>> {
    let Some(mark) = ManagedScan::of(&spec.options)?.filter(|mark| mark.reads == Reads::Files)
    else {
        return Ok(None);
    };
    spec.options.insert(ALLOW_EMPTY.key.to_owned(), "true".to_owned());
    let Some(snapshot) = snapshot_of(&mark)? else { return Ok(None) };
    spec.options.insert("path".to_owned(), snapshot.relation.url().to_owned());
    let root = TableRoot::resolve(snapshot.relation.url(), &context.storage)?;
    let files = snapshot.files.list.iter().enumerate();
    files.map(|(rank, file)| file.split(&root, rank)).collect::<Result<_>>().map(Some)
}

fn snapshot_of(mark: &ManagedScan) -> Result<Option<Snapshot>> {
    let snapshot = mark.files.as_deref().map(serde_json::from_str::<Snapshot>).transpose();
    snapshot.map_err(|error| Error::unreadable("the files in the plan of a table", error))
}

/// A scan, and the reader of its whole files.
struct Opened {
    /// The start of the positions that name its files.
    envelope: Envelope,
    scan: Arc<Scan>,
    whole: OnceCell<Arc<WholeFiles>>,
}

/// How a split is read.
enum Reading {
    Whole(Arc<WholeFiles>, Envelope, Split),
    Counting(CountingReader, Envelope),
}

pub(crate) struct RowsSource {
    spec: ScanSpec,
    relation: Arc<Definition>,
    /// `None` stands for the files as they are when the splits are listed.
    snapshot: Option<Snapshot>,
    /// Whether every split is opened with this snapshot.
    is_in_process: bool,
    /// Whether the rows must have one reader.
    is_sequential: bool,
    context: ConnectorContext,
    /// The scan of the split that was opened last.
    opened: Mutex<Option<Arc<Opened>>>,
}

impl std::fmt::Debug for RowsSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RowsSource").field(&self.relation.url()).finish()
    }
}

impl RowsSource {
    fn new(spec: &SourceSpec, relation: &Arc<Definition>, context: &ConnectorContext) -> Self {
        Self {
            spec: ScanSpec::of_source(spec),
            relation: Arc::clone(relation),
            snapshot: None,
            is_in_process: false,
            is_sequential: spec.request().feeds_lookups,
            context: context.clone(),
            opened: Mutex::default(),
        }
    }

    /// Creates a source whose splits are read in this process.
    pub(crate) fn in_process(
        spec: &SourceSpec,
        snapshot: &Snapshot,
        context: &ConnectorContext,
    ) -> Self {
        let source = Self::new(spec, &snapshot.relation, context);
        Self { snapshot: Some(snapshot.clone()), is_in_process: true, ..source }
    }

    fn root(&self) -> Result<TableRoot> {
        TableRoot::resolve(self.relation.url(), &self.context.storage)
    }

    /// Returns the scan of these files, or else the source's own.
    fn opened(&self, files: Option<Files>) -> Result<Arc<Opened>> {
        let envelope = files.as_ref().map_or_default(envelope_of);
        let mut last = lock(&self.opened);
        if let Some(opened) = last.as_ref().filter(|opened| opened.envelope.0 == envelope.0) {
            return Ok(Arc::clone(opened));
        }
        let own = self.snapshot.clone().filter(|_| self.is_in_process && files.is_none());
        let snapshot =
            own.unwrap_or_else(|| Snapshot::of_files(&self.relation, files.unwrap_or_default()));
        let scan = Arc::new(Scan::new(&self.spec, &snapshot, &self.context)?);
        Ok(Arc::clone(last.insert(Arc::new(Opened { envelope, scan, whole: OnceCell::new() }))))
    }

    fn file_splits(&self, files: &Files, envelope: &Envelope) -> Result<Vec<Split>> {
        let mut splits = Vec::with_capacity(files.list.len());
        if !files.list.is_empty() {
            let root = self.root()?;
            for (rank, file) in files.list.iter().enumerate() {
                let Split { id, position } = file.split(&root, rank)?;
                splits.push(Split { id, position: envelope.around(position) });
            }
        }
        Ok(splits)
    }

    fn own_splits(&self) -> Result<Vec<Split>> {
        let (scan, envelope) = (Arc::clone(&self.opened(None)?.scan), Envelope::default());
        if self.is_sequential || scan.is_small() {
            return Ok(vec![all_rows(&envelope)]);
        }
        let mut splits = self.file_splits(&scan.files, &envelope)?;
        for number in 0..scan.parts.len() {
            let position = Position { rank: splits.len() as i64, ..Position::default() };
            splits.push(Split { id: format!("{PART}{number}"), position: position.print() });
        }
        Ok(splits)
    }

    async fn reading(&self, split: &Split) -> Result<Reading> {
        let (files, inner) = parse(&split.position)?;
        let opened = self.opened(files)?;
        let (scan, envelope) = (&opened.scan, opened.envelope.clone());
        let position = Position::parse(&inner)?;
        let rows = if split.id == ALL_ROWS || position.ended {
            Arc::clone(scan).read()
        } else {
            let index = self.step_of(scan, &split.id)?;
            let plan = scan.plan().await?;
            let is_file = index.is_none_or(|index| index < scan.files.list.len());
            let step = index.and_then(|index| plan.steps.get(index));
            let Some(step) = step.filter(|step| !(is_file && step.is_whole)) else {
                let whole = opened.whole.get_or_try_init(|| whole_files(scan)).await?;
                let split = Split { id: split.id.clone(), position: inner };
                return Ok(Reading::Whole(Arc::clone(whole), envelope, split));
            };
            let (batches, output) = (step.rows.read(&nullable(&scan.output)), scan.output.clone());
            batches.map(move |batch: Result<Batch>| conform(batch?.rows(), &output)).boxed()
        };
        Ok(Reading::Counting(CountingReader::new(rows, position, envelope.clone()), envelope))
    }

    /// Returns the index of a split's step, or `None` for a file whose rows depend on no other.
    fn step_of(&self, scan: &Scan, id: &str) -> Result<Option<usize>> {
        let files = &scan.files.list;
        let index = if let Some(number) = id.strip_prefix(PART) {
            let number = number.parse::<usize>().ok().filter(|number| *number < scan.parts.len());
            number.map(|number| files.len() + number)
        } else if self.relation.key.is_empty() && scan.parts.is_empty() {
            return Ok(None);
        } else {
            let directory = format!("{}/", self.root()?.path);
            files.iter().position(|file| id.strip_prefix(&directory) == Some(file.name.as_str()))
        };
        let unknown = || Error::restore(WHAT, format!("'{id}' is not among the table's files"));
        index.map(Some).ok_or_else(unknown)
    }
}

pub(super) async fn whole_files(scan: &Scan) -> Result<Arc<WholeFiles>> {
    let (current, mut columns) = (scan.plan().await?.current.clone(), nullable(&scan.output));
    if let Some(current) = &current {
        columns = union(&columns, &current.columns);
    }
    let files = scan.table.scan(&columns, scan.filter.as_ref(), scan.limit)?;
    Ok(Arc::new(WholeFiles { scan: files, current, output: Arc::clone(&scan.output) }))
}

fn all_rows(envelope: &Envelope) -> Split {
    Split { id: ALL_ROWS.to_owned(), position: envelope.around(Position::default().print()) }
}

fn envelope_of(files: &Files) -> Envelope {
    let (version, files) = (FORMAT.version(), json!(files));
    Envelope(Some(format!(r#"{{"version":{version},"files":{files},"position":"#).into()))
}

/// Returns the files that a position names, if any, and the position in the split's own.
fn parse(position: &str) -> Result<(Option<Files>, String)> {
    let value: Value = serde_json::from_str(position).unwrap_or_default();
    let Some(files) = value.get("files") else { return Ok((None, position.to_owned())) };
    FORMAT.parse(position).map_err(|newer| Error::restore(WHAT, newer))?;
    let files = Files::deserialize(files).map_err(|error| Error::restore(WHAT, error))?;
    Ok((Some(files), value["position"].to_string()))
}

#[async_trait]
impl Source for RowsSource {
    fn bounded(&self) -> bool {
        true
    }

    fn split_name(&self, id: &str) -> String {
        match object_store::path::Path::parse(id).ok().zip(self.root().ok()) {
            Some((path, root)) if !id.starts_with('/') => root.display(&path),
            _ => self.relation.url().to_owned(),
        }
    }

    fn rank(&self, split: &Split) -> Option<i64> {
        Some(Position::parse(&parse(&split.position).ok()?.1).ok()?.rank)
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        let files = match &self.snapshot {
            Some(_) if self.is_in_process => return self.own_splits(),
            Some(snapshot) => Arc::clone(&snapshot.files),
            None => Arc::new(StoredTable::new(&self.relation, &self.context).files().await?),
        };
        if self.is_sequential {
            return Ok(vec![all_rows(&envelope_of(&files))]);
        }
        if self.relation.key.is_empty() {
            return self.file_splits(&files, &Envelope::default());
        }
        let mut splits = Vec::new();
        for group in files.groups() {
            splits.extend(self.file_splits(&group, &envelope_of(&group))?);
        }
        Ok(splits)
    }

    fn split_bytes(&self, split: &Split) -> Option<u64> {
        let snapshot = self.snapshot.as_ref().filter(|_| split.id == ALL_ROWS)?;
        Some(snapshot.files.bytes() + snapshot.parts().map(crate::Part::bytes).sum::<u64>())
    }

    async fn cut(&self, split: Split, parts: usize) -> Result<Vec<Split>> {
        if self.is_in_process {
            return match self.reading(&split).await? {
                Reading::Whole(files, _, whole) => files.scan.source.cut(whole, parts).await,
                Reading::Counting(..) => Ok(vec![split]),
            };
        }
        if self.is_sequential || !self.relation.key.is_empty() {
            return Ok(vec![split]);
        }
        let whole = whole_files(&self.opened(None)?.scan).await?;
        whole.scan.source.cut(split, parts).await
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        Ok(match self.reading(split).await? {
            Reading::Whole(files, envelope, split) => {
                let lines = files.scan.source.open(&split).await?;
                Box::new(WholeReader::new(lines, files, envelope))
            }
            Reading::Counting(reader, _) => Box::new(reader),
        })
    }

    fn divisible(self: Arc<Self>) -> Option<Arc<dyn Divisible>> {
        let own = self.is_in_process.then(|| self.opened(None).ok()).flatten();
        let is_small = own.is_some_and(|opened| opened.scan.is_small());
        if is_small || self.is_sequential || self.spec.limit.is_some() { None } else { Some(self) }
    }
}

#[async_trait]
impl Divisible for RowsSource {
    async fn pieces(&self, split: &Split, size: PieceSize) -> Result<Box<dyn Pieces>> {
        Ok(match self.reading(split).await? {
            Reading::Whole(files, envelope, split) => {
                let pieces = files.scan.source.pieces(&split, size).await?;
                Box::new(WholePieces { pieces, files, envelope })
            }
            Reading::Counting(reader, envelope) => {
                let ended = Position { ended: true, ..Position::default() };
                let positions = [split.position.clone(), envelope.around(ended.print())];
                let reader: Box<dyn SplitReader> = Box::new(reader);
                Box::new(CountingPiece { piece: Some((split.clone(), reader)), positions })
            }
        })
    }

    fn watch(&self, _splits: &mut Vec<SplitState>) -> Result<Option<Arc<dyn Watch>>> {
        Ok(None)
    }
}
