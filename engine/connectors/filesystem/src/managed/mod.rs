//! The rows of managed relations: files in the table format, and the recent changes.
//!
//! - `part`, `change`: weighted rows, inline or in a file, and those of one timestamp
//! - `stored`: a relation's files, and how changes get into them
//! - `snapshot`: the rows at one timestamp
//! - `client`: what workers ask the leader
//! - `ticked`, `updates`, `sink`: the managed inputs and the output of a view

mod change;
mod client;
mod part;
mod sink;
mod snapshot;
mod stored;
mod ticked;
mod updates;

pub use self::change::{Change, net};
pub use self::client::{Reply, Request, TimelineClient, TimelineLink};
pub use self::part::{ChangeFile, Part, PartWriter};
pub(crate) use self::sink::view_sink;
pub use self::snapshot::{RowSource, Snapshot, StatementRows};
pub use self::stored::{Difference, Files, StoredTable};
pub(crate) use self::ticked::ticked_source;
