//! Connections between nodes: listening, dialling, deadlines, TLS and message limits.

pub mod accept;
pub mod deadline;
pub mod dial;
pub mod key;
pub mod limits;
pub mod listen;
pub mod refusals;
pub mod route;
