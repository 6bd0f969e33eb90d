//! The durable Raft state of a master: a snapshot, and the write-ahead log files after it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;

use prost::Message as _;
use rainstorm_base::disk::DiskRef;
use rainstorm_proto::files as proto;
use rainstorm_raft::{Entry, Group, HardState};

use super::image::{Image, Replay};
use super::snapshot::{self, decode_frame, numbered};
use super::wal::{AppendError, Wal};
use crate::error::{FsError, Result};
use crate::space;

/// The subdirectory that holds the log and the snapshots.
pub(super) const DIRECTORY: &str = "records";
/// The minimum space that a snapshot must free to be worth writing on a full disk.
const WASTED_BYTES_MIN: u64 = 256 << 10;
/// A marker file: the cluster has moved to a later timeline, so this log must not be used.
const SUPERSEDED_FILE: &str = "superseded";
const SUPERSEDED: &str = "the masters were recovered or restored without this one";

/// The open write-ahead log, and the snapshot being written in the background.
#[derive(Debug)]
pub(crate) struct Journal {
    disk: DiskRef,
    directory: PathBuf,
    log: Wal,
    /// The log size that triggers the next snapshot.
    snapshot_after_bytes: u64,
    snapshot: Option<JoinHandle<Result<()>>>,
}

impl Journal {
    /// Recovers the state from disk. An empty directory starts with the configuration `group`.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub(crate) fn open(
        disk: DiskRef,
        directory: &Path,
        snapshot_after_bytes: u64,
        group: Group,
    ) -> Result<(Self, Image)> {
        let directory = directory.join(DIRECTORY);
        if disk.exists(&directory.join(SUPERSEDED_FILE)) {
            return Err(FsError::corrupt(directory.display().to_string(), SUPERSEDED));
        }
        prepare(&disk, &directory)
            .map_err(FsError::io(format!("prepare {}", directory.display())))?;
        let (log, image) = recover(&disk, &directory, group)?;
        Ok((Self { disk, directory, log, snapshot_after_bytes, snapshot: None }, image))
    }

    /// Persists hard state and entries with one synced write.
    ///
    /// # Errors
    /// See [`AppendError`].
    pub(crate) fn save(
        &mut self,
        hard_state: Option<HardState>,
        entries: &[Entry],
    ) -> Result<(), AppendError> {
        let frame = proto::Frame {
            ballot: hard_state.map(Into::into),
            entries: entries.iter().map(Into::into).collect(),
            ..proto::Frame::default()
        };
        self.log.append(&frame.encode_to_vec())
    }

    /// Marks the log so that it is never opened again, and returns the error that stops the node.
    pub(super) fn mark_superseded(&self) -> FsError {
        let path = self.directory.join(SUPERSEDED_FILE);
        match self.disk.write_atomically(&path, [SUPERSEDED]) {
            Ok(()) => {
                FsError::Invalid(format!("{SUPERSEDED}; restart it to rejoin them as a new master"))
            }
            Err(error) => FsError::io(format!("write {}", path.display()))(error),
        }
    }

    /// Returns whether it is time for a snapshot.
    pub(crate) fn is_long(&self) -> bool {
        self.snapshot.is_none() && self.log.plain_length() > self.snapshot_after_bytes
    }

    /// Returns whether the disk is full, and a snapshot of `snapshot_bytes` would fit and would
    /// free half of the journal's space.
    pub(super) fn should_reclaim_space(&self, snapshot_bytes: impl FnOnce() -> u64) -> bool {
        let is_idle = self.snapshot.is_none() && !self.log.is_empty();
        let space = is_idle.then(|| self.disk.space(&self.directory).ok()).flatten();
        let Some(space) = space.filter(|space| space::is_full(*space)) else { return false };
        let files = ["snapshot-", "log-"].map(|kind| numbered(&self.disk, &self.directory, kind));
        let files = files.into_iter().flatten().flatten();
        let stored_bytes: u64 = files.filter_map(|(_, path)| self.disk.length(&path).ok()).sum();
        let needed_bytes = snapshot_bytes();
        needed_bytes < space.available_bytes && 2 * needed_bytes + WASTED_BYTES_MIN < stored_bytes
    }

    /// Returns the directory of the log and snapshots.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Rotates the log, and writes a snapshot of the earlier files in the background. If the new
    /// file cannot be created, the old one continues.
    ///
    /// # Errors
    /// `Unknown` if it is unclear whether the new file exists.
    pub(crate) fn compact(&mut self, image: Image) -> Result<(), AppendError> {
        let next = self.log.next_sequence();
        match Wal::create(&self.disk, &self.directory, next) {
            Ok(log) => self.log = log,
            Err(AppendError::Refused(error)) => {
                self.postpone(&error);
                return Ok(());
            }
            Err(unknown) => return Err(unknown),
        }
        let (disk, directory) = (Arc::clone(&self.disk), self.directory.clone());
        let write = move || write(&disk, &directory, next - 1, image);
        match std::thread::Builder::new().name("sdfs-snapshot".into()).spawn(write) {
            Ok(thread) => self.snapshot = Some(thread),
            Err(error) => self.postpone(&FsError::io("start a thread")(error)),
        }
        Ok(())
    }

    /// Replaces all earlier state with a snapshot of `image`.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn replace(&mut self, image: Image) -> Result<()> {
        self.finish_snapshot();
        write(&self.disk, &self.directory, self.log.next_sequence() - 1, image)
    }

    /// Collects the result of a finished background snapshot.
    pub(crate) fn poll_snapshot(&mut self) {
        if self.snapshot.as_ref().is_some_and(JoinHandle::is_finished) {
            self.finish_snapshot();
        }
    }

    fn finish_snapshot(&mut self) {
        let Some(thread) = self.snapshot.take() else { return };
        let panicked = |_| FsError::Failed { reason: "the snapshot's thread has panicked".into() };
        let written = thread.join().map_err(panicked).flatten();
        if let Err(error) = written {
            self.postpone(&error);
        }
    }

    /// Delays the next snapshot until the log has grown by its current size.
    fn postpone(&mut self, error: &FsError) {
        tracing::warn!(error = %error, "cannot write a snapshot of the SDFS metadata");
        self.snapshot_after_bytes += self.log.plain_length();
    }
}

impl Drop for Journal {
    /// Waits for the snapshot, so that nothing writes to the directory afterwards.
    fn drop(&mut self) {
        self.finish_snapshot();
    }
}

/// Writes a snapshot that covers the log up to frame `sequence`, and removes the covered files.
fn write(disk: &DiskRef, directory: &Path, sequence: u64, image: Image) -> Result<()> {
    let path = directory.join(format!("snapshot-{sequence:016x}"));
    snapshot::write(disk, &path, sequence, image.into_frames())?;
    remove_covered(disk, directory)
}

/// Creates the directory, removes the unfinished files of an earlier process, and syncs it.
fn prepare(disk: &DiskRef, directory: &Path) -> std::io::Result<()> {
    disk.create_directories(directory)?;
    for path in disk.list(directory)?.iter().map(|name| directory.join(name)) {
        if path.extension().is_some_and(|extension| extension == "new") {
            disk.remove(&path)?;
        }
    }
    disk.sync_directory(directory)
}

/// Reads the newest snapshot and the logs after it.
fn recover(disk: &DiskRef, directory: &Path, group: Group) -> Result<(Wal, Image)> {
    let mut replay = Replay::new(group);
    let mut covered = 0;
    let snapshots = numbered(disk, directory, "snapshot-")?;
    if let Some((_, path)) = snapshots.last() {
        covered = snapshot::read(disk, path, &mut replay)?;
    }
    let mut last = None;
    for (_, path) in numbered(disk, directory, "log-")? {
        let (log, payloads) = Wal::open(disk, &path, covered + 1)?;
        let name = path.display().to_string();
        if log.next_sequence() - (payloads.len() as u64) > covered + 1 {
            return Err(FsError::corrupt(
                name,
                format!("the log before frame {covered} is missing"),
            ));
        }
        for payload in payloads {
            replay.take(decode_frame(payload, &name)?, &name)?;
        }
        covered = covered.max(log.next_sequence() - 1);
        last = Some(log);
    }
    let is_replicated = replay.is_replicated();
    if is_replicated && (snapshots.is_empty() || (last.is_none() && covered > 0)) {
        let name = directory.display().to_string();
        return Err(FsError::corrupt(name, "its snapshot or its log is missing"));
    }
    let image = replay.finish();
    let is_contiguous = last.as_ref().is_some_and(|log| log.next_sequence() == covered + 1);
    if !is_replicated || (last.is_some() && !is_contiguous) {
        // No configuration is stored yet, or the last log file cannot be continued.
        write(disk, directory, covered, image.clone())?;
    }
    let log = match last.filter(|_| is_contiguous) {
        Some(log) => log,
        None => Wal::create(disk, directory, covered + 1).map_err(AppendError::into_error)?,
    };
    remove_covered(disk, directory)?;
    Ok((log, image))
}

/// Removes all but the newest snapshot, and the logs that it covers. The last log is in use and
/// stays.
fn remove_covered(disk: &DiskRef, directory: &Path) -> Result<()> {
    let remove =
        |path: &Path| disk.remove(path).map_err(FsError::io(format!("remove {}", path.display())));
    let mut snapshots = numbered(disk, directory, "snapshot-")?;
    let Some((newest, _)) = snapshots.pop() else { return Ok(()) };
    for (_, path) in snapshots {
        remove(&path)?;
    }
    let logs = numbered(disk, directory, "log-")?;
    for pair in logs.windows(2) {
        let ((_, path), (next, _)) = (&pair[0], &pair[1]);
        if *next <= newest + 1 {
            remove(path)?;
        }
    }
    Ok(())
}
