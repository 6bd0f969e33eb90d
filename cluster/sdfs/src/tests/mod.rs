//! Single-node tests: appends, watches, index chunks, budgets, expiry and `object_store`
//! conformance.

pub(crate) mod disk;
mod masters;
pub(crate) mod model;
pub(crate) mod simulation;

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::list::{PaginatedListOptions, PaginatedListStore as _};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt as _};
use rainstorm_base::time::{Clock as _, SimulatedClock};
use rainstorm_proto::files as proto;

use self::disk::{config, files};
use self::model::{content, serve};
use crate::config::{CHUNK_BYTES, Config};
use crate::fs::Sdfs;
use crate::metadata::command::RequestId;
use crate::testing::SimulatedDisk;
use crate::{APPEND_BYTES, FsError, RemoteStore, SdfsStore};
use rainstorm_base::disk::{Disk as _, VerifiedByReader};

/// Starts a node that writes no snapshots.
async fn start(disk: &SimulatedDisk) -> (Sdfs, RemoteStore) {
    let fs = Sdfs::open(Config { snapshot_after_bytes: u64::MAX, ..config(disk) }).await.unwrap();
    (fs.clone(), serve(fs).await)
}

/// Collects chunks and returns how many are left.
async fn chunks_left(fs: &Sdfs) -> usize {
    fs.collect_chunks().await.unwrap();
    fs.chunks().usage().await.unwrap().0
}

/// Returns bytes for four full, distinct chunks and the start of a fifth.
fn five_chunks() -> Bytes {
    let chunks = [1, 2, 3, 4, 5].map(|byte| vec![byte; CHUNK_BYTES]).concat();
    Bytes::from(chunks).slice(..=4 * CHUNK_BYTES)
}

#[tokio::test]
async fn a_node_reads_ranges_of_a_known_version_without_the_leader() {
    read_a_known_version(true).await;
    read_a_known_version(false).await;
}

async fn read_a_known_version(is_verified_by_reader: bool) {
    let (fs, store) = start(&SimulatedDisk::default()).await;
    let (store, path) = (store.fetching(fs.chunks()), Path::from("run"));
    let read = async |range: std::ops::Range<usize>, etag: &Option<String>| {
        let range = Some((range.start as u64..range.end as u64).into());
        let mut options = GetOptions { range, if_match: etag.clone(), ..GetOptions::default() };
        if is_verified_by_reader {
            options.extensions.insert(VerifiedByReader);
        }
        store.get_opts(&path, options).await?.bytes().await
    };
    let (old, new) = (content(1, 3 * CHUNK_BYTES), content(2, 3 * CHUNK_BYTES));
    let old_etag = store.put(&path, old.clone().into()).await.unwrap().e_tag;
    let second = CHUNK_BYTES;
    for range in [second + 5..second + 9, second..second + 3, second - 2..second + 2, 7..9] {
        assert_eq!(read(range.clone(), &old_etag).await.unwrap(), old.slice(range));
    }

    // The other name keeps the old chunks from being collected.
    store.rename(&path, &Path::from("old")).await.unwrap();
    let new_etag = store.put(&path, new.clone().into()).await.unwrap().e_tag;
    // The leader would refuse the old version, as it does for the chunk that is not known.
    assert_eq!(read(100..200, &old_etag).await.unwrap(), old.slice(100..200));
    assert!(read(2 * second - 1..2 * second + 1, &old_etag).await.is_err());
    assert_eq!(read(100..200, &None).await.unwrap(), new.slice(100..200));
    assert_eq!(read(second..second + 9, &new_etag).await.unwrap(), new.slice(second..second + 9));
    assert!(read(100..200, &old_etag).await.is_err());
}

#[tokio::test]
async fn appends_of_racing_writers_are_whole_and_in_the_order_of_each() {
    let disk = SimulatedDisk::default();
    let (fs, store) = start(&disk).await;
    let (store, path) = (&store, &Path::from("log"));
    join_all((0..4).map(|writer| async move {
        for number in 0..60 {
            store.append(path, [writer, number].repeat(2000).into()).await.unwrap();
        }
    }))
    .await;
    assert!((1..8).contains(&chunks_left(&fs).await) && fs.table().inline_bytes() <= 32 << 10);
    let (fs, _) = start(&disk.after_crash(0)).await;
    let mut next = [0; 4];
    for piece in files(&fs).await["log"].chunks(4000) {
        let writer = piece[0];
        assert!(piece == [writer, next[usize::from(writer)]].repeat(2000), "after {next:?}");
        next[usize::from(writer)] += 1;
    }
    assert_eq!(next, [60; 4]);
    assert!(store.append(path, vec![0; APPEND_BYTES + 1].into()).await.is_err());
}

#[tokio::test]
async fn ranges_are_read_across_index_chunks_and_the_tail() {
    let (fs, store) = start(&SimulatedDisk::default()).await;
    let (path, pieces) = (Path::from("file"), [five_chunks(), content(1, 40_000), content(2, 100)]);
    store.put(&path, pieces[0].clone().into()).await.unwrap();
    for piece in &pieces[1..] {
        store.append(&path, piece.clone()).await.unwrap();
    }
    let all = pieces.concat();
    for store in [store.clone(), store.fetching(fs.chunks())] {
        for (from_end, length) in [(50_000, 50_000), (150, 100), (150, 50), (100, 1), (10, 10)] {
            let start = all.len() - from_end;
            let read = store.get_range(&path, start as u64..(start + length) as u64).await.unwrap();
            assert!(read == all[start..start + length], "{length} bytes, {from_end} from the end");
        }
    }
}

#[tokio::test]
async fn collection_follows_index_chunks_for_records_and_readers() {
    let (disk, path) = (SimulatedDisk::default(), Path::from("large"));
    start(&disk).await.1.put(&path, five_chunks().into()).await.unwrap();
    let (fs, _) = start(&disk.after_crash(0)).await;
    assert_eq!(fs.table().get("large").unwrap().0.chunks.chunks.len(), 1);
    assert_eq!((fs.info("large").unwrap().chunks, chunks_left(&fs).await), (5, 6));
    let store = SdfsStore::new(fs.clone());
    let reading = store.get(&path).await.unwrap();
    store.delete(&path).await.unwrap();
    assert_eq!(chunks_left(&fs).await, 6);
    assert!(reading.bytes().await.unwrap() == five_chunks());
    assert_eq!(chunks_left(&fs).await, 0);
}

#[tokio::test]
async fn nothing_is_collected_while_an_index_chunk_is_missing() {
    let (disk, path) = (SimulatedDisk::default(), Path::from("large"));
    let (fs, store) = start(&disk).await;
    store.put(&path, five_chunks().into()).await.unwrap();
    let index = fs.chunks_of("large").await.unwrap()[5];
    let (disk, hex) = (disk.after_crash(0), index.id.to_string());
    disk.remove(format!("/data/sdfs/chunks/{}/{}", &hex[..2], &hex[2..]).as_ref()).unwrap();
    let (fs, store) = start(&disk).await;
    assert_eq!(chunks_left(&fs).await, 5);
    assert_eq!(fs.chunks_of("large").await.unwrap(), [index]);
    store.delete(&path).await.unwrap();
    assert_eq!(chunks_left(&fs).await, 0);
}

#[tokio::test]
async fn beyond_the_inline_budget_small_files_go_to_chunks() {
    let config = Config { inline_bytes_max: 250, ..config(&SimulatedDisk::default()) };
    let fs = Sdfs::open(config).await.unwrap();
    let store = SdfsStore::new(fs.clone());
    let chunks_of_put = async |name: &str| {
        store.put(&Path::from(name), content(1, 100).into()).await.unwrap();
        fs.info(name).unwrap().chunks
    };
    assert_eq!(
        [chunks_of_put("a").await, chunks_of_put("b").await, chunks_of_put("c").await],
        [0, 0, 1]
    );
    store.delete(&Path::from("a")).await.unwrap();
    assert_eq!(chunks_of_put("d").await, 0);
    store.append(&Path::from("e"), content(1, 100)).await.unwrap();
    assert_eq!(fs.table().inline_bytes(), 200);
    assert!(files(&fs).await.into_values().eq(vec![content(1, 100); 4]));
}

#[tokio::test]
async fn a_watch_resumes_from_the_index_of_a_listing() {
    let (_, store) = start(&SimulatedDisk::default()).await;
    let [directory, a, b, outside] = ["in", "in/a", "in/b", "inside"].map(Path::from);
    store.put(&a, "rain".into()).await.unwrap();
    let (listed, index) = store.list_at_index(&directory).await.unwrap();
    assert_eq!(listed.len(), 1);
    store.append(&a, "storm".into()).await.unwrap();
    let mut changes = store.watch(&directory, index);
    let mut next = async || {
        let change = changes.try_next().await.unwrap().unwrap();
        format!("{} {} {:?}", change.index - index, change.path, change.written)
    };
    assert_eq!(next().await, "1 in/a Some(4..9)");
    store.put(&outside, "sun".into()).await.unwrap();
    store.rename(&a, &b).await.unwrap();
    assert_eq!([next().await, next().await], ["3 in/b Some(0..9)", "3 in/a None"]);
}

#[tokio::test]
async fn a_listing_is_one_state_of_the_log_however_slowly_it_is_read() {
    let store = SdfsStore::new(start(&SimulatedDisk::default()).await.0);
    let paths: Vec<_> = (0..2000).map(|number| Path::from(format!("{number:04}"))).collect();
    join_all(paths.iter().map(|path| store.put(path, "".into()))).await;
    let mut listing = store.list(None).map_ok(|meta| meta.location);
    let first = listing.try_next().await.unwrap().unwrap();
    store.rename(&first, &Path::from("last")).await.unwrap();
    assert_eq!(listing.try_collect::<Vec<_>>().await.unwrap(), paths[1..]);
}

#[tokio::test]
async fn pages_of_a_listing_name_each_directory_once() {
    let (_, store) = start(&SimulatedDisk::default()).await;
    for path in ["a", "b1/x", "b1/y", "b2", "b3/x", "c"] {
        store.put(&Path::from(path), "".into()).await.unwrap();
    }
    let mut options = PaginatedListOptions {
        delimiter: Some("/".into()),
        max_keys: Some(1),
        ..Default::default()
    };
    for expected in ["b1", "b2", "b3"] {
        let page = store.list_paginated(Some("b"), options.clone()).await.unwrap();
        let files = page.result.objects.into_iter().map(|file| file.location);
        assert!(files.chain(page.result.common_prefixes).eq([Path::from(expected)]), "{expected}");
        options.page_token = page.page_token;
    }
    assert_eq!(options.page_token, None);
}

#[tokio::test]
async fn a_repeated_append_is_answered_until_it_expires_and_never_done_again() {
    let (disk, clock) = (SimulatedDisk::default(), Arc::new(SimulatedClock::new(0)));
    let id = RequestId { issued_after: Some(0), ..RequestId::unique() };
    for minutes in 0..14 {
        clock.advance_to(minutes * 60_000);
        // Both remembered and evicted requests must survive a snapshot.
        let config = Config { clock: clock.clone(), snapshot_after_bytes: 0, ..config(&disk) };
        let fs = Sdfs::open(config).await.unwrap();
        fs.delete("other", RequestId::unique()).await.unwrap();
        match fs.append("log", "once".into(), id).await {
            Ok(()) => assert!(minutes <= 10),
            Err(error) => {
                assert!(minutes > 10 && matches!(error, FsError::Expired { .. }), "{error}");
            }
        }
        assert_eq!(files(&fs).await["log"], "once");
    }
}

#[tokio::test]
async fn a_stalled_put_expires_and_its_chunks_are_collected() {
    use proto::put_request::Part;
    let clock = Arc::new(SimulatedClock::new(0));
    let fs = Sdfs::open(Config { clock: clock.clone(), ..config(&SimulatedDisk::default()) })
        .await
        .unwrap();
    let (path, request_id) = ("file".to_owned(), vec![1; 16].into());
    let header = proto::PutHeader { path, request_id, size: Some(1 << 30), ..Default::default() };
    let half = Part::Data(vec![0; CHUNK_BYTES / 2].into());
    let parts = [Part::Header(header), half.clone(), half]
        .map(|part| proto::PutRequest { part: Some(part) });
    let mut client = serve(fs.clone()).await.client();
    let mut replies =
        client.put(stream::iter(parts).chain(stream::pending())).await.unwrap().into_inner();
    let put = rainstorm_base::spawn(async move { replies.message().await });
    while chunks_left(&fs).await == 0 {}
    while !put.is_finished() {
        clock.advance_to(clock.now_ms() + 60_000);
        tokio::task::yield_now().await;
    }
    assert_eq!(put.await.unwrap().unwrap_err().code(), tonic::Code::DeadlineExceeded);
    assert_eq!(chunks_left(&fs).await, 0);
}

#[tokio::test]
async fn a_write_is_resent_if_its_stream_closed_and_a_rejected_write_affects_no_other() {
    let clock = Arc::new(SimulatedClock::new(0));
    let config = Config { clock: clock.clone(), ..config(&SimulatedDisk::default()) };
    let fs = Sdfs::open(config).await.unwrap();
    let remote = serve(fs.clone()).await;
    for number in 0..20 {
        let path = Path::from(number.to_string());
        let create = || remote.put_opts(&path, "x".into(), object_store::PutMode::Create.into());
        create().await.unwrap();
        if number % 5 == 0 {
            assert!(matches!(create().await, Err(object_store::Error::AlreadyExists { .. })));
        }
        // By the node's clock the pause is over, and by the client's it has just begun.
        clock.advance_to(clock.now_ms() + 1_000 * (number % 2));
        tokio::task::yield_now().await;
    }
    assert_eq!(files(&fs).await.len(), 20);
}

#[tokio::test]
async fn names_have_every_byte_that_a_url_can_carry() {
    let disk = SimulatedDisk::default();
    let (_, store) = start(&disk).await;
    let escaped = (0..=u8::MAX).map(|byte| Path::from_iter([&[b'a', byte][..]]));
    let raw = (' '..='~').chain("é雨🌧".chars()).map(|it| Path::parse(format!("b{it}c")).unwrap());
    let paths: Vec<_> = escaped.chain(raw).collect();
    for path in &paths {
        store.put(path, path.to_string().into()).await.unwrap();
    }
    let (fs, store) = start(&disk.after_crash(0)).await;
    assert_eq!(
        files(&fs).await,
        paths.iter().map(|path| (path.to_string(), path.to_string().into())).collect()
    );
    assert_eq!(store.list(None).try_collect::<Vec<_>>().await.unwrap().len(), paths.len());
}
