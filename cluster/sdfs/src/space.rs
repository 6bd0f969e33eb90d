//! Free disk space. Writes stop at a reserve, so that deletes and repairs still have room.

use std::path::Path;

use rainstorm_base::disk::{Disk, Space};

use crate::config::CHUNK_BYTES;
use crate::error::{FsError, Result};

/// The reserve is the disk's size divided by this.
const RESERVE_DIVISOR: u64 = 20;
/// The largest reserve. Deletes and repairs need no more, and a large disk must not be reported as
/// full while it has plenty of space.
const MAX_RESERVE_BYTES: u64 = 1 << 30;

/// Refuses a write to `path` that would use the reserve of its disk.
///
/// # Errors
/// `Full`, `Io`.
pub(crate) fn check_disk(disk: &dyn Disk, path: &Path, needed_bytes: u64) -> Result<()> {
    let context = format!("get the free space of {}", path.display());
    check(disk.space(path).map_err(FsError::io(context))?, needed_bytes)
}

/// Refuses a write that would use the reserve.
pub(crate) fn check(space: Space, needed_bytes: u64) -> Result<()> {
    let Space { available_bytes, total_bytes } = space;
    let reserved_bytes = (total_bytes / RESERVE_DIVISOR).min(MAX_RESERVE_BYTES);
    if available_bytes < needed_bytes.saturating_add(reserved_bytes) {
        return Err(FsError::Full { needed_bytes, available_bytes, reserved_bytes });
    }
    Ok(())
}

/// Returns whether a write of one full chunk would be refused.
pub fn is_full(space: Space) -> bool {
    check(space, CHUNK_BYTES as u64).is_err()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::SimulatedDisk;

    #[test]
    fn a_twentieth_of_a_disk_is_held_back_and_never_more_than_a_gibibyte() {
        for (total_bytes, reserved_bytes) in [(1_000_000, 50_000), (4_000_000_000_000, 1 << 30)] {
            let disk = SimulatedDisk::default();
            disk.set_space(Space { available_bytes: reserved_bytes + 10, total_bytes });
            check_disk(&*disk.shared(), Path::new("/"), 10).unwrap();
            let refused = check_disk(&*disk.shared(), Path::new("/"), 11);
            assert!(matches!(refused, Err(FsError::Full { .. })), "{refused:?}");
        }
    }
}
