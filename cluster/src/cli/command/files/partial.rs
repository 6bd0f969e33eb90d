//! A partially downloaded file, from which a download can resume.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crc32c::Crc32cWriter;
use object_store::ObjectMeta;

/// The downloaded prefix of one version of a file. A sidecar file records its length and checksum,
/// so that a resumed download detects damage from a crash or another program.
pub(super) struct Partial {
    pub(super) path: PathBuf,
    file: File,
    note: File,
    /// After `open`, this is less than the file's size, because a range request cannot be empty.
    pub(super) length: u64,
    checksum: u32,
}

impl Partial {
    /// Creates or reopens the hidden partial file beside `target`.
    pub(super) fn open(target: &Path, source: &ObjectMeta) -> io::Result<Self> {
        let version = format!("{:?} {:?}", target.file_name(), source.e_tag);
        let path = target
            .with_file_name(format!(".{:.16}.part", blake3::hash(version.as_bytes()).to_hex()));
        let file = File::options().read(true).append(true).create(true).open(&path)?;
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(io::Error::other("another process is writing it"));
        }
        let note = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path.with_extension("sum"))?;
        let (length, checksum) =
            verified(&file, &note).filter(|(length, _)| *length < source.size).unwrap_or_default();
        file.set_len(length)?;
        Ok(Self { path, file, note, length, checksum })
    }

    pub(super) fn append(&mut self, piece: &[u8]) -> io::Result<()> {
        self.file.write_all(piece)?;
        self.length += piece.len() as u64;
        self.checksum = crc32c::crc32c_append(self.checksum, piece);
        self.note.write_all_at(format!("{:020} {:010}", self.length, self.checksum).as_bytes(), 0)
    }

    pub(super) fn finish(self, target: &Path) -> io::Result<()> {
        fs::remove_file(self.path.with_extension("sum"))?;
        fs::rename(self.path, target)
    }
}

/// Returns the recorded length and checksum, if the file's prefix matches them.
fn verified(file: &File, note: &File) -> Option<(u64, u32)> {
    let note = io::read_to_string(note).ok()?;
    let (length, checksum) = note.split_once(' ')?;
    let noted = (length.parse().ok()?, checksum.parse().ok()?);
    let mut sum = Crc32cWriter::new(io::sink());
    let found = io::copy(&mut file.take(noted.0), &mut sum).ok()?;
    ((found, sum.crc32c()) == noted).then_some(noted)
}
