//! The file system interface. SDFS does all file access through [`Disk`], so that tests can
//! simulate failures and power loss.

#![expect(clippy::missing_errors_doc, reason = "every call returns the operating system's errors")]

mod real;

use std::fmt::Debug;
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

pub use self::real::RealDisk;
pub use self::real::write_atomically;

/// The free and total space of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes that can still be written.
    pub available_bytes: u64,
    /// Bytes of the whole disk.
    pub total_bytes: u64,
}

/// An extension of a request for a range of a file in SDFS. It says that the range has a checksum of its
/// own, which the reader verifies. SDFS may then read that range alone, and not the chunks around it.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct VerifiedByReader;

/// A shared disk.
pub type DiskRef = Arc<dyn Disk>;

/// A file system.
///
/// A file's bytes are durable once the file is synced, and its name once its directory is synced.
/// Never retry a failed sync: the retry may succeed although the data is lost.
pub trait Disk: Debug + Send + Sync {
    /// Creates an empty file, replacing any existing one.
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Opens an existing file for appending.
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>>;
    /// Reads a whole file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Reads a range of a file, which must have all of it.
    #[doc(hidden)]
    fn read_range(&self, path: &Path, range: Range<usize>) -> io::Result<Vec<u8>> {
        let bytes = self.read(path)?;
        bytes.get(range).map(<[u8]>::to_vec).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
    /// Returns the length of a file in bytes. The value for a directory is unspecified.
    fn length(&self, path: &Path) -> io::Result<u64>;
    /// Renames a file or directory, replacing the target.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Returns the names in a directory, in any order.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;
    /// Creates a directory whose parent exists.
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    /// Returns the space of the disk that holds `path`.
    fn space(&self, path: &Path) -> io::Result<Space>;
}

/// An append-only file.
pub trait DiskFile: Write + Debug + Send {
    /// Truncates the file to `length` bytes.
    fn truncate(&mut self, length: u64) -> io::Result<()>;
    /// Makes the file's bytes durable.
    fn sync(&mut self) -> io::Result<()>;
    /// Drops the first `bytes`, which must be synced, from the page cache. This is only a hint.
    fn uncache(&mut self, bytes: u64);
}

impl dyn Disk {
    /// Returns false only if `path` is known not to exist.
    pub fn exists(&self, path: &Path) -> bool {
        !self.length(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    /// Creates a directory and its parents, durably. An existing directory is synced too, because
    /// its creator may have crashed before doing so.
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

    /// Writes a file and syncs its bytes, but not its name. On failure the file is removed.
    pub fn write_synced(
        &self,
        path: &Path,
        pieces: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> io::Result<()> {
        let mut file = self.create(path)?;
        let written = pieces.into_iter().try_for_each(|piece| file.write_all(piece.as_ref()));
        written.and_then(|()| file.sync()).inspect_err(|_| drop(self.remove(path)))
    }

    /// Replaces a file atomically: a crash leaves either the old or the new content.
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

/// Returns the directory that contains `path`.
pub fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
