//! The public paths of `rainstorm_cluster`. Each one keeps compiling in every later release,
//! wherever its item is defined.

/// Converts job graphs to and from protobuf.
pub mod codec {
    pub use rainstorm_jobs::codec::{decode_graph, encode_graph, functions};
}

/// A cluster inside the calling process.
pub mod embedded {
    pub use rainstorm_node::embedded::{Cluster, Config};
}

/// SDFS, the distributed file system.
pub mod fs {
    pub use rainstorm_sdfs::{
        Change, Config, FileInfo, FilesServer, FsError, FsErrorKind, Lead, Masters, RemoteStore,
        Sdfs, SdfsStore,
    };
}

/// A node's data directory and ids.
pub mod identity {
    pub use rainstorm_base::data_directory::{
        Contacts, DataDirectory, Identity, IdentityError, Owner,
    };
    pub use rainstorm_base::ids::unique_id;
}

/// The job state machine and the checkpoint store.
pub mod job {
    pub use rainstorm_jobs::{
        Adopted, Ancestor, CheckpointRef, CheckpointStore, Deployment, Effect, Failure, Head,
        HeldHead, Homes, JobConfig, JobManager, JobState, Kept, Manifest, Message, OperatorKey,
        Outline, PlannedGraph, Prepared, RestorePoint, SourceState, StatePlace, Trigger, WorkerId,
        WorkerMessage, WorkerSlots, WorkerSnapshot,
    };
}

/// The cluster's secret key.
pub mod key {
    pub use rainstorm_net::key::{ClusterKey, KeyError};
}

/// The leading master.
pub mod master {
    pub use rainstorm_sql_service::Master;
}

/// Cluster membership and failure detection.
pub mod membership {
    pub use rainstorm_membership::{
        Event, Gossip, Health, Member, Membership, MembershipRef, NodeId, Role,
    };

    /// The SWIM protocol, without I/O.
    pub mod swim {
        pub use rainstorm_membership::swim::{
            Claim, Config, Effect, Incarnation, Kind, Known, Packet, Refusal, Swim, Update, boot_of,
        };
    }
}

/// One process of a cluster.
pub mod node {
    pub use rainstorm_logs::{LineFormat, LogFiles};
    pub use rainstorm_net::local::LocalAccess;
    pub use rainstorm_net::tls::{ServerTls, TlsError};
    pub use rainstorm_node::{ClientAccess, Config, LogConfig, Node, StartError};
}

/// The worker, which runs tasks.
pub mod worker {
    pub use rainstorm_net::listen::{incoming, tuned};
    pub use rainstorm_worker::{AttemptId, GrpcMaster, MasterLink, Worker, WorkerConfig};
}
