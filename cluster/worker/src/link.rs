//! The way to the master.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::route::Route;
use rainstorm_proto::master::master_client::MasterClient;
use rainstorm_proto::master::{DrainRequest, ReportRequest};
use tonic::{Code, Status};

/// Takes a worker's reports.
#[async_trait]
pub trait MasterLink: Send + Sync {
    /// Delivers a report. One whose outcome is unknown is sent again.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION` where the attempt is over; anything else is tried again.
    async fn report(&self, request: ReportRequest) -> Result<(), Status>;
}

/// A master at the other end of a gRPC connection.
#[derive(Debug, Clone)]
pub struct GrpcMaster {
    route: Route,
}

impl GrpcMaster {
    /// Makes a link to the master that a route leads to.
    #[must_use]
    pub fn new(route: Route) -> Self {
        Self { route }
    }

    /// Returns where the master is, and a client of it.
    fn client(&self) -> (Arc<str>, MasterClient<Connection>) {
        let (address, channel) = self.route.get();
        let client = MasterClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        (address, client)
    }

    /// Has the master move the worker's tasks to others, and returns once that is done or has taken too long.
    ///
    /// # Errors
    /// Those of the connection: nothing moves.
    pub async fn drain(&self, worker_id: &str) -> Result<(), Status> {
        let worker_id = worker_id.to_owned();
        self.client().1.drain(DrainRequest { worker_id }).await.map(|_| ())
    }
}

#[async_trait]
impl MasterLink for GrpcMaster {
    async fn report(&self, request: ReportRequest) -> Result<(), Status> {
        let (from, mut client) = self.client();
        let answer = tokio::select! {
            answer = client.report(request) => answer,
            () = self.route.moved(&from) => Err(Status::unavailable("another master leads")),
        };
        match answer {
            Ok(_) => Ok(()),
            // A master that has started anew knows nothing of the attempt.
            Err(status) if status.code() == Code::NotFound => {
                Err(Status::failed_precondition(status.message()))
            }
            Err(status) => Err(status),
        }
    }
}

#[async_trait]
impl<L: MasterLink + ?Sized> MasterLink for Arc<L> {
    async fn report(&self, request: ReportRequest) -> Result<(), Status> {
        (**self).report(request).await
    }
}
