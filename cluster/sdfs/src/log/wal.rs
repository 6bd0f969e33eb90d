//! One file of the write-ahead log.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use rainstorm_base::disk::{DiskFile, DiskRef};

use super::frame::{FRAME_BYTES, FileKind, HEADER_BYTES, Header, encode_frame, is_packed, scan};
use super::packing::{Packer, unpack};
use crate::error::{FsError, Result};

/// The write buffer shrinks back to this capacity after a large frame.
const BUFFER_KEPT_BYTES: usize = 1 << 20;

/// The maximum number of bytes of the log that stay in the page cache. The log is read only at
/// startup.
const CACHED_BYTES: u64 = 512 << 10;

/// A file that reserves space next to the log. Freeing a full disk needs it, because deletes must
/// be logged too.
const RESERVE_FILE: &str = "reserve";
const RESERVE_BYTES: usize = 64 << 10;

/// The write-ahead log file that is being appended to.
#[derive(Debug)]
pub(crate) struct Wal {
    disk: DiskRef,
    file: Box<dyn DiskFile>,
    path: PathBuf,
    salt: u64,
    next_sequence: u64,
    length: u64,
    /// The size of its frames before packing.
    plain_length: u64,
    /// `None` for a file that an earlier release has created.
    packer: Option<Packer>,
    buffer: Vec<u8>,
}

/// Why appending to a log, or creating one, failed.
#[derive(Debug)]
pub(crate) enum AppendError {
    /// Nothing was written, and the log is unchanged.
    Refused(FsError),
    /// The log's content is unknown until it is read again.
    Unknown(FsError),
}

impl AppendError {
    /// Returns the underlying error.
    pub(crate) fn into_error(self) -> FsError {
        let (Self::Refused(error) | Self::Unknown(error)) = self;
        error
    }
}

impl Wal {
    /// Creates an empty log whose first frame will have the number `sequence`.
    ///
    /// # Errors
    /// `Refused` if the file was not created, so that the previous log can continue. `Unknown` if
    /// it may exist: recovery would then treat later frames of the previous log as covered and
    /// remove them.
    pub(crate) fn create(
        disk: &DiskRef,
        directory: &Path,
        sequence: u64,
    ) -> Result<Self, AppendError> {
        let name = format!("log-{sequence:016x}");
        let salt = rainstorm_base::ids::unique_id().as_u64_pair().0;
        let header = Header { kind: FileKind::Log, salt, sequence };
        let path = directory.join(&name);
        let failed = || FsError::io(format!("create {}", path.display()));
        let new = path.with_added_extension("new");
        disk.write_synced(&new, [header.encode()])
            .map_err(failed())
            .map_err(AppendError::Refused)?;
        disk.rename(&new, &path)
            .and_then(|()| disk.sync_directory(directory))
            .and_then(|()| Self::at(disk, path.clone(), salt, sequence, HEADER_BYTES as u64))
            .map_err(failed())
            .map_err(AppendError::Unknown)
    }

    /// Opens a log, truncates a torn tail, and returns the frames from `first_needed` on. The file
    /// is synced first, because a killed process may have left an unsynced frame.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub(crate) fn open(
        disk: &DiskRef,
        path: &Path,
        first_needed: u64,
    ) -> Result<(Self, Vec<Bytes>)> {
        let name = path.display().to_string();
        let bytes = disk.read(path).map_err(FsError::io(format!("read {name}")))?;
        let header = Header::decode(FileKind::Log, &bytes, &name)?;
        let frames = scan(&bytes, header.salt, header.sequence, &name)?;
        if let cut @ 1.. = bytes.len() - frames.end {
            tracing::warn!(
                log = name,
                bytes = cut,
                "truncated a torn or damaged last write of the log"
            );
        }
        let next = header.sequence + frames.payloads.len() as u64;
        let mut log = Self::at(disk, path.to_owned(), header.salt, next, frames.end as u64)
            .and_then(|mut log| log.cut_tail().map(|()| log))
            .map_err(FsError::io(format!("open {name}")))?;
        let bytes = Bytes::from(bytes);
        let mut payloads: Vec<_> =
            frames.payloads.into_iter().map(|range| bytes.slice(range)).collect();
        if is_packed(&bytes) {
            payloads =
                unpack(payloads).map_err(|error| FsError::corrupt(&name, error.to_string()))?;
        } else {
            log.packer = None;
        }
        log.plain_length +=
            payloads.iter().map(|payload| (FRAME_BYTES + payload.len()) as u64).sum::<u64>();
        let skipped = first_needed.saturating_sub(header.sequence) as usize;
        Ok((log, payloads.into_iter().skip(skipped).collect()))
    }

    /// Appends a frame and syncs it.
    pub(crate) fn append(&mut self, payload: &[u8]) -> Result<(), AppendError> {
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_KEPT_BYTES);
        let packed = self.packer.as_mut().map(|packer| packer.pack(payload)).transpose();
        let packed =
            packed.map_err(FsError::io("compress a frame")).map_err(AppendError::Refused)?;
        encode_frame(
            self.salt,
            self.next_sequence,
            packed.as_deref().unwrap_or(payload),
            &mut self.buffer,
        );
        // Later frames must not refer to one that is not stored.
        self.write_buffer()
            .inspect_err(|_| self.packer = self.packer.take().map(|_| Packer::default()))?;
        self.plain_length += (FRAME_BYTES + payload.len()) as u64;
        self.file.sync().map_err(|error| {
            AppendError::Unknown(FsError::io(format!("sync {}", self.path.display()))(error))
        })?;
        let before = self.length;
        self.length += self.buffer.len() as u64;
        if before / CACHED_BYTES < self.length / CACHED_BYTES {
            self.file.uncache(self.length - self.length % CACHED_BYTES);
        }
        self.next_sequence += 1;
        Ok(())
    }

    /// Writes the buffer, releasing the reserve if the disk is full.
    fn write_buffer(&mut self) -> Result<(), AppendError> {
        let mut written = self.write();
        let is_full = matches!(&written, Err(AppendError::Refused(FsError::Io { source, .. }))
            if source.kind() == io::ErrorKind::StorageFull);
        if is_full && self.disk.remove(&self.reserve()).is_ok() {
            tracing::warn!(log = %self.path.display(), "disk is full: using the log reserve");
            written = self.write();
        }
        written
    }

    /// Writes all of the buffer or nothing.
    fn write(&mut self) -> Result<(), AppendError> {
        self.file.write_all(&self.buffer).map_err(|error| {
            let error = FsError::io(format!("append to {}", self.path.display()))(error);
            match self.cut_tail() {
                Ok(()) => AppendError::Refused(error),
                Err(_) => AppendError::Unknown(error),
            }
        })
    }

    fn reserve(&self) -> PathBuf {
        self.path.with_file_name(RESERVE_FILE)
    }

    /// Creates the reserve file. If there is no space, the next log file tries again.
    fn keep_reserve(&self) {
        let path = self.reserve();
        let kept = self.disk.length(&path).is_ok_and(|length| length == RESERVE_BYTES as u64);
        let fill = |mut file: Box<dyn DiskFile>| file.write_all(&vec![0; RESERVE_BYTES]);
        if !kept && self.disk.create(&path).and_then(fill).is_err() {
            let _ = self.disk.remove(&path);
        }
    }

    /// Returns the number that the next frame will have.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.length == HEADER_BYTES as u64
    }

    /// Returns the size that the log has without packing, which decides how long its replay takes.
    pub(crate) fn plain_length(&self) -> u64 {
        self.plain_length
    }

    fn at(
        disk: &DiskRef,
        path: PathBuf,
        salt: u64,
        next_sequence: u64,
        length: u64,
    ) -> io::Result<Self> {
        let (file, disk) = (disk.open(&path)?, Arc::clone(disk));
        let log = Self {
            disk,
            file,
            path,
            salt,
            next_sequence,
            length,
            plain_length: HEADER_BYTES as u64,
            packer: Some(Packer::default()),
            buffer: Vec::new(),
        };
        log.keep_reserve();
        Ok(log)
    }

    fn cut_tail(&mut self) -> io::Result<()> {
        if self.disk.length(&self.path)? != self.length {
            self.file.truncate(self.length)?;
        }
        self.file.sync()
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_base::disk::Space;

    use super::*;
    use crate::testing::SimulatedDisk;

    #[test]
    fn a_full_disk_leaves_room_for_the_log() {
        let simulated = SimulatedDisk::default();
        let disk = simulated.shared();
        let mut log = Wal::create(&disk, Path::new("/"), 1).unwrap();
        log.append(b"before").unwrap();
        simulated.set_space(Space { available_bytes: 1, total_bytes: 1 << 20 });
        log.append(b"remove").unwrap();
        assert!(!disk.exists(&log.reserve()));
        simulated.set_space(Space { available_bytes: 1 << 19, total_bytes: 1 << 20 });
        let (log, payloads) = Wal::open(&disk, &log.path, 1).unwrap();
        assert_eq!(payloads, [&b"before"[..], b"remove"]);
        assert!(disk.exists(&log.reserve()));
    }

    #[test]
    fn similar_frames_take_little_space_across_refusals_and_restarts() {
        let simulated = SimulatedDisk::default();
        let disk = simulated.shared();
        let noise: Vec<u8> =
            (0..125_u8).flat_map(|seed| *blake3::hash(&[seed]).as_bytes()).collect();
        let payload = |number: u8| [&noise[..], &[number]].concat();
        let mut log = Wal::create(&disk, Path::new("/"), 1).unwrap();
        let mut expected: Vec<_> = (0..50).map(payload).chain([vec![7; 300_000], vec![]]).collect();
        for payload in &expected {
            log.append(payload).unwrap();
        }
        disk.remove(&log.reserve()).unwrap();
        simulated.set_space(Space { available_bytes: 1, total_bytes: 1 << 20 });
        assert!(matches!(log.append(b"refused, and repeated"), Err(AppendError::Refused(_))));
        simulated.set_space(Space { available_bytes: 1 << 19, total_bytes: 1 << 20 });
        for next in [b"refused, and repeated".to_vec(), payload(50), payload(51)] {
            log.append(&next).unwrap();
            expected.push(next);
            let (reopened, payloads) = Wal::open(&disk, &log.path, 2).unwrap();
            assert_eq!(payloads, expected[1..]);
            assert_eq!(reopened.plain_length(), log.plain_length());
            log = reopened;
        }
        assert!(log.length - 300_000 < 5 * noise.len() as u64, "{}", log.length);
    }
}
