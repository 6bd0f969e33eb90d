//! Tables of files in an object store: their commit log, compaction and retention.
//!
//! The connector `filesystem` and the managed relations are built on this crate. It has no stable
//! interface of its own.
//!
//! - `specs`, `options` and `file_format` say how a table is stored.
//! - `table_root` finds its files. `pattern` matches their names, and `selection` applies the commit
//!   log to a pattern or to the directory of a partition.
//! - `recorded` finds what the log says about the files, and `path_errors` explains a path without any.
//! - `partition` maps rows to `column=value` directories.
//! - `write` stages files, and `commit` publishes them.
//! - `compaction` merges small files, and `maintenance` removes and adopts files. `retention` says
//!   which files have expired, `leases` which files readers still need, and `retained_checkpoints` which
//!   commits a restore may still undo.

#[doc(hidden)]
pub mod commit;
#[doc(hidden)]
pub mod compaction;
#[doc(hidden)]
pub mod file_format;
#[doc(hidden)]
pub mod leases;
#[doc(hidden)]
pub mod maintenance;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod partition;
mod path_errors;
#[doc(hidden)]
pub mod pattern;
#[doc(hidden)]
pub mod recorded;
#[doc(hidden)]
pub mod retained_checkpoints;
mod retention;
#[doc(hidden)]
pub mod selection;
#[doc(hidden)]
pub mod specs;
#[doc(hidden)]
pub mod stand_in;
mod system_data;
#[doc(hidden)]
pub mod table_root;
#[doc(hidden)]
pub mod write;
