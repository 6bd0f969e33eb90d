//! The gRPC services of a master. They answer `UNAVAILABLE` unless the node is the leader.

mod client;
mod dialect;
mod final_rows;
mod ingest;
mod replicas;
mod sessions;
mod statements;
mod timeline;
mod users;

use std::sync::Arc;

use rainstorm_master::service::WorkerService;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::client::client_server::ClientServer;
use rainstorm_proto::current::master::master_server::MasterServer as CurrentMasterServer;
use rainstorm_proto::current::replicas::replicas_server::ReplicasServer;
use rainstorm_proto::master::alignment_server::AlignmentServer;
use rainstorm_proto::master::master_server::MasterServer;
use rainstorm_proto::master::timeline_server::TimelineServer;
use rainstorm_proto::session::ingest_server::IngestServer;
use rainstorm_proto::session::sessions_server::SessionsServer;
use rainstorm_proto::session::statements_server::StatementsServer;
use rainstorm_proto::session::users_server::UsersServer;
use tokio::sync::watch;
use tonic::Status;

use self::client::ClientApi;
use self::ingest::IngestApi;
use self::replicas::ReplicaApi;
use self::sessions::SessionApi;
use self::statements::StatementApi;
use self::timeline::TimelineApi;
pub use self::timeline::timeline_link;
use self::users::UserApi;
use crate::master::Master;

/// A receiver of a node's master, which is `None` unless the node is the leader.
pub type Current = watch::Receiver<Option<Arc<Master>>>;

/// Returns the service that runs SQL and administers jobs and nodes.
pub fn client_service(current: Current) -> ClientServer<ClientApi> {
    ClientServer::new(ClientApi(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service for the sessions of clients.
pub fn session_service(current: Current) -> SessionsServer<SessionApi> {
    SessionsServer::new(SessionApi(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service that describes statements, and runs them to their final rows.
pub fn statement_service(current: Current) -> StatementsServer<StatementApi> {
    StatementsServer::new(StatementApi(current))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service from which masters get the logins of users.
pub fn user_service(current: Current) -> UsersServer<UserApi> {
    UsersServer::new(UserApi(current))
}

/// Returns the service that stores the rows that are posted to tables.
pub fn ingest_service(current: Current) -> IngestServer<IngestApi> {
    IngestServer::new(IngestApi(current)).max_decoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service that receives the workers' reports.
pub fn worker_service(current: Current) -> MasterServer<WorkerService> {
    MasterServer::new(WorkerService::new(move || Ok(leader(&current)?.coordinator.clone())))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Like [`worker_service`], with the fields that the released messages lack.
#[doc(hidden)]
pub fn current_worker_service(current: Current) -> CurrentMasterServer<WorkerService> {
    CurrentMasterServer::new(WorkerService::new(move || Ok(leader(&current)?.coordinator.clone())))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Returns the service through which workers align the watermarks of their sources.
pub fn alignment_service(current: Current) -> AlignmentServer<WorkerService> {
    AlignmentServer::new(WorkerService::new(move || Ok(leader(&current)?.coordinator.clone())))
}

/// Returns the service from which sources get the rows of tables and views.
#[doc(hidden)]
pub fn timeline_service(current: Current) -> TimelineServer<TimelineApi> {
    TimelineServer::new(TimelineApi(current))
}

/// Returns the service that feeds the replicas of other masters.
#[doc(hidden)]
pub fn replica_service(current: Current) -> ReplicasServer<ReplicaApi> {
    ReplicasServer::new(ReplicaApi(current))
}

/// Returns this node's master, or `UNAVAILABLE` if it is not the leader.
fn leader(current: &Current) -> Result<Arc<Master>, Status> {
    current.borrow().clone().ok_or_else(|| Status::unavailable("this master is not the leader"))
}
