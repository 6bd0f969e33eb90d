//! Rewrites of a bound plan into equivalent forms that DataFusion handles correctly and quickly.
//!
//! [`crate::analyzer`] runs them.

pub(crate) mod as_of;
pub(crate) mod chains;
pub(crate) mod composite_calls;
pub(crate) mod equality;
pub(crate) mod grouping_sets;
pub(crate) mod in_lists;
pub(crate) mod jsonb_groups;
pub(crate) mod nondeterministic;
pub(crate) mod repeated_ctes;
