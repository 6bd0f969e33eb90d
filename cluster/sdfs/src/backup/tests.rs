use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use uuid::Uuid;

use super::directory::{Directory, chunk_file};
use super::lock::{Kind, Lock};
use super::{Event, Repository, Source};
use crate::chunks::id::ChunkId;
use crate::client::lease::Lease;
use crate::config::{CHUNK_BYTES, Config};
use crate::error::{FsError, Result};
use crate::testing::SimulatedDisk;
use crate::tests::disk::{config, files};
use crate::tests::model::serve;
use crate::{Backup, RemoteStore, Sdfs, StoredLog};

/// The size of a file that has one chunk.
const LARGE: usize = 40_000;

/// A running master, and a directory for its backups.
struct Setup {
    fs: Sdfs,
    client: RemoteStore,
    source: Source,
    store: Arc<InMemory>,
    repository: Repository,
}

impl Setup {
    async fn new() -> Self {
        let config = Config { snapshot_after_bytes: u64::MAX, ..config(&SimulatedDisk::default()) };
        let fs = Sdfs::open(config).await.unwrap();
        let (client, store) = (serve(fs.clone()).await, Arc::new(InMemory::new()));
        let repository = Repository::new(Arc::clone(&store) as _, "dir".into(), "dir");
        Self { fs, source: Source::Running(client.clone()), client, store, repository }
    }

    /// Writes a file of `size` equal bytes, and returns the hash of its content.
    async fn put(&self, path: &str, byte: u8, size: usize) -> ChunkId {
        let content = Bytes::from(vec![byte; size]);
        self.client.put(&path.into(), content.clone().into()).await.unwrap();
        ChunkId::of(&[content])
    }

    /// Collects garbage, and returns the number of chunks that remain.
    async fn collect(&self) -> usize {
        self.fs.collect_chunks().await.unwrap();
        self.fs.chunks().list().len()
    }

    /// Adds a backup, and returns the number of bytes copied.
    async fn save(&self) -> u64 {
        self.repository.save(&self.source, Uuid::nil(), &drop).await.unwrap().copied_bytes
    }

    async fn restore(&self, number: u64) -> Result<Sdfs> {
        let config = config(&SimulatedDisk::default());
        let log = self.repository.restore(number, &config, &drop).await?;
        Sdfs::start(config, log).await
    }

    fn directory(&self) -> Directory {
        Directory { store: Arc::clone(&self.store) as _, root: "dir".into(), name: "dir".into() }
    }
}

#[tokio::test]
async fn the_chunks_of_a_snapshot_are_kept_until_they_are_copied() {
    let setup = Setup::new().await;
    setup.put("early", 1, LARGE).await;
    let all = Lease::of_all(&setup.client).await.unwrap();
    setup.client.delete(&"early".into()).await.unwrap();
    assert_eq!(setup.collect().await, 1);
    all.release().await;
    assert_eq!(setup.collect().await, 0);

    // It has two distinct data chunks and an index chunk.
    setup.put("indexed", 2, 3 * CHUNK_BYTES + 1).await;
    let snapshot = setup.source.snapshot(|_| true, &BTreeMap::new()).await.unwrap();
    setup.client.delete(&"indexed".into()).await.unwrap();
    setup.put("later", 3, LARGE).await;
    setup.client.delete(&"later".into()).await.unwrap();
    assert_eq!(setup.collect().await, 3);
    let copied = Cell::new(0);
    let count = async |_, _| {
        copied.set(copied.get() + 1);
        Ok(())
    };
    setup.source.copy(snapshot, count, &drop).await.unwrap();
    assert_eq!((copied.get(), setup.collect().await), (3, 0));
}

#[tokio::test]
async fn a_backup_that_has_lost_its_lease_starts_again() {
    let (setup, events) = (Setup::new().await, RefCell::new(Vec::new()));
    setup.put("gone", 1, LARGE).await;
    let attempt = async || {
        let snapshot = setup.source.snapshot(|_| true, &BTreeMap::new()).await?;
        *setup.fs.drafts() = crate::fs::staging::Drafts::default();
        setup.client.delete(&"gone".into()).await.unwrap();
        setup.collect().await;
        setup.source.copy(snapshot, async |_, _| Ok(()), &drop).await
    };
    let image = setup.source.retrying(attempt, &|event| events.borrow_mut().push(event)).await;
    assert!(image.unwrap().state.records.is_empty());
    let [Event::Retrying(error)] = &events.into_inner()[..] else { panic!("not retried once") };
    assert!(error.to_string().starts_with("cannot read /gone: "), "{error}");
}

#[tokio::test]
async fn backups_share_what_is_unchanged_and_pruning_keeps_what_is_needed() {
    let setup = Setup::new().await;
    setup.put("indexed", 1, 3 * CHUNK_BYTES + 1).await;
    setup.put("replaced", 2, 25 * LARGE).await;
    for number in 0..200 {
        setup.put(&format!("small/{number}"), number, 20_000).await;
    }
    let first = files(&setup.fs).await;
    assert!(setup.save().await > 9_000_000);
    setup.put("replaced", 3, LARGE).await;
    setup.put("small/100a", 4, 20_000).await;
    assert!(setup.save().await < 1_000_000);
    assert_eq!(files(&setup.restore(1).await.unwrap()).await, first);

    let pruned = setup.repository.prune(1, &drop).await.unwrap();
    assert!(pruned.backups == 1 && pruned.bytes > 25 * LARGE as u64, "{pruned:?}");
    assert_eq!(setup.repository.numbers().await.unwrap(), [2]);
    assert_eq!(files(&setup.restore(2).await.unwrap()).await, files(&setup.fs).await);
}

#[tokio::test]
async fn a_damaged_or_newer_backup_is_refused_by_name_and_nothing_is_pruned() {
    let setup = Setup::new().await;
    let chunk = format!("dir/{}", chunk_file(setup.put("large", 1, LARGE).await));
    setup.save().await;
    setup.save().await;
    let refusals = async |words: &str| {
        let verified = setup.repository.verify(2, &mut BTreeMap::new(), &drop).await;
        for error in [verified.unwrap_err(), setup.restore(2).await.unwrap_err()] {
            assert!(error.to_string().contains(words), "{error}");
        }
    };
    setup.store.put(&chunk.as_str().into(), vec![2; LARGE].into()).await.unwrap();
    refusals(&format!("cannot read /large: {chunk} is damaged: it does not match its hash")).await;
    setup.store.delete(&chunk.as_str().into()).await.unwrap();
    refusals("it is missing").await;
    assert!(matches!(setup.repository.prune(1, &drop).await, Err(FsError::Corrupt { .. })));

    setup.save().await;
    setup.repository.verify(2, &mut BTreeMap::new(), &drop).await.unwrap();
    setup.store.put(&"dir/backups/2.json".into(), r#"{"version": 2}"#.into()).await.unwrap();
    refusals("version 2 of the format 'backup'").await;
    setup.repository.prune(1, &drop).await.unwrap_err();
    assert_eq!(setup.repository.numbers().await.unwrap(), [1, 2, 3]);
}

#[tokio::test]
async fn pruning_yields_to_a_running_backup_and_a_removed_lock_is_noticed() {
    let setup = Setup::new().await;
    let directory = setup.directory();
    let held = Lock::during(&directory, Kind::Backup, &drop, async |lock| {
        setup.save().await;
        let error = setup.repository.prune(1, &drop).await.unwrap_err();
        assert!(error.to_string().contains("another process is writing a backup"), "{error}");
        for file in directory.list("locks").await? {
            setup.store.delete(&file.location).await.unwrap();
        }
        lock.confirm().await
    });
    let error = Box::pin(held).await.unwrap_err();
    assert!(error.to_string().contains("has removed the lock"), "{error}");
}

#[tokio::test]
async fn a_file_holds_the_selected_chunks_and_is_refused_if_it_is_cut() {
    let (setup, directory) = (Setup::new().await, tempfile::tempdir().unwrap());
    setup.put("system", 1, 3 * CHUNK_BYTES + 1).await;
    setup.put("table", 2, LARGE).await;
    let path = directory.path().join("file");
    let saved = setup.source.save_to_file(Uuid::nil(), |it| it == "system", &path, &drop).await;
    assert!(saved.unwrap().ends_with("of which 1 need chunks on the nodes"));

    let (config, mut backup) = (config(&SimulatedDisk::default()), Backup::read(&path).unwrap());
    backup.store_chunks(&config).unwrap();
    let mut log = StoredLog::open_or_join(&config).unwrap();
    log.restore(backup, config.node, 0).unwrap();
    let restored = Sdfs::start(config.clone(), log).await.unwrap();
    crate::SdfsStore::new(restored.clone()).delete(&"table".into()).await.unwrap();
    assert!(files(&restored).await["system"] == vec![1; 3 * CHUNK_BYTES + 1]);

    let bytes = std::fs::read(&path).unwrap();
    // The last frame, which is empty, has 20 bytes.
    std::fs::write(&path, &bytes[..bytes.len() - 20]).unwrap();
    let config = Config { disk: SimulatedDisk::default().shared(), ..config };
    let error = Backup::read(&path).unwrap().store_chunks(&config).unwrap_err();
    assert!(error.to_string().contains("it is truncated"), "{error}");
}
