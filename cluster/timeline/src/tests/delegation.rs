//! Flushes on workers that finish, fail or are lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use async_trait::async_trait;
use futures::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use rainstorm_base::time::SimulatedClock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::Storage;
use rainstorm_relation::{MaintenanceTask, Part, TaskWorkers, run_encoded};

use crate::keyed::testing::{changes_of, relation};
use crate::{Access, Opener, Write};

#[derive(Debug)]
struct Worker {
    context: ConnectorContext,
    commits: bool,
    replies: bool,
    flushes: AtomicUsize,
}

#[async_trait]
impl TaskWorkers for Worker {
    fn count(&self) -> usize {
        1
    }

    async fn call(&self, _: &'static str, task: Vec<u8>) -> Option<bytes::Bytes> {
        let is_flush = matches!(serde_json::from_slice(&task), Ok(MaintenanceTask::Flush(_)));
        self.flushes.fetch_add(usize::from(is_flush), Relaxed);
        self.commits.then_some(())?;
        let output =
            run_encoded::<MaintenanceTask>(task.into(), self.context.clone()).await.unwrap();
        self.replies.then(|| output.into())
    }
}

#[tokio::test]
async fn a_large_flush_is_stored_once_whatever_becomes_of_its_worker() {
    for (commits, replies) in [(true, true), (true, false), (false, false)] {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
        let context = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(1_000_000)) };
        let worker = Arc::new(Worker {
            context: context.clone(),
            commits,
            replies,
            flushes: AtomicUsize::new(0),
        });
        let opener = Opener::new(&store, &context, 1);
        opener.use_workers(Arc::clone(&worker) as _);
        let timeline = opener.open().await.unwrap();
        let table = relation("t", &[]);
        for count in [10, 20_000] {
            let rows: Vec<_> = (0..count).map(|id| (Some(id), None)).collect();
            let locks = timeline.lock(&[(Arc::clone(&table), Access::Insert)]).await.unwrap();
            let write =
                Write { parts: vec![Part::Rows(changes_of(&[], &rows))], ..Write::default() };
            timeline.write(table.url(), write, locks).await.unwrap();
            timeline.flush(&table).await.unwrap();
        }
        let snapshot = timeline.latest(table.url()).unwrap();
        let stored: Vec<_> = snapshot.read(&table.schema, &context).try_collect().await.unwrap();
        assert!(snapshot.changes.is_empty());
        assert_eq!(stored.iter().map(arrow::array::RecordBatch::num_rows).sum::<usize>(), 20_010);
        assert_eq!(worker.flushes.load(Relaxed), 1);
    }
}

#[tokio::test]
async fn a_writer_waits_while_compaction_lags() {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
    let context = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(1_000_000)) };
    let timeline = Opener::new(&store, &context, 1).open().await.unwrap();
    let tables = [(relation("t", &[]), Access::Insert)];
    drop(timeline.lock(&tables).await.unwrap());
    for (flushes, is_admitted) in [(16, true), (17, false)] {
        timeline.with(tables[0].0.url(), |table| table.uncompacted_flushes = flushes).unwrap();
        assert_eq!(futures::FutureExt::now_or_never(timeline.lock(&tables)).is_some(), is_admitted);
    }
}
