//! Tests of the Raft node. The seeded simulation is in `crate::simulation`.

mod model;
