//! Lowering of each kind of plan node to operators.

pub(super) mod aggregate;
pub(super) mod changes;
mod extreme_filter;
mod join;
pub(super) mod join_names;
pub(super) mod keyed;
mod lookup_join;
pub(super) mod materialize;
mod net_changes;
pub(super) mod over;
mod parallelism;
mod pattern;
mod python;
mod recursion;
pub(super) mod scan;
pub(super) mod session;
pub(super) mod shared_source;
pub(super) mod sink;
pub(super) mod sort;
pub(super) mod subquery;
mod temporal_join;
mod time_filter;
pub(super) mod top_n;
pub(super) mod unnest;
pub(super) mod upsert;
pub(super) mod values;
mod view_sink;
