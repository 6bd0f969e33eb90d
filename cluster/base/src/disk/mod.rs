//! The disk below the store. All file access goes through [`Disk`], so that tests can cut the power.

mod real;

use std::fmt::Debug;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

pub use self::real::RealDisk;
pub use self::real::write_atomically;

/// How much room a disk has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes that can still be written.
    pub available_bytes: u64,
    /// Bytes of the whole disk.
    pub total_bytes: u64,
}

/// A shared disk.
pub type DiskRef = Arc<dyn Disk>;

/// A file system. A file's bytes are durable once the file is synced, and its name once its directory is. A sync
/// that has failed is never repeated: the second may succeed although what the first was to write is gone.
pub trait Disk: Debug + Send + Sync {
    /// Makes an empty file, in the place of one that is there.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Opens a file that exists.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Returns the bytes of a file; any number for a directory.
    fn length(&self, path: &Path) -> io::Result<u64>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Returns the names in a directory, in any order.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    /// Returns the room on the disk that holds `path`.
    fn space(&self, path: &Path) -> io::Result<Space>;
}

/// A file that is written at its end.
pub trait DiskFile: Write + Debug + Send {
    fn truncate(&mut self, length: u64) -> io::Result<()>;
    fn sync(&mut self) -> io::Result<()>;
    /// Says that so many bytes from its start are synced and will not be read: their memory serves the next ones.
    fn uncache(&mut self, bytes: u64);
}

impl dyn Disk {
    pub fn exists(&self, path: &Path) -> bool {
        !self.length(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    /// Creates a directory and its parents, durably. One that exists is synced too: whoever made it may not have
    /// got that far.
    pub fn create_directories(&self, path: &Path) -> io::Result<()> {
        let parent = directory_of(path);
        if parent != path && !self.exists(parent) {
            self.create_directories(parent)?;
        }
        match self.create_directory(path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => self.sync_directory(parent),
        }
    }

    /// Writes a file and syncs its bytes, but not its name. One that cannot be finished is removed.
    pub fn write_synced(
        &self,
        path: &Path,
        pieces: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> io::Result<()> {
        let mut file = self.create(path)?;
        let written = pieces.into_iter().try_for_each(|piece| file.write_all(piece.as_ref()));
        written.and_then(|()| file.sync()).inspect_err(|_| drop(self.remove(path)))
    }

    /// Replaces a file so that after a crash there is the old one or the new one, whole.
    pub fn write_atomically(
        &self,
        path: &Path,
        pieces: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> io::Result<()> {
        let new = path.with_added_extension("new");
        self.write_synced(&new, pieces)?;
        self.rename(&new, path)?;
        self.sync_directory(directory_of(path))
    }
}

/// Returns the directory that lists a path.
pub fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
