//! Tests of commits, through the sink and the source.

mod log;
mod overwrite;
mod partitions;
