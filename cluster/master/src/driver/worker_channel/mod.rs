//! Sends the commands of one attempt to one worker, in order, and forwards its result rows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rainstorm_base::time::ClockRef;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::{Attempt, Epoch, ErrorKind, Generation, StageId};
use rainstorm_jobs::{Failure, Message, Trigger, WorkerId, WorkerMessage, worker_loss};
use rainstorm_net::deadline::Connection;
use rainstorm_proto::current::worker::worker_client::WorkerClient;
use rainstorm_proto::current::worker::{DeployRequest, TriggerCheckpointRequest};
use rainstorm_proto::worker as wire;
use rainstorm_proto::worker::notices_client::NoticesClient;
use rainstorm_proto::worker::results_event::Event;
use rainstorm_proto::worker::{
    CancelRequest, CheckpointCommittedRequest, EndSourcesRequest, ResultsEvent, ResultsRequest,
    StartRequest,
};
use rainstorm_timeline::Timestamp;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Request, Status, Streaming};

use crate::registry::job::Job;

/// How long a worker may take to answer a command.
const ANSWER_TIMEOUT: Duration = Duration::from_mins(1);
/// How often a worker is probed while a checkpoint is under way. The leader sends no command then, so it
/// would not notice that it alone can no longer reach the worker.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);

/// The task that forwards rows to the client. It is aborted with the channel, because an
/// unresponsive worker would never end the stream.
type Forwarding = AbortOnDropHandle<Result<(), Status>>;

/// The tick of a view's checkpoint.
#[derive(Debug, Clone)]
pub(crate) struct Tick {
    pub(crate) at: Timestamp,
    pub(crate) divided: Option<DividedTick>,
}

/// A command for a worker.
pub(crate) enum Command {
    /// The flag says whether a subtask on that worker sends rows to the client.
    Deploy(Box<DeployRequest>, bool),
    Start,
    /// A view may have a tick.
    Trigger(Trigger, Option<Tick>),
    Committed {
        epoch: Epoch,
        is_last: bool,
    },
    EndSources(BTreeSet<StageId>),
    /// Fails only if the worker cannot be reached.
    Probe,
    Stop,
    Release,
}

/// The command channel to one worker of one attempt.
pub(crate) struct WorkerChannel {
    pub(crate) job: Arc<Job>,
    pub(crate) worker: WorkerId,
    pub(crate) generation: Generation,
    pub(crate) attempt: Attempt,
    /// The client, or the reason why there is none.
    pub(crate) client: Result<WorkerClient<Connection>, String>,
    pub(crate) notices: Result<NoticesClient<Connection>, String>,
    /// Where the rows for the client go.
    pub(crate) results: Option<mpsc::Sender<Bytes>>,
    /// Cancelled when the worker is lost, after which no reply is awaited.
    pub(crate) lost: CancellationToken,
    pub(crate) clock: ClockRef,
}

impl WorkerChannel {
    /// Performs commands until there are no more.
    ///
    /// # Errors
    /// If rows for the client were lost after all tasks had finished.
    pub(crate) async fn run(
        mut self,
        mut commands: mpsc::UnboundedReceiver<Command>,
    ) -> Result<(), Failure> {
        let (mut forwarding, mut is_checkpointing) = (None, false);
        let lost = self.lost.clone();
        while let Some(command) = next_command(&mut commands, is_checkpointing).await {
            match command {
                Command::Release => return self.release(forwarding).await,
                Command::Trigger(..) => is_checkpointing = true,
                Command::Committed { .. } | Command::Stop => is_checkpointing = false,
                _ => {}
            }
            // A command for a lost worker needs no reply, because the job knows of the loss.
            let answer = tokio::select! {
                biased;
                () = lost.cancelled() => continue,
                answer = self.perform(command, &mut forwarding) => answer,
            };
            if let Some(message) = answer {
                let worker = self.worker.clone();
                self.job.send(Message::Worker(worker, self.generation, self.attempt, message));
            }
        }
        Ok(())
    }

    /// Waits for the remaining rows, then releases the worker's resources.
    async fn release(mut self, forwarding: Option<Forwarding>) -> Result<(), Failure> {
        let lost = self.lost.clone();
        if let Some(rows) = forwarding {
            tokio::select! {
                // If all rows have arrived, the loss of the worker does not matter.
                biased;
                rows = self.last_rows(rows) => rows?,
                () = lost.cancelled() => return Err(worker_loss::rows_lost(&self.worker)),
            }
        }
        // The end of the job does not wait for this.
        rainstorm_base::spawn(async move {
            tokio::select! {
                () = lost.cancelled() => {}
                _ = self.cancel() => {}
            }
        });
        Ok(())
    }

    /// Waits for the last row.
    async fn last_rows(&self, rows: Forwarding) -> Result<(), Failure> {
        match rows.await {
            Ok(forwarded) => forwarded.map_err(|status| self.failure(&status)),
            Err(error) => Err(Failure::new(ErrorKind::Bug, format!("forward rows: {error}"))),
        }
    }

    async fn perform(
        &mut self,
        command: Command,
        forwarding: &mut Option<Forwarding>,
    ) -> Option<WorkerMessage> {
        let result = match command {
            Command::Deploy(request, has_results) => {
                match self.deploy(*request, has_results).await {
                    Ok(task) => {
                        *forwarding = task;
                        return Some(WorkerMessage::Deployed);
                    }
                    Err(status) => Err(status),
                }
            }
            Command::Start => self.start().await,
            Command::Trigger(trigger, tick) => self.trigger(trigger, tick).await,
            Command::Committed { epoch, is_last } => {
                // No row depends on the notice, and the next one covers it.
                if let Err(status) = self.committed(epoch, is_last).await {
                    tracing::debug!(job_id = %self.job.id, %status, "a commit notice was lost");
                }
                return None;
            }
            Command::EndSources(stages) => self.end_sources(&stages).await,
            // Starting an attempt again does nothing.
            Command::Probe => Err(self.start().await.err().filter(is_transport_error)?),
            Command::Stop => {
                // Counts as stopped in any case. The failure detector handles a worker that does
                // not reply.
                if self.cancel().await.is_err_and(|status| is_transport_error(&status)) {
                    self.job.lost(self.worker.clone());
                }
                return Some(WorkerMessage::Stopped);
            }
            Command::Release => return None,
        };
        result.err().map(|status| WorkerMessage::Failed(self.failure(&status)))
    }

    async fn deploy(
        &mut self,
        request: DeployRequest,
        has_results: bool,
    ) -> Result<Option<Forwarding>, Status> {
        self.client()?.deploy(with_timeout(request)).await?;
        let Some(results) = self.results.clone().filter(|_| has_results) else { return Ok(None) };
        let request = ResultsRequest { attempt: Some(self.wire_attempt()) };
        let rows = self.client()?.results(request).await?.into_inner();
        let forwarding = rainstorm_base::spawn(forward(rows, results, Arc::clone(&self.job)));
        Ok(Some(AbortOnDropHandle::new(forwarding)))
    }

    async fn start(&mut self) -> Result<(), Status> {
        let attempt = Some(self.wire_attempt());
        self.client()?.start(with_timeout(StartRequest { attempt })).await.map(drop)
    }

    async fn trigger(&mut self, trigger: Trigger, tick: Option<Tick>) -> Result<(), Status> {
        let divided = tick.as_ref().and_then(|tick| tick.divided.as_ref());
        let tick = tick.as_ref().map(|tick| tick.at);
        let Trigger { epoch, committed, is_full: full } = trigger;
        let attempt = Some(self.wire_attempt());
        let now = self.clock.now_ms();
        let request = TriggerCheckpointRequest {
            attempt,
            epoch: epoch.0,
            committed: committed.0,
            full,
            tick: tick.map(|tick| tick.0),
            time_ms: tick.and_then(|tick| tick.lead(now)).map(|_| now),
            divided_sources: divided.iter().flat_map(|tick| &tick.sources).map(|id| id.0).collect(),
            scanned_source: divided.as_ref().and_then(|tick| tick.scanned).map(|id| id.0),
            previous_tick: divided.and_then(|tick| tick.previous).map(|tick| tick.0),
        };
        self.client()?.trigger_checkpoint(with_timeout(request)).await.map(drop)
    }

    async fn committed(&mut self, epoch: Epoch, last: bool) -> Result<(), Status> {
        let attempt = Some(self.wire_attempt());
        let request = CheckpointCommittedRequest { attempt, epoch: epoch.0, last };
        let mut notices = self.notices.clone().map_err(Status::unavailable)?;
        notices.checkpoint_committed(with_timeout(request)).await.map(drop)
    }

    async fn end_sources(&mut self, stages: &BTreeSet<StageId>) -> Result<(), Status> {
        let attempt = Some(self.wire_attempt());
        let stages = stages.iter().map(|stage| stage.0).collect();
        self.client()?
            .end_sources(with_timeout(EndSourcesRequest { attempt, stages }))
            .await
            .map(drop)
    }

    async fn cancel(&mut self) -> Result<(), Status> {
        let attempt = Some(self.wire_attempt());
        self.client()?.cancel(with_timeout(CancelRequest { attempt })).await.map(drop)
    }

    fn client(&mut self) -> Result<&mut WorkerClient<Connection>, Status> {
        self.client.as_mut().map_err(|reason| Status::unavailable(reason.clone()))
    }

    fn wire_attempt(&self) -> wire::Attempt {
        self.job.wire_attempt(self.generation, self.attempt)
    }

    fn failure(&self, status: &Status) -> Failure {
        let kind = match status.code() {
            // A message that is too large stays too large.
            tonic::Code::InvalidArgument | tonic::Code::OutOfRange => ErrorKind::Invalid,
            tonic::Code::Internal => ErrorKind::Bug,
            _ => ErrorKind::Unavailable,
        };
        let (message, cause) = if is_transport_error(status) {
            (worker_loss::unreachable(&self.worker).message, status.message().to_owned())
        } else {
            (status.message().to_owned(), format!("on worker {}", self.worker))
        };
        let mut failure = Failure::new(kind, message);
        failure.causes.push(cause);
        failure
    }
}

/// Waits for the next command, which is a probe after a silence if `probes` is set.
async fn next_command(
    commands: &mut mpsc::UnboundedReceiver<Command>,
    probes: bool,
) -> Option<Command> {
    if !probes {
        return commands.recv().await;
    }
    tokio::time::timeout(PROBE_INTERVAL, commands.recv()).await.unwrap_or(Some(Command::Probe))
}

/// Returns whether a status comes from the connection rather than from the worker.
fn is_transport_error(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}

fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(ANSWER_TIMEOUT);
    request
}

/// Forwards rows to the client, and cancels the job if the client has disconnected.
///
/// # Errors
/// If the stream breaks before its end. Unless all tasks have finished, that only follows from a
/// failure that is reported separately.
async fn forward(
    mut rows: Streaming<ResultsEvent>,
    results: mpsc::Sender<Bytes>,
    job: Arc<Job>,
) -> Result<(), Status> {
    while let Some(event) = rows.message().await? {
        match event.event {
            Some(Event::Rows(batches)) => {
                let sent = results.send(batches).await;
                if sent.is_err() {
                    job.send(Message::Cancel);
                    return Ok(());
                }
            }
            Some(Event::End(_)) => return Ok(()),
            None => {}
        }
    }
    Err(Status::unavailable("rows of the result are missing: their stream ended too early"))
}

#[cfg(test)]
mod tests;
