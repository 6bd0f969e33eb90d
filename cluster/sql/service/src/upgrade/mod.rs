//! Continues the materialized views that release 0.2 has built.
//!
//! - `view_move`, `view_graph`: move a build to the timeline, and connect its plan to it
//! - `views`: the builds of views whose jobs write files and poll their inputs

pub(crate) mod view_graph;
pub(crate) mod view_move;
pub(crate) mod views;
