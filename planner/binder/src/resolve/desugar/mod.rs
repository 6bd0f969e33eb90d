//! Rewrites Flink SQL syntax into forms that DataFusion binds correctly.

pub(super) mod comparison;
pub(super) mod dates;
pub(super) mod expansion;
pub(super) mod frame;
pub(super) mod functions;
pub(super) mod group_concat;
pub(super) mod json;
pub(super) mod like;
pub(super) mod literal;
mod row_values;
pub(super) mod tuples;
pub(super) mod using;
pub(super) mod whole_row;
pub(super) mod window;
