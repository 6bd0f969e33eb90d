//! The format of state files. A file holds state tables of the tasks of one worker.
//!
//! ```text
//! header   magic "RNSTATE1", format version u16, hash version u16, feature bits u32,
//!          length of the index u32, CRC32C of the index u32, CRC32C of the header so far u32
//! index    one entry per block: operator, table, version, kind, its key groups with
//!          their numbers of rows, offset, length, CRC32C
//! blocks   one batch each, as Arrow IPC
//! ```
//!
//! All integers are little-endian. Nothing is decoded before its checksum is verified.
//!
//! A block has rows of one subtask, and is read only by subtasks that own some of its key groups.
//! Its rows stay in the order of writing: sorting them would slow every checkpoint to speed up the
//! rare restore at a higher parallelism.

pub(crate) mod block;
mod index;
mod read;
mod write;

pub use read::{Selection, decode, read};
pub use write::encode;

const MAGIC: [u8; 8] = *b"RNSTATE1";
/// In earlier versions, which are still readable, the rows of a block are sorted by key group.
const FORMAT_VERSION: u16 = 3;
/// The last column of a block whose rows are not sorted by key group.
const KEY_GROUP: &str = "$key_group";
const HEADER_BYTES: usize = 28;

#[cfg(test)]
mod tests;
