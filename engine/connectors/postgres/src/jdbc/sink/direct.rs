//! At-least-once delivery: a task writes the records while the writer encodes the next ones.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::SinkTable;
use super::pipeline::Pipeline;
use crate::error::Context;
use crate::jdbc::options::{FLUSH_INTERVAL, FLUSH_ROWS, SINK_RETRIES};

/// A transaction is written once its records have this size.
const TRANSACTION_BYTES: usize = 8 << 20;
/// How many records may wait while a transaction is written.
const RECORDS_AHEAD: usize = 16;

/// When a transaction is written, and how often it is tried again.
#[derive(Debug, Clone, Copy)]
pub(super) struct Buffering {
    rows_max: usize,
    interval: Option<Duration>,
    retries: u32,
}

impl Buffering {
    pub(super) fn parse(options: &Options) -> OptionResult<Self> {
        Ok(Self {
            rows_max: options.integer(&FLUSH_ROWS)?.filter(|rows| *rows > 0).unwrap_or(usize::MAX),
            interval: options.duration(&FLUSH_INTERVAL)?.filter(|it| !it.is_zero()),
            retries: options.integer(&SINK_RETRIES)?.unwrap_or_default(),
        })
    }
}

enum Request {
    /// A record with its number of rows.
    Write(Vec<u8>, usize),
    Flush(oneshot::Sender<()>),
}

pub(super) struct Direct {
    requests: mpsc::Sender<Request>,
    task: AbortOnDropHandle<Result<()>>,
    failure: Option<Error>,
    unflushed_bytes: usize,
    record_bytes: usize,
}

impl Direct {
    pub(super) fn start(table: Arc<SinkTable>, buffering: Buffering) -> Self {
        let (requests, received) = mpsc::channel(RECORDS_AHEAD);
        let task = rainstorm_base::spawn(async move {
            serve(&table, buffering, received).await.during(table.action())
        });
        Self {
            requests,
            task: AbortOnDropHandle::new(task),
            failure: None,
            unflushed_bytes: 0,
            record_bytes: 0,
        }
    }

    pub(super) async fn write(&mut self, record: Vec<u8>, rows: usize) -> Result<()> {
        self.record_bytes = record.len();
        self.unflushed_bytes += record.len();
        match self.requests.send(Request::Write(record, rows)).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.failure().await),
        }
    }

    /// Waits until all records are committed.
    pub(super) async fn flush(&mut self) -> Result<()> {
        let (done, is_done) = oneshot::channel();
        if self.requests.send(Request::Flush(done)).await.is_err() || is_done.await.is_err() {
            return Err(self.failure().await);
        }
        self.unflushed_bytes = 0;
        Ok(())
    }

    /// Returns the error with which the task has ended.
    async fn failure(&mut self) -> Error {
        if let Some(failure) = &self.failure {
            return failure.clone();
        }
        let failure = match (&mut self.task).await {
            Ok(Err(error)) => error,
            _ => Error::Internal("the task that writes to PostgreSQL has ended".to_owned()),
        };
        self.failure.insert(failure).clone()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.unflushed_bytes.min(2 * TRANSACTION_BYTES + RECORDS_AHEAD * self.record_bytes)
    }
}

async fn serve(
    table: &Arc<SinkTable>,
    buffering: Buffering,
    mut requests: mpsc::Receiver<Request>,
) -> Result<()> {
    let clock = &table.jdbc.database.server.context.clock;
    let mut pipeline = Pipeline::new(Arc::clone(table), buffering.retries);
    let (mut records, mut rows, mut deadline) = (Vec::new(), 0, None::<Instant>);
    loop {
        let request = tokio::select! {
            biased;
            () = async { clock.sleep_until(deadline.unwrap_or(Instant::MIN)).await }, if deadline.is_some() => None,
            request = requests.recv() => Some(request.ok_or(Error::Cancelled)?),
            finished = pipeline.finish(), if pipeline.is_running() => {
                finished?;
                continue;
            }
        };
        if let Some(Request::Write(record, count)) = &request {
            records.extend_from_slice(record);
            rows += count;
            deadline = deadline.or_else(|| Some(clock.instant() + buffering.interval?));
            if rows < buffering.rows_max && records.len() < TRANSACTION_BYTES {
                continue;
            }
        }
        if !records.is_empty() {
            pipeline.start(std::mem::take(&mut records)).await?;
        }
        (rows, deadline) = (0, None);
        if let Some(Request::Flush(done)) = request {
            pipeline.finish().await?;
            let _ = done.send(());
        }
    }
}
