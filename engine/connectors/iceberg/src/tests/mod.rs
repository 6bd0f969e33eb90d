//! Tests of the sources and the sink together, on directory catalogs in memory and on a [`mock`].

mod catalogs;
mod fixtures;
mod following;
mod foreign;
mod maintenance;
mod mock;
mod reading;
mod sharing;
mod writing;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int8Array, Int64Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use futures::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::outbox::{Checkpoint, TableCommit};
use rainstorm_core::connector::{ConnectorContext, Read, SinkRef, Split, TableOptions};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::storage::Storage;
use rainstorm_core::testing::schema;
use rainstorm_core::time::SimulatedClock;
use rainstorm_core::{Epoch, Generation, JobId, Result};

use crate::catalog::{Table, TableHandle};
use crate::options::NAME;
use crate::spec::metadata::Operation;
use crate::{sink, source};

/// A key, and its new value or `None` to delete it.
type Change = (i64, Option<i64>);

/// One table, by default with the columns `id` and `n`.
#[derive(Clone)]
struct Lake {
    store: Arc<dyn ObjectStore>,
    clock: Arc<SimulatedClock>,
    context: ConnectorContext,
    table: TableOptions,
}

impl Lake {
    fn new() -> Self {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let clock = Arc::new(SimulatedClock::new(1_700_000_000_000));
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
        let table = TableOptions {
            table: "t".to_owned(),
            options: BTreeMap::new(),
            table_schema: schema("id BIGINT, n BIGINT"),
            partition_by: Vec::new(),
            primary_key: Vec::new(),
        };
        let context = ConnectorContext { storage, clock: clock.clone() };
        Self { store, clock, context, table }
            .with("warehouse", "sdfs:///lake")
            .with("catalog-database", "db")
    }

    fn keyed() -> Self {
        let mut lake = Self::new();
        lake.table.primary_key = vec![0];
        lake
    }

    fn with(&self, key: &str, value: &str) -> Self {
        let mut lake = self.clone();
        lake.table.options.insert(key.to_owned(), value.to_owned());
        lake
    }

    fn declaring(&self, columns: SchemaRef) -> Self {
        let mut lake = self.clone();
        lake.table.table_schema = columns;
        lake
    }

    fn keeping(&self, snapshots: &str) -> Self {
        self.with("history.expire.min-snapshots-to-keep", snapshots)
            .with("history.expire.max-snapshot-age-ms", "0")
    }

    fn handle(&self) -> TableHandle {
        TableHandle::new("t", &self.table.options, &self.context).unwrap()
    }

    async fn load(&self) -> Table {
        self.handle().load().await.unwrap()
    }

    /// Returns the URL and the size of each file of the warehouse.
    async fn files(&self) -> BTreeMap<String, u64> {
        let listed = self.store.list(Some(&"lake".into()));
        listed
            .map_ok(|it| (format!("sdfs:///{}", it.location), it.size))
            .try_collect()
            .await
            .unwrap()
    }

    fn job(&self, run: &str) -> Job {
        let mut context = self.context.clone();
        let state = format!("jobs/{run}/state");
        context.storage = context.storage.with_state_directory(&self.store, state.into());
        let sink = sink::create(&self.table.sink_spec(NAME), &context).unwrap();
        Job { lake: self.clone(), sink, run: JobId::new(run), attempt: 0, checkpoint: 0 }
    }

    async fn rows(&self) -> Result<Vec<String>> {
        self.scan(&self.table.source_spec(NAME)).await
    }

    /// Returns the sorted rows of a scan, which is resumed from its position after each batch.
    async fn scan(&self, spec: &SourceSpec) -> Result<Vec<String>> {
        let source = source::create(spec, &self.context)?;
        let mut all = Vec::new();
        for mut split in source.splits(2).await? {
            loop {
                let mut reader = source.open(&split).await?;
                let Read::Rows(rows) = reader.read().await? else { break };
                all.extend(texts(&rows));
                split.position = reader.position();
            }
        }
        all.sort();
        Ok(all)
    }
}

fn texts(rows: &RecordBatch) -> Vec<String> {
    let text = |column: &ArrayRef, row| {
        ArrayFormatter::try_new(column, &FormatOptions::new()).unwrap().value(row).to_string()
    };
    let row = |row| rows.columns().iter().map(|it| text(it, row)).collect::<Vec<_>>().join("|");
    (0..rows.num_rows()).map(row).collect()
}

struct Job {
    lake: Lake,
    sink: SinkRef,
    run: JobId,
    attempt: u64,
    checkpoint: u64,
}

impl Job {
    /// Loses all that is in memory.
    fn restart(&mut self) {
        self.sink = self.lake.job(self.run.as_str()).sink;
        self.attempt += 1;
    }

    /// Stages a checkpoint, with a segment for each batch.
    async fn stage_batches(&mut self, batches: Vec<Batch>) -> Result<TableCommit> {
        let mut writer = self.sink.writer(0, &format!("{}-1-{}-0", self.run, self.attempt)).await?;
        writer.limit_memory(0);
        for batch in batches {
            writer.write(batch).await?;
        }
        self.checkpoint += 1;
        let checkpoint = Checkpoint { generation: Generation(1), epoch: Epoch(self.checkpoint) };
        let committables = writer.prepare(checkpoint.epoch, None).await?;
        Ok(TableCommit {
            run: self.run.clone(),
            checkpoint,
            committables,
            is_due: true,
            is_last: false,
        })
    }

    async fn stage(&mut self, changes: &[Change]) -> TableCommit {
        let batch = |changes: &[Change]| {
            let ids: Int64Array = changes.iter().map(|change| change.0).collect();
            let values: Int64Array = changes.iter().map(|change| change.1).collect();
            let weights: Int8Array =
                changes.iter().map(|change| change.1.map_or(-1, |_| 1)).collect();
            let rows = RecordBatch::try_new(
                schema("id BIGINT, n BIGINT"),
                vec![Arc::new(ids), Arc::new(values)],
            );
            Batch::changes(rows.unwrap(), weights).unwrap()
        };
        self.stage_batches(changes.chunks(10.max(changes.len() / 2)).map(batch).collect())
            .await
            .unwrap()
    }

    async fn publish(&self, commit: &TableCommit) -> Result<bool> {
        self.sink.committer().unwrap().publish(commit).await
    }

    async fn maintain(&self) {
        self.sink.committer().unwrap().run_maintenance(&self.run).await.unwrap();
    }

    async fn commit(&mut self, changes: &[Change]) -> Result<bool> {
        let commit = self.stage(changes).await;
        self.publish(&commit).await
    }
}

/// Follows a table, and resumes from its position each time.
#[derive(Default)]
struct Replica {
    split: Option<Split>,
    rows: Vec<String>,
}

impl Replica {
    /// Applies the new changes, and returns their number.
    async fn catch_up(&mut self, lake: &Lake) -> Result<usize> {
        let spec = lake.with("streaming", "true").table.source_spec(NAME);
        let follower = source::create(&spec, &lake.context)?.enumerator().unwrap();
        let split = match &mut self.split {
            Some(split) => split,
            none => none.insert(follower.initial_splits().await?.remove(0)),
        };
        let mut reader = follower.reader().await?;
        reader.add(split)?;
        let mut count = 0;
        while reader.lag(0) != Some(0) {
            let fetch = reader.read(&[0]).await?;
            for (index, row) in texts(&fetch.rows).into_iter().enumerate() {
                assert!(!reader.can_checkpoint());
                if fetch.details.weights.as_ref().is_some_and(|weights| weights.value(index) < 0) {
                    self.rows.remove(self.rows.iter().position(|it| *it == row).unwrap());
                } else {
                    self.rows.push(row);
                }
                count += 1;
            }
        }
        split.position = reader.position(0);
        self.rows.sort();
        Ok(count)
    }
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, words: &str) {
    let error = result.map(drop).unwrap_err().to_string();
    assert!(error.starts_with("Iceberg table 'db.t': ") && error.contains(words), "{error}");
}
