//! Tests of managed relations in a store in memory.

mod commits;
mod indexes;
mod model;
mod parts;
mod scans;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int8Array, RecordBatch, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::SchemaRef;
use futures::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::maintenance::{Maintenance, RetainedCheckpoints};
use rainstorm_core::connector::timeline::{Definition, ManagedScan, Reads, Timestamp};
use rainstorm_core::connector::{CommitId, ConnectorContext, Read, Sink as _, SourceRef, Split};
use rainstorm_core::graph::{SinkTarget, SourceSpec};
use rainstorm_core::storage::Storage;
use rainstorm_core::testing::{rows_as_text, schema};
use rainstorm_core::time::SimulatedClock;
use rainstorm_core::{Epoch, Generation, JobId, OperatorId};
use rainstorm_filesystem::FilesystemSink;
use rainstorm_table::table_root::TableRoot;

use super::rows::columns::weights;
use super::{Change, Limits, Part, PartWriter, Snapshot, StoredTable};

const URL: &str = "sdfs:///tables/t-0123456789ab-1-1";
const COLUMNS: &str = "k INT, p STRING, v INT";
/// Sends every part to a file, and spills every few rows.
const TINY: Limits = Limits { inline_bytes: 0, buffer_bytes: 64, matching_bytes: 100 };

/// A relation with the changes that the timeline would hold.
struct Relation {
    definition: Arc<Definition>,
    context: ConnectorContext,
    clock: Arc<SimulatedClock>,
    changes: Vec<Arc<Change>>,
}

/// How a relation with [`COLUMNS`] is stored. Its key is `(k, p)`, and its partition `p`.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct Layout {
    has_key: bool,
    is_partitioned: bool,
    is_csv: bool,
    is_tiny: bool,
}

impl Relation {
    fn new(layout: Layout) -> Self {
        let format = if layout.is_csv { "csv" } else { "parquet" };
        let mut options = vec![("path", URL), ("format", format)];
        options.extend(layout.has_key.then_some(("changelog.mode", "upsert")));
        let definition = Definition {
            name: "t".to_owned(),
            options: options.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
            schema: schema(COLUMNS),
            key: if layout.has_key { vec![0, 1] } else { Vec::new() },
            partition_by: Vec::from_iter(layout.is_partitioned.then_some(1)),
            kind_column: layout.has_key.then(|| "_change".to_owned()),
            is_log: false,
        };
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let mut storage = Storage::new([("sdfs".to_owned(), store)]);
        if layout.is_tiny {
            storage = storage.with_extension(TINY);
        }
        let clock = Arc::new(SimulatedClock::new(0));
        let context = ConnectorContext { storage, clock: clock.clone() };
        Self { definition: Arc::new(definition), context, clock, changes: Vec::new() }
    }

    fn table(&self) -> StoredTable {
        StoredTable::new(&self.definition, &self.context)
    }

    async fn parts(&self, rows: &[impl AsRef<str>]) -> Vec<Part> {
        let mut writer = PartWriter::new(&self.definition, &self.context);
        for rows in rows.chunks(3) {
            writer.push(batch(&self.definition.schema, rows)).await.unwrap();
        }
        writer.finish().await.unwrap()
    }

    /// Adds a change, with rows as [`batch`] takes them.
    async fn change(&mut self, rows: &[impl AsRef<str>]) {
        let is_update = rows.iter().any(|row| row.as_ref().starts_with('-'));
        let (at, parts) = (Timestamp(self.changes.len() as u64 + 1), self.parts(rows).await);
        self.changes.push(Arc::new(Change { at, parts, is_update, ..Change::default() }));
    }

    async fn snapshot(&self) -> Snapshot {
        let snapshot = Snapshot::of_files(&self.definition, self.table().files().await.unwrap());
        let changes = self.changes.iter().filter(|change| change.at > snapshot.files.at);
        Snapshot { changes: changes.cloned().collect(), ..snapshot.clone() }
    }

    async fn flush(&self) {
        self.table().store(&self.snapshot().await).await.unwrap();
    }

    async fn read(&self, snapshot: &Snapshot, columns: &str) -> Vec<String> {
        let rows = snapshot.read(&schema(columns), &self.context).try_collect::<Vec<_>>();
        rows.await.unwrap().iter().flat_map(rows_as_text).collect()
    }

    async fn rows(&self) -> Vec<String> {
        self.read(&self.snapshot().await, COLUMNS).await
    }

    fn sink(&self, is_overwrite: bool) -> FilesystemSink {
        let mut spec = self.definition.sink_spec();
        if let SinkTarget::Connector { overwrite, .. } = &mut spec.target {
            *overwrite = is_overwrite;
        }
        FilesystemSink::new(&spec, &self.context).unwrap()
    }

    /// Commits rows as a job does. With a key, a retraction deletes the row of its key.
    async fn commit(&self, id: &CommitId, rows: &[impl AsRef<str>], is_overwrite: bool) {
        let line = |row: &str| match row.strip_prefix('-') {
            _ if self.definition.key.is_empty() => row.to_owned(),
            Some(row) => format!("\\-D|{row}"),
            None => format!("+U|{row}"),
        };
        let lines: Vec<String> = rows.iter().map(|row| line(row.as_ref())).collect();
        let sink = self.sink(is_overwrite);
        let attempt = format!("{}-{}-{}-0", id.job, id.generation.0, id.epoch.0);
        let mut writer = sink.writer(0, &attempt).await.unwrap();
        if !lines.is_empty() {
            writer.write(batch(&self.definition.sink_spec().schema, &lines)).await.unwrap();
        }
        sink.commit(id, &writer.prepare(id.epoch, None).await.unwrap()).await.unwrap();
    }

    async fn retain(&self, job: &str, checkpoints: &[u64]) {
        let checkpoints = checkpoints.iter().copied().map(Epoch).collect();
        let retained = RetainedCheckpoints { job: JobId::new(job), checkpoints };
        self.sink(false).upkeep().unwrap().record(&retained).await.unwrap();
    }

    async fn execute(&self, operation: Maintenance) {
        self.sink(false).maintain(&operation).await.unwrap();
    }

    fn spec(&self, columns: &str) -> SourceSpec {
        let mut options = self.definition.options.clone();
        options.remove("changelog.mode");
        SourceSpec {
            id: OperatorId(1),
            table: "t".to_owned(),
            connector: "filesystem".to_owned(),
            options,
            table_schema: Arc::clone(&self.definition.schema),
            schema: schema(columns),
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        }
    }

    /// Returns the source of a job, whose graph may name the files.
    fn job_source(&self, spec: &SourceSpec, reads: Reads, files: Option<&Snapshot>) -> SourceRef {
        let (mut spec, relation) = (spec.clone(), Arc::clone(&self.definition));
        let files = files.map(|snapshot| serde_json::to_string(snapshot).unwrap());
        ManagedScan { relation, reads, indexes: Vec::new(), files }.add_to(&mut spec.options);
        rainstorm_core::connector::source(&spec, &self.context).unwrap()
    }

    /// Returns the names of all files in its directory.
    async fn names(&self) -> Vec<String> {
        let root = TableRoot::resolve(URL, &self.context.storage).unwrap();
        root.list(&root.path).await.unwrap().into_keys().collect()
    }
}

/// Parses rows such as `1|a|NULL`. A leading `-` makes a retraction, unless a backslash precedes it.
fn batch(columns: &SchemaRef, rows: &[impl AsRef<str>]) -> Batch {
    let rows: Vec<&str> = rows.iter().map(AsRef::as_ref).collect();
    let column = |index: usize| {
        let texts = rows.iter().map(|row| {
            let row = row.strip_prefix(['-', '\\']).unwrap_or(row);
            row.split('|').nth(index).filter(|text| *text != "NULL")
        });
        let texts: ArrayRef = Arc::new(texts.collect::<StringViewArray>());
        cast(&texts, columns.field(index).data_type()).unwrap()
    };
    let arrays = (0..columns.fields().len()).map(column).collect();
    let weights = rows.iter().map(|row| if row.starts_with('-') { -1 } else { 1 });
    let weights = Int8Array::from_iter_values(weights);
    Batch::changes(RecordBatch::try_new(Arc::clone(columns), arrays).unwrap(), weights).unwrap()
}

/// Formats weighted rows as [`batch`] takes them.
fn signed(batches: &[Batch]) -> Vec<String> {
    let mut all = Vec::new();
    for batch in batches {
        for (row, weight) in rows_as_text(batch.rows()).into_iter().zip(weights(batch).values()) {
            all.push(if *weight < 0 { format!("-{row}") } else { row });
        }
    }
    all
}

async fn read_parts(parts: &[Part], columns: &str, context: &ConnectorContext) -> Vec<String> {
    let mut batches = Vec::new();
    for part in parts {
        let read = part.read(&schema(columns), context).try_collect::<Vec<_>>();
        batches.extend(read.await.unwrap());
    }
    signed(&batches)
}

/// Reads splits in the order of their ranks, and opens each again after every batch.
async fn read_restoring(source: &SourceRef, mut splits: Vec<Split>) -> Vec<String> {
    splits.sort_by_key(|split| source.rank(split));
    let mut rows = Vec::new();
    for mut split in splits {
        loop {
            let mut reader = source.open(&split).await.unwrap();
            let Read::Rows(batch) = reader.read().await.unwrap() else { break };
            rows.extend(rows_as_text(&batch));
            split.position = reader.position();
        }
    }
    rows
}

fn sorted(mut rows: Vec<String>) -> Vec<String> {
    rows.sort();
    rows
}

/// Returns the sum of the weights of each row, unless it is 0.
fn sums(rows: &[String]) -> BTreeMap<&str, i64> {
    let mut sums = BTreeMap::new();
    for row in rows {
        let (row, weight) = row.strip_prefix('-').map_or((row.as_str(), 1), |row| (row, -1));
        *sums.entry(row).or_default() += weight;
    }
    sums.retain(|_, sum| *sum != 0);
    sums
}

fn block_on(test: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(Box::pin(test));
}

fn id(job: &str, generation: u64, epoch: u64, last: bool) -> CommitId {
    let (generation, epoch) = (Generation(generation), Epoch(epoch));
    CommitId { job: JobId::new(job), generation, epoch, last, ancestors: Vec::new() }
}

fn last(job: &str, epoch: u64) -> CommitId {
    id(job, 1, epoch, true)
}
