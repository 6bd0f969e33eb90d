//! The NUL bytes at the beginning of a truncated log.
//!
//! A program that has not opened its log for appending, as in `app > app.log`, keeps its offset
//! when the log is truncated. Its next write leaves a hole up to that offset, which reads as NUL
//! bytes.

use object_store::ObjectMeta;
use rainstorm_core::Result;

use super::LogFollower;

/// The size of the first read: most logs have no hole.
const FIRST_BYTES: u64 = 64;
/// The size of later reads.
const BLOCK_BYTES: u64 = 1 << 20;

impl LogFollower {
    /// Returns the offset of the first byte that is not NUL, or the file's size. Returns `None` if
    /// the file has gone or changed since it was listed.
    pub(super) async fn text_start(&self, file: &ObjectMeta) -> Result<Option<u64>> {
        let (mut start, mut bytes) = (0, FIRST_BYTES);
        while start < file.size {
            let end = file.size.min(start + bytes);
            let Some(block) = self.read(&mut file.clone(), start..end).await? else {
                return Ok(None);
            };
            // A hole may have gigabytes, and comparing slices is much faster than searching.
            if block != vec![0; block.len()] {
                return Ok(Some(
                    start + block.iter().take_while(|byte| **byte == 0).count() as u64,
                ));
            }
            (start, bytes) = (end, BLOCK_BYTES);
        }
        Ok(Some(start))
    }
}
