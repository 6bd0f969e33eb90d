//! The queues of the lookups and the calls that the operators of a task wait for.
//!
//! Each such operator has a server of its own, which answers in order while the task continues. The task
//! drains the queue before a barrier, so no request is ever state.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use arrow::array::RecordBatch;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_core::connector::lookup::LookupSource;
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::graph::{OperatorSpec, Stage};
use rainstorm_core::{Error, Result};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

use super::Running;
use crate::operator::failures::OnFailure;
use crate::python::{Calls, serve};
use crate::task::exchange::writer::FlushWhen;

/// A queue takes this many requests in any case, so that its server never waits for the task.
const REQUESTS_MIN: usize = 3;

type Answer = Option<Vec<RecordBatch>>;

/// The queue of each operator that has one, by its index in the chain.
pub(super) struct Requests(BTreeMap<usize, Queue>);

struct Queue {
    /// Both channels are bounded by `rows`.
    requests: mpsc::UnboundedSender<RecordBatch>,
    answers: mpsc::UnboundedReceiver<Answer>,
    /// The number of rows of each request without an answer. An empty request counts as one row.
    rows: VecDeque<usize>,
    figures: Arc<Figures>,
    /// It ends only with an error.
    server: AbortOnDropHandle<Result<()>>,
}

/// What a server says of itself.
#[derive(Default)]
struct Figures {
    /// How many rows it can work on at once, beyond those of one request.
    concurrency: Arc<AtomicUsize>,
    memory_bytes: AtomicUsize,
}

impl Requests {
    pub(super) fn open(
        stage: &Stage,
        policies: &[OnFailure],
        context: &ConnectorContext,
    ) -> Result<Self> {
        let mut queues = BTreeMap::new();
        for (index, node) in stage.chain.iter().enumerate() {
            let ((requests, asked), (replies, answers)) =
                (mpsc::unbounded_channel(), mpsc::unbounded_channel());
            let figures = Arc::<Figures>::default();
            let server: BoxFuture<'static, _> = match &node.spec {
                OperatorSpec::ExternalLookupJoin(join) => {
                    let source = connector::lookup_source(
                        &join.table.source(),
                        &join.table_keys(),
                        context,
                    )?;
                    look_up(source, asked, replies, Arc::clone(&figures)).boxed()
                }
                OperatorSpec::PythonCall(call) => {
                    let calls = Calls {
                        function: Arc::clone(&call.function),
                        result: node
                            .output
                            .field(node.inputs[0].fields().len())
                            .data_type()
                            .clone(),
                        stops_at_error: matches!(
                            policies[index],
                            OnFailure::Fail | OnFailure::NameRow
                        ) && call.function.dead_letter_table().is_none(),
                        concurrency: Arc::clone(&figures.concurrency),
                        context: context.clone(),
                    };
                    serve(calls, asked, move |results| drop(replies.send(Some(vec![results]))))
                        .boxed()
                }
                _ => continue,
            };
            let server = AbortOnDropHandle::new(rainstorm_base::spawn(server.in_current_span()));
            queues
                .insert(index, Queue { requests, answers, rows: VecDeque::new(), figures, server });
        }
        Ok(Self(queues))
    }

    fn queue(&mut self, index: usize) -> Result<&mut Queue> {
        self.0
            .get_mut(&index)
            .ok_or_else(|| Error::Internal(format!("operator {index} has no queue")))
    }

    /// Adds a request. Returns whether the queue is full, so that the task must wait for an answer.
    pub(super) fn add(&mut self, index: usize, rows: RecordBatch) -> Result<bool> {
        let queue = self.queue(index)?;
        queue.rows.push_back(rows.num_rows().max(1));
        // The next answer has the error of a server that has ended.
        let _ = queue.requests.send(rows);
        let later_rows: usize = queue.rows.iter().skip(1).sum();
        Ok(queue.rows.len() >= REQUESTS_MIN
            && later_rows >= 2 * queue.figures.concurrency.load(Relaxed))
    }

    /// Waits for the answer to the oldest request of an operator.
    pub(super) async fn answer(&mut self, index: usize) -> Result<Answer> {
        let queue = self.queue(index)?;
        poll_fn(|context| queue.poll(context)).await
    }

    /// Waits for an answer to any operator. It is cancel safe.
    pub(super) async fn any_answer(&mut self) -> Result<(usize, Answer)> {
        poll_fn(|context| {
            let mut waiting = self.0.iter_mut().rev().filter(|(_, queue)| !queue.rows.is_empty());
            let ready = waiting.find_map(|(index, queue)| match queue.poll(context) {
                Poll::Ready(answer) => Some(answer.map(|answer| (*index, answer))),
                Poll::Pending => None,
            });
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.values().map(|queue| queue.figures.memory_bytes.load(Relaxed)).sum()
    }
}

impl Queue {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Result<Answer>> {
        if let Some(answer) = std::task::ready!(self.answers.poll_recv(context)) {
            self.rows.pop_front();
            return Poll::Ready(Ok(answer));
        }
        self.server.poll_unpin(context).map(|ended| match ended {
            Ok(Err(error)) => Err(error),
            Err(error) if error.is_panic() => {
                Err(Error::of_panic("a lookup or a call", &*error.into_panic()))
            }
            Ok(Ok(())) | Err(_) => Err(Error::Cancelled),
        })
    }
}

async fn look_up(
    mut source: Box<dyn LookupSource>,
    mut requests: mpsc::UnboundedReceiver<RecordBatch>,
    answers: mpsc::UnboundedSender<Answer>,
    figures: Arc<Figures>,
) -> Result<()> {
    while let Some(keys) = requests.recv().await {
        let found = source.look_up(&keys).await?;
        figures.memory_bytes.store(source.memory_bytes(), Relaxed);
        // The task has ended if nobody listens.
        let _ = answers.send(found);
    }
    Ok(())
}

impl Running {
    /// Continues an operator whose answer has arrived between two steps.
    pub(super) async fn answered(&mut self, index: usize, answer: Answer) -> Result<()> {
        let now = self.now();
        self.flush_timer.mark(now.instant);
        self.chain.answer(index, answer, now.wall_ms)?;
        self.finish_step(now).await?;
        self.output.flush(FlushWhen::Drained).await
    }

    /// Waits for an answer within a step.
    pub(super) async fn await_answer(&mut self, index: usize) -> Result<()> {
        let answer = self.requests.answer(index).await?;
        self.chain.answer(index, answer, self.clock.now_ms())
    }
}
