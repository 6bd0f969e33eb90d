//! The gRPC services of a master. They answer `UNAVAILABLE` unless the node is the leader.

mod client;
mod sessions;

use std::sync::Arc;

use rainstorm_master::service::WorkerFacing;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::client::client_server::ClientServer;
use rainstorm_proto::master::master_server::MasterServer;
use rainstorm_proto::session::sessions_server::SessionsServer;
use tokio::sync::watch;
use tonic::Status;

use self::client::ClientFacing;
use self::sessions::SessionFacing;
use crate::master::Master;

/// The master of a node, while that leads.
pub type Current = watch::Receiver<Option<Arc<Master>>>;

/// Returns what a node does for clients while it leads.
pub fn client_service(current: Current) -> ClientServer<ClientFacing> {
    ClientServer::new(ClientFacing(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service for the sessions of clients.
pub fn session_service(current: Current) -> SessionsServer<SessionFacing> {
    SessionsServer::new(SessionFacing(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns what a node does for workers while it leads.
pub fn worker_service(current: Current) -> MasterServer<WorkerFacing> {
    MasterServer::new(WorkerFacing::new(move || Ok(leading(&current)?.coordinator.clone())))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Finds the master that leads, if it is here.
fn leading(current: &Current) -> Result<Arc<Master>, Status> {
    current.borrow().clone().ok_or_else(|| Status::unavailable("this master does not lead"))
}
