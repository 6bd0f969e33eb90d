//! The single-node release before 0.1.0 (commit adb8e90): manifest format 1 and operator states 1.
//!
//! It had window aggregates, GROUP BY, and interval, window and lookup joins.

mod ids;
mod state;
mod types;

pub use self::ids::ids;
pub(super) use self::state::{upgrade_groups, upgrade_slices, upgrade_watermarks};
