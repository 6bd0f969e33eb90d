//! Turns what the tasks of an attempt say into reports to the master.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::task::{TaskEvent, TaskId};
use rainstorm_engine::{Error, ErrorKind, Result};
use rainstorm_proto::master::report_request::Report;
use rainstorm_proto::master::{
    FailedReport, FailureKind, FinishedReport, ReportRequest, SatisfiedReport, SnapshotReport,
};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status};

use super::{Attempt, Client, News, Shared, checkpoint};
use crate::results::Item;
use crate::snapshots::collector::Snapshots;
use crate::snapshots::delta_chain::DeltaChain;
use crate::{identity, progress};

/// Time between two reports of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// Time between two tries to reach the master.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Reports on one attempt. One report is under way at a time, in the order of events but for those that follow
/// while the state of a checkpoint is written.
pub(crate) struct Reporter {
    attempt: Arc<Attempt>,
    shared: Arc<Shared>,
    client: Option<Client>,
    snapshots: Snapshots,
    /// Tasks that have not had their last word.
    running: BTreeSet<TaskId>,
    failure: Failure,
    /// The checkpoint whose state is being written. Other reports do not wait for it.
    storing: Option<Storing>,
    /// Lent to that meanwhile.
    chain: DeltaChain,
    /// The reports that stay true, which a new leader has to hear as well: at most two for each task.
    lasting: Vec<Report>,
}

/// State that is being written, and the report of it.
type Storing = AbortOnDropHandle<Stored>;
type Stored = Result<(SnapshotReport, DeltaChain)>;

/// Why the attempt has failed here.
enum Failure {
    None,
    /// A task lost a channel. That follows from a failure that is still to be heard of, unless
    /// all tasks end without one.
    Closed(TaskId),
    Reported,
}

/// The attempt is over: nothing more is to be reported.
struct Over;

/// What became of a report.
enum Sent {
    Taken,
    /// The master will never take it, such as one that is larger than a message may be.
    Refused(String),
}

/// What is told of a failure whose own report is refused, in bytes.
const SHORT_MESSAGE_BYTES: usize = 4096;

impl Reporter {
    pub(crate) fn new(attempt: Arc<Attempt>, shared: Arc<Shared>, client: Option<Client>) -> Self {
        let running: BTreeSet<TaskId> = attempt.metrics().keys().copied().collect();
        let snapshots = Snapshots::new(attempt.graph(), running.iter().copied());
        Self {
            attempt,
            shared,
            client,
            snapshots,
            running,
            failure: Failure::None,
            storing: None,
            chain: DeltaChain::default(),
            lasting: Vec::new(),
        }
    }

    /// Reports until the attempt is stopped.
    pub(crate) async fn run(mut self, mut queue: mpsc::UnboundedReceiver<News>) {
        let stopping = self.attempt.stopping().clone();
        tokio::select! {
            // What breaks while the attempt is being stopped is no failure.
            biased;
            () = stopping.cancelled() => {}
            Over = self.report_all(&mut queue) => {
                // The master has given the attempt up; its command to stop may never come.
                tracing::info!(job_id = %self.attempt.id().job, "the master refused a report");
                                if let Some(attempt) = self.shared.end(self.attempt.id()) {
                    attempt.stop().await;
                }
            }
        }
    }

    async fn report_all(&mut self, queue: &mut mpsc::UnboundedReceiver<News>) -> Over {
        let clock = Arc::clone(&self.shared.config.connectors.clock);
        let mut next = clock.instant();
        loop {
            let news = tokio::select! {
                biased;
                news = queue.recv() => news,
                stored = finished(&mut self.storing) => {
                    if let Err(over) = self.report_stored(stored).await {
                        return over;
                    }
                    continue;
                }
                () = clock.sleep_until(next) => {
                    next = clock.instant() + PROGRESS_INTERVAL;
                    if let Err(over) = self.send(None).await {
                        return over;
                    }
                    continue;
                }
            };
            // The attempt holds a sender, so the queue does not end.
            let Some(news) = news else { return Over };
            if let Err(over) = self.handle(news).await {
                return over;
            }
        }
    }

    async fn handle(&mut self, news: News) -> Result<(), Over> {
        match news {
            News::Trigger(trigger) => self.snapshots.trigger(trigger),
            News::Adopted => {
                for report in std::mem::take(&mut self.lasting) {
                    self.send(Some(report)).await?;
                }
            }
            News::Broken(error) => return self.fail(None, error).await,
            News::Cut(peer, error) => {
                let unreachable = Some(peer.to_string());
                return self
                    .report_failure(FailedReport { unreachable, ..failed_report(None, &error) })
                    .await;
            }
            News::Task(task, TaskEvent::Snapshot { epoch, snapshot, committables }) => {
                self.snapshots.snapshot(task, epoch, snapshot, committables);
            }
            News::Task(task, TaskEvent::Satisfied) => {
                let task = Some(identity::task_to_wire(task));
                self.send_or_fail(Report::Satisfied(SatisfiedReport { task })).await?;
            }
            News::Task(task, TaskEvent::Finished { snapshot, committables }) => {
                self.running.remove(&task);
                self.snapshots.finished(task, snapshot, committables);
                self.end_results(task);
                let task = Some(identity::task_to_wire(task));
                self.send_or_fail(Report::Finished(FinishedReport { task })).await?;
            }
            News::Task(task, TaskEvent::Failed(error)) => {
                self.running.remove(&task);
                self.task_failed(task, error).await?;
            }
        }
        self.store_next();
        Ok(())
    }

    async fn task_failed(&mut self, task: TaskId, error: Error) -> Result<(), Over> {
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

    async fn fail(&mut self, task: Option<TaskId>, error: Error) -> Result<(), Over> {
        self.report_failure(failed_report(task, &error)).await
    }

    async fn report_failure(&mut self, report: FailedReport) -> Result<(), Over> {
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

    /// Sends a report without which the job cannot go on.
    async fn send_or_fail(&mut self, report: Report) -> Result<(), Over> {
        match self.send(Some(report)).await? {
            Sent::Taken => Ok(()),
            Sent::Refused(reason) => {
                let reason = format!("the master refuses a report: {reason}");
                self.fail(None, Error::Internal(reason)).await
            }
        }
    }

    /// Begins to store the next checkpoint that all tasks have passed, one at a time: the master hears of them in
    /// their order.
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
    async fn report_stored(&mut self, stored: Stored) -> Result<(), Over> {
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

    /// Tells the client's reader that nothing follows, once all tasks of its sink have ended.
    fn end_results(&mut self, task: TaskId) {
        if let Some(client) = &mut self.client {
            client.tasks.remove(&task);
            if client.tasks.is_empty()
                && let Some(client) = self.client.take()
            {
                // The reader may be slow, and reports must not wait for it.
                tokio::spawn(async move { client.sender.send(Item::End).await });
            }
        }
    }

    /// Sends a report until the master has taken it, or has refused it for good.
    async fn send(&mut self, report: Option<Report>) -> Result<Sent, Over> {
        let mut progress = progress::gather(self.attempt.graph(), self.attempt.metrics());
        progress.state_bytes = self.attempt.memory().held_bytes() as u64;
        let progress_only = report.is_none();
        let request = ReportRequest {
            worker_id: self.shared.config.id.clone(),
            attempt: Some(self.attempt.to_wire()),
            progress: Some(progress),
            tasks: self.attempt.measures(),
            report,
        };
        let clock = &self.shared.config.connectors.clock;
        let mut told = false;
        loop {
            match self.shared.master.report(request.clone()).await {
                Ok(()) => {
                    let lasts = |report: &Report| !matches!(report, Report::Snapshot(_));
                    self.lasting.extend(request.report.filter(lasts));
                    return Ok(Sent::Taken);
                }
                Err(status) if status.code() == Code::FailedPrecondition => return Err(Over),
                // The next one says more.
                Err(_) if progress_only => return Ok(Sent::Taken),
                Err(status) if is_final(&status) => {
                    return Ok(Sent::Refused(status.message().to_owned()));
                }
                Err(status) => {
                    // Once for each report, however long the master is away.
                    if !std::mem::replace(&mut told, true) {
                        tracing::warn!(
                            error = status.message(),
                            "the master does not take a report, repeating"
                        );
                    }
                    clock.sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }
}

/// Tells whether sending the same once more would end the same way. Larger messages than both
/// sides take are `OUT_OF_RANGE`.
fn is_final(status: &Status) -> bool {
    matches!(status.code(), Code::OutOfRange | Code::InvalidArgument | Code::Unimplemented)
}

/// Returns what came of storing, if that is under way.
async fn finished(storing: &mut Option<Storing>) -> Stored {
    match storing {
        Some(storing) => storing.await.unwrap_or_else(|error| {
            Err(Error::Internal(format!("the state of a checkpoint is not written: {error}")))
        }),
        None => pending().await,
    }
}

/// Says what has failed.
pub(crate) fn failed_report(task: Option<TaskId>, error: &Error) -> FailedReport {
    let kind = match error.kind() {
        ErrorKind::Retry => FailureKind::Retry,
        ErrorKind::Invalid => FailureKind::Invalid,
        ErrorKind::Data => FailureKind::Data,
        ErrorKind::Unavailable => FailureKind::Unavailable,
        ErrorKind::Bug => FailureKind::Bug,
    };
    FailedReport {
        task: task.map(identity::task_to_wire),
        message: error.to_string(),
        causes: error.causes(),
        kind: kind.into(),
        unreachable: None,
    }
}
