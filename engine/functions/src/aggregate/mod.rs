//! Aggregate functions and accumulators that Rainstorm implements itself.

pub(crate) mod composite;
pub(crate) mod counted;
pub mod exact;
pub(crate) mod percentile;
pub(crate) mod sliding;
pub(crate) mod sum;
