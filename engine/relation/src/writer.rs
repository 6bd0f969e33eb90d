//! Collects weighted rows into parts.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{FieldRef, SchemaRef};
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, record_batch, views};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_formats::{Compression, CsvStyle, Encoder, Format, adapt};
use rainstorm_macros::boxed;
use rainstorm_table::write::encoder::PartEncoder;
use rainstorm_table::write::part::{Content, Part as PartFile};
use rainstorm_table::write::spool::Spool;

use super::part::{ChangeFile, Part};
use super::rows::columns::{concat, conform, count_retractions, failed, owned, weights};
use super::rows::input::{Batches, Input};
use super::rows::{Limits, cancel};
use super::stored::form::StoredForm;

/// The size at which a new file is started.
const FILE_BYTES: u64 = 128 << 20;
/// The writers of one commit together keep as many bytes inline as this many single ones.
const INLINE_WRITERS: usize = 4;
/// How many batches in memory are joined. Each costs memory beyond its rows.
const BATCHES_JOINED: usize = 64;

/// Collects rows into parts, in bounded memory. Up to 256 KiB stay inline.
pub struct PartWriter {
    relation: Arc<Definition>,
    context: ConnectorContext,
    limits: Limits,
    form: StoredForm,
    /// The rows that follow those in files. The first `joined` batches are not joined again.
    held: Vec<Batch>,
    held_bytes: usize,
    joined: usize,
    open: Option<Box<OpenFile>>,
    closed: Vec<Part>,
    /// Whether rows that cancel each other are kept too.
    keeps_all: bool,
    /// Whether it writes no files, however many rows it gets.
    stays_inline: bool,
}

/// A file of changes that is being written.
struct OpenFile {
    file: PartFile,
    url: String,
    /// Its columns, if they include the weights.
    weighted: Option<SchemaRef>,
}

impl fmt::Debug for PartWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PartWriter").field(&self.relation.url()).finish()
    }
}

impl PartWriter {
    /// Creates a writer of rows with the relation's schema.
    pub fn new(relation: &Arc<Definition>, context: &ConnectorContext) -> Self {
        Self {
            relation: Arc::clone(relation),
            context: context.clone(),
            limits: Limits::of(context),
            form: StoredForm::new(relation, context),
            held: Vec::new(),
            held_bytes: 0,
            joined: 0,
            open: None,
            closed: Vec::new(),
            keeps_all: false,
            stays_inline: false,
        }
    }

    /// Sets whether it keeps the rows that cancel each other.
    #[must_use]
    pub fn keeping_all(self, keeps_all: bool) -> Self {
        Self { keeps_all, ..self }
    }

    /// Sets whether all rows stay in memory.
    #[must_use]
    pub fn staying_inline(self, stays_inline: bool) -> Self {
        Self { stays_inline, ..self }
    }

    /// Lowers the inline limit, so that the rows that pass through the leader do not grow with the number of writers.
    pub(crate) fn share_commits_with(&mut self, writers: usize) {
        let shared = Limits::of(&self.context).inline_bytes.saturating_mul(INLINE_WRITERS);
        self.limits.inline_bytes = shared / writers.max(INLINE_WRITERS);
    }

    /// Adds rows, which keep their order. A retraction and an equal insertion cancel each other if
    /// both are still in memory. Values become what the relation's files will return for them.
    ///
    /// # Errors
    /// `Storage`; `MalformedRow`, `Invalid` or `Compute` if the files cannot hold a row.
    #[boxed]
    pub async fn push(&mut self, batch: Batch) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let rows = with_schema(batch.rows(), &self.relation.schema)?;
        let rows = self.form.apply(rows).await?;
        let is_appending = self.open.as_ref().is_some_and(|open| open.weighted.is_none());
        if is_appending && self.held.is_empty() && count_retractions(&batch) == 0 {
            return self.write(Batch::insert(rows), false).await;
        }
        self.held_bytes += batch.memory_bytes();
        self.held.push(batch.with_rows(views::compact(&rows))?);
        if self.held.len() >= self.joined + BATCHES_JOINED {
            let joined = concat(&self.relation.schema, &self.held.split_off(self.joined))?;
            self.held.push(joined);
            self.joined += 1;
        }
        if self.held_bytes > self.limits.buffer_bytes && !self.stays_inline {
            self.consolidate().await?;
            if self.held_bytes > self.limits.buffer_bytes / 2 {
                self.write_held().await?;
            }
        }
        Ok(())
    }

    /// Adds all rows of a stream.
    pub(super) async fn push_all(&mut self, mut batches: Batches) -> Result<()> {
        while let Some(batch) = batches.try_next().await? {
            self.push(batch).await?;
        }
        Ok(())
    }

    /// Returns the rows since the last call. No part is empty.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn finish(&mut self) -> Result<Vec<Part>> {
        self.consolidate().await?;
        let has_files = self.open.is_some() || !self.closed.is_empty();
        if has_files || self.held_bytes > self.limits.inline_bytes && !self.stays_inline {
            self.write_held().await?;
            self.close().await?;
            return Ok(std::mem::take(&mut self.closed));
        }
        let held = self.take_held();
        if held.is_empty() {
            return Ok(Vec::new());
        }
        Ok(vec![Part::Rows(owned(&concat(&self.relation.schema, &held)?)?)])
    }

    /// Returns the bytes that it holds.
    pub fn memory_bytes(&self) -> usize {
        let file = self.open.as_ref().map(|open| &open.file);
        self.held_bytes + file.map_or(0, |file| file.held_bytes() as usize + file.footer_bytes())
    }

    fn take_held(&mut self) -> Vec<Batch> {
        (self.held_bytes, self.joined) = (0, 0);
        std::mem::take(&mut self.held)
    }

    /// Removes the rows in memory that cancel each other.
    async fn consolidate(&mut self) -> Result<()> {
        if self.keeps_all || self.held.iter().all(|batch| count_retractions(batch) == 0) {
            return Ok(());
        }
        let schema = Arc::clone(&self.relation.schema);
        let rows = Input::of(concat(&schema, &self.take_held())?);
        let mut left = Input::read_all(cancel(vec![rows], &schema, self.limits).await?, &schema);
        while let Some(batch) = left.try_next().await? {
            self.held_bytes += batch.memory_bytes();
            self.held.push(owned(&batch)?);
        }
        Ok(())
    }

    async fn write_held(&mut self) -> Result<()> {
        let held = self.take_held();
        let has_retractions = held.iter().any(|batch| count_retractions(batch) > 0);
        if has_retractions && self.open.as_ref().is_some_and(|open| open.weighted.is_none()) {
            self.close().await?;
        }
        for batch in held {
            self.write(batch, has_retractions).await?;
        }
        if self.open.as_ref().is_some_and(|open| open.file.bytes() >= FILE_BYTES) {
            self.close().await?;
        }
        Ok(())
    }

    /// Adds rows to the open file, or to a new one.
    async fn write(&mut self, batch: Batch, needs_weights: bool) -> Result<()> {
        let mut open = self.open.take().map_or_else(|| self.begin(needs_weights), Ok)?;
        let mut rows = batch.rows().clone();
        if let Some(schema) = &open.weighted {
            let mut columns = rows.columns().to_vec();
            columns.push(Arc::new(weights(&batch)));
            rows = RecordBatch::try_new(Arc::clone(schema), columns).map_err(failed)?;
        }
        open.file.write(Some(Batch::insert(rows)), &Spool::default()).await?;
        let is_full = open.weighted.is_none() && open.file.bytes() >= FILE_BYTES;
        self.open = Some(open);
        if is_full { self.close().await } else { Ok(()) }
    }

    fn begin(&self, has_weights: bool) -> Result<Box<OpenFile>> {
        let url = ChangeFile::new_url(self.relation.url());
        let (store, path) = self.context.storage.resolve(&url)?;
        let weighted = has_weights.then(|| ChangeFile::with_weights(&self.relation.schema));
        let schema = weighted.as_ref().unwrap_or(&self.relation.schema);
        let encoder =
            Encoder::new(Format::Parquet, &CsvStyle::default(), Compression::None, schema)?;
        let (encoder, now) = (PartEncoder::Native(Box::new(encoder)), self.context.clock.instant());
        let content = Content::new(store, path, url.clone());
        let file = PartFile::new(now, url.clone(), url.clone(), encoder, content);
        Ok(Box::new(OpenFile { file, url, weighted }))
    }

    async fn close(&mut self) -> Result<()> {
        let Some(open) = self.open.take() else { return Ok(()) };
        let OpenFile { file, url, weighted } = *open;
        let written = Box::pin(file.close(&Spool::default())).await?.file;
        let (rows, has_retractions) = (written.rows.unwrap_or(0), weighted.is_some());
        self.closed.push(Part::File(ChangeFile {
            url,
            rows,
            bytes: written.bytes,
            has_retractions,
        }));
        Ok(())
    }
}

/// Gives rows a relation's schema. If they have all its columns, their names do not matter.
fn with_schema(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    if rows.schema_ref() == schema || rows.num_columns() != schema.fields().len() {
        return conform(rows, schema);
    }
    let column = |(column, field): (&ArrayRef, &FieldRef)| adapt(column, field.data_type());
    let columns = rows.columns().iter().zip(schema.fields()).map(column);
    let columns = columns.collect::<Result<_, _>>().map_err(failed)?;
    record_batch(Arc::clone(schema), columns, rows.num_rows()).map_err(failed)
}
