//! The errors that prevent a node from starting.

use rainstorm_base::data_directory::IdentityError;
use rainstorm_core::Error;
use rainstorm_sdfs::FsError;

/// The reason why a node cannot start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is in use, damaged or cannot be read.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// SDFS cannot be opened.
    #[error(transparent)]
    Files(#[from] FsError),
    /// A master's Raft log is damaged or missing, and it knows no other master to copy it from.
    #[error(
        "this master has lost its log: name another master with --join, or see `rainstorm masters \
         restore`; if `rainstorm restore` was interrupted, run it again"
    )]
    LogLost(#[source] FsError),
    /// A master's data directory is a copy. The operator must confirm that it is up to date.
    #[error(
        "data directory {0} is a copy, and may lack votes or log entries that this master has \
         acknowledged. If it was moved here unchanged after its last use, remove {0}/original. If \
         it is older, or the original is still in use, empty it and start with --join"
    )]
    Copied(String),
    /// The cluster rejects the node, because it belongs to another cluster, has an incompatible
    /// version, or its name is taken. Retrying does not help.
    #[error("the node at {peer} refuses this one: {reason}")]
    Refused {
        /// The `HOST:PORT` of the node that refused.
        peer: String,
        /// The reason that it gave.
        reason: String,
    },
    /// Any other error, such as an address in use or a file of a newer format.
    #[error(transparent)]
    Other(#[from] Error),
}
