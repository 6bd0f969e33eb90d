//! Tests on a disk that fails, loses power, stalls and fills up.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::future::try_join_all;
use object_store::path::Path;
use object_store::{Error, GetOptions, ObjectStore as _, ObjectStoreExt as _};
use rainstorm_base::disk::{Space, VerifiedByReader};

use super::model::{self as model_tests, content, serve};
use crate::config::Config;
use crate::fs::Sdfs;
use crate::testing::{Call, Fault, SimulatedDisk};
use crate::{FsError, SdfsStore};

pub(crate) type Files = BTreeMap<String, Bytes>;

/// Returns the configuration of a node that caches nothing and writes a snapshot every few entries.
pub(crate) fn config(disk: &SimulatedDisk) -> Config {
    let config = model_tests::config("/data/sdfs".as_ref());
    Config { disk: disk.shared(), snapshot_after_bytes: 300, cache_bytes: 0, ..config }
}

/// Reads all files.
pub(crate) async fn files(fs: &Sdfs) -> Files {
    let (store, mut files) = (SdfsStore::new(fs.clone()), Files::new());
    for meta in store.list(None).try_collect::<Vec<_>>().await.unwrap() {
        let bytes = store.get(&meta.location).await.unwrap().bytes().await.unwrap();
        files.insert(meta.location.to_string(), bytes);
    }
    files
}

/// Runs a process: when this returns, none of its tasks and threads is left.
fn process<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

/// Writes and deletes inline and chunked files, continuing after failures. Returns all possible
/// outcomes, since a failed call may have been applied.
async fn workload(disk: &SimulatedDisk) -> Vec<Files> {
    let mut possible = vec![Files::new()];
    let Ok(fs) = Sdfs::open(config(disk)).await else { return possible };
    let store = SdfsStore::new(fs.clone());
    let steps =
        [("a", 90), ("b", 33_000), ("c", 200), ("b", 33_001), ("a", 0), ("d", 33_000), ("e", 9)];
    for (name, size) in steps {
        let (path, bytes, before) =
            (Path::from(name), Bytes::from(vec![7; size]), possible.clone());
        let done = match size {
            0 => store.delete(&path).await,
            _ => store.put(&path, bytes.clone().into()).await.map(drop),
        };
        for files in &mut possible {
            files.insert(name.to_owned(), bytes.clone());
            files.retain(|_, bytes| !bytes.is_empty());
        }
        if done.is_err() {
            possible.extend(before);
        }
        let _ = fs.collect_chunks().await;
    }
    possible
}

/// Starts a node and returns its files.
fn recover(disk: &SimulatedDisk) -> Files {
    process(async { files(&Sdfs::open(config(disk)).await.unwrap()).await })
}

/// Fails each disk call in turn, and then cuts the power.
fn check_every_step(fault: Fault) {
    for step in 0.. {
        let disk = SimulatedDisk::default();
        disk.inject(fault, step);
        let possible = process(workload(&disk));
        let has_failed = disk.heal();
        for seed in [0, 2 * step + 1, 2 * step + 2] {
            let found = recover(&disk.after_crash(seed as u64));
            assert!(possible.contains(&found), "step {step}, seed {seed}: {:?}", found.keys());
        }
        // Only the process has died. Whatever the next one reads must survive a power loss.
        let shown = recover(&disk);
        assert!(possible.contains(&shown), "step {step}: {:?}", shown.keys());
        assert!(recover(&disk.after_crash(0)) == shown, "step {step}");
        if !has_failed {
            return assert!(step > 80 && possible.len() == 1, "only {step} steps");
        }
    }
}

#[test]
fn a_crash_at_any_step_of_log_snapshot_or_chunks_loses_nothing_acknowledged() {
    check_every_step(Fault::Halt);
}

#[test]
fn an_error_at_any_step_of_log_snapshot_or_chunks_loses_nothing_acknowledged() {
    check_every_step(Fault::Error);
}

#[tokio::test]
async fn writes_continue_during_a_snapshot_and_covered_logs_are_removed() {
    for call in [Call::Write, Call::Remove] {
        let disk = SimulatedDisk::default();
        let fs = Sdfs::open(config(&disk)).await.unwrap();
        let store = SdfsStore::new(fs.clone());
        disk.stall(call, "snapshot-");
        for number in 0..10 {
            store.put(&Path::from(number.to_string()), content(number, 400).into()).await.unwrap();
            disk.wait_for_stall();
        }
        disk.resume();
        assert_eq!(files(&fs).await.len(), 10);
    }
}

#[tokio::test]
async fn readers_of_one_cold_chunk_read_it_once() {
    let disk = SimulatedDisk::default();
    let fs = Sdfs::open(config(&disk)).await.unwrap();
    let stored = fs.store_chunk(vec!["rain".into()]).await.unwrap();
    let before = disk.count(Call::Read);
    disk.stall(Call::Read, "chunks");
    let reads = try_join_all((0..8).map(|_| fs.chunks().get(stored.chunk.id)));
    let (read, ()) = futures::join!(reads, async { disk.resume() });
    assert_eq!(read.unwrap(), ["rain"; 8]);
    assert_eq!(disk.count(Call::Read) - before, 1);
}

#[tokio::test]
async fn a_reader_that_verifies_a_range_reads_no_whole_chunk() {
    let disk = SimulatedDisk::default();
    let fs = Sdfs::open(config(&disk)).await.unwrap();
    let (store, path) = (SdfsStore::new(fs.clone()), Path::from("a"));
    let bytes: Bytes = (0..100_000_u32).map(|number| (number % 251) as u8).collect();
    store.put(&path, bytes.clone().into()).await.unwrap();
    let misses = fs.chunks().replicas().cache_stats().misses;
    let mut options = GetOptions { range: Some((500..600).into()), ..GetOptions::default() };
    options.extensions.insert(VerifiedByReader);
    let part = store.get_opts(&path, options).await.unwrap().bytes().await.unwrap();
    assert_eq!(part, bytes.slice(500..600));
    assert_eq!(fs.chunks().replicas().cache_stats().misses, misses);
}

#[tokio::test]
async fn a_full_disk_rejects_writes_up_front_and_allows_other_operations() {
    let disk = SimulatedDisk::default();
    let leave = |available_bytes| disk.set_space(Space { available_bytes, total_bytes: 1_000_000 });
    let fs = Sdfs::open(Config { snapshot_after_bytes: u64::MAX, ..config(&disk) }).await.unwrap();
    let (remote, store) = (serve(fs.clone()).await, SdfsStore::new(fs));
    let path = Path::from("file");
    store.put(&path, content(1, 100_000).into()).await.unwrap();
    leave(100_000);
    let writes = disk.count(Call::Write);
    let error = store.put(&Path::from("more"), content(2, 60_000).into()).await.unwrap_err();
    let Error::Generic { source, .. } = &error else { panic!("{error}") };
    let typed = source.downcast_ref::<FsError>().unwrap();
    assert!(matches!(typed, FsError::Full { reserved_bytes: 50_000, .. }), "{typed}");
    let error = remote.put(&Path::from("more"), content(2, 60_000).into()).await.unwrap_err();
    assert!(error.to_string().contains("disk is full"), "{error}");
    assert_eq!(disk.count(Call::Write), writes);
    store.put(&Path::from("small"), content(2, 40_000).into()).await.unwrap();
    leave(0);
    assert!(store.put(&Path::from("tiny"), "x".into()).await.is_err());
    store.get(&path).await.unwrap().bytes().await.unwrap();
    store.delete(&path).await.unwrap();
}

#[tokio::test]
async fn work_that_frees_space_may_use_half_of_what_is_left_of_the_reserve() {
    let disk = SimulatedDisk::default();
    let fs = Sdfs::open(Config { snapshot_after_bytes: u64::MAX, ..config(&disk) }).await.unwrap();
    let (store, path) = (SdfsStore::new(fs.clone()), Path::from("catalog"));
    assert!(!fs.has_full_disk().await);
    disk.set_space(Space { available_bytes: 400_000, total_bytes: 10_000_000 });
    assert!(fs.has_full_disk().await);
    let put = |length| store.put(&path, content(1, length).into());
    assert!(put(10).await.is_err());
    assert!(crate::using_reserve(put(300_000)).await.is_err());
    crate::using_reserve(put(100_000)).await.unwrap();
    assert_eq!(store.get(&path).await.unwrap().bytes().await.unwrap(), content(1, 100_000));
}

#[tokio::test]
async fn small_files_that_are_deleted_leave_the_log_of_a_full_disk() {
    let disk = SimulatedDisk::default();
    let fs = Sdfs::open(Config { snapshot_after_bytes: u64::MAX, ..config(&disk) }).await.unwrap();
    let (store, path) = (SdfsStore::new(fs.clone()), Path::from("file"));
    for seed in 0..20 {
        store.put(&path, content(seed, 30_000).into()).await.unwrap();
    }
    disk.set_space(Space { available_bytes: 20_000, total_bytes: 1_000_000 });
    store.delete(&path).await.unwrap();
    fs.replica().stop().await;
    let (disk, directory) = (disk.shared(), fs.config().directory.join("records"));
    let length = |name: &String| disk.length(&directory.join(name)).unwrap();
    let stored: u64 = disk.list(&directory).unwrap().iter().map(length).sum();
    assert!(stored < 100_000, "{stored} bytes");
}

#[tokio::test]
async fn a_log_that_takes_no_more_writes_reports_its_failure() {
    let mut failures = 0;
    for step in 0..4 {
        let disk = SimulatedDisk::default();
        let config = Config { snapshot_after_bytes: u64::MAX, ..config(&disk) };
        let fs = Sdfs::open(config).await.unwrap();
        let store = SdfsStore::new(fs.clone());
        disk.inject(Fault::Error, step);
        let _ = store.put(&"first".into(), "1".into()).await;
        disk.heal();
        let is_refused = store.put(&"second".into(), "2".into()).await.is_err();
        assert_eq!(fs.replica().failure().is_some(), is_refused, "step {step}");
        failures += usize::from(is_refused);
    }
    assert!(failures > 0, "one of the steps is the sync");
}

#[tokio::test]
async fn the_log_ends_with_the_last_handle_even_during_a_repair_pass() {
    let fs = Sdfs::open(config(&SimulatedDisk::default())).await.unwrap();
    let (chunks, lead) = (fs.chunks().clone(), fs.lead());
    let _suspended = chunks.repair_lock().lock().await;
    chunks.request_repair();
    // The repair loop runs until it waits for the lock.
    tokio::task::yield_now().await;
    assert!(lead.has_changed().is_ok());
    drop(fs);
    assert!(lead.has_changed().is_err(), "the Raft thread still runs");
}
