//! Functions that the planner inserts into plans. Users do not call them.
//!
//! Their names are part of shipped plans and of operator ids, so they must not change.

pub(crate) mod arithmetic;
pub(crate) mod as_written;
pub(crate) mod assign;
pub(crate) mod bucket;
pub(crate) mod cast;
pub(crate) mod change_weight;
pub(crate) mod floor_cast;
pub(crate) mod interval_order;
pub(crate) mod join_key;
pub(crate) mod like_escape;
pub(crate) mod normalize_floats;
pub(crate) mod ordinality;
pub(crate) mod rename_fields;
pub(crate) mod sort_key;
pub(crate) mod staged;
#[cfg(test)]
mod tests;
pub(crate) mod volatile;
