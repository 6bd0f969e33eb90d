//! Scans one snapshot. A split is a list of small files, or a portion of a large one.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::connector::{Read, Source, Split, SplitReader};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use tokio_util::task::AbortOnDropHandle;

use crate::catalog::{Table, TableHandle};
use crate::files::CONCURRENCY;
use crate::options::Version;
use crate::scan::deletes::Deletes;
use crate::scan::plan::{self, FileTask};
use crate::scan::pruning::Condition;
use crate::scan::reader::{FileRows, Portion, Selection};
use crate::spec::manifest::Statistics;
use crate::spec::schema::Schema;
use crate::stored;

const SPLITS_PER_SUBTASK: u64 = 4;
const SPLIT_BYTES_MIN: u64 = 256 << 10;
const SPLIT_BYTES_MAX: u64 = 128 << 20;
/// A file costs as much as reading this many bytes more.
const OPENING_BYTES: u64 = 64 << 10;
/// How many files of a split are opened before their turn.
const FILES_AHEAD: usize = 4;

#[derive(Debug)]
pub(super) struct Scan {
    handle: TableHandle,
    spec: SourceSpec,
    version: Version,
    /// The table, as this process first saw it. Its splits name their files, so any version serves.
    loaded: OnceCell<Arc<Deletes>>,
}

/// What is left of a split.
#[derive(Serialize, Deserialize)]
struct ScanPosition {
    table_uuid: String,
    /// The schema in which the columns were found by name.
    schema_id: i32,
    files: VecDeque<(FileTask, Portion)>,
}

impl Scan {
    pub(super) fn new(handle: TableHandle, spec: &SourceSpec, version: Version) -> Self {
        Self { handle, spec: spec.clone(), version, loaded: OnceCell::new() }
    }

    async fn loaded(&self) -> Result<&Arc<Deletes>> {
        let load = || async { Ok(Arc::new(Deletes::new(&self.handle.load().await?))) };
        self.loaded.get_or_try_init(load).await
    }

    fn selection(&self, stored: &Schema) -> Result<Selection> {
        let SourceSpec { schema, filters, table_schema, .. } = &self.spec;
        Selection::declared(schema, filters, table_schema, &stored.fields).map_err(Error::Invalid)
    }

    /// Returns the files that may have matching rows, and the id of the schema.
    async fn plan(&self, table: &Table) -> Result<(Vec<FileTask>, i32)> {
        let (snapshot, schema) = table.at(&self.version)?;
        let condition =
            Condition::of(&self.spec.filters, &self.selection(schema)?.fields, &table.metadata);
        let mut manifests = plan::live_manifests(table, snapshot).await?;
        manifests.retain(|manifest| condition.may_match_manifest(manifest));
        let reads: Vec<_> =
            manifests.iter().map(|manifest| plan::entries(table, manifest)).collect();
        let mut reads = stream::iter(reads).buffered(CONCURRENCY);
        let mut files = Vec::new();
        while let Some(entries) = reads.try_next().await? {
            for mut entry in entries.into_iter().filter(|it| condition.may_match_file(&it.file)) {
                Arc::make_mut(&mut entry.file).statistics = Statistics::default();
                files.push(entry.file);
            }
        }
        Ok((plan::tasks(&files, &table.metadata), schema.id))
    }

    async fn list(&self, parallelism: usize) -> Result<Vec<Split>> {
        let table = self.handle.load().await?;
        let _ = self.loaded.set(Arc::new(Deletes::new(&table)));
        let (tasks, schema_id) = self.plan(&table).await?;
        let splits = pack(tasks, parallelism).into_iter().enumerate().map(|(index, files)| {
            let table_uuid = table.metadata.table_uuid.clone();
            let position = stored::encode(&ScanPosition { table_uuid, schema_id, files });
            Split { id: format!("files-{index}"), position }
        });
        Ok(splits.collect())
    }

    async fn reader(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let position: ScanPosition = stored::decode("the position of a scan", &split.position)?;
        let mut deletes = Arc::clone(self.loaded().await?);
        if deletes.table.metadata.schema_with_id(position.schema_id).is_none() {
            deletes = Arc::new(Deletes::new(&self.handle.load().await?));
        }
        deletes.table.check_identity(&position.table_uuid)?;
        let schema = deletes.table.metadata.schema_with_id(position.schema_id);
        let expired =
            || Error::Invalid("the schema of the scan has expired; run the query again".into());
        let selection = Arc::new(self.selection(schema.ok_or_else(expired)?)?);
        let (handle, opening) = (self.handle.clone(), VecDeque::new());
        Ok(Box::new(ScanReader { handle, deletes, selection, position, current: None, opening }))
    }
}

/// Divides files into splits of about equal size.
fn pack(tasks: Vec<FileTask>, parallelism: usize) -> Vec<VecDeque<(FileTask, Portion)>> {
    let total =
        tasks.iter().map(|task| task.file.bytes + OPENING_BYTES).fold(0, u64::saturating_add);
    let share = total / (parallelism.max(1) as u64 * SPLITS_PER_SUBTASK);
    let target = share.clamp(SPLIT_BYTES_MIN, SPLIT_BYTES_MAX);
    let mut splits = Vec::<VecDeque<_>>::new();
    let mut room = 0;
    for task in tasks {
        // Each portion reads the file's deletes again.
        let count_max = if task.deletes.is_empty() { 1024 } else { parallelism.max(1) };
        let count = (task.file.bytes.div_ceil(target) as usize).clamp(1, count_max);
        let bytes = task.file.bytes / count as u64 + OPENING_BYTES;
        for index in 0..count {
            let piece = (task.clone(), Portion { index, count, next_row: 0 });
            if let Some(last) = splits.last_mut().filter(|_| bytes <= room) {
                last.push_back(piece);
            } else {
                splits.push([piece].into());
                room = target;
            }
            room = room.saturating_sub(bytes);
        }
    }
    splits
}

#[async_trait]
impl Source for Scan {
    fn bounded(&self) -> bool {
        true
    }

    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>> {
        self.list(parallelism).await.map_err(|error| self.handle.named(&error))
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        self.reader(split).await.map_err(|error| self.handle.named(&error))
    }
}

/// Opens a file, and reads its first rows.
type Opening = AbortOnDropHandle<Result<(FileRows, Option<RecordBatch>)>>;

struct ScanReader {
    handle: TableHandle,
    deletes: Arc<Deletes>,
    selection: Arc<Selection>,
    position: ScanPosition,
    /// The first file of the position, once it is open.
    current: Option<FileRows>,
    /// The files that follow.
    opening: VecDeque<Opening>,
}

impl ScanReader {
    fn open_ahead(&mut self) {
        for (task, portion) in
            self.position.files.iter().take(FILES_AHEAD).skip(self.opening.len()).cloned()
        {
            let (deletes, selection) = (Arc::clone(&self.deletes), Arc::clone(&self.selection));
            self.opening.push_back(AbortOnDropHandle::new(rainstorm_base::spawn(async move {
                let live = deletes.live_rows(&task).await?;
                let mut file = selection.open(&deletes.table, &task.file, live, portion).await?;
                let first = file.next().await?;
                Ok((file, first))
            })));
        }
    }

    async fn next(&mut self) -> Result<Read> {
        loop {
            let rows = if let Some(file) = &mut self.current {
                file.next().await?
            } else {
                self.open_ahead();
                let Some(opening) = self.opening.front_mut() else { return Ok(Read::End) };
                let opened = opening.await;
                self.opening.pop_front();
                let path = &self.position.files[0].0.file.path;
                let (file, first) =
                    opened.map_err(|error| crate::files::damaged(path, error))??;
                self.current = Some(file);
                first
            };
            if let Some((rows, file)) = rows.zip(self.current.as_ref()) {
                self.position.files[0].1.next_row = file.rows.next_row();
                return Ok(Read::Rows(rows));
            }
            self.current = None;
            self.position.files.pop_front();
        }
    }
}

#[async_trait]
impl SplitReader for ScanReader {
    async fn read(&mut self) -> Result<Read> {
        self.next().await.map_err(|error| self.handle.named(&error))
    }

    fn take_notes(&mut self) -> InputNotes {
        self.current.as_mut().map_or_default(FileRows::take_notes)
    }

    fn position(&self) -> String {
        stored::encode(&self.position)
    }

    fn joins_inputs(&self) -> bool {
        true
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        self.current.as_ref().map_or(0, |file| file.rows.memory_bytes() * (1 + self.opening.len()))
    }
}
