//! Stops a compaction or a rollback before each of its writes to the store.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use rainstorm_core::connector::{ConnectorContext, Sink};
use rainstorm_core::storage::{LocalStore, Storage};
use rainstorm_table::compaction::Policy;

use super::{
    LATER, commit, compact, compact_in, data_files, numbers, rows_in_order, snapshot, snapshot_in,
    sweep,
};
use crate::testing::{Table, id};

/// A store whose process dies after a number of writes. It renames by copying, as S3 does.
#[derive(Debug)]
struct Mortal {
    store: LocalStore,
    writes_left: Arc<AtomicI64>,
}

fn write(left: &AtomicI64) -> Result<()> {
    if left.fetch_sub(1, Ordering::Relaxed) > 0 {
        return Ok(());
    }
    Err(object_store::Error::Generic { store: "mortal", source: "killed".into() })
}

impl fmt::Display for Mortal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("mortal")
    }
}

#[async_trait]
impl ObjectStore for Mortal {
    async fn put_opts(
        &self,
        at: &Path,
        data: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        write(&self.writes_left)?;
        self.store.put_opts(at, data, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        write(&self.writes_left)?;
        self.store.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.store.get_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let left = Arc::clone(&self.writes_left);
        self.store.delete_stream(locations.map(move |path| write(&left).and(path)).boxed())
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, _: CopyOptions) -> Result<()> {
        // The local store would make a hard link, onto which a later rename does nothing.
        let bytes = self.store.get_opts(from, GetOptions::default()).await?.bytes().await?;
        self.put_opts(to, bytes.into(), PutOptions::default()).await.map(drop)
    }
}

fn dying_after(table: &Table, writes: i64) -> ConnectorContext {
    let store = LocalStore::open(table.directory.path()).unwrap();
    let store: Arc<dyn ObjectStore> =
        Arc::new(Mortal { store, writes_left: Arc::new(writes.into()) });
    ConnectorContext { storage: Storage::new([("file".to_owned(), store)]), ..table.context() }
}

/// Checks that a sweep leaves the table's files, their provenance and the commits, and no more.
async fn check_swept(table: &Table) {
    sweep(table).await;
    let snapshot = snapshot(table).await;
    let mut expected: Vec<_> = snapshot.entries().iter().map(|it| it.name.to_owned()).collect();
    expected.sort();
    assert_eq!(data_files(table), expected);
    let compacted = expected.iter().filter(|name| name.starts_with("compacted-")).count();
    let records = table.names().into_iter().filter(|name| name.starts_with("_commits/_"));
    assert_eq!(records.count(), compacted, "{:?}", table.names());
}

#[tokio::test]
async fn a_crash_during_a_compaction_loses_nothing_and_leaves_nothing() {
    for writes in 0.. {
        let table = Table::csv();
        commit(&table, 1..3).await;
        compact(&table).await;
        commit(&table, 3..5).await;
        let context = dying_after(&table, writes);
        let result = async {
            compact_in(&table, &context, Policy::Now).await?;
            snapshot_in(&table, &context).await?.sweep(Duration::ZERO, LATER).await
        };
        let has_survived = result.await.is_ok();
        assert_eq!(rows_in_order(&table).await, numbers(1..5), "after {writes} writes");
        check_swept(&table).await;
        assert_eq!(rows_in_order(&table).await, numbers(1..5), "after {writes} writes");
        if has_survived {
            assert!(writes > 10, "{writes}");
            break;
        }
    }
}

#[tokio::test]
async fn a_rollback_into_a_compacted_file_is_atomic() {
    for writes in 0.. {
        let table = Table::csv();
        commit(&table, 1..4).await;
        compact(&table).await;
        commit(&table, 4..5).await;
        let restored = id("j", 2, 2, false);
        let result =
            table.sink_in(&dying_after(&table, writes), 1, false).roll_back(&restored).await;
        let rows = rows_in_order(&table).await;
        assert!(rows == numbers(1..5) || rows == numbers(1..3), "after {writes} writes: {rows:?}");
        table.sink().roll_back(&restored).await.unwrap();
        check_swept(&table).await;
        assert_eq!(rows_in_order(&table).await, numbers(1..3), "after {writes} writes");
        if result.is_ok() {
            break;
        }
    }
}
