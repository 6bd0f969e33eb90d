//! Rainstorm's messages on the wire: generated code, no logic.
//!
//! - [`client`]: what people's programs ask of the master
//! - [`session`]: how clients save and restore their sessions
//! - [`master`]: what workers tell the master
//! - [`membership`]: what nodes tell each other of who is there
//! - [`worker`]: what the master tells workers, and rows between workers
//! - [`graph`]: a job graph
//! - [`files`][]: SDFS, the distributed file system
//! - [`chunks`]: the chunks of files, on the disks of all nodes
//! - [`logs`]: what nodes have logged, for people
//! - [`monitor`]: what nodes and their tasks measure
//! - [`log`], [`masters`]: the replicated log of the masters, and what they tell each other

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
    /// The replicated log of the masters.
    log = "rainstorm.log.v1";
    /// What nodes have logged.
    logs = "rainstorm.logs.v1";
    /// The master, for workers.
    master = "rainstorm.master.v1";
    /// The masters, for each other.
    masters = "rainstorm.masters.v1";
    /// Who is in the cluster.
    membership = "rainstorm.membership.v1";
    /// Measures of tasks and nodes.
    monitor = "rainstorm.monitor.v1";
    /// Sessions, for clients.
    session = "rainstorm.session.v1";
    /// Workers, for the master and for each other.
    worker = "rainstorm.worker.v1";
}
