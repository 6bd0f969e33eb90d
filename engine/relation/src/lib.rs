//! The rows of managed relations: files in the table format, and the recent changes.
//!
//! - `part`, `change`: weighted rows, inline or in a file, and those of one timestamp
//! - `writer`: collects rows into parts
//! - `rows`: compares rows in bounded memory
//! - `stored`: a relation's files, and how changes get into them
//! - `snapshot`, `scan`: the rows at one timestamp, and how they are read
//! - `index`: reads those rows in the order of a key or an index
//! - `workers`: runs tasks of the leader on workers; `maintenance`: flushes, compactions and index builds
//! - `replaced`: the difference between two relations
//! - `client`: what workers ask the leader
//! - `following`, `updates`: read the leader's replies
//! - `ticked`, `versions`, `sink`: the managed inputs and the output of a view
//! - `indexed`: the input of a delta join
//! - `cursor`: the source of a job that follows a relation
//! - `connector`: adds these sources and the sink to the connector `filesystem`

mod change;
mod client;
mod connector;
mod cursor;
mod following;
pub mod index;
mod indexed;
mod maintenance;
mod part;
mod replaced;
mod rows;
mod scan;
mod sink;
mod snapshot;
mod stored;
#[cfg(test)]
mod tests;
mod ticked;
mod updates;
mod versions;
mod workers;
mod writer;

pub use rainstorm_table::leases::{FileLeases, Leased};

pub use self::change::{Change, net};
pub use self::client::{Reply, Request, TimelineClient, TimelineLink};
pub use self::cursor::cursor_of;
pub use self::indexed::SharedIndexes;
pub use self::maintenance::MaintenanceTask;
pub use self::part::{ChangeFile, Part};
pub use self::replaced::net_of_replacement;
pub use self::rows::Limits;
pub use self::rows::columns::{conform, trimmed};
pub use self::rows::encoder::RowEncoder;
pub use self::snapshot::{RowSource, Snapshot, StatementRows};
pub use self::stored::{Difference, Files, StoredTable};
#[doc(hidden)]
pub use self::ticked::reshared;
pub use self::ticked::{check_shares, into_shares, split_on_timeline};
pub use self::workers::{Conversation, TaskWorkers, WorkerLink, WorkerTask, run_encoded};
pub use self::writer::PartWriter;

#[doc(hidden)]
pub use self::sink::ErrorChanges;
