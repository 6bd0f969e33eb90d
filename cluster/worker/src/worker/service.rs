//! The gRPC service through which the master commands a worker.

use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::{Epoch, Error, ErrorKind, OperatorId};
use rainstorm_jobs::Trigger;
use rainstorm_proto::current::worker::{DeployRequest, TriggerCheckpointRequest, worker_server};
use rainstorm_proto::worker as proto;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming, async_trait};

use super::Worker;
use crate::attempt::{Attempt, deploy};
use crate::identity::AttemptId;
use crate::results;

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[async_trait]
impl proto::notices_server::Notices for Worker {
    async fn checkpoint_committed(
        &self,
        request: Request<proto::CheckpointCommittedRequest>,
    ) -> Result<Response<proto::CheckpointCommittedReply>, Status> {
        let request = request.into_inner();
        let attempt = self.commanded(request.attempt.as_ref())?;
        attempt.checkpoint_committed(Epoch(request.epoch), request.last).await;
        Ok(Response::new(proto::CheckpointCommittedReply {}))
    }
}

#[async_trait]
impl worker_server::Worker for Worker {
    type ResultsStream = Answers<proto::ResultsEvent>;
    type ExchangeStream = ReceiverStream<Result<proto::ExchangeReply, Status>>;

    async fn deploy(
        &self,
        request: Request<DeployRequest>,
    ) -> Result<Response<proto::DeployReply>, Status> {
        let request = request.into_inner();
        let id = AttemptId::from_wire(request.attempt.as_ref())?;
        let Some(begin) = self.shared.begin(&id)? else {
            return Ok(Response::new(proto::DeployReply {}));
        };
        if let Some(older) = begin.older {
            older.stop().await;
        }
        match deploy::build(id.clone(), request, &self.shared.config) {
            Ok(deployment) => {
                let attempt = Arc::new(Attempt::new(deployment, Arc::clone(&self.shared)));
                self.shared.deployed(attempt)?;
                Ok(Response::new(proto::DeployReply {}))
            }
            Err(error) => {
                self.shared.end(&id);
                Err(to_status(&error))
            }
        }
    }

    async fn start(
        &self,
        request: Request<proto::StartRequest>,
    ) -> Result<Response<proto::StartReply>, Status> {
        self.commanded(request.get_ref().attempt.as_ref())?.start();
        Ok(Response::new(proto::StartReply {}))
    }

    async fn adopt(
        &self,
        request: Request<proto::AdoptRequest>,
    ) -> Result<Response<proto::AdoptReply>, Status> {
        Ok(Response::new(self.commanded(request.get_ref().attempt.as_ref())?.adopt()))
    }

    async fn trigger_checkpoint(
        &self,
        request: Request<TriggerCheckpointRequest>,
    ) -> Result<Response<proto::TriggerCheckpointReply>, Status> {
        let request = request.into_inner();
        let trigger = Trigger {
            epoch: Epoch(request.epoch),
            committed: Epoch(request.committed),
            is_full: request.full,
        };
        let divided = (!request.divided_sources.is_empty()).then(|| DividedTick {
            sources: request.divided_sources.iter().copied().map(OperatorId).collect(),
            previous: request.previous_tick.map(Timestamp),
            scanned: request.scanned_source.map(OperatorId),
        });
        self.commanded(request.attempt.as_ref())?.trigger(
            trigger,
            request.tick.map(Timestamp),
            request.time_ms,
            divided,
        );
        Ok(Response::new(proto::TriggerCheckpointReply {}))
    }

    async fn end_sources(
        &self,
        request: Request<proto::EndSourcesRequest>,
    ) -> Result<Response<proto::EndSourcesReply>, Status> {
        let request = request.into_inner();
        self.commanded(request.attempt.as_ref())?.end_sources(&request.stages);
        Ok(Response::new(proto::EndSourcesReply {}))
    }

    async fn cancel(
        &self,
        request: Request<proto::CancelRequest>,
    ) -> Result<Response<proto::CancelReply>, Status> {
        let command = request.get_ref().attempt.as_ref();
        let id = AttemptId::from_wire(command)?;
        if let (Ok(attempt), Some(command)) = (self.shared.find(&id), command) {
            attempt.check_leader(command.leader_epoch)?;
        }
        if let Some(attempt) = self.shared.end(&id) {
            attempt.stop().await;
        }
        Ok(Response::new(proto::CancelReply {}))
    }

    async fn results(
        &self,
        request: Request<proto::ResultsRequest>,
    ) -> Result<Response<Self::ResultsStream>, Status> {
        let id = AttemptId::from_wire(request.get_ref().attempt.as_ref())?;
        let queue = self.shared.find(&id)?.take_results()?;
        Ok(Response::new(Box::pin(results::stream(queue))))
    }

    async fn exchange(
        &self,
        _: Request<Streaming<proto::ExchangeRequest>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        Err(Status::unimplemented("since release 0.4, workers exchange rows only over links"))
    }
}

impl Worker {
    /// Finds the attempt that a command addresses. Refuses commands from a deposed leader.
    fn commanded(&self, command: Option<&proto::Attempt>) -> Result<Arc<Attempt>, Status> {
        let attempt = self.shared.find(&AttemptId::from_wire(command)?)?;
        attempt.check_leader(command.map_or(0, |command| command.leader_epoch))?;
        Ok(attempt)
    }
}

/// Converts an error to the gRPC status of a command.
fn to_status(error: &Error) -> Status {
    let mut message = error.to_string();
    for cause in error.causes() {
        message = format!("{message}: {cause}");
    }
    match error.kind() {
        ErrorKind::Retry | ErrorKind::Unavailable => Status::unavailable(message),
        ErrorKind::Invalid | ErrorKind::Data => Status::invalid_argument(message),
        ErrorKind::Bug => Status::internal(message),
    }
}
