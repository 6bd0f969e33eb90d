//! Keeps pruning apart from backups, which rely on chunks that no manifest references yet.
//!
//! A process writes its own lock file, and then lists those of the other kind. Of two processes, at
//! least one therefore sees the other. A lock file is rewritten as a heartbeat. If it does not
//! change while another process watches it, that process deletes it, and its holder fails at its
//! next heartbeat. No clocks are compared.

use std::time::Duration;

use object_store::{Error, ObjectMeta, PutMode};
use rainstorm_base::ids::unique_id;
use rainstorm_base::time::{Clock as _, SystemClock};
use tokio::sync::Mutex;

use super::directory::Directory;
use super::transfer::{Event, Report};
use crate::error::{FsError, Result};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// A lock that stays the same for this many intervals is abandoned.
const INTERVALS_WATCHED: usize = 5;

/// The purpose of a lock. Locks of one kind do not exclude each other.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Backup,
    Prune,
}

impl Kind {
    fn folder(self) -> &'static str {
        match self {
            Self::Backup => "locks/backup",
            Self::Prune => "locks/prune",
        }
    }

    /// Returns the kind that it excludes, and what the holder of such a lock does.
    fn excluded(self) -> (Self, &'static str) {
        match self {
            Self::Backup => (Self::Prune, "pruning"),
            Self::Prune => (Self::Backup, "writing a backup to"),
        }
    }
}

/// This process's lock on a directory.
pub(super) struct Lock<'a> {
    directory: &'a Directory,
    file: String,
    /// The condition of the next heartbeat.
    mode: Mutex<PutMode>,
}

impl<'a> Lock<'a> {
    /// Runs `work` under a lock, and stops it if the lock is lost.
    pub(super) async fn during<T>(
        directory: &'a Directory,
        kind: Kind,
        report: Report<'_>,
        work: impl AsyncFnOnce(&Self) -> Result<T>,
    ) -> Result<T> {
        let file = format!("{}/{}", kind.folder(), unique_id());
        let lock = Self { directory, file, mode: Mutex::new(PutMode::Create) };
        lock.confirm().await?;
        let work = Box::pin(async {
            let result = async {
                lock.exclude(kind, report).await?;
                work(&lock).await
            };
            // A heartbeat in progress could create the file again after its deletion.
            (result.await, lock.mode.lock().await)
        });
        let result = tokio::select! {
            (result, _) = work => result,
            error = lock.beat() => Err(error),
        };
        // A lock that stays is recognized as abandoned.
        let _ = directory.delete(&lock.file).await;
        result
    }

    /// Writes a heartbeat, which proves that the lock has been held until now.
    pub(super) async fn confirm(&self) -> Result<()> {
        let Self { directory, file, mode } = self;
        let (mut mode, path) = (mode.lock().await, directory.path(file));
        let content = unique_id().to_string().into();
        match directory.store.put_opts(&path, content, mode.clone().into()).await {
            Ok(written) => *mode = PutMode::Update(written.into()),
            Err(Error::Precondition { .. } | Error::NotFound { .. }) => {
                return Err(FsError::Invalid(format!(
                    "another process has removed the lock {}, because this one was silent for too \
                     long; run the command again",
                    directory.shown(file)
                )));
            }
            Err(error) => return Err(directory.failed("write", file)(error)),
        }
        Ok(())
    }

    async fn beat(&self) -> FsError {
        loop {
            SystemClock.sleep(HEARTBEAT_INTERVAL).await;
            if let Err(error) = self.confirm().await {
                return error;
            }
        }
    }

    /// Fails if a live process holds a lock of the other kind, and deletes abandoned ones.
    async fn exclude(&self, kind: Kind, report: Report<'_>) -> Result<()> {
        let (directory, (other, activity)) = (self.directory, kind.excluded());
        let seen = directory.list(other.folder()).await?;
        if seen.is_empty() {
            return Ok(());
        }
        report(Event::Waiting);
        for _ in 0..INTERVALS_WATCHED {
            SystemClock.sleep(HEARTBEAT_INTERVAL).await;
            let now = directory.list(other.folder()).await?;
            if now.is_empty() {
                return Ok(());
            }
            if now.iter().any(|lock| !seen.contains(lock)) {
                return Err(FsError::Invalid(format!(
                    "another process is {activity} {}; try again when it has ended",
                    directory.name
                )));
            }
        }
        for ObjectMeta { location, .. } in &seen {
            let name = location.filename().unwrap_or_default();
            directory.delete(&format!("{}/{name}", other.folder())).await?;
        }
        Ok(())
    }
}
