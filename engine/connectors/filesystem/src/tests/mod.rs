//! Tests of `rainstorm-table` that need the sink or the source.

mod commit;
mod compaction;
mod keyed_compaction;
mod maintenance;
