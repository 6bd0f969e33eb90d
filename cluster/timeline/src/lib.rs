//! The timeline of the leading master: tables and views at common timestamps.
//! `docs/internals/timeline.md` has the design. This crate is not a public interface.
//!
//! Each module depends only on those listed after it:
//!
//! - `opener`, `sink`: open the timeline when it is needed, and pass the commits of jobs through it
//! - `feed`, `replica`: copy some relations from the leader to another master
//! - `caching`: reads relations through the keyed store, and keeps that current
//! - `catalog`: commits the changes of the catalog
//! - `read`, `write`, `views`, `mirrors`: the operations of statements, views and shared sources
//! - `cursors`: the places of the jobs that follow relations
//! - `past_columns`: which columns of a relation can be read from its earlier versions
//! - `position`: names the relation and the incarnation of the cluster that a timestamp belongs to
//! - `succession`, `history`, `follow`: replace a relation, read its past, and follow its changes
//! - `maintenance`, `compaction`, `files`: merge recent changes, write them to the files of their relations,
//!   and compact those
//! - `delegation`: gives large flushes and compactions to workers
//! - `indexing`: builds and deletes the stored runs of indexes
//! - `versioned`: holds a compaction back until temporal joins have read all versions
//! - `timeline`: [`Timeline`], with its group commit and its ticker
//! - `view_check`: the interface of a check of a view's changes
//! - `written`: the rows that have been written while transactions are open, without I/O
//! - `keyed`: the keyed store, a cache of rows
//! - `group`: divides the commits of one record among its timestamps, without I/O
//! - `log`, `encoding`: store records and summaries
//! - `state`: what the records add up to, without I/O
//! - `schedule`: which relations are exact at which timestamps, and when views tick, without I/O
#![doc(hidden)]

mod caching;
mod catalog;
mod compaction;
mod cursors;
mod delegation;
mod encoding;
mod feed;
mod files;
mod follow;
mod group;
mod history;
mod indexing;
mod keyed;
mod lead;
mod log;
mod maintenance;
mod mirrors;
mod opener;
mod past_columns;
mod position;
mod read;
mod replica;
mod schedule;
#[cfg(test)]
mod simulation;
mod sink;
mod state;
mod succession;
#[cfg(test)]
mod tests;
mod timeline;
mod versioned;
mod view_check;
mod view_errors;
mod views;
mod write;
mod written;

pub use rainstorm_core::connector::timeline::{Definition, Timestamp};

pub use self::caching::{Found, KeyCheck, Probe, are_tiny, stored_bytes, with_uncommitted};
pub use self::catalog::{WithCatalog, stored_catalog};
pub use self::cursors::{HeldCursor, Needed};
pub use self::feed::Feed;
pub use self::follow::Follower;
pub use self::history::HistoryStatus;
pub use self::mirrors::MirrorWrite;
pub use self::opener::Opener;
pub use self::past_columns::{check_past_columns, past_difference};
pub use self::read::{Behind, Moment};
pub use self::replica::ReplicaTimeline;
pub use self::state::record::{CatalogHead, Checkpoint, Input, ViewSpec};
pub use self::state::replicated::Update;
pub use self::succession::HeldView;
pub use self::timeline::{Timeline, Upstream};
pub use self::view_check::ViewCheck;
pub use self::views::{ViewCommit, ViewJob};
pub use self::write::{Access, Locks, Write};
pub use self::written::{RecentWrites, WriteMark, WriteWatch, WrittenRows};
