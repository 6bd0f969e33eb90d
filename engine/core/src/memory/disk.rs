//! The local disk that state and batch queries spill to.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Mutex};

use crate::sync::lock;
use crate::{Error, Result};

/// A directory for spill files, and a limit on their total size.
#[derive(Debug)]
pub struct SpillDisk {
    directory: Mutex<PathBuf>,
    limit_bytes: AtomicU64,
    used_bytes: AtomicU64,
}

impl SpillDisk {
    /// Creates a disk without a limit.
    #[must_use]
    pub fn new(directory: PathBuf) -> Self {
        Self { directory: directory.into(), limit_bytes: u64::MAX.into(), used_bytes: 0.into() }
    }

    /// Returns the disk of this process. It uses the system's temporary directory until it is set.
    #[must_use]
    pub fn global() -> &'static Arc<Self> {
        static DISK: LazyLock<Arc<SpillDisk>> =
            LazyLock::new(|| Arc::new(SpillDisk::new(std::env::temp_dir())));
        &DISK
    }

    /// Returns the directory.
    #[must_use]
    pub fn directory(&self) -> PathBuf {
        lock(&self.directory).clone()
    }

    /// Changes the directory for new files.
    pub fn set_directory(&self, directory: &Path) {
        directory.clone_into(&mut lock(&self.directory));
    }

    /// Creates the directory if it is missing, and tries it.
    ///
    /// # Errors
    /// `External` if no file can be created in it.
    pub fn check(&self) -> Result<()> {
        create_in(&self.directory()).map(drop)
    }

    /// Returns the limit, in bytes. Zero turns spilling off.
    #[must_use]
    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes.load(Relaxed)
    }

    /// Changes the limit.
    pub fn set_limit(&self, bytes: u64) {
        self.limit_bytes.store(bytes, Relaxed);
    }

    /// Returns the size of all spill files.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Relaxed)
    }
}

/// Creates a file without a name, which the system deletes even if the process is killed.
fn create_in(directory: &Path) -> Result<File> {
    std::fs::create_dir_all(directory)
        .and_then(|()| tempfile::tempfile_in(directory))
        .map_err(|error| failed("create", directory, &error))
}

/// Every failure is transient: the checkpoint has the state, and the next attempt may have a disk.
fn failed(action: &str, directory: &Path, error: &io::Error) -> Error {
    let message = format!(
        "cannot {action} a spill file in {}: {error}; choose another disk with --spill-dir",
        directory.display()
    );
    Error::External { message, is_transient: true }
}

/// An append-only file of checksummed blocks, deleted when it is dropped.
#[derive(Debug)]
#[doc(hidden)]
pub struct SpillFile {
    disk: Arc<SpillDisk>,
    file: Mutex<File>,
    length: u64,
}

/// The location and checksum of a block in its [`SpillFile`].
#[derive(Debug, Clone, Copy)]
#[doc(hidden)]
pub struct Extent {
    offset: u64,
    length: u32,
    checksum: u32,
}

#[doc(hidden)]
impl Extent {
    /// Returns the size of the block in bytes.
    pub fn length(&self) -> u64 {
        self.length.into()
    }
}

#[doc(hidden)]
impl SpillFile {
    pub fn create(disk: &Arc<SpillDisk>) -> Result<Self> {
        Ok(Self { disk: Arc::clone(disk), file: create_in(&disk.directory())?.into(), length: 0 })
    }

    /// Returns the size in bytes.
    pub fn length(&self) -> u64 {
        self.length
    }

    pub fn append(&mut self, block: &[u8]) -> Result<Extent> {
        let length = u32::try_from(block.len())
            .map_err(|_| Error::Invalid("a row of state exceeds 4 GB".to_owned()))?;
        let extent = Extent { offset: self.length, length, checksum: crc32c::crc32c(block) };
        self.length += u64::from(length);
        let used = self.disk.used_bytes.fetch_add(length.into(), Relaxed) + u64::from(length);
        let limit = self.disk.limit_bytes();
        if used > limit {
            let message = format!(
                "spilled state exceeds the limit of {limit} bytes; raise it with --spill-limit, \
                 or add workers"
            );
            return Err(Error::External { message, is_transient: true });
        }
        let mut file = lock(&self.file);
        let written = file.seek(SeekFrom::Start(extent.offset)).and_then(|_| file.write_all(block));
        written.map_err(|error| failed("write", &self.disk.directory(), &error))?;
        Ok(extent)
    }

    /// Asks the system to read ascending blocks concurrently, before they are read one by one.
    pub fn prefetch(&self, extents: impl Iterator<Item = Extent>) {
        let ranges = extents.map(|it| it.offset..it.offset + u64::from(it.length));
        let mut ranges: Vec<Range<u64>> = ranges.collect();
        ranges.dedup_by(|next, previous| {
            let is_adjacent = previous.end == next.start;
            previous.end = if is_adjacent { next.end } else { previous.end };
            is_adjacent
        });
        #[cfg(target_os = "linux")]
        for range in ranges {
            let length = std::num::NonZero::new(range.end - range.start);
            let advice = rustix::fs::Advice::WillNeed;
            // Without the hint, the reads are only slower.
            let _ = rustix::fs::fadvise(&*lock(&self.file), range.start, length, advice);
        }
    }

    pub fn read(&self, extent: Extent) -> Result<Vec<u8>> {
        let read = || {
            let mut block = vec![0; extent.length as usize];
            let mut file = lock(&self.file);
            file.seek(SeekFrom::Start(extent.offset))?;
            file.read_exact(&mut block)?;
            let is_intact = crc32c::crc32c(&block) == extent.checksum;
            if is_intact { Ok(block) } else { Err(io::Error::other("a block is damaged")) }
        };
        read().map_err(|error| failed("read", &self.disk.directory(), &error))
    }
}

impl Drop for SpillFile {
    fn drop(&mut self) {
        self.disk.used_bytes.fetch_sub(self.length, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;

    #[test]
    fn files_have_no_names_and_count_against_the_limit_until_they_are_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Arc::new(SpillDisk::new(directory.path().to_owned()));
        disk.set_limit(10);
        let mut file = SpillFile::create(&disk).unwrap();
        let extent = file.append(b"rain").unwrap();
        assert_eq!(file.read(extent).unwrap(), b"rain");
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
        let refused = file.append(b"and storm").unwrap_err();
        assert!(refused.to_string().contains("--spill-limit"), "{refused}");
        assert_eq!(refused.kind(), ErrorKind::Retry);
        drop(file);
        assert_eq!(disk.used_bytes(), 0);
    }

    #[test]
    fn a_damaged_block_is_an_error() {
        let mut file = SpillFile::create(&Arc::new(SpillDisk::new(std::env::temp_dir()))).unwrap();
        let extent = file.append(b"rain").unwrap();
        lock(&file.file).rewind().unwrap();
        lock(&file.file).write_all(b"p").unwrap();
        let refused = file.read(extent).unwrap_err().to_string();
        assert!(refused.contains("a block is damaged"), "{refused}");
    }
}
