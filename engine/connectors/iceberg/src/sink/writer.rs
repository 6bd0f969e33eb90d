//! Writes the rows of one subtask into segments.

use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{Committable, SinkWriter};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};

use super::target::Target;
use crate::commit::segment::Segment;
use crate::digest::{Digest, digests};
use crate::spec::manifest::ContentFile;
use crate::spec::schema::Field;
use crate::stored;
use crate::write::conform::conform;
use crate::write::data::{DataWriter, MEMORY_BYTES_MAX};
use crate::write::file::FileWriter;
use crate::write::names::{Owner, Stamp};

/// What finding the last change of a key takes for each row.
const BYTES_PER_CHANGE: usize = 32;

pub(super) struct Writer {
    target: Arc<Target>,
    owner: Owner,
    attempt: (u64, u64),
    memory_bytes_max: usize,
    /// Set by the first row.
    output: Option<Output>,
    /// The changes of a keyed sink since its last segment, and their size.
    changes: Vec<Batch>,
    changes_bytes: usize,
    segments: u64,
    staged: Vec<Committable>,
}

struct Output {
    target: Arc<Target>,
    table_uuid: String,
    /// The sink's columns, with the ids of the table's fields.
    columns: Vec<Field>,
    key: Vec<Field>,
    data: DataWriter,
}

impl Output {
    async fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        self.data.write(conform(rows, &self.columns, &self.data.layout.fields)?).await
    }

    /// Returns the keys of some rows, in the table's types.
    fn keys(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let key = &self.target.key;
        let columns: Vec<_> = key.iter().map(|index| self.columns[*index].clone()).collect();
        let keys = rows.project(key).map_err(|error| Error::compute("select a key", error))?;
        conform(&keys, &columns, &self.key)
    }

    /// Writes the last change of each key. Returns the file of the keys that are deleted.
    async fn write_changes(&mut self, changes: Vec<Batch>) -> Result<Option<ContentFile>> {
        let mut seen = hashbrown::HashSet::<Digest>::new();
        let mut last = Vec::new();
        for batch in changes.into_iter().rev() {
            let keys = digests(self.keys(batch.rows())?.columns())?;
            let mut is_last: Vec<_> = keys.into_iter().rev().map(|key| seen.insert(key)).collect();
            is_last.reverse();
            last.push(batch.filter(&is_last.into())?);
        }
        drop(seen);
        let mut deleted: Option<FileWriter> = None;
        for batch in last.into_iter().rev() {
            let Some(weights) =
                batch.weights().filter(|it| it.values().iter().any(|weight| *weight < 0))
            else {
                self.write(batch.rows()).await?;
                continue;
            };
            let [inserted, retracted] = [1, -1].map(|sign| {
                let chosen = BooleanArray::from_unary(weights, |weight| weight.signum() == sign);
                filter_record_batch(batch.rows(), &chosen)
                    .map_err(|it| Error::compute("select changes", it))
            });
            self.write(&inserted?).await?;
            let layout = &self.data.layout;
            let file = match &mut deleted {
                Some(file) => file,
                none => none.insert(FileWriter::new(
                    &layout.files,
                    layout.names.data("keys"),
                    &self.key,
                    &layout.settings,
                )?),
            };
            let keys = self.keys(&retracted?)?;
            file.write(&keys).await?;
        }
        let Some(file) = deleted else { return Ok(None) };
        file.close().await.map(Some)
    }
}

impl Writer {
    pub(super) fn new(target: &Arc<Target>, owner: Owner, attempt: (u64, u64)) -> Self {
        Self {
            target: Arc::clone(target),
            owner,
            attempt,
            memory_bytes_max: MEMORY_BYTES_MAX,
            output: None,
            changes: Vec::new(),
            changes_bytes: 0,
            segments: 0,
            staged: Vec::new(),
        }
    }

    async fn accept(&mut self, batch: Batch) -> Result<()> {
        let output = match &mut self.output {
            Some(output) => output,
            none => none.insert(open(&self.target, &self.owner, self.attempt).await?),
        };
        output.data.memory_bytes_max = self.memory_bytes_max;
        if output.key.is_empty() {
            return output.write(batch.rows()).await;
        }
        self.changes_bytes += batch.memory_bytes() + batch.num_rows() * BYTES_PER_CHANGE;
        self.changes.push(batch);
        if self.changes_bytes > self.memory_bytes_max { self.end_segment().await } else { Ok(()) }
    }

    async fn end_segment(&mut self) -> Result<()> {
        let Some(output) = &mut self.output else { return Ok(()) };
        self.changes_bytes = 0;
        let deleted_keys = output.write_changes(std::mem::take(&mut self.changes)).await?;
        let segment = Segment {
            table_uuid: output.table_uuid.clone(),
            attempt: self.attempt,
            number: self.segments,
            key: output.key.iter().map(|field| field.id).collect(),
            files: output.data.finish().await?.into_iter().map(Arc::new).collect(),
            deleted_keys,
        };
        if !segment.files.is_empty() || segment.deleted_keys.is_some() {
            self.segments += 1;
            self.staged.push(Committable(stored::encode(&segment)));
        }
        Ok(())
    }
}

async fn open(target: &Arc<Target>, owner: &Owner, attempt: (u64, u64)) -> Result<Output> {
    let (table, columns) = target.prepare().await?;
    let fields = &table.metadata.schema().fields;
    let stored = |index: &usize| fields.iter().find(|field| field.id == columns[*index].id);
    let key = target.key.iter().filter_map(stored).cloned().collect();
    Ok(Output {
        target: Arc::clone(target),
        table_uuid: table.metadata.table_uuid.clone(),
        columns,
        key,
        data: DataWriter::new(
            &table,
            fields.clone(),
            owner.names(Stamp::Writer(attempt), &table.metadata),
        )?,
    })
}

#[async_trait]
impl SinkWriter for Writer {
    fn limit_memory(&mut self, bytes: usize) {
        self.memory_bytes_max = MEMORY_BYTES_MAX.min(bytes);
    }

    async fn write(&mut self, batch: Batch) -> Result<()> {
        self.accept(batch).await.map_err(|error| self.target.handle.named(&error))
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        self.end_segment().await.map_err(|error| self.target.handle.named(&error))?;
        Ok(std::mem::take(&mut self.staged))
    }

    fn memory_bytes(&self) -> usize {
        self.changes_bytes + self.output.as_ref().map_or(0, |output| output.data.memory_bytes())
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
