//! Tests of reading from remote stores.

use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use rainstorm_core::connector::{ConnectorContext, Read, Source};
use rainstorm_core::storage::Storage;
use rainstorm_core::time::SimulatedClock;

use super::pieces::numbers;
use crate::FilesystemSource;
use crate::source::testing::{lines, spec};
use rainstorm_core::testing::schema;

/// Reads a file that is replaced after some rows. Returns the number of rows read, and the error.
async fn check(format: &str, file: Vec<u8>, after: usize, other: Vec<u8>) -> (usize, String) {
    let store = Arc::new(InMemory::new());
    store.put(&"t".into(), file.into()).await.unwrap();
    let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store) as _)]);
    let context = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(0)) };
    let options = [("path", "sdfs:///t"), ("format", format)];
    let spec = spec(&options, schema("n BIGINT"), schema("n BIGINT"));
    let source = FilesystemSource::new(&spec, &context).unwrap();
    let mut reader = source.open(&source.splits(1).await.unwrap()[0]).await.unwrap();
    let (mut rows, mut other) = (0, Some(other));
    loop {
        match reader.read().await {
            Ok(Read::Rows(batch)) => rows += batch.num_rows(),
            Ok(_) => return (rows, String::new()),
            Err(error) => return (rows, error.to_string()),
        }
        tokio::task::yield_now().await;
        if let Some(other) = other.take_if(|_| rows >= after) {
            store.put(&"t".into(), other.into()).await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_row_group_is_fetched_ahead_and_never_of_a_file_that_replaces_it() {
    let (rows, error) = check("parquet", numbers(400, 100), 100, numbers(400, 100)).await;
    assert_eq!((rows, &*error), (200, "cannot read 'sdfs:///t' as parquet"));
}

#[tokio::test]
async fn text_is_fetched_a_block_ahead_and_never_mixed_with_what_replaces_it() {
    const ROWS_OF_BLOCK: usize = 1 << 16;
    let text = |number| lines(4 * ROWS_OF_BLOCK, |_| format!("{number:015}\n")).into_bytes();
    let (rows, error) = check("csv", text(1), ROWS_OF_BLOCK / 2, text(2)).await;
    assert_eq!(rows / ROWS_OF_BLOCK, 2);
    assert_eq!(error, "file 'sdfs:///t' was replaced or removed while it was read");
}
