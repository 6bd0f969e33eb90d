//! Turns the [segments](segment) that writers have staged into a [`snapshot`]. [`upsert`] finds the rows
//! that they replace, and [`progress`] makes the commit idempotent.

pub(crate) mod foreign;
pub(crate) mod progress;
pub(crate) mod segment;
pub(crate) mod snapshot;
pub(crate) mod upsert;

/// How often a commit is tried while other writers get ahead of it.
pub(crate) const ATTEMPTS_MAX: usize = 10;

/// Reports that all attempts have met a conflict.
pub(crate) fn contended() -> rainstorm_core::Error {
    let message = format!("other writers have committed first {ATTEMPTS_MAX} times in a row");
    rainstorm_core::Error::External { message, is_transient: true }
}
