//! The gRPC service through which the master has a worker publish the outbox of a sink.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_engine::connector::outbox::{Checkpoint, Publication, Publisher};
use rainstorm_engine::connector::{self, Committable};
use rainstorm_engine::{Epoch, Error, ErrorKind, Generation, JobId, Result};
use rainstorm_jobs::Failure;
use rainstorm_jobs::codec::decode_sink;
use rainstorm_proto::worker::{PublishReply, PublishRequest, outbox_server};
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status, async_trait};

use crate::attempt::{Shared, deploy};

/// A publisher that has not been used for this long closes its connections.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// The run, the generation, the sink and the writer.
type Key = (String, u64, u64, u32);

/// Publishes outboxes. It needs no running task. Cheap to clone.
#[derive(Clone)]
pub struct Publishing {
    shared: Arc<Shared>,
    /// The publishers that are not in use, each with the time at which it is dropped.
    idle: Arc<Mutex<HashMap<Key, (Publisher, Instant)>>>,
}

#[async_trait]
impl outbox_server::Outbox for Publishing {
    async fn publish(
        &self,
        request: Request<PublishRequest>,
    ) -> Result<Response<PublishReply>, Status> {
        let task = self.shared.compute.spawn(self.clone().advance(request.into_inner()));
        let result =
            AbortOnDropHandle::new(task).await.map_err(|error| match error.try_into_panic() {
                Ok(panic) => Status::internal(Error::of_panic("a publisher", &*panic).to_string()),
                Err(_) => Status::unavailable("the worker is shutting down"),
            })?;
        Ok(Response::new(match result {
            Ok(is_complete) => PublishReply { is_complete, ..PublishReply::default() },
            Err(error) => PublishReply {
                is_complete: false,
                is_transient: matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable),
                error: Failure::from(error).text(),
            },
        }))
    }
}

impl Publishing {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self { shared: Arc::clone(shared), idle: Arc::default() }
    }

    async fn advance(self, request: PublishRequest) -> Result<bool> {
        let sink = request.sink.as_ref().map_or(0, |sink| sink.id);
        let key = (request.run.clone(), request.generation, sink, request.writer);
        let kept = lock(&self.idle).remove(&key);
        let mut publisher = match kept {
            Some((publisher, _)) => publisher,
            None => self.create(&request)?,
        };
        let publication = Publication {
            run: JobId::new(&request.run),
            generation: Generation(request.generation),
            checkpoint: Checkpoint {
                generation: Generation(request.checkpoint_generation),
                epoch: Epoch(request.epoch),
            },
            writer: request.writer as usize,
            committables: request.committables.into_iter().map(Committable).collect(),
        };
        let is_complete = publisher.advance(&publication).await?;
        if !(is_complete && request.is_last) {
            self.keep(key, publisher);
        }
        Ok(is_complete)
    }

    fn create(&self, request: &PublishRequest) -> Result<Publisher> {
        let invalid = |reason: &str| Error::Invalid(format!("publication: {reason}"));
        let spec = decode_sink(request.sink.as_ref().ok_or_else(|| invalid("no sink"))?)?;
        let directory = deploy::state_directory(&request.state_directory)?;
        let sink = connector::sink(&spec, &self.shared.config.connectors_of(directory))?;
        let outbox = sink.outbox().ok_or_else(|| invalid("the sink has no outbox"))?;
        Ok(Publisher::new(outbox.clone()))
    }

    /// Keeps a publisher, with its session, for the next request.
    fn keep(&self, key: Key, publisher: Publisher) {
        let clock = Arc::clone(&self.shared.config.connectors.clock);
        let expiry = clock.instant() + IDLE_TIMEOUT;
        lock(&self.idle).insert(key, (publisher, expiry));
        let idle = Arc::downgrade(&self.idle);
        tokio::spawn(async move {
            clock.sleep_until(expiry).await;
            if let Some(idle) = idle.upgrade() {
                let mut idle = lock(&idle);
                idle.retain(|_, (_, until)| *until > expiry);
            }
        });
    }
}
