//! The [`Disk`] implementation over the local file system.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

use super::{Disk, DiskFile, Space};

/// The largest single write. The kernel caches a write in pages as large as the write. A virtual
/// machine returns its large free pages to the host, and getting one back takes longer than filling
/// it.
const WRITE_BYTES_MAX: usize = 64 << 10;

/// The local file system. It accepts changes until it is closed, and clones are closed together.
#[derive(Debug, Default, Clone)]
pub struct RealDisk {
    /// Locked for reading during each change.
    is_closed: Arc<RwLock<bool>>,
}

#[derive(Debug)]
struct RealFile {
    disk: RealDisk,
    file: File,
}

/// Replaces a local file atomically: a crash leaves either the old or the new content.
pub fn write_atomically(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    <dyn Disk>::write_atomically(&RealDisk::default(), &directory.join(name), [bytes])
}

impl RealDisk {
    /// Waits for changes in progress and rejects all later ones. The directory lock is released
    /// only afterwards, so that no lingering task writes into a directory that another process has
    /// opened.
    pub(crate) fn close(&self) {
        *self.is_closed.write().unwrap_or_else(PoisonError::into_inner) = true;
    }

    fn change<T>(&self, change: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let is_closed = self.is_closed.read().unwrap_or_else(PoisonError::into_inner);
        if *is_closed { Err(io::Error::other("the data directory was closed")) } else { change() }
    }
}

impl Disk for RealDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = self.change(|| File::create(path))?;
        Ok(Box::new(RealFile { disk: self.clone(), file }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new().append(true).open(path)?;
        Ok(Box::new(RealFile { disk: self.clone(), file }))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn read_range(&self, path: &Path, range: Range<usize>) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (File::open(path)?, vec![0; range.len()]);
        file.seek(SeekFrom::Start(range.start as u64))?;
        file.read_exact(&mut bytes).map(|()| bytes)
    }

    fn length(&self, path: &Path) -> io::Result<u64> {
        Ok(fs::metadata(path)?.len())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(|| fs::rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(|| fs::remove_file(path))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().display().to_string())).collect()
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        self.change(|| fs::create_dir(path))
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let stats = fs4::statvfs(path)?;
        Ok(Space { available_bytes: stats.available_space(), total_bytes: stats.total_space() })
    }
}

impl Write for RealFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.disk.change(|| self.file.write(&bytes[..bytes.len().min(WRITE_BYTES_MAX)]))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl DiskFile for RealFile {
    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.disk.change(|| self.file.set_len(length))?;
        self.file.seek(SeekFrom::End(0)).map(drop)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn uncache(&mut self, bytes: u64) {
        // This is only a hint, so errors do not matter.
        let _ =
            rustix::fs::fadvise(&self.file, 0, bytes.try_into().ok(), rustix::fs::Advice::DontNeed);
    }

    #[cfg(not(target_os = "linux"))]
    fn uncache(&mut self, _bytes: u64) {}
}
