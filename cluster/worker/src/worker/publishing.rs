//! The gRPC service through which the master has a worker publish the outbox of a sink.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_core::connector::outbox::{Checkpoint, Publication, Publisher, TableCommit};
use rainstorm_core::connector::{self, Committable, SinkRef};
use rainstorm_core::{Epoch, Error, ErrorKind, Generation, JobId, Result};
use rainstorm_jobs::Failure;
use rainstorm_jobs::codec::decode_sink;
use rainstorm_proto::worker::{PublishReply, PublishRequest, outbox_server};
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Response, Status, async_trait};

use crate::attempt::{Shared, deploy};

/// A publisher that has not been used for this long closes its connections.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// A committer is kept for longer, because it would have to read the keys of its table again.
const COMMITTER_TIMEOUT: Duration = Duration::from_mins(20);

/// What a worker keeps between the requests for one sink or writer.
enum Session {
    Outbox(SinkRef, Box<Publisher>),
    Committer(SinkRef),
}

/// The run, the generation, the sink and the writer.
type Key = (String, u64, u64, u32);

/// Publishes outboxes. It needs no running task. Cheap to clone.
#[derive(Clone)]
pub struct Publishing {
    shared: Arc<Shared>,
    /// The sessions that are not in use, each with the time at which it is dropped.
    idle: Arc<Mutex<HashMap<Key, (Session, Instant)>>>,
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
        Ok(Response::new(result.unwrap_or_else(|error| PublishReply {
            is_transient: matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable),
            error: Failure::from(error).text(),
            ..PublishReply::default()
        })))
    }
}

impl Publishing {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self { shared: Arc::clone(shared), idle: Arc::default() }
    }

    async fn advance(self, request: PublishRequest) -> Result<PublishReply> {
        let sink = request.sink.as_ref().map_or(0, |sink| sink.id);
        let key = (request.run.clone(), request.generation, sink, request.writer);
        let kept = lock(&self.idle).remove(&key);
        let session = match kept {
            Some((session, _)) => session,
            None => self.create(&request)?,
        };
        let run = JobId::new(&request.run);
        let checkpoint = Checkpoint {
            generation: Generation(request.checkpoint_generation),
            epoch: Epoch(request.epoch),
        };
        let committables = request.committables.into_iter().map(Committable).collect();
        let PublishRequest { is_due, is_last, .. } = request;
        match session {
            Session::Outbox(sink, mut publisher) => {
                let (generation, writer) =
                    (Generation(request.generation), request.writer as usize);
                let publication = Publication { run, generation, checkpoint, writer, committables };
                let is_complete = publisher.advance(&publication).await?;
                let warnings = sink.take_warnings().await;
                if !(is_complete && is_last) {
                    self.keep(key, Session::Outbox(sink, publisher), IDLE_TIMEOUT);
                }
                Ok(PublishReply { is_complete, warnings, ..PublishReply::default() })
            }
            Session::Committer(sink) => {
                let committer =
                    sink.committer().ok_or_else(|| invalid("the sink has no outbox"))?;
                let result = if request.maintains {
                    committer.run_maintenance(&run).await.map(|()| true)
                } else {
                    let commit = TableCommit { run, checkpoint, committables, is_due, is_last };
                    committer.publish(&commit).await
                };
                if !is_last {
                    self.keep(key, Session::Committer(Arc::clone(&sink)), COMMITTER_TIMEOUT);
                }
                let is_complete = result?;
                let warnings = sink.take_warnings().await;
                Ok(PublishReply { is_complete, warnings, ..PublishReply::default() })
            }
        }
    }

    fn create(&self, request: &PublishRequest) -> Result<Session> {
        let spec = decode_sink(request.sink.as_ref().ok_or_else(|| invalid("no sink"))?)?;
        let directory = deploy::state_directory(&request.state_directory)?;
        let sink = connector::sink(&spec, &self.shared.config.connectors_of(directory))?;
        Ok(match sink.outbox().cloned() {
            Some(outbox) => Session::Outbox(sink, Box::new(Publisher::new(outbox))),
            None => Session::Committer(sink),
        })
    }

    /// Keeps a session for the next request.
    fn keep(&self, key: Key, session: Session, timeout: Duration) {
        let clock = Arc::clone(&self.shared.config.connectors.clock);
        let expiry = clock.instant() + timeout;
        lock(&self.idle).insert(key, (session, expiry));
        let idle = Arc::downgrade(&self.idle);
        rainstorm_base::spawn(async move {
            clock.sleep_until(expiry).await;
            if let Some(idle) = idle.upgrade() {
                let mut idle = lock(&idle);
                idle.retain(|_, (_, until)| *until > expiry);
            }
        });
    }
}

fn invalid(reason: &str) -> Error {
    Error::Invalid(format!("publication: {reason}"))
}
