//! Turns the events of an attempt's tasks into reports to the master.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::condition::Condition;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::codec::reports::encode_kind;
use rainstorm_proto::current::master::report_request::Report;
use rainstorm_proto::current::master::{
    FailedReport, FinishedReport, ReportRequest, SatisfiedReport, SnapshotReport,
};
use rainstorm_runtime::task::{TaskEvent, TaskId};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status};

use super::pace::Pace;
use super::{Attempt, Client, ReporterEvent, Shared, checkpoint};
use crate::results::Item;
use crate::snapshots::collector::SnapshotCollector;
use crate::snapshots::delta_chain::DeltaChain;
use crate::{identity, progress};

/// The interval between attempts to reach the master.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Reports on one attempt, with one report in flight at a time. Reports are in the order of their
/// events, except that others may overtake a checkpoint whose state is being written.
pub(crate) struct Reporter {
    attempt: Arc<Attempt>,
    shared: Arc<Shared>,
    client: Option<Client>,
    snapshots: SnapshotCollector,
    /// The tasks that have neither finished nor failed.
    running: BTreeSet<TaskId>,
    failure: Failure,
    /// The checkpoint whose state is being written. Other reports do not wait for it.
    storing: Option<Storing>,
    /// Moved into `storing` while that runs.
    chain: DeltaChain,
    /// The reports that a new leader must receive again: at most two per task.
    replayable: Vec<Report>,
    pace: Pace,
    /// The condition of the reported failure.
    condition: Option<Condition>,
}

/// The task that writes a checkpoint's state and returns its report.
type Storing = AbortOnDropHandle<Stored>;
type Stored = Result<(SnapshotReport, DeltaChain)>;

/// Why the attempt has failed here.
enum Failure {
    None,
    /// A task found a channel closed. That is normally the consequence of a failure that has yet to
    /// be reported, so it is reported only if all tasks end without one.
    Closed(TaskId),
    Reported,
}

/// The attempt has ended, so nothing more is reported.
struct Ended;

/// The outcome of sending a report.
enum Sent {
    Accepted,
    /// The master will never accept it, for example because it exceeds the message size limit.
    Refused(String),
}

/// The length in bytes to which a failure's message is cut if its full report is refused.
const SHORT_MESSAGE_BYTES: usize = 4096;

impl Reporter {
    pub(crate) fn new(attempt: Arc<Attempt>, shared: Arc<Shared>, client: Option<Client>) -> Self {
        let running: BTreeSet<TaskId> = attempt.metrics().keys().copied().collect();
        let snapshots = SnapshotCollector::new(attempt.graph(), running.iter().copied());
        Self {
            pace: Pace::new(attempt.is_ticked()),
            attempt,
            shared,
            client,
            snapshots,
            running,
            failure: Failure::None,
            storing: None,
            chain: DeltaChain::default(),
            replayable: Vec::new(),
            condition: None,
        }
    }

    /// Reports until the attempt is stopped.
    pub(crate) async fn run(mut self, mut queue: mpsc::UnboundedReceiver<ReporterEvent>) {
        let stopping = self.attempt.stopping().clone();
        tokio::select! {
            // Errors while the attempt is being stopped are not failures.
            biased;
            () = stopping.cancelled() => {}
            Ended = self.report_all(&mut queue) => {
                // The master has abandoned the attempt, and its command to stop may never arrive.
                tracing::info!(job_id = %self.attempt.id().job, "the master refused a report");
                                if let Some(attempt) = self.shared.end(self.attempt.id()) {
                    attempt.stop().await;
                }
            }
        }
    }

    async fn report_all(&mut self, queue: &mut mpsc::UnboundedReceiver<ReporterEvent>) -> Ended {
        let clock = Arc::clone(&self.shared.config.connectors.clock);
        loop {
            let reporter_events = tokio::select! {
                biased;
                reporter_events = queue.recv() => reporter_events,
                stored = finished(&mut self.storing) => {
                    if let Err(over) = self.report_stored(stored).await {
                        return over;
                    }
                    continue;
                }
                () = clock.sleep_until(self.pace.next_look()) => {
                    if let Err(over) = self.send(None).await {
                        return over;
                    }
                    continue;
                }
            };
            // The attempt holds a sender, so the queue does not end.
            let Some(reporter_events) = reporter_events else { return Ended };
            if let Err(over) = self.handle(reporter_events).await {
                return over;
            }
        }
    }

    async fn handle(&mut self, reporter_events: ReporterEvent) -> Result<(), Ended> {
        match reporter_events {
            ReporterEvent::Trigger(trigger) => {
                self.snapshots.trigger(trigger);
                self.pace.triggered(self.shared.config.connectors.clock.instant());
            }
            ReporterEvent::Adopted => {
                self.pace = Pace::new(self.attempt.is_ticked());
                for report in std::mem::take(&mut self.replayable) {
                    self.send(Some(report)).await?;
                }
            }
            ReporterEvent::Error(error) => return self.fail(None, error).await,
            ReporterEvent::PeerUnreachable(peer, error) => {
                let unreachable = Some(peer.to_string());
                return self
                    .report_failure(FailedReport { unreachable, ..failed_report(None, &error) })
                    .await;
            }
            ReporterEvent::Task(task, TaskEvent::Snapshot { epoch, snapshot, committables }) => {
                self.snapshots.snapshot(task, epoch, snapshot, committables);
            }
            ReporterEvent::Task(task, TaskEvent::Satisfied) => {
                let task = Some(identity::task_to_wire(task));
                self.send_or_fail(Report::Satisfied(SatisfiedReport { task })).await?;
            }
            ReporterEvent::Task(task, TaskEvent::Finished { snapshot, committables }) => {
                self.running.remove(&task);
                self.snapshots.finished(task, snapshot, committables);
                self.end_results(task);
                let task = Some(identity::task_to_wire(task));
                self.send_or_fail(Report::Finished(FinishedReport { task })).await?;
            }
            ReporterEvent::Task(task, TaskEvent::Failed(error)) => {
                self.running.remove(&task);
                self.task_failed(task, error).await?;
            }
        }
        self.store_next();
        Ok(())
    }

    async fn task_failed(&mut self, task: TaskId, error: Error) -> Result<(), Ended> {
        match (&self.failure, error) {
            (Failure::Reported, _) => return Ok(()),
            (_, Error::Cancelled) => {}
            (Failure::None, Error::Closed) => {
                self.failure = Failure::Closed(task);
                self.attempt.cancel_tasks();
            }
            (Failure::Closed(_), Error::Closed) => {}
            (_, error) => return self.fail(Some(task), error).await,
        }
        match self.failure {
            Failure::Closed(first) if self.running.is_empty() => {
                self.fail(Some(first), Error::Closed).await
            }
            _ => Ok(()),
        }
    }

    async fn fail(&mut self, task: Option<TaskId>, error: Error) -> Result<(), Ended> {
        if !matches!(self.failure, Failure::Reported) {
            self.condition = error.condition();
        }
        self.report_failure(failed_report(task, &error)).await
    }

    async fn report_failure(&mut self, report: FailedReport) -> Result<(), Ended> {
        if matches!(self.failure, Failure::Reported) {
            return Ok(());
        }
        self.failure = Failure::Reported;
        self.client = None;
        self.attempt.cancel_tasks();
        if let Sent::Refused(reason) = self.send(Some(Report::Failed(report.clone()))).await? {
            tracing::warn!(error = reason, "a failure is reported without its causes");
            let mut message = report.message;
            message.truncate(message.floor_char_boundary(SHORT_MESSAGE_BYTES));
            let short = FailedReport { message, causes: Vec::new(), ..report };
            self.send(Some(Report::Failed(short))).await?;
        }
        Ok(())
    }

    /// Sends a report that the job depends on, and fails the attempt if it is refused.
    async fn send_or_fail(&mut self, report: Report) -> Result<(), Ended> {
        match self.send(Some(report)).await? {
            Sent::Accepted => Ok(()),
            Sent::Refused(reason) => {
                let reason = format!("the master refused a report: {reason}");
                self.fail(None, Error::Internal(reason)).await
            }
        }
    }

    /// Starts storing the next checkpoint that all tasks have passed. Checkpoints are stored one at
    /// a time, so the master receives them in order.
    fn store_next(&mut self) {
        if self.storing.is_none()
            && matches!(self.failure, Failure::None)
            && let Some((epoch, gathered)) = self.snapshots.next_complete()
        {
            let (attempt, shared) = (Arc::clone(&self.attempt), Arc::clone(&self.shared));
            let mut chain = std::mem::take(&mut self.chain);
            let stored = self.shared.compute.spawn(async move {
                Ok((
                    checkpoint::report(&attempt, &shared, &mut chain, epoch, gathered).await?,
                    chain,
                ))
            });
            self.storing = Some(AbortOnDropHandle::new(stored));
        }
    }

    /// Reports a checkpoint that is stored, unless the attempt has failed meanwhile.
    async fn report_stored(&mut self, stored: Stored) -> Result<(), Ended> {
        self.storing = None;
        match stored {
            _ if !matches!(self.failure, Failure::None) => {}
            Ok((report, chain)) => {
                self.chain = chain;
                self.send_or_fail(Report::Snapshot(report)).await?;
            }
            Err(error) => self.fail(None, error).await?,
        }
        self.store_next();
        Ok(())
    }

    /// Ends the client's rows once all tasks of its sink have finished.
    fn end_results(&mut self, task: TaskId) {
        if let Some(client) = &mut self.client {
            client.tasks.remove(&task);
            if client.tasks.is_empty()
                && let Some(client) = self.client.take()
            {
                // The reader may be slow, and reports must not wait for it.
                rainstorm_base::spawn(async move { client.sender.send(Item::End).await });
            }
        }
    }

    /// Sends a report until the master accepts it or refuses it permanently. Without a report, it
    /// sends only the progress, and only if that is due.
    async fn send(&mut self, report: Option<Report>) -> Result<Sent, Ended> {
        let mut progress = progress::gather(self.attempt.graph(), self.attempt.metrics());
        progress.state_bytes = self.attempt.memory().held_bytes() as u64;
        let progress_only = report.is_none();
        let request = ReportRequest {
            worker_id: self.shared.config.id.clone(),
            attempt: Some(self.attempt.to_wire()),
            progress: Some(progress),
            tasks: self.attempt.measures(),
            event_time: progress::event_time(self.attempt.graph(), self.attempt.metrics()),
            condition: self.condition.map_or_default(Condition::name).to_owned(),
            report,
        };
        let clock = &self.shared.config.connectors.clock;
        let is_checkpointing = self.snapshots.is_collecting() || self.storing.is_some();
        if !self.pace.is_due(&request, is_checkpointing, clock.instant()) {
            return Ok(Sent::Accepted);
        }
        let mut has_warned = false;
        loop {
            match self.shared.master.report_current(request.clone()).await {
                Ok(()) => {
                    let is_replayable = |report: &Report| !matches!(report, Report::Snapshot(_));
                    self.replayable.extend(request.report.filter(is_replayable));
                    return Ok(Sent::Accepted);
                }
                Err(status) if status.code() == Code::FailedPrecondition => return Err(Ended),
                // The next progress report supersedes this one.
                Err(_) if progress_only => return Ok(Sent::Accepted),
                Err(status) if is_permanent(&status) => {
                    return Ok(Sent::Refused(status.message().to_owned()));
                }
                Err(status) => {
                    // Logged once per report, however long the master is unreachable.
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(
                            error = status.message(),
                            "cannot deliver a report to the master; retrying"
                        );
                    }
                    clock.sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }
}

/// Returns whether a retry would fail in the same way. Oversized messages are `OUT_OF_RANGE`.
fn is_permanent(status: &Status) -> bool {
    matches!(status.code(), Code::OutOfRange | Code::InvalidArgument | Code::Unimplemented)
}

/// Waits for the checkpoint that is being stored, or forever if there is none.
async fn finished(storing: &mut Option<Storing>) -> Stored {
    match storing {
        Some(storing) => storing.await.unwrap_or_else(|error| {
            Err(Error::Internal(format!("cannot write the state of a checkpoint: {error}")))
        }),
        None => pending().await,
    }
}

/// Converts an error to a report.
pub(crate) fn failed_report(task: Option<TaskId>, error: &Error) -> FailedReport {
    FailedReport {
        task: task.map(identity::task_to_wire),
        message: error.to_string(),
        causes: error.causes(),
        kind: encode_kind(error.kind()).into(),
        unreachable: None,
    }
}
