//! Wrappers that correct or restrict DataFusion's optimizer rules.
//!
//! Each module describes the behaviour of DataFusion that it works around.

pub(super) mod eliminate_empty;
pub(super) mod extract_join_keys;
pub(super) mod generated_names;
pub(super) mod prune_projections;
pub(super) mod push_down_filters;
pub(super) mod simplify;
pub(super) mod unnest_keys;
