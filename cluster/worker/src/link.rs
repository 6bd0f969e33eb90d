//! A worker's connection to the leading master.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_macros::boxed;
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_net::route::Route;
use rainstorm_proto::current;
use rainstorm_proto::current::master::master_client::MasterClient;
use rainstorm_proto::master::alignment_client::AlignmentClient;
use rainstorm_proto::master::{AlignReply, AlignRequest, DrainRequest, ReportRequest};
use tonic::{Code, Status};

/// Receives a worker's reports.
#[async_trait]
pub trait MasterLink: Send + Sync {
    /// Delivers a report. If the outcome is unknown, the worker sends it again.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION` if the attempt has ended. The worker retries transient errors.
    async fn report(&self, request: ReportRequest) -> Result<(), Status>;

    /// Like [`report`](Self::report), with the fields that the released message lacks. The default drops them.
    #[doc(hidden)]
    async fn report_current(&self, request: current::master::ReportRequest) -> Result<(), Status> {
        self.report(
            current::convert(&request).map_err(|error| Status::internal(error.to_string()))?,
        )
        .await
    }

    /// Exchanges the watermarks of alignment groups. By default, other workers hold no group back.
    ///
    /// # Errors
    /// If the master cannot be reached or does not run the attempt.
    async fn align(&self, request: AlignRequest) -> Result<AlignReply, Status> {
        let mut groups = request.groups;
        for group in &mut groups {
            group.watermark_ms = i64::MAX;
        }
        Ok(AlignReply { groups })
    }
}

/// A link to the leading master over gRPC.
#[derive(Debug, Clone)]
pub struct GrpcMaster {
    route: Route,
}

impl GrpcMaster {
    /// Creates a link that follows `route` to the leader.
    #[must_use]
    pub fn new(route: Route) -> Self {
        Self { route }
    }

    /// Returns the leader's address and a client for it.
    fn client(&self) -> (Arc<str>, MasterClient<Connection>) {
        let (address, channel) = self.route.get();
        let client = MasterClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        (address, client)
    }

    /// Asks the master to move the worker's tasks to other workers. Returns when that is done or
    /// has timed out.
    ///
    /// # Errors
    /// If the master cannot be reached. No tasks move in that case.
    #[boxed]
    pub async fn drain(&self, worker_id: &str) -> Result<(), Status> {
        let worker_id = worker_id.to_owned();
        self.client().1.drain(DrainRequest { worker_id }).await.map(|_| ())
    }
}

#[async_trait]
impl MasterLink for GrpcMaster {
    async fn report(&self, request: ReportRequest) -> Result<(), Status> {
        self.report_current(
            current::convert(&request).map_err(|error| Status::internal(error.to_string()))?,
        )
        .await
    }

    async fn report_current(&self, request: current::master::ReportRequest) -> Result<(), Status> {
        let (from, mut client) = self.client();
        let answer = tokio::select! {
            answer = client.report(request) => answer,
            () = self.route.moved(&from) => Err(Status::unavailable("another master leads")),
        };
        match answer {
            Ok(_) => Ok(()),
            // A master that has restarted does not know the attempt.
            Err(status) if status.code() == Code::NotFound => {
                Err(Status::failed_precondition(status.message()))
            }
            Err(status) => Err(status),
        }
    }

    async fn align(&self, request: AlignRequest) -> Result<AlignReply, Status> {
        let (from, channel) = self.route.get();
        let mut client = AlignmentClient::new(channel);
        tokio::select! {
            answer = client.align(request) => answer.map(tonic::Response::into_inner),
            () = self.route.moved(&from) => Err(Status::unavailable("another master leads")),
        }
    }
}

#[async_trait]
impl<L: MasterLink + ?Sized> MasterLink for Arc<L> {
    async fn report(&self, request: ReportRequest) -> Result<(), Status> {
        (**self).report(request).await
    }

    async fn report_current(&self, request: current::master::ReportRequest) -> Result<(), Status> {
        (**self).report_current(request).await
    }

    async fn align(&self, request: AlignRequest) -> Result<AlignReply, Status> {
        (**self).align(request).await
    }
}
