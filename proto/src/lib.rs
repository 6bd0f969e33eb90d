//! Rainstorm's gRPC messages and services, as release 0.4.0 declared them in `proto/*.proto`.
//!
//! - [`client`], [`session`]: SQL, job administration and sessions, for clients
//! - [`master`]: reports from workers to the leading master
//! - [`worker`]: commands from the master to workers, and the exchange of rows between workers
//! - [`graph`]: job graphs
//! - [`membership`]: gossip and member lists
//! - [`files`], [`chunks`]: SDFS, the distributed file system, and the chunks of its files
//! - [`log`], [`masters`]: the Raft log, and the messages between masters
//! - [`logs`]: log search
//! - [`monitor`]: system tables and task metrics
//!
//! [`state`] is handwritten: it has enums for the fields that are strings on the wire. Later additions
//! to the protocol are in the hidden module `current`.

mod counts;
#[doc(hidden)]
pub mod current;
pub mod state;

macro_rules! generated {
    ($($(#[$doc:meta])* $name:ident = $package:literal;)*) => {$(
        $(#[$doc])*
        pub mod $name {
            // Generated code names other packages by their full path, version included.
            #[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic)]
            pub mod v1 {
                tonic::include_proto!($package);
            }
            pub use v1::*;
        }
    )*};
}

generated! {
    /// Chunks of files.
    chunks = "rainstorm.chunks.v1";
    /// SQL and jobs, for clients.
    client = "rainstorm.client.v1";
    /// Files of SDFS.
    files = "rainstorm.files.v1";
    /// Job graphs.
    graph = "rainstorm.graph.v1";
    /// The masters' Raft log.
    log = "rainstorm.log.v1";
    /// Log search.
    logs = "rainstorm.logs.v1";
    /// Reports from workers to the master.
    master = "rainstorm.master.v1";
    /// Messages between masters, and their administration.
    masters = "rainstorm.masters.v1";
    /// Cluster membership.
    membership = "rainstorm.membership.v1";
    /// System tables and task metrics.
    monitor = "rainstorm.monitor.v1";
    /// Sessions, for clients.
    session = "rainstorm.session.v1";
    /// Commands to workers, and the exchange between them.
    worker = "rainstorm.worker.v1";
}
