//! The disk of this machine.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek as _, SeekFrom, Write};
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

use super::{Disk, DiskFile, Space};

/// The kernel caches a write in pages as large as it is. A virtual machine gives its large free pages back to its host,
/// and getting one again takes longer than filling it.
const WRITE_BYTES_MAX: usize = 64 << 10;

/// The operating system's files, until it is [closed](Self::close). Clones are closed together.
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

/// Replaces a file of this machine so that after a crash there is the old one or the new one, whole.
pub fn write_atomically(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    <dyn Disk>::write_atomically(&RealDisk::default(), &directory.join(name), [bytes])
}

impl RealDisk {
    /// Waits for the changes under way and refuses all later ones. The lock of a directory is released only after
    /// this, so that no task that lingers writes into what another process has opened.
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
        // It is advice.
        let _ =
            rustix::fs::fadvise(&self.file, 0, bytes.try_into().ok(), rustix::fs::Advice::DontNeed);
    }

    #[cfg(not(target_os = "linux"))]
    fn uncache(&mut self, _bytes: u64) {}
}
