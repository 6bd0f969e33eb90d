//! Writes rows into staged files.
//!
//! A `writer` has one open `part` for each partition. An `encoder` turns its rows into bytes, which
//! wait in the `spool` until `rolling` or a checkpoint closes the file.

pub mod encoder;
pub mod name_limits;
pub mod part;
pub(crate) mod rolling;
pub mod sequence;
pub mod spool;
pub mod writer;
