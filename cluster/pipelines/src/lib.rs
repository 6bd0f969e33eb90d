//! What materialized views, sinks and sources do next, as state machines without I/O.
//!
//! The leader has a *driver* for each machine. It gathers facts, passes them to the machine together
//! with the time, and performs the effects that the machine returns.
//!
//! - `source`: the connection of a shared source, and the generations of its tables
//! - `build`: one build of a view or a sink
//! - `status`: the last error and the recent warnings of each of these objects
//!
//! This crate is internal to Rainstorm, and has no stable API.

#[doc(hidden)]
pub mod build;
#[doc(hidden)]
pub mod source;
#[doc(hidden)]
pub mod status;
