//! Chunks on the local disk: immutable files named by their BLAKE3 hash.
//!
//! `chunks/ab/cdef…` holds the chunk with the hash `abcdef…`: a 16-byte header, then the content.
//! Every read of a whole chunk verifies the content against the name.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock};

use bytes::Bytes;
use rainstorm_base::disk::{DiskRef, Space, directory_of};
use rainstorm_base::sync::lock;

use super::id::ChunkId;
use crate::error::{FsError, Result};
use crate::ring::inventory::{Held, Inventory};
use crate::ring::keys::KeyRange;
use crate::space;

const MAGIC: &[u8; 4] = b"RSCK";
const VERSION: u16 = 1;
const HEADER_BYTES: usize = 16;

/// The chunks on a node's disk. Methods block on the disk unless they say otherwise.
#[derive(Debug)]
pub(crate) struct ChunkStore {
    disk: DiskRef,
    chunks: PathBuf,
    incoming: PathBuf,
    /// The next write number.
    next: AtomicU64,

    held: Mutex<Inventory>,
    /// Whether removals have stopped. It is locked during each removal, and never by readers.
    closed: Mutex<bool>,
    /// The chunk directories whose own entries are known to be durable.
    groups: Mutex<BTreeSet<PathBuf>>,
    /// The sync failure after which no more chunks are stored.
    failed: OnceLock<FsError>,
    /// Whether the last write or sync failed, for a reason other than a full disk.
    last_write_failed: AtomicBool,
}

impl ChunkStore {
    /// Opens the store in `directory`, and removes the unfinished writes of an earlier process.
    pub(crate) fn open(disk: DiskRef, directory: &Path) -> Result<Self> {
        let store = Self {
            disk,
            chunks: directory.join("chunks"),
            incoming: directory.join("incoming"),
            next: AtomicU64::new(1),

            held: Mutex::default(),
            closed: Mutex::new(false),
            groups: Mutex::default(),
            failed: OnceLock::new(),
            last_write_failed: AtomicBool::new(false),
        };
        let prepare = || {
            for path in [directory, &store.chunks, &store.incoming] {
                store.disk.create_directories(path)?;
            }
            let unfinished = store.disk.list(&store.incoming)?;
            unfinished.iter().try_for_each(|name| store.disk.remove(&store.incoming.join(name)))
        };
        prepare().map_err(FsError::io(format!("prepare {}", directory.display())))?;
        store.scan_disk()?;
        Ok(store)
    }

    /// Stores a chunk durably. An intact existing copy is not rewritten.
    pub(crate) fn put(&self, id: &ChunkId, pieces: &[Bytes]) -> Result<()> {
        let path = self.path(id);
        let length = pieces.iter().map(Bytes::len).sum::<usize>() as u32;
        space::check_disk(&*self.disk, &self.incoming, length.into())?;
        let is_held = self.touch(id);
        self.create_group(directory_of(&path))?;
        if !is_held || self.read_verified(id).is_err() {
            self.write(&path, pieces).map_err(FsError::io(format!("write chunk {id}")))?;
        }
        // An existing copy is synced too: its writer may have been killed before this step.
        self.sync_directory(directory_of(&path))?;
        self.held().insert(*id.as_bytes(), Held { length, touched: self.number() });
        Ok(())
    }

    /// Returns whether a chunk is intact and durable. This also cancels a pending removal, so that
    /// two nodes cannot each delete their replica while relying on the other's.
    pub(crate) fn confirm(&self, id: &ChunkId) -> bool {
        self.touch(id)
            && self.read(id).is_ok()
            && self.sync_directory(directory_of(&self.path(id))).is_ok()
    }

    /// Returns whether a chunk is stored, and marks it as in use. A concurrent removal either sees
    /// the mark or has already finished.
    fn touch(&self, id: &ChunkId) -> bool {
        let _not_removing = lock(&self.closed);
        self.held().touch(id.as_bytes(), self.number())
    }

    /// Returns whether a write has failed and none has succeeded since. Does not block.
    pub(crate) fn has_failed(&self) -> bool {
        self.failed.get().is_some() || self.last_write_failed.load(Ordering::Relaxed)
    }

    /// Checks that chunks can be stored, by writing and removing an empty one.
    pub(crate) fn probe(&self) -> Result<()> {
        self.failed.get().cloned().map_or(Ok(()), Err)?;
        let written = self.write_incoming(&[]).and_then(|path| self.disk.remove(&path));
        written.map_err(FsError::io(format!("write to {}", self.incoming.display())))
    }

    pub(crate) fn space(&self) -> Result<Space> {
        let context = format!("get the free space of {}", self.incoming.display());
        self.disk.space(&self.incoming).map_err(FsError::io(context))
    }

    fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the in-memory inventory. Does not block on the disk.
    pub(crate) fn held(&self) -> MutexGuard<'_, Inventory> {
        // No update can be left half done by a panic.
        lock(&self.held)
    }

    /// Reads and verifies a chunk. A damaged chunk is dropped from the inventory.
    ///
    /// # Errors
    /// `Corrupt` if it is missing or damaged, `Io`.
    pub(crate) fn read(&self, id: &ChunkId) -> Result<Bytes> {
        let read = self.read_verified(id);
        if let Err(FsError::Corrupt { what, reason }) = &read
            && self.held().remove(id.as_bytes()).is_some()
        {
            tracing::warn!(what, reason, "a chunk is damaged and will be repaired");
        }
        read
    }

    /// Reads a part of a chunk without verifying it.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn read_unverified(&self, id: &ChunkId, part: Range<usize>) -> Result<Bytes> {
        let range = HEADER_BYTES + part.start..HEADER_BYTES + part.end;
        let bytes = self.disk.read_range(&self.path(id), range);
        bytes.map(Bytes::from).map_err(FsError::io(format!("read chunk {id}")))
    }

    /// Removes those of `chunks` whose `touched` is unchanged, and returns their number.
    pub(crate) fn remove(&self, chunks: &[(ChunkId, Held)]) -> Result<usize> {
        let mut removed = 0;
        for (id, Held { touched, .. }) in chunks {
            let closed = lock(&self.closed);
            if *closed {
                break;
            }
            let mut held = self.held();
            if held.get(id.as_bytes()).is_none_or(|now| now.touched != *touched) {
                continue;
            }
            held.remove(id.as_bytes());
            drop(held);
            match self.disk.remove(&self.path(id)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(FsError::io(format!("remove chunk {id}"))(error));
                }
                _ => {}
            }
            removed += 1;
        }
        Ok(removed)
    }

    /// Forgets the chunks whose files are gone.
    pub(crate) fn forget_missing(&self) {
        let mut hashes: Vec<_> =
            self.held().within(KeyRange::ALL).map(|(hash, held)| (*hash, held.touched)).collect();
        hashes.retain(|(hash, _)| !self.disk.exists(&self.path(&ChunkId::of_hash(*hash))));
        let mut held = self.held();
        for (hash, touched) in hashes {
            if held.get(&hash).is_some_and(|now| now.touched == touched) {
                held.remove(&hash);
            }
        }
    }

    /// Stops all removals, so that the directory can be reopened.
    pub(crate) fn close(&self) {
        *lock(&self.closed) = true;
    }

    /// Builds the inventory from the files on disk.
    fn scan_disk(&self) -> Result<()> {
        let list = || {
            let mut held = self.held();
            for group in self.disk.list(&self.chunks)? {
                for name in self.disk.list(&self.chunks.join(&group))? {
                    let Some(id) = ChunkId::from_hex(&format!("{group}{name}")) else { continue };
                    let length = self.disk.length(&self.path(&id))?;
                    let length = length.saturating_sub(HEADER_BYTES as u64) as u32;
                    held.insert(*id.as_bytes(), Held { length, touched: 0 });
                }
            }
            Ok(())
        };
        list().map_err(FsError::io(format!("list {}", self.chunks.display())))
    }

    fn path(&self, id: &ChunkId) -> PathBuf {
        let hex = id.to_string();
        let (group, name) = hex.split_at(2);
        self.chunks.join(group).join(name)
    }

    fn write(&self, path: &Path, pieces: &[Bytes]) -> io::Result<()> {
        self.disk.rename(&self.write_incoming(pieces)?, path)
    }

    /// Writes and syncs a chunk under a temporary name.
    fn write_incoming(&self, pieces: &[Bytes]) -> io::Result<PathBuf> {
        let incoming = self.incoming.join(self.number().to_string());
        let header = header(pieces.iter().map(Bytes::len).sum());
        let pieces = pieces.iter().map(|piece| &piece[..]);
        let written = self.disk.write_synced(&incoming, std::iter::once(&header[..]).chain(pieces));
        let failed = written.as_ref().is_err_and(|it| it.kind() != io::ErrorKind::StorageFull);
        self.last_write_failed.store(failed, Ordering::Relaxed);
        written.map(|()| incoming)
    }

    /// Creates a chunk directory durably.
    fn create_group(&self, group: &Path) -> Result<()> {
        let mut groups = lock(&self.groups);
        // The directory, or its parent, may have been deleted externally.
        for path in [&self.chunks, group] {
            if !self.disk.exists(path) {
                groups.remove(path);
                let context = format!("create {}", path.display());
                self.disk.create_directory(path).map_err(FsError::io(context))?;
            }
            if !groups.contains(path) {
                self.sync_directory(directory_of(path))?;
                groups.insert(path.to_owned());
            }
        }
        Ok(())
    }

    /// Syncs a directory, unless a sync has failed before: a later success would prove nothing.
    fn sync_directory(&self, path: &Path) -> Result<()> {
        if self.failed.get().is_none()
            && let Err(error) = self.disk.sync_directory(path)
        {
            let reason = format!("sync {}: {error}", path.display());
            tracing::error!(error = reason, "this node no longer accepts chunks");
            self.failed.get_or_init(|| FsError::Failed { reason });
        }
        self.failed.get().cloned().map_or(Ok(()), Err)
    }

    fn read_verified(&self, id: &ChunkId) -> Result<Bytes> {
        let damaged = |reason: &str| FsError::corrupt(format!("chunk {id}"), reason);
        let bytes = match self.disk.read(&self.path(id)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damaged("it is missing"));
            }
            Err(error) => return Err(FsError::io(format!("read chunk {id}"))(error)),
        };
        if bytes.len() < HEADER_BYTES || &bytes[..4] != MAGIC {
            return Err(damaged("it has no header"));
        }
        let version = u16::from_le_bytes([bytes[4], bytes[5]]);
        if version > VERSION {
            return Err(FsError::Version { what: format!("chunk {id}"), found: version });
        }
        let content = Bytes::from(bytes).slice(HEADER_BYTES..);
        if ChunkId::of(std::slice::from_ref(&content)) != *id {
            return Err(damaged("its content does not match its hash"));
        }
        Ok(content)
    }
}

/// Encodes the header: magic, version, features, length and padding.
fn header(length: usize) -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..4].copy_from_slice(MAGIC);
    header[4..6].copy_from_slice(&VERSION.to_le_bytes());
    header[8..12].copy_from_slice(&(length as u32).to_le_bytes());
    header
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::Arc;

    use rainstorm_base::disk::RealDisk;

    use super::*;
    use crate::testing::{Call, Fault, SimulatedDisk};

    fn open(directory: &Path) -> ChunkStore {
        ChunkStore::open(Arc::new(RealDisk::default()), directory).unwrap()
    }

    /// Returns a store on a simulated disk, and a chunk that it has.
    fn simulated() -> (SimulatedDisk, ChunkStore, ChunkId) {
        let disk = SimulatedDisk::default();
        let store = ChunkStore::open(disk.shared(), Path::new("/node")).unwrap();
        let id = ChunkId::of(&["rain".into()]);
        store.put(&id, &["rain".into()]).unwrap();
        (disk, store, id)
    }

    fn stored(bytes: &'static [u8]) -> (tempfile::TempDir, ChunkStore, ChunkId) {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        let pieces = [Bytes::from_static(bytes)];
        let id = ChunkId::of(&pieces);
        store.put(&id, &pieces).unwrap();
        (directory, store, id)
    }

    #[test]
    fn a_chunk_lies_in_a_directory_named_by_its_first_byte() {
        let (directory, store, id) = stored(b"rain");
        let hex = id.to_string();
        assert!(directory.path().join("chunks").join(&hex[..2]).join(&hex[2..]).is_file());
        let again = open(directory.path());
        assert_eq!(again.held().get(id.as_bytes()), Some(Held { length: 4, touched: 0 }));
        assert_eq!(store.read(&id).unwrap(), "rain");
    }

    #[test]
    fn every_flipped_byte_is_noticed_and_the_next_put_repairs_it() {
        let (_directory, store, id) = stored(b"rain and more rain");
        let path = store.path(&id);
        let whole = fs::read(&path).unwrap();
        for at in HEADER_BYTES..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            fs::write(&path, damaged).unwrap();
            let error = store.read(&id).unwrap_err();
            assert!(matches!(error, FsError::Corrupt { .. }), "byte {at}: {error}");
        }
        store.put(&id, &[Bytes::from_static(b"rain and more rain")]).unwrap();
        assert_eq!(store.read(&id).unwrap(), "rain and more rain");
    }

    #[test]
    fn a_chunk_touched_meanwhile_is_not_removed() {
        let (_directory, store, id) = stored(b"rain");
        let seen = store.held().get(id.as_bytes()).unwrap();
        store.put(&id, &[Bytes::from_static(b"rain")]).unwrap();
        assert_eq!(store.remove(&[(id, seen)]).unwrap(), 0);
        let seen = store.held().get(id.as_bytes()).unwrap();
        assert!(store.confirm(&id));
        assert_eq!(store.remove(&[(id, seen)]).unwrap(), 0, "another node relies on it");
        let seen = store.held().get(id.as_bytes()).unwrap();
        assert_eq!(store.remove(&[(id, seen)]).unwrap(), 1);
        assert!(!store.path(&id).exists() && store.held().len() == 0);
    }

    #[test]
    fn no_lock_of_readers_is_held_while_a_chunk_is_unlinked() {
        let (disk, store, id) = simulated();
        let seen = store.held().get(id.as_bytes()).unwrap();
        disk.stall(Call::Remove, "chunks");
        std::thread::scope(|scope| {
            scope.spawn(|| store.remove(&[(id, seen)]).unwrap());
            disk.wait_for_stall();
            let is_free = store.held.try_lock().is_ok();
            disk.resume();
            assert!(is_free);
        });
    }

    #[test]
    fn a_sync_of_a_directory_that_failed_is_not_tried_again() {
        let (disk, store, id) = simulated();
        // The chunk is read, and then its directory synced.
        disk.inject(Fault::Error, 1);
        for _ in 0..2 {
            assert!(matches!(store.put(&id, &["rain".into()]), Err(FsError::Failed { .. })));
        }
        assert_eq!(store.read(&id).unwrap(), "rain");
        assert!(store.has_failed() && matches!(store.probe(), Err(FsError::Failed { .. })));
    }

    #[test]
    fn a_newer_version_is_refused_and_the_chunk_is_kept() {
        let (_directory, store, id) = stored(b"rain");
        fs::write(store.path(&id), b"RSCK\x02\0 another layout").unwrap();
        assert!(matches!(store.read(&id), Err(FsError::Version { found: 2, .. })));
        assert!(store.held().get(id.as_bytes()).is_some());
    }

    #[test]
    fn what_a_crash_left_unfinished_is_removed() {
        let (directory, store, _) = stored(b"rain");
        let unfinished = store.incoming.join("17");
        fs::write(&unfinished, "half").unwrap();
        open(directory.path());
        assert!(!unfinished.exists());
    }
}
