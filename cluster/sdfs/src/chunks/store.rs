//! Chunks on disk: immutable bytes in files named by their BLAKE3 hash.
//!
//! `chunks/ab/cdef…` holds the chunk whose hash is `abcdef…`: a header of 16 bytes, then the
//! bytes. The name proves the content, so a chunk is verified whenever it leaves the disk.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use rainstorm_base::disk::{DiskRef, Space, directory_of};

use super::id::ChunkId;
use crate::error::{FsError, Result};
use crate::ring::inventory::{Held, Inventory};
use crate::ring::keys::KeyRange;
use crate::space;

const MAGIC: &[u8; 4] = b"RSCK";
const VERSION: u16 = 1;
const HEADER_BYTES: usize = 16;

/// The chunks of a node. All calls block on the disk but where they say otherwise.
#[derive(Debug)]
pub(crate) struct ChunkStore {
    disk: DiskRef,
    chunks: PathBuf,
    incoming: PathBuf,
    /// Numbers writes.
    next: AtomicU64,

    held: Mutex<Inventory>,
    /// Whether nothing is removed any more; locked while something is. Readers never take it.
    closed: Mutex<bool>,
    /// The directories of chunks whose own names are known to be durable.
    groups: Mutex<BTreeSet<PathBuf>>,
    /// Why nothing is stored any more.
    failed: OnceLock<FsError>,
    /// Whether the last file could not be written or synced, for another reason than a full disk.
    last_write_failed: AtomicBool,
}

impl ChunkStore {
    /// Opens the chunks below a directory and removes what an earlier process did not finish.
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

    /// Stores a chunk durably. One that is there and whole is kept.
    pub(crate) fn put(&self, id: &ChunkId, pieces: &[Bytes]) -> Result<()> {
        let path = self.path(id);
        let length = pieces.iter().map(Bytes::len).sum::<usize>() as u32;
        space::check_disk(&*self.disk, &self.incoming, length.into())?;
        let is_held = self.touch(id);
        self.create_group(directory_of(&path))?;
        if !is_held || self.read_verified(id).is_err() {
            self.write(&path, pieces).map_err(FsError::io(format!("write chunk {id}")))?;
        }
        // Also where it was there: the process that wrote it may have been killed before this.
        self.sync_directory(directory_of(&path))?;
        self.held().insert(*id.as_bytes(), Held { length, touched: self.number() });
        Ok(())
    }

    /// Tells whether a chunk is whole and durable. A removal that was decided before does not happen then: of two
    /// nodes that each rely on the other's copy, one keeps its own.
    pub(crate) fn confirm(&self, id: &ChunkId) -> bool {
        self.touch(id)
            && self.read(id).is_ok()
            && self.sync_directory(directory_of(&self.path(id))).is_ok()
    }

    /// Tells whether a chunk is held. Whoever is about to remove it learns that it is wanted, or has finished.
    fn touch(&self, id: &ChunkId) -> bool {
        let _not_removing = self.closed.lock().unwrap_or_else(PoisonError::into_inner);
        self.held().touch(id.as_bytes(), self.number())
    }

    /// Tells whether a write has failed and none has succeeded since. Does not block.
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
        let context = format!("ask for the free space of {}", self.incoming.display());
        self.disk.space(&self.incoming).map_err(FsError::io(context))
    }

    fn number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns what is on the disk, as far as is known without looking. Does not block.
    pub(crate) fn held(&self) -> MutexGuard<'_, Inventory> {
        // Every change is a whole one.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a chunk's bytes, verified. One that is not whole does not count as held any more.
    ///
    /// # Errors
    /// `Corrupt` where it is missing or damaged, `Io`.
    pub(crate) fn read(&self, id: &ChunkId) -> Result<Bytes> {
        let read = self.read_verified(id);
        if let Err(FsError::Corrupt { what, reason }) = &read
            && self.held().remove(id.as_bytes()).is_some()
        {
            tracing::warn!(what, reason, "a chunk is damaged, and will be brought again");
        }
        read
    }

    /// Removes chunks that nobody has wanted since each was `touched`, and returns how many.
    pub(crate) fn remove(&self, chunks: &[(ChunkId, Held)]) -> Result<usize> {
        let mut removed = 0;
        for (id, Held { touched, .. }) in chunks {
            let closed = self.closed.lock().unwrap_or_else(PoisonError::into_inner);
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

    /// Removes nothing any more, so that the directory can be opened anew.
    pub(crate) fn close(&self) {
        *self.closed.lock().unwrap_or_else(PoisonError::into_inner) = true;
    }

    /// Finds out what is on the disk.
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

    /// Makes sure that a directory of chunks is there after a crash.
    fn create_group(&self, group: &Path) -> Result<()> {
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        // Somebody may have removed it, or all of them.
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

    /// Syncs a directory, unless that has ever failed: success would say nothing then.
    fn sync_directory(&self, path: &Path) -> Result<()> {
        if self.failed.get().is_none()
            && let Err(error) = self.disk.sync_directory(path)
        {
            let reason = format!("sync {}: {error}", path.display());
            tracing::error!(error = reason, "this node stores no more chunks");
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
            return Err(damaged("its bytes do not have its hash"));
        }
        Ok(content)
    }
}

/// Magic, version, features, length, and room.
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
    fn what_somebody_has_wanted_meanwhile_is_not_removed() {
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
