//! State files: a part of what the tasks of one worker keep.
//!
//! ```text
//! header   magic "RNSTATE1", format version u16, hash version u16, feature bits u32,
//!          length of the index u32, CRC32C of the index u32, CRC32C of the header so far u32
//! index    one entry per block: operator, table, version, kind, its key groups with
//!          their numbers of rows, offset, length, CRC32C
//! blocks   one batch each, as Arrow IPC
//! ```
//!
//! All numbers are little-endian. Nothing is decoded before its checksum has been compared.
//!
//! A block has rows of one subtask, and is read only by those who take some of its key groups over. Its rows stay in the
//! order in which they were written: sorting them would cost every checkpoint what it saves the rare restore at a higher
//! parallelism.

mod block;
mod index;
mod read;
mod write;

pub use read::{Selection, decode, read};
pub use write::encode;

const MAGIC: [u8; 8] = *b"RNSTATE1";
/// In those before, which are still read, rows are in the order of their key groups.
const FORMAT_VERSION: u16 = 3;
/// The last column of a block whose rows are not in that order.
const KEY_GROUP: &str = "$key_group";
const HEADER_BYTES: usize = 28;

#[cfg(test)]
mod tests;
