//! What is needed only while a node of release 0.2 is a member, or for the data that it has left.
//!
//! - `ingest`: commits to the logs of `http` tables without the timeline
//! - `subscription`: SUBSCRIBE while the timeline is off
//! - `view_move`, `view_graph`: move such a build to the timeline, and connect its plan to it
//! - `views`: the builds of views whose jobs write files and poll their inputs

pub(crate) mod ingest;
pub(crate) mod subscription;
pub(crate) mod view_graph;
pub(crate) mod view_move;
pub(crate) mod views;
