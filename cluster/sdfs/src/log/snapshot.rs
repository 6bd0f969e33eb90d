//! Snapshot files, which allow older log files to be removed.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use prost::Message;
use rainstorm_base::disk::DiskRef;
use rainstorm_proto::files as proto;

use super::frame::{FileKind, Header, encode_frame, scan};
use super::image::Replay;
use crate::error::{FsError, Result};

/// Writes a snapshot that covers the log up to its frame `sequence`, durably.
pub(crate) fn write(
    disk: &DiskRef,
    path: &Path,
    sequence: u64,
    frames: impl Iterator<Item = proto::Frame>,
) -> Result<()> {
    let salt = rainstorm_base::ids::unique_id().as_u64_pair().0;
    let header = Header { kind: FileKind::Snapshot, salt, sequence }.encode().to_vec();
    let frames = frames.zip(0..).map(|(frame, number)| {
        let mut bytes = Vec::new();
        encode_frame(salt, number, &frame.encode_to_vec(), &mut bytes);
        bytes
    });
    disk.write_atomically(path, std::iter::once(header).chain(frames))
        .map_err(FsError::io(format!("write {}", path.display())))
}

/// Replays a snapshot, and returns the last frame of the log that it covers.
///
/// # Errors
/// `Corrupt` if any part is missing or damaged, `Version`, `Io`.
pub(crate) fn read(disk: &DiskRef, path: &Path, replay: &mut Replay) -> Result<u64> {
    let name = path.display().to_string();
    let bytes = disk.read(path).map_err(FsError::io(format!("read {name}")))?;
    let header = Header::decode(FileKind::Snapshot, &bytes, &name)?;
    for range in scan(&bytes, header.salt, 0, &name)?.payloads {
        // Copied, so that no entry keeps the whole file in memory.
        replay.take(decode_frame(Bytes::copy_from_slice(&bytes[range]), &name)?, &name)?;
    }
    replay.check_complete(&name)?;
    Ok(header.sequence)
}

/// Decodes a frame's payload.
pub(crate) fn decode_frame(payload: Bytes, file: &str) -> Result<proto::Frame> {
    proto::Frame::decode(payload).map_err(|error| FsError::corrupt(file, error.to_string()))
}

/// Finds files such as `log-…`, sorted by the sequence in their names.
pub(crate) fn numbered(
    disk: &DiskRef,
    directory: &Path,
    prefix: &str,
) -> Result<Vec<(u64, PathBuf)>> {
    let names =
        disk.list(directory).map_err(FsError::io(format!("list {}", directory.display())))?;
    let parse = |name: &String| {
        let number = u64::from_str_radix(name.strip_prefix(prefix)?, 16).ok()?;
        Some((number, directory.join(name)))
    };
    let mut found: Vec<_> = names.iter().filter_map(parse).collect();
    found.sort();
    Ok(found)
}
