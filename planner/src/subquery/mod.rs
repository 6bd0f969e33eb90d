//! Decorrelation of subqueries.

pub(crate) mod extract;
pub(crate) mod lateral;
pub(crate) mod mark_joins;
pub(crate) mod outer_join;
pub(crate) mod predicates;
pub(crate) mod scalar;
