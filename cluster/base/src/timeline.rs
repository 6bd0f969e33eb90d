//! Timelines: the ranges of Raft terms between forced recoveries.
//!
//! A recovery from a backup or without a quorum starts a new timeline, whose terms are above all
//! earlier ones. Jobs use the timeline to fence attempts from before the recovery.

/// The number of terms in one timeline: one election per second for thirty years.
pub const TIMELINE_TERMS: u64 = 1_000_000_000;

/// Returns the first term of the timeline that contains `term`; 0 before any recovery.
pub fn timeline_start(term: u64) -> u64 {
    term - term % TIMELINE_TERMS
}
