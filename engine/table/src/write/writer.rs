//! Writes the rows of one subtask into staged files.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt};
use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_base::format::Format;
use rainstorm_core::batch::{Batch, RowKind};
use rainstorm_core::connector::{Committable, ConnectorContext, SinkWriter};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};
use rainstorm_formats::{Compression, WidenedCopy};
use rainstorm_macros::boxed;
use serde_json::{Value, json};

use super::encoder::PartEncoder;
use super::name_limits::{check_length, check_not_a_file};
use super::part::{Content, Part};
use super::sequence::{self, Sequence};
use super::spool::Spool;
use crate::commit::record::TableFile;
use crate::options::Options;
use crate::partition::commit::{PartitionCommit, check_folder};
use crate::partition::partitioner::Partitioner;
use crate::table_root::TableRoot;

/// The folder of files that have not been committed.
pub const STAGING: &str = "_staging";
/// The extension of staged files. It omits the format, so that the globs of other tools, such as
/// `**/*.parquet` and `**/*.json*`, do not match them.
pub const STAGED_EXTENSION: &str = "staged";
const FORMAT: Format = Format::new("committable", 1);
/// The maximum memory that a writer uses for its open files. Above it, half is spilled to local
/// disk. A lower limit means more spills and smaller row groups.
const HELD_BYTES_MAX: usize = 32 << 20;
/// The maximum number of open files that keep their encoders between writes. With more, rows are
/// buffered first, because an encoder costs more memory and time than the few rows that a batch has
/// for it.
const ENCODERS_MAX: usize = 64;
/// How much of a partition is then spooled before it is encoded as one row group.
const DEFERRED_BYTES: u64 = 4 << 20;
/// How many files are closed concurrently. Each waits for the store.
const CLOSED_AT_ONCE: usize = 8;

/// A file that is complete but not yet committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Staged {
    /// Its current name, relative to the table.
    pub name: String,
    /// The table file that it becomes.
    pub file: TableFile,
}

impl Staged {
    pub fn to_json(&self) -> Value {
        json!({ "staged": self.name, "becomes": self.file.to_json() })
    }

    pub fn of_json(value: &Value) -> Option<Self> {
        Some(Self {
            name: value.get("staged")?.as_str()?.to_owned(),
            file: TableFile::of_json(value.get("becomes")?)?,
        })
    }
}

/// The content of a committable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Prepared {
    File(Staged),
    /// The writer's watermark, if partition commits depend on time. `None` if the writer was idle.
    Time(Option<Watermark>),
}

impl Prepared {
    /// `last` is the writer's last sequence number, if it numbers its rows.
    fn to_committable(&self, last: Option<i64>) -> Committable {
        let mut json = match self {
            Self::File(staged) => staged.to_json(),
            Self::Time(time) => json!({ "watermark": time.map(|Watermark(ms)| ms) }),
        };
        json["version"] = FORMAT.version().into();
        if let Some(last) = last {
            json[sequence::FIELD] = last.into();
        }
        Committable(json.to_string())
    }

    pub fn parse(committable: &Committable) -> Result<Self> {
        let refused = |newer| Error::unreadable("the checkpoint's record of a staged file", newer);
        let value = FORMAT.parse(&committable.0).map_err(refused)?;
        let time = || match value.get("watermark")? {
            Value::Null => Some(None),
            ms => ms.as_i64().map(|ms| Some(Watermark(ms))),
        };
        let staged = || Staged::of_json(&value);
        let ready = time().map(Self::Time).or_else(|| staged().map(Self::File));
        ready.ok_or_else(|| Error::Restore {
            what: format!("committable {}", committable.0),
            reason: "it does not describe a staged file".to_owned(),
        })
    }
}

/// The parts of the names of a writer's files.
pub struct Names {
    /// The folder of its staged files, relative to the table.
    pub staging: String,
    /// A string that is unique among all past and future writers of the table.
    pub writer: String,
}

/// Writes one file for each partition, and new ones after each checkpoint.
pub struct TableWriter {
    root: TableRoot,
    options: Options,
    context: ConnectorContext,
    /// The table's columns, followed by the sequence column if there is one.
    schema: SchemaRef,
    sequence: Option<Sequence>,
    partitioner: Partitioner,
    names: Names,
    /// The files that are being written, by folder.
    parts: BTreeMap<String, Part>,
    spool: Spool,
    held_bytes_max: u64,
    /// Buffered rows that have not been written to a file yet, and their size.
    gathered: Vec<RecordBatch>,
    gathered_bytes: usize,
    closed: Vec<Staged>,
    /// The number of files started.
    begun: u64,
}

impl TableWriter {
    pub fn new(
        root: TableRoot,
        options: Options,
        context: ConnectorContext,
        schema: &SchemaRef,
        partition_by: &[usize],
        names: Names,
        sequence: Option<Sequence>,
    ) -> Result<Self> {
        let schema =
            if sequence.is_some() { sequence::with_column(schema) } else { Arc::clone(schema) };
        Ok(Self {
            root,
            options,
            context,
            partitioner: Partitioner::new(&schema, partition_by)?,
            schema,
            sequence,
            names,
            parts: BTreeMap::new(),
            spool: Spool::default(),
            held_bytes_max: buffer_bytes(HELD_BYTES_MAX) as u64,
            gathered: Vec::new(),
            gathered_bytes: 0,
            closed: Vec::new(),
            begun: 0,
        })
    }

    /// Adds the rows of a Parquet file to an upsert table in Parquet without partitions, as insertions, and
    /// does not decode them. Returns false if the file has other columns than the table's rows.
    #[boxed]
    pub async fn copy_insertions(&mut self, file: ObjectMeta) -> Result<bool> {
        let own = 1..self.schema.fields().len() - usize::from(self.sequence.is_some());
        let store = Arc::clone(&self.root.store);
        let Some(copy) = WidenedCopy::open(store, file, &self.schema, own).await? else {
            return Ok(false);
        };
        let (part, now_ms) = (self.begin("")?, self.context.clock.now_ms());
        let added = |count: usize| {
            let kinds = std::iter::repeat_n(RowKind::Insert.symbol(), count);
            let mut columns: Vec<ArrayRef> =
                vec![Arc::new(StringViewArray::from_iter_values(kinds))];
            if let Some(sequence) = &mut self.sequence {
                columns.push(sequence.next_numbers(count, now_ms)?);
            }
            Ok(columns)
        };
        let staged = part.close_as_copy(copy, added).await?;
        self.closed.push(staged);
        Ok(true)
    }

    fn is_crowded(&self) -> bool {
        self.parts.len() > ENCODERS_MAX
    }

    async fn write_gathered(&mut self) -> Result<()> {
        self.gathered_bytes = 0;
        let rows = match &*std::mem::take(&mut self.gathered) {
            [] => return Ok(()),
            [rows] => rows.clone(),
            several => concat_batches(&self.schema, several)
                .map_err(|error| Error::compute("write rows into a table", error))?,
        };
        let (folders, batches): (Vec<_>, Vec<_>) =
            self.partitioner.split(&rows)?.into_iter().unzip();
        for folder in &folders {
            self.open_part(folder).await?;
        }
        if self.is_crowded() {
            let enough = DEFERRED_BYTES.min(self.options.file_bytes);
            for (folder, rows) in folders.into_iter().zip(self.spool.put_rows(&batches).await?) {
                if self.parts.get_mut(&folder).is_none_or(|part| part.defer(rows) >= enough) {
                    self.write_part(folder, None).await?;
                }
            }
        } else {
            for (folder, rows) in folders.into_iter().zip(batches) {
                self.write_part(folder, Some(Batch::insert(rows))).await?;
            }
        }
        self.spill().await
    }

    /// Begins a file in a folder, unless it has one.
    async fn open_part(&mut self, folder: &str) -> Result<()> {
        if !self.parts.contains_key(folder) {
            check_folder(self.options.commit.as_ref(), folder)?;
            let part = self.begin(folder)?;
            check_not_a_file(&self.root, folder).await?;
            self.parts.insert(folder.to_owned(), part);
        }
        Ok(())
    }

    async fn write_part(&mut self, folder: String, rows: Option<Batch>) -> Result<()> {
        let is_crowded = self.is_crowded();
        let Some(part) = self.parts.get_mut(&folder) else {
            return Err(Error::Internal("a newly opened part file is missing".to_owned()));
        };
        part.write(rows, &self.spool).await?;
        if is_crowded {
            part.spill(&mut self.spool).await?;
        }
        if part.bytes() >= self.options.file_bytes {
            self.close(vec![folder]).await?;
        }
        Ok(())
    }

    /// If the open files exceed the memory limit, spills the largest until they use half of it.
    async fn spill(&mut self) -> Result<()> {
        let mut held = self.held_bytes();
        if self.parts.len() < 2 || held <= self.held_bytes_max {
            return Ok(());
        }
        let mut parts: Vec<_> = self.parts.values_mut().collect();
        parts.sort_by_key(|part| std::cmp::Reverse(part.held_bytes()));
        for part in parts {
            if held <= self.held_bytes_max / 2 {
                break;
            }
            held -= part.held_bytes();
            part.spill(&mut self.spool).await?;
        }
        Ok(())
    }

    /// Closes the files that are older than the rollover interval.
    async fn close_old(&mut self) -> Result<()> {
        let Some(interval) = self.options.rollover else { return Ok(()) };
        let limit = self.context.clock.instant() - interval;
        let old = self.parts.iter().filter(|(_, part)| part.begun_at <= limit);
        let old = old.map(|(folder, _)| folder.clone()).collect::<Vec<_>>();
        self.close(old).await
    }

    fn held_bytes(&self) -> u64 {
        self.parts.values().map(Part::held_bytes).sum()
    }

    fn begin(&mut self, folder: &str) -> Result<Part> {
        // Changes keep their order if the files are read by name.
        let digits = if self.options.format.has_changes() { 10 } else { 0 };
        let number = format!("{:0digits$}", self.begun);
        self.begun += 1;
        let compression = self.options.compression.unwrap_or(Compression::None);
        let extension = format!("{}{}", self.options.format.name(), compression.extension());
        let Names { staging, writer } = &self.names;
        let slash = if folder.is_empty() { "" } else { "/" };
        let staged = format!("{staging}/{writer}-{number}.{STAGED_EXTENSION}");
        let path = join(&self.root.path, &staged)?;
        let (store, schema) = (Arc::clone(&self.root.store), self.partitioner.schema());
        let encoder = PartEncoder::new(&self.options, &self.schema, schema, &self.context)?;
        let display = self.root.display(&path);
        let content = Content::new(store, path, display);
        let name = format!("{folder}{slash}part-{writer}-{number}.{extension}");
        check_length(&self.root, &name)?;
        if let Some(commit) = &self.options.commit {
            check_length(&self.root, &format!("{folder}/{}", commit.success_file))?;
        }
        Ok(Part::new(self.context.clock.instant(), staged, name, encoder, content))
    }

    /// Closes the open files of these folders.
    async fn close(&mut self, folders: Vec<String>) -> Result<()> {
        let parts = folders.into_iter().filter_map(|folder| self.parts.remove(&folder));
        let ended: Vec<_> = parts.map(|part| part.close(&self.spool)).collect();
        let ended = futures::stream::iter(ended).buffered(CLOSED_AT_ONCE);
        self.closed.extend(ended.try_collect::<Vec<_>>().await?);
        if self.parts.is_empty() {
            self.spool.clear();
        }
        Ok(())
    }
}

#[async_trait]
impl SinkWriter for TableWriter {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let (has_changes, weights) = (self.options.format.has_changes(), batch.weights());
        if !has_changes && weights.is_some_and(|it| it.values().iter().any(|weight| *weight < 0)) {
            let url = self.root.url();
            return Err(Error::Internal(format!("cannot retract a row from the files at '{url}'")));
        }
        // The table's column names replace the query's.
        let rows = match &mut self.sequence {
            Some(it) => it.number(batch.rows(), &self.schema, self.context.clock.now_ms())?,
            None => RecordBatch::try_new(Arc::clone(&self.schema), batch.rows().columns().to_vec())
                .map_err(|error| Error::compute("write rows into a table", error))?,
        };
        self.close_old().await?;
        if has_changes {
            // Such a table has no partitions.
            self.open_part("").await?;
            return self.write_part(String::new(), Some(batch.with_rows(rows)?)).await;
        }
        // This includes the strings of filtered-out rows, which string views keep alive.
        self.gathered_bytes += rows.get_array_memory_size();
        self.gathered.push(rows);
        let waits = self.is_crowded() && (self.gathered_bytes as u64) < self.held_bytes_max / 4;
        if waits { Ok(()) } else { self.write_gathered().await }
    }

    async fn prepare(
        &mut self,
        _epoch: Epoch,
        watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>> {
        self.write_gathered().await?;
        self.close(self.parts.keys().cloned().collect()).await?;
        let closed = std::mem::take(&mut self.closed);
        let last = self.sequence.as_ref().map(Sequence::last);
        let mut ready: Vec<_> =
            closed.into_iter().map(|file| Prepared::File(file).to_committable(last)).collect();
        if self.options.commit.as_ref().is_some_and(PartitionCommit::follows_time) {
            ready.push(Prepared::Time(watermark).to_committable(None));
        }
        Ok(ready)
    }

    fn limit_memory(&mut self, bytes: usize) {
        self.held_bytes_max = buffer_bytes(HELD_BYTES_MAX).min(bytes) as u64;
    }

    fn memory_bytes(&self) -> usize {
        let footers: usize = self.parts.values().map(Part::footer_bytes).sum();
        self.held_bytes() as usize + footers + self.gathered_bytes
    }

    async fn flush(&mut self) -> Result<()> {
        self.close_old().await
    }
}

/// Returns the path of a name relative to the table.
pub fn join(table: &Path, name: &str) -> Result<Path> {
    let path = if table.is_root() { name.to_owned() } else { format!("{table}/{name}") };
    Path::parse(&path)
        .map_err(|error| Error::storage(format!("name the file '{path}'"), error.into()))
}
