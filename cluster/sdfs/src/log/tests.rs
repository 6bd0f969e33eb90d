//! Tests of torn, damaged, old and replaced logs.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message as _;
use rainstorm_base::disk::{DiskRef, RealDisk};
use rainstorm_base::time::SystemClock;
use rainstorm_proto::files as proto;
use rainstorm_raft::{Content, Entry, Group, Position};
use tokio::runtime::Handle;
use tokio::sync::watch;
use uuid::Uuid;

use super::frame::HEADER_BYTES;
use super::image::Replay;
use super::replica::{Alone, Config, Replica};
use super::snapshot::numbered;
use super::stored::StoredLog;
use super::wal::Wal;
use crate::error::{FsError, Result};
use crate::metadata::command::{Condition, Operation, Request};
use crate::metadata::record::Record;
use crate::metadata::table::Table;

/// Returns a request that writes a record.
fn put(path: &str, content: &'static str) -> Request {
    let (record, condition) = (Record::inline(content), Condition::Always);
    Request::new(Operation::Put { path: path.into(), record, condition })
}

fn disk() -> DiskRef {
    Arc::new(RealDisk::default())
}

fn open_with(directory: &Path, snapshot_after_bytes: u64) -> Result<(Replica, Arc<Table>)> {
    let node = Uuid::from_u128(1);
    let files = crate::config::Config::new(directory.to_owned(), node, Arc::new(SystemClock));
    let config = Config {
        stored: StoredLog::open_or_found(&crate::config::Config { snapshot_after_bytes, ..files })?,
        node,
        clock: Arc::new(SystemClock),
        peers: Arc::new(Alone),
        lead: watch::Sender::default(),
    };
    Replica::open(config, Arc::default(), Handle::current())
}

fn open(directory: &Path) -> Result<(Replica, Vec<String>)> {
    let (replica, table) = open_with(directory, u64::MAX)?;
    let contents = table
        .copy()
        .records
        .files()
        .map(|(path, record)| format!("{path}={}", String::from_utf8_lossy(&record.tail)));
    Ok((replica, contents.collect()))
}

async fn submit(replica: &Replica, request: Request) {
    replica.submit(request, Vec::new()).await.unwrap();
}

/// Applies requests one by one. Returns the log, its length after each, and the contents.
async fn written(directory: &Path) -> (PathBuf, Vec<(u64, Vec<String>)>) {
    let requests = [
        put("a", "1"),
        put("b", "two"),
        put("a", "one"),
        Request::new(Operation::Delete { path: "b".into() }),
        Request::new(Operation::Copy {
            from: "a".into(),
            to: "c".into(),
            create: true,
            remove: true,
        }),
        put("d", "a longer text that is kept in the record"),
    ];
    let mut states = vec![(0, vec![])];
    let mut log = PathBuf::new();
    for request in requests {
        let (replica, _) = open(directory).unwrap();
        submit(&replica, request).await;
        drop(replica);
        log = numbered(&disk(), &directory.join("records"), "log-").unwrap().pop().unwrap().1;
        let length = fs::metadata(&log).unwrap().len();
        states.push((length, open(directory).unwrap().1));
    }
    (log, states)
}

#[tokio::test]
async fn a_crash_at_any_byte_of_the_log_loses_nothing_acknowledged() {
    let directory = tempfile::tempdir().unwrap();
    let (log, states) = written(directory.path()).await;
    assert_eq!(states.last().unwrap().1.len(), 2);
    let whole = fs::read(&log).unwrap();
    for length in HEADER_BYTES..=whole.len() {
        fs::write(&log, &whole[..length]).unwrap();
        let acknowledged = states.iter().rfind(|(end, _)| *end <= length as u64).unwrap();
        let (replica, contents) = open(directory.path()).unwrap();
        assert_eq!(contents, acknowledged.1, "cut at byte {length}");
        if length % 16 == 0 {
            submit(&replica, put("after", "crash")).await;
            drop(replica);
            let (_, contents) = open(directory.path()).unwrap();
            assert_eq!(contents.len(), acknowledged.1.len() + 1, "cut at byte {length}");
        }
    }
}

#[tokio::test]
async fn a_damaged_log_is_reported_and_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let (log, _) = written(directory.path()).await;
    let mut bytes = fs::read(&log).unwrap();
    bytes[HEADER_BYTES + 30] ^= 1;
    fs::write(&log, &bytes).unwrap();
    let error = open(directory.path()).unwrap_err();
    assert!(matches!(error, FsError::Corrupt { .. }), "{error}");
    assert_eq!(fs::read(&log).unwrap(), bytes);
}

#[tokio::test]
async fn a_file_that_is_missing_or_has_lost_its_header_is_damage() {
    for (prefix, is_emptied) in [("log-", false), ("log-", true), ("snapshot-", false)] {
        let directory = tempfile::tempdir().unwrap();
        let (replica, _) = open_with(directory.path(), 0).unwrap();
        submit(&replica, put("a", "1")).await;
        drop(replica);
        let (_, path) =
            numbered(&disk(), &directory.path().join("records"), prefix).unwrap().remove(0);
        if is_emptied { fs::write(path, "") } else { fs::remove_file(path) }.unwrap();
        let error = open(directory.path()).unwrap_err();
        assert!(matches!(error, FsError::Corrupt { .. }), "{error}");
    }
}

#[tokio::test]
async fn a_log_that_continued_after_a_failed_rotation_is_read_and_kept() {
    let directory = tempfile::tempdir().unwrap();
    let (_, states) = written(directory.path()).await;
    Wal::create(&disk(), &directory.path().join("records"), 4).unwrap();
    for _ in 0..3 {
        assert_eq!(open(directory.path()).unwrap().1, states.last().unwrap().1);
    }
}

#[tokio::test]
async fn the_log_is_replaced_by_snapshots() {
    let directory = tempfile::tempdir().unwrap();
    for round in 0..20 {
        let (replica, _) = open_with(directory.path(), 300).unwrap();
        submit(&replica, put(&format!("file-{round:02}"), "content")).await;
    }
    let records = directory.path().join("records");
    assert_eq!(numbered(&disk(), &records, "snapshot-").unwrap().len(), 1);
    assert!(numbered(&disk(), &records, "log-").unwrap().len() <= 2);
    assert_eq!(open(directory.path()).unwrap().1.len(), 20);
}

#[tokio::test]
async fn a_retried_request_is_applied_once_even_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let first = put("a", "first");
    for (snapshot_after_bytes, request) in
        [(u64::MAX, first.clone()), (0, put("a", "second")), (0, first.clone())]
    {
        let (replica, _) = open_with(directory.path(), snapshot_after_bytes).unwrap();
        submit(&replica, request).await;
    }
    let (replica, contents) = open(directory.path()).unwrap();
    assert_eq!(contents, ["a=second"]);
    submit(&replica, first).await;
    drop(replica);
    assert_eq!(open(directory.path()).unwrap().1, ["a=second"]);
}

#[tokio::test]
async fn a_directory_in_the_previous_format_is_migrated() {
    let directory = tempfile::tempdir().unwrap();
    let records = directory.path().join("records");
    fs::create_dir(&records).unwrap();
    let mut log = Wal::create(&disk(), &records, 1).unwrap();
    for path in ["a", "b", "c"] {
        let Operation::Put { record, .. } = put(path, "old").operation else { unreachable!() };
        let record = Some((&record).into());
        let frame = proto::Frame {
            mutations: vec![
                proto::Mutation { path: path.to_owned(), record },
                proto::Mutation { path: "a".to_owned(), record: None },
            ],
            ..proto::Frame::default()
        };
        log.append(&frame.encode_to_vec()).unwrap();
    }
    drop(log);
    for number in 0..3 {
        let (replica, contents) = open(directory.path()).unwrap();
        assert_eq!(contents[..2], ["b=old", "c=old"]);
        assert_eq!(contents.len(), 2 + number);
        submit(&replica, put(&format!("new-{number}"), "content")).await;
    }
}

#[test]
fn frames_entries_and_ring_layouts_of_a_newer_release_are_not_damage() {
    use rainstorm_proto::{chunks, log};
    let node = chunks::Node { node: vec![1; 16].into(), state: 9, ..Default::default() };
    let layout = Some(chunks::Epoch { nodes: vec![node], ..Default::default() });
    let base = Some(proto::Base {
        group: Some(log::Group::default()),
        epoch: layout,
        ..Default::default()
    });
    let entries = vec![log::Entry { version: 2, ..Default::default() }];
    for (frame, told) in [
        (proto::Frame { version: 2, ..Default::default() }, "version 2 of the format 'Raft frame'"),
        (proto::Frame { entries, ..Default::default() }, "version 2 of the format 'Raft entry'"),
        (proto::Frame { base, ..Default::default() }, "ring layout is of a newer release"),
    ] {
        let error = Replay::new(Group::default()).take(frame, "log").unwrap_err();
        assert!(matches!(&error, FsError::Invalid(text) if text.contains(told)), "{error}");
    }
}

#[tokio::test]
async fn a_master_does_not_start_with_a_command_that_it_does_not_know() {
    let directory = tempfile::tempdir().unwrap();
    written(directory.path()).await;
    let files = crate::config::Config::new(
        directory.path().into(),
        Uuid::from_u128(1),
        Arc::new(SystemClock),
    );
    let mut stored = StoredLog::open_or_found(&files).unwrap();
    let at = Position { index: stored.last().index + 1, ..stored.last() };
    let command = proto::Command { version: 2, ..Default::default() }.encode_to_vec();
    stored.journal.save(None, &[Entry { at, content: Content::Command(command.into()) }]).unwrap();
    drop(stored);
    // The log owns a runtime, which a failed start drops.
    let opened = tokio::task::spawn_blocking(move || open(directory.path())).await.unwrap();
    let error = opened.unwrap_err().to_string();
    assert!(error.contains("version 2 of the format 'Raft command'"), "{error}");
}
