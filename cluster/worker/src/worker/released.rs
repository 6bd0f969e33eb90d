//! The worker's service with the released messages. Each call is passed to the current service.

use rainstorm_proto::current;
use rainstorm_proto::current::worker::worker_server::Worker as Current;
use rainstorm_proto::worker as proto;
use tonic::{Request, Response, Status, Streaming, async_trait};

use super::Worker;

type Reply<T> = Result<Response<T>, Status>;

#[async_trait]
impl proto::worker_server::Worker for Worker {
    type ResultsStream = <Self as Current>::ResultsStream;
    type ExchangeStream = <Self as Current>::ExchangeStream;

    async fn deploy(&self, request: Request<proto::DeployRequest>) -> Reply<proto::DeployReply> {
        let request = current::convert(request.get_ref())
            .map_err(|error| Status::internal(error.to_string()))?;
        Current::deploy(self, Request::new(request)).await
    }

    async fn start(&self, request: Request<proto::StartRequest>) -> Reply<proto::StartReply> {
        Current::start(self, request).await
    }

    async fn adopt(&self, request: Request<proto::AdoptRequest>) -> Reply<proto::AdoptReply> {
        Current::adopt(self, request).await
    }

    async fn trigger_checkpoint(
        &self,
        request: Request<proto::TriggerCheckpointRequest>,
    ) -> Reply<proto::TriggerCheckpointReply> {
        let request = current::convert(request.get_ref())
            .map_err(|error| Status::internal(error.to_string()))?;
        Current::trigger_checkpoint(self, Request::new(request)).await
    }

    async fn end_sources(
        &self,
        request: Request<proto::EndSourcesRequest>,
    ) -> Reply<proto::EndSourcesReply> {
        Current::end_sources(self, request).await
    }

    async fn cancel(&self, request: Request<proto::CancelRequest>) -> Reply<proto::CancelReply> {
        Current::cancel(self, request).await
    }

    async fn results(&self, request: Request<proto::ResultsRequest>) -> Reply<Self::ResultsStream> {
        Current::results(self, request).await
    }

    async fn exchange(
        &self,
        request: Request<Streaming<proto::ExchangeRequest>>,
    ) -> Reply<Self::ExchangeStream> {
        Current::exchange(self, request).await
    }
}
