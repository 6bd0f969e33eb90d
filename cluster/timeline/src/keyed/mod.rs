//! The keyed store: a cache of the rows of relations, by their keys and indexes. It does no I/O.
//! `docs/internals/keyed-store.md` has the design.
//!
//! - `store`: the cached relations, their use and their memory
//! - `polling`: whether only a few keys of one are read
//! - `writer`: applies changes to the rows of a relation, and compacts them
//! - `rows`: the recent versions of those rows, for readers
//! - `index`, `segment`: finds rows by their values; holds them
//! - `key_set`: the keys that a caller asks for
//! - `values`: hashes and compares values

mod index;
mod key_set;
mod polling;
mod rows;
mod segment;
mod store;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod values;
mod writer;

pub(crate) use self::key_set::KeySet;
pub(crate) use self::rows::{PinnedRows, VisibleRows};
pub(crate) use self::segment::Place;
pub(crate) use self::store::{Entry, KeyedStore, Status};
pub(crate) use self::writer::Writer;

/// The name of the store in errors about memory.
pub(crate) const MEMORY_HOLDER: &str = "the keyed store";
