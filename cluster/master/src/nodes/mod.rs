//! The workers as the master sees them: slots, failures, draining and maintenance.

pub(crate) mod absence;
pub mod admin;
pub mod workers;
