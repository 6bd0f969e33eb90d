//! Corrected versions of DataFusion's optimizer rules.

pub(super) mod eliminate_empty;
pub(super) mod generated_names;
pub(super) mod prune_projections;
pub(super) mod push_down_filters;
pub(super) mod simplify;
pub(super) mod unnest_keys;
