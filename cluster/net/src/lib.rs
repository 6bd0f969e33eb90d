//! Connections between nodes: listening, dialling, deadlines, TLS and message limits.
//!
//! - [`key`]: the cluster key; [`deadline`], [`limits`]: bounds on calls and messages
//! - [`dial`]: outgoing connections; [`route`]: connections that follow the leader
//! - `failure`: why a connection has failed; `link`: byte streams beside gRPC
//! - `simulated`: channels over the connections of a simulation
//! - [`listen`], [`accept`]: incoming connections; [`refusals`]: the log of rejected peers
//! - [`local`]: which accounts of this machine need no credentials; [`tls`]: certificates for users

pub mod accept;
pub mod deadline;
pub mod dial;
#[doc(hidden)]
pub mod failure;
pub mod key;
pub mod limits;
#[doc(hidden)]
pub mod link;
pub mod listen;
pub mod local;
pub mod refusals;
pub mod route;
mod simulated;
pub mod tls;
