//! State shared by all commands.

use std::ffi::OsString;

use rainstorm_net::key::ClusterKey;
use rainstorm_node::ClientAccess;

use super::interrupt::Interrupt;

/// The process-wide resources that a command runs with.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    pub(crate) interrupt: Interrupt,
    /// Arguments that precede those of a child process; see [`main_in`](super::main_in).
    pub(crate) child_prefix: Vec<OsString>,
    pub(crate) runtime: tokio::runtime::Handle,
    /// The cluster key, if one was given.
    pub(crate) key: Option<ClusterKey>,
    /// The file with the keys for secrets, if one was given.
    pub(crate) secrets_key_file: Option<std::path::PathBuf>,
    /// The access to the nodes that this process starts.
    pub(crate) access: ClientAccess,
}
