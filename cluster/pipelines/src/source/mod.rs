//! Decides what the mirror of a shared source does next.
//!
//! - `connection`: whether the source follows its log, and when it tries again
//! - `generation`: the states of one copy of a table
//! - `tables`: which generations are subscribed, copied, served and deleted

mod connection;
mod generation;
mod tables;
#[cfg(test)]
mod tests;

pub use self::connection::{Connection, ConnectionEvent, Fault, Masking};
pub use self::generation::{Key, Progress, Stage, Wanted};
pub use self::tables::{Answer, Effect, Facts, StoredGeneration, Tables};
