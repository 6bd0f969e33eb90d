//! The workers as the master sees them: slots, failures, draining and maintenance.

pub mod admin;
pub(crate) mod failover;
pub mod workers;
