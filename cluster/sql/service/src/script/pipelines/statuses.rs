//! Keeps the last error and the recent warnings of each pipeline in a file, for the next leader.
//!
//! The file is named after the object's id in the catalog. An object that has never had an error or a
//! warning has none. A file that cannot be decoded is neither replaced nor deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_catalog::Catalog;
use rainstorm_core::{Error, Result};
use rainstorm_master::context::Context;
use rainstorm_pipelines::status::{Record, Status, WRITE_PAUSE, Warning};
use rainstorm_sdfs::using_reserve;
use tokio::sync::{Notify, OnceCell};

use crate::session::catalog::SharedCatalog;

const DIRECTORY: &str = "catalog/_status";

/// The statuses of the pipelines, by their ids in the catalog.
pub(crate) struct Statuses {
    node: Context,
    entries: Mutex<BTreeMap<u64, Entry>>,
    /// Set once the files of earlier leaders have been read.
    loaded: OnceCell<()>,
    /// Held while files are written or deleted.
    writing: tokio::sync::Mutex<()>,
    changed: Notify,
}

#[derive(Default)]
struct Entry {
    status: Status,
    file: FileState,
}

#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum FileState {
    #[default]
    Absent,
    /// It exists, or a write with an unknown outcome may have created it.
    Present,
    /// It is damaged, or a newer release has written it.
    Unreadable,
}

/// The outcome of reading a file.
enum Found {
    Nothing,
    Record(Record, UpdateVersion),
    Unreadable(String),
}

impl Entry {
    fn due(&self) -> Option<Instant> {
        self.status.due().filter(|_| self.file != FileState::Unreadable)
    }
}

fn path_of(object: u64) -> Path {
    Path::from(DIRECTORY).join(object.to_string())
}

impl Statuses {
    pub(super) fn new(node: &Context) -> Self {
        Self {
            node: node.clone(),
            entries: Mutex::default(),
            loaded: OnceCell::new(),
            writing: tokio::sync::Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Returns the status of an object. While the files cannot be read, it has only what this leader has noted.
    pub(in crate::script) async fn get(&self, object: u64) -> Status {
        // The task that maintains the files reports the error.
        let _ = self.load().await;
        lock(&self.entries).get(&object).map_or_default(|entry| entry.status.clone())
    }

    /// Changes the status of an object. Its file follows in the background.
    pub(in crate::script) fn change(&self, object: u64, change: impl FnOnce(&mut Status)) {
        let mut entries = lock(&self.entries);
        let entry = entries.entry(object).or_default();
        let due = entry.due();
        change(&mut entry.status);
        if entry.due() != due {
            self.changed.notify_one();
        }
    }

    /// Stores all changes now, if it can.
    pub(crate) async fn flush(&self) {
        if self.next_due().is_some()
            && let Err(error) = Box::pin(self.write_due(Instant::MAX)).await
        {
            tracing::debug!(%error, "the errors and warnings of pipelines are not stored yet");
        }
    }

    /// Writes the files as they become due, and deletes those of dropped objects.
    pub(in crate::script) async fn maintain(&self, catalog: &SharedCatalog) {
        let clock = &self.node.clock;
        let mut changes = catalog.changes();
        loop {
            let removed = Box::pin(self.remove_dropped(catalog)).await;
            let written = Box::pin(self.write_due(clock.instant())).await;
            clock.sleep(WRITE_PAUSE).await;
            if let Err(error) = removed.and(written) {
                tracing::debug!(%error, "the errors and warnings of pipelines are not stored yet");
                continue;
            }
            let due = self.next_due();
            tokio::select! {
                () = self.changed.notified() => {}
                _ = changes.changed() => {}
                () = clock.sleep_until(due.unwrap_or(Instant::MAX)), if due.is_some() => {}
            }
        }
    }

    fn next_due(&self) -> Option<Instant> {
        lock(&self.entries).values().filter_map(Entry::due).min()
    }

    async fn load(&self) -> Result<()> {
        self.loaded.get_or_try_init(|| Box::pin(self.read_all())).await.map(drop)
    }

    async fn read_all(&self) -> Result<()> {
        let files = self.node.files.list(Some(&DIRECTORY.into())).try_collect::<Vec<_>>().await;
        let files = files.map_err(|error| Error::storage(format!("list /{DIRECTORY}"), error))?;
        let mut all = Vec::new();
        for object in files.iter().filter_map(|file| file.location.filename()?.parse().ok()) {
            all.push((object, self.read(object).await?));
        }
        for (object, found) in all {
            match found {
                Found::Nothing => {}
                Found::Unreadable(why) => self.leave_alone(object, &why),
                Found::Record(record, _) => {
                    let mut entries = lock(&self.entries);
                    let entry = entries.entry(object).or_default();
                    entry.status.inherit(record);
                    entry.file = FileState::Present;
                }
            }
        }
        Ok(())
    }

    async fn read(&self, object: u64) -> Result<Found> {
        let path = path_of(object);
        let failed = |error| Error::storage(format!("read /{path}"), error);
        let file = match self.node.files.get(&path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(Found::Nothing),
            file => file.map_err(failed)?,
        };
        let version =
            UpdateVersion { e_tag: file.meta.e_tag.clone(), version: file.meta.version.clone() };
        Ok(match Record::decode(&file.bytes().await.map_err(failed)?) {
            Ok(record) => Found::Record(record, version),
            Err(why) => Found::Unreadable(why.to_string()),
        })
    }

    /// Keeps the status of an object only in memory from now on, and says so in a warning.
    fn leave_alone(&self, object: u64, why: &str) {
        let path = path_of(object);
        tracing::warn!(%path, why, "the errors and warnings of a pipeline cannot be read");
        let message = format!("its errors are not stored, because /{path} cannot be read: {why}");
        let mut entries = lock(&self.entries);
        let entry = entries.entry(object).or_default();
        entry.status.warn(Warning { message, count: None, at_ms: self.node.clock.now_ms() });
        entry.file = FileState::Unreadable;
    }

    /// Writes the files that are due by a time.
    async fn write_due(&self, until: Instant) -> Result<()> {
        self.load().await?;
        let _writing = self.writing.lock().await;
        let due: Vec<_> = (lock(&self.entries).iter())
            .filter(|(_, entry)| entry.due().is_some_and(|due| due <= until))
            .map(|(object, entry)| (*object, entry.status.record().clone()))
            .collect();
        let mut outcome = Ok(());
        for (object, record) in due {
            outcome = outcome.and(self.write(object, &record).await);
        }
        outcome
    }

    async fn write(&self, object: u64, record: &Record) -> Result<()> {
        let mode = match self.read(object).await? {
            Found::Nothing => PutMode::Create,
            Found::Record(_, version) => PutMode::Update(version),
            Found::Unreadable(why) => {
                self.leave_alone(object, &why);
                return Ok(());
            }
        };
        lock(&self.entries).entry(object).and_modify(|entry| entry.file = FileState::Present);
        let path = path_of(object);
        let written = self.node.files.put_opts(&path, record.encode().into(), mode.into()).await;
        written.map_err(|error| Error::storage(format!("write /{path}"), error))?;
        let now = self.node.clock.instant();
        lock(&self.entries).entry(object).and_modify(|entry| entry.status.written(record, now));
        Ok(())
    }

    async fn remove_dropped(&self, catalog: &SharedCatalog) -> Result<()> {
        self.load().await?;
        // An object that is noted after this may be missing from the snapshot.
        let known: Vec<_> = lock(&self.entries).keys().copied().collect();
        if known.is_empty() {
            return Ok(());
        }
        let snapshot = catalog.snapshot().await?;
        let Some(live) = ids_in(&snapshot.catalog) else { return Ok(()) };
        let _writing = self.writing.lock().await;
        for object in known.into_iter().filter(|object| !live.contains(object)) {
            let file = lock(&self.entries).get(&object).map(|entry| entry.file);
            if file == Some(FileState::Present)
                && matches!(self.read(object).await?, Found::Record(..))
            {
                let path = path_of(object);
                let deleted = using_reserve(self.node.files.delete(&path)).await;
                deleted.map_err(|error| Error::storage(format!("delete /{path}"), error))?;
            }
            lock(&self.entries).remove(&object);
        }
        Ok(())
    }
}

/// Returns the ids of all relations, unless a definition that cannot be read may be a pipeline's.
fn ids_in(catalog: &Catalog) -> Option<BTreeSet<u64>> {
    let ids = catalog.ordered_relations().map(|(id, _)| id);
    catalog.unreadable().next().is_none().then(|| ids.collect())
}
