//! Rewrites of a bound plan into equivalent forms that DataFusion handles correctly and quickly.
//!
//! [`rainstorm_optimizer::analyzer`] runs them.

pub mod as_of;
pub mod chains;
pub mod composite_calls;
pub mod equality;
pub mod grouping_sets;
pub mod in_lists;
pub mod jsonb_groups;
pub mod nondeterministic;
pub mod repeated_ctes;
