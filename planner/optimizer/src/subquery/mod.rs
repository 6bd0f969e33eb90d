//! Decorrelation: the rules that turn subqueries into joins, or prepare them for DataFusion's
//! rules.
//!
//! [`crate::analyzer`] runs all of them except [`mark_joins`], which is an optimizer rule.

pub(crate) mod by_key;
mod correlation;
pub(crate) mod dependent;
pub(crate) mod extract;
mod guards;
mod keyed;
pub(crate) mod lateral;
pub(crate) mod mark_joins;
pub(crate) mod outer_join;
pub(crate) mod predicates;
mod pull_up;
pub(crate) mod scalar;
mod unread_rows;
