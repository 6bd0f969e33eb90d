//! Operator state, and how it is checkpointed.
//!
//! An operator writes its state as named tables of Arrow rows. A *keyed* table has a key group for
//! each row, so that a checkpoint can be restored at another parallelism. A *list* has none: every
//! subtask receives all of it and picks what it needs.
//!
//! Small or short-lived state is written in full. Other state is written as *deltas*, in which each
//! row has a numeric *slot*. A snapshot then consists of tombstones for the slots that changed
//! since the previous snapshot, followed by the current rows of those slots.
//!
//! - `memory`: in-memory data structures
//! - `table`: structures that track their changes and write deltas
//! - `checkpoint`: [`StateWriter`], [`StateReader`] and the [file format](mod@file)
//! - `spill`: state on local disk, when it exceeds the memory budget

pub(crate) mod checkpoint;
mod counts;
pub(crate) mod memory;
pub(crate) mod spill;
pub(crate) mod table;

pub use checkpoint::merge::{Merger, SlotBounds, StateTables, gather};
pub use checkpoint::reader::StateReader;
pub(crate) use checkpoint::reader::StateUpgrade;
#[doc(hidden)]
pub use checkpoint::takeover::{Selection as ColumnSelection, StoredInput, Takeover};
pub(crate) use checkpoint::writer::PIECE_BYTES;
pub use checkpoint::writer::StateWriter;
pub use checkpoint::{StateKind, StateTable, TaskSnapshot, file};
pub use counts::Counts;
#[doc(hidden)]
pub use counts::EventTimeStatus;
pub use spill::delta::SpilledDelta;
pub use spill::layout::SpillLayout;
pub use spill::spool::StateSpool;
#[doc(hidden)]
pub use table::task_lists::TaskList;
