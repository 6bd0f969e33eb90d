//! What operators keep, and how it is written into checkpoints.
//!
//! An operator writes its state as named tables of Arrow rows. Keyed tables carry the key group
//! of each row, so that a checkpoint can be read back by other subtasks than wrote it; lists do
//! not, and are handed to every subtask, which takes what is its own.
//!
//! What is small or soon gone is written in full. All else is written as deltas: tombstones for the
//! rows that have changed since the snapshot before, and then those that there are now.

pub(crate) mod checkpoint;
mod counts;
pub(crate) mod memory;
pub(crate) mod table;

pub use checkpoint::merge::{Merger, StateTables, gather};
pub use checkpoint::reader::StateReader;
pub(crate) use checkpoint::reader::StateUpgrade;
pub(crate) use checkpoint::writer::PIECE_BYTES;
pub use checkpoint::writer::StateWriter;
pub use checkpoint::{StateKind, StateTable, TaskSnapshot, file};
pub use counts::Counts;
