//! The workers as the master sees them: slots, failures, draining and maintenance.

pub mod admin;
#[doc(hidden)]
pub mod balance;
pub(crate) mod failover;
pub mod workers;
