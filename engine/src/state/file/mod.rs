//! State files: a part of what the tasks of one worker keep.
//!
//! ```text
//! header   magic "RNSTATE1", format version u16, hash version u16, feature bits u32,
//!          length of the index u32, CRC32C of the index u32, CRC32C of the header so far u32
//! index    one entry per block: operator, table, version, kind, its key groups with
//!          their numbers of rows, offset, length, CRC32C
//! blocks   one batch each, as Arrow IPC, rows ordered by key group
//! ```
//!
//! All numbers are little-endian. Blocks are cut so that a subtask that owns few key groups reads
//! few of them. Nothing is decoded before its checksum has been compared.

mod block;
mod index;
mod narrow;
mod read;
mod write;

pub use read::{Selection, decode, read};
pub use write::encode;

const MAGIC: [u8; 8] = *b"RNSTATE1";
/// In the first, which is still read, no columns are narrowed.
const FORMAT_VERSION: u16 = 2;
const HEADER_BYTES: usize = 28;

#[cfg(test)]
mod tests;
