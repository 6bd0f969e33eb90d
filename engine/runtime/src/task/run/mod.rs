//! The event loop of a task.

mod accounting;
mod barrier;
mod deferred;
mod delta_join;
mod flush_timer;
mod patience;
mod requests;
mod side_outputs;
mod takeover;

use std::collections::{BTreeSet, VecDeque};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{JobGraph, SideOutput, Stage};
use rainstorm_core::hash::key_groups_of;
use rainstorm_core::memory::{MemoryBudget, MemoryUsage};
use rainstorm_core::time::{ClockRef, Instant, TimestampMs, Watermark};
use rainstorm_core::{Epoch, Error, OperatorId, Result};
use rainstorm_macros::boxed;
use tokio::sync::{mpsc, watch};

use self::flush_timer::{BUSY_ROWS, FlushTimer};
use self::patience::Patience;
use self::requests::Requests;
use super::chain::{Chain, Emitted, Step, policy};
use super::dead_letters::DeadLetterOutput;
use super::exchange::gate::Event;
use super::exchange::writer::FlushWhen;
use super::input::{Command, LoopEvent, TaskInput, open_input};
use super::output::TaskOutput;
use super::source::SourceEvent;
use super::source::ticks::Triggered;
use super::wake::release_woken_task;
use super::{Activity, LocalSources, Task, TaskCommand, TaskEvent, TaskMetrics};
use crate::operator::{AT_ONCE, DeltaJoin, Operator, OperatorContext};
use crate::state::StateSpool;

/// Runs a task to completion and reports on `events`. The last event is `Finished` or `Failed`.
///
/// The future never blocks its thread for longer than one batch takes. Dropping it stops the task
/// without a report.
///
/// The task's source is not aligned with others and learns of no commits; see [`run_with`].
#[boxed]
pub async fn run(task: Task, events: mpsc::UnboundedSender<TaskEvent>) {
    run_with(task, &LocalSources::isolated(), events).await;
}

/// Like [`run`], for a task that shares `sources` with the other local tasks of its attempt.
#[boxed]
pub async fn run_with(
    task: Task,
    sources: &LocalSources,
    events: mpsc::UnboundedSender<TaskEvent>,
) {
    run_from(task, None, sources, events).await;
}

/// Like [`run_with`], for a task that also restores the state in `spool`.
#[boxed]
pub async fn run_from(
    mut task: Task,
    spool: Option<Arc<StateSpool>>,
    sources: &LocalSources,
    events: mpsc::UnboundedSender<TaskEvent>,
) {
    let (order_sender, orders) = mpsc::unbounded_channel();
    let mut commands = std::mem::replace(&mut task.commands, mpsc::unbounded_channel().1);
    let cancelled = async move {
        loop {
            let order = match commands.recv().await {
                Some(TaskCommand::Checkpoint(epoch)) => Command::Barrier(epoch),
                Some(TaskCommand::End) => Command::End,
                Some(TaskCommand::Cancel) | None => break,
            };
            // Sending fails only if the task has ended, which it has reported.
            let _ = order_sender.send(order);
        }
    };
    let metrics = Arc::clone(&task.metrics);
    let result = tokio::select! {
        result = metrics.times.run(Box::pin(run_to_end(task, spool, sources, orders, &events))) => result,
        () = cancelled => Err(Error::Cancelled),
    };
    // Sending fails only if nobody is listening.
    let _ = match result {
        Ok(finished) => events.send(finished),
        Err(error) => events.send(TaskEvent::Failed(error)),
    };
}

async fn run_to_end(
    task: Task,
    spool: Option<Arc<StateSpool>>,
    sources: &LocalSources,
    mut orders: Commands,
    events: &mpsc::UnboundedSender<TaskEvent>,
) -> Result<TaskEvent> {
    let mut running = Running::start(task, spool, sources).await?;
    running.resume().await?;
    if sources.has_ticks() {
        // A restored view may have no event for a long time.
        running.account()?;
    }
    let (mut is_satisfied, mut barriers) = (false, VecDeque::new());
    loop {
        if !is_satisfied && (running.chain.is_satisfied() || running.has_joined_all) {
            is_satisfied = true;
            let _ = events.send(TaskEvent::Satisfied);
        }
        let event = running.wait(&mut orders).await?;
        match event {
            LoopEvent::Command(Command::End) => return running.finish().await,
            LoopEvent::Command(Command::Barrier(epoch)) => barriers.push_back(epoch),
            LoopEvent::Input(event) => {
                if let Some(snapshot) = running.input(event).await? {
                    let _ = events.send(snapshot);
                }
            }
            LoopEvent::Source(SourceEvent::Ended) => return running.finish().await,
            LoopEvent::Source(event) => running.source_event(event).await?,
            LoopEvent::InputEnded => return running.finish().await,
            LoopEvent::Answer(index, answer) => running.answered(index, answer).await?,
            LoopEvent::Timer => running.fire_timers().await?,
        }
        while let Some(epoch) = running.next_barrier(&mut barriers).await? {
            // If the receiver was dropped, the worker is gone and the command channel closes too.
            let _ = events.send(running.barrier(epoch).await?);
        }
        running.send_dead_letters().await?;
        running.yield_periodically().await?;
    }
}

type Commands = mpsc::UnboundedReceiver<Command>;

/// The wall-clock time for operators, and the monotonic time for timeouts.
#[derive(Debug, Clone, Copy)]
struct Now {
    wall_ms: TimestampMs,
    instant: Instant,
}

struct Running {
    input: TaskInput,
    chain: Chain,
    /// Present if the chain begins with the root of a delta join.
    delta_join: Option<DeltaJoin>,
    requests: Requests,
    /// Whether the task is a lookup in a changing table, and whether its stream has ended.
    looks_up_changes: bool,
    has_joined_all: bool,
    output: TaskOutput,
    dead_letters: DeadLetterOutput,
    clock: ClockRef,
    memory: Arc<MemoryBudget>,
    metrics: Arc<TaskMetrics>,
    buffer_timeout: Duration,
    /// Whether a barrier waits for the work that operators have deferred.
    finishes_deferred: bool,
    patience: Patience,
    /// Present if the chain has a delta join, or time predicates that follow the ticks of a view.
    ticks: Option<watch::Receiver<Triggered>>,
    flush_timer: FlushTimer,
    watermark: Watermark,
    last_epoch: Epoch,
    /// The latest checkpoint whose barrier is known to be coming.
    announced: Epoch,
    usage: Vec<MemoryUsage>,
    /// The size of the input since memory was last accounted.
    unaccounted_bytes: usize,
    events: u32,
}

impl Running {
    async fn start(
        mut task: Task,
        spool: Option<Arc<StateSpool>>,
        sources: &LocalSources,
    ) -> Result<Self> {
        let graph = Arc::clone(&task.graph);
        let stage = graph.stage(task.id.stage);
        let count = graph.settings.key_groups;
        let context = OperatorContext {
            subtask: task.id.subtask,
            parallelism: stage.parallelism,
            key_groups: key_groups_of(task.id.subtask, stage.parallelism, count),
            key_group_count: count,
            state_ttl: graph.settings.state_ttl,
        };
        let clock = Arc::clone(&task.connectors.clock);
        let delta_join = delta_join::open(&task, stage, &context)?;
        let first = delta_join.as_ref().map(DeltaJoin::operator);
        let mut chain = build_chain(&mut task, &context, sources, spool.as_ref(), first)?;
        drop(spool);
        let policies = policy::policies(&graph, stage, sources.is_view());
        chain.set_policies(policies.iter().copied());
        let follows_ticks = sources.has_ticks() && chain.follow_ticks(&stage.chain);
        let ticks = (follows_ticks || delta_join.is_some()).then(|| sources.triggers());
        task.metrics.set_event_time(chain.event_time());
        task.metrics.chain.get_or_init(|| chain.meters());
        let input = open_input(&mut task, stage, &context, sources).await?;
        let dead_letters = DeadLetterOutput::open(&mut task, stage);
        let output = TaskOutput::open(&mut task, stage).await?;
        let mut running = Self {
            input,
            chain,
            delta_join,
            requests: Requests::open(stage, &policies, &task.connectors)?,
            looks_up_changes: stage.looks_up_changes(),
            has_joined_all: false,
            output,
            dead_letters,
            flush_timer: FlushTimer::new(graph.settings.buffer_timeout, clock.instant()),
            clock,
            memory: task.memory,
            metrics: task.metrics,
            buffer_timeout: graph.settings.buffer_timeout,
            finishes_deferred: sources.is_view() || policy::defers_retractions(&graph, stage),
            patience: Patience::new(&graph, sources.is_view()),
            ticks,
            watermark: Watermark::MIN,
            last_epoch: Epoch::default(),
            announced: Epoch::default(),
            usage: Vec::new(),
            unaccounted_bytes: 0,
            events: 0,
        };
        Box::pin(running.take_over(stage, &context)).await.map(|()| running)
    }

    /// After a restore, emits the source's watermark before the first row.
    async fn resume(&mut self) -> Result<()> {
        let TaskInput::Source(source) = &mut self.input else { return Ok(()) };
        match source.risen_watermark() {
            Some(watermark) => self.rise(watermark, self.now()).await,
            None => Ok(()),
        }
    }

    /// Waits for the next event. Before it blocks, it flushes to receivers with empty queues and
    /// publishes the counts.
    async fn wait(&mut self, orders: &mut Commands) -> Result<LoopEvent> {
        if let Some(event) = self.poll_once(orders).await? {
            return Ok(event);
        }
        self.output.flush(FlushWhen::Drained).await?;
        self.count();
        self.patience.has_waited = true;
        let deadline = self.next_deadline();
        let sleep = self.metrics.times.wait(Activity::Idle, sleep_until(&self.clock, deadline));
        let ports = self.chain.accepted_ports();
        tokio::select! {
            biased;
            Some(order) = orders.recv(), if self.input.is_source() => Ok(LoopEvent::Command(order)),
            answer = self.requests.any_answer() => answer.map(|(index, it)| LoopEvent::Answer(index, it)),
            event = self.input.next(ports, &self.metrics.inlet) => event,
            () = sleep => Ok(LoopEvent::Timer),
        }
    }

    /// Returns an event that is ready, without waiting.
    async fn poll_once(&mut self, orders: &mut Commands) -> Result<Option<LoopEvent>> {
        let is_due = self.next_deadline().is_some_and(|deadline| deadline <= self.clock.instant());
        let overtakes = self.expects_barrier(orders) && self.chain.next_timer() == Some(AT_ONCE);
        if is_due && !overtakes {
            return Ok(Some(LoopEvent::Timer));
        }
        let ports = self.chain.accepted_ports();
        tokio::select! {
            biased;
            Some(order) = orders.recv(), if self.input.is_source() => {
                Ok(Some(LoopEvent::Command(order)))
            }
            answer = self.requests.any_answer() => answer.map(|(index, it)| Some(LoopEvent::Answer(index, it))),
            event = self.input.next(ports, &self.metrics.inlet) => event.map(Some),
            () = std::future::ready(()) => Ok(is_due.then_some(LoopEvent::Timer)),
        }
    }

    /// Returns whether a barrier is on its way through the inputs.
    fn expects_barrier(&mut self, orders: &mut Commands) -> bool {
        while !self.input.is_source()
            && let Ok(Command::Barrier(epoch)) = orders.try_recv()
        {
            self.announced = epoch;
        }
        self.announced > self.last_epoch
    }

    fn now(&self) -> Now {
        Now { wall_ms: self.clock.now_ms(), instant: self.clock.instant() }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let flush = self.flush_timer.deadline();
        let send = self.output.waiting_since().map(|since| since + self.buffer_timeout);
        let timer = self.chain.next_timer().map(|time| self.clock.instant_at(time.max(0)));
        [timer, flush, send, self.patience.next_check].into_iter().flatten().min()
    }

    async fn fire_timers(&mut self) -> Result<()> {
        let now = self.now();
        if self.chain.next_timer().is_some_and(|timer| timer <= now.wall_ms) {
            self.flush_timer.mark(now.instant);
        }
        self.step(Step::Timers, now).await?;
        self.check_failures(now).await?;
        if self.flush_timer.deadline().is_some_and(|deadline| deadline <= now.instant) {
            self.flush_timer.clear();
            self.step(Step::Flush, now).await?;
            // With spilled state a flush reads from disk. The next one waits as long as this one
            // took, and so shares its reads among more rows.
            let took = self.clock.instant().since(now.instant);
            self.flush_timer.set_pause(if self.chain.has_spilled() {
                took
            } else {
                Duration::ZERO
            });
            if self.flush_timer.is_quiet(now.instant) {
                self.output.show().await?;
            }
        }
        self.output.flush(FlushWhen::WaitingSince(now.instant - self.buffer_timeout)).await
    }

    /// Flushes and signals idleness. A chain with a processing-time watermark is never idle: its
    /// watermark still advances, and its non-empty windows hold it back until they fire.
    async fn idle(&mut self, now: Now) -> Result<()> {
        self.finish_deferred(now).await?;
        if self.chain.follows_clock() { Ok(()) } else { self.output.idle().await }
    }

    async fn source_event(&mut self, event: SourceEvent) -> Result<()> {
        match event {
            SourceEvent::Rows(batch, watermark) => {
                self.push(0, batch).await?;
                if let Some(watermark) = watermark {
                    self.rise(watermark, self.now()).await?;
                }
                // A source never waits for input, so it flushes to drained receivers here.
                self.output.flush(FlushWhen::Drained).await
            }
            SourceEvent::NoRows { watermark, idle } => {
                let now = self.now();
                if let Some(watermark) = watermark {
                    self.rise(watermark, now).await?;
                }
                if idle {
                    self.idle(now).await?;
                }
                // Reading rows costs CPU time even if all of them are filtered out.
                self.output.flush(FlushWhen::Drained).await
            }
            SourceEvent::Ended => Ok(()),
        }
    }

    /// Handles an event of the gate. Returns the snapshot if it was a barrier.
    async fn input(&mut self, event: Event) -> Result<Option<TaskEvent>> {
        let now = self.now();
        match event {
            Event::Batch(port, batch) => self.push(port, batch).await?,
            Event::Watermark(watermark) => self.rise(watermark, now).await?,
            Event::Idle => self.idle(now).await?,
            Event::Barrier(epoch) => return self.barrier(epoch).await.map(Some),
            Event::PortEnded(port) => {
                self.flush_timer.mark(now.instant);
                self.step(Step::PortEnded(port), now).await?;
                self.has_joined_all |= self.looks_up_changes && port == 0;
            }
            Event::Ended => {}
        }
        Ok(None)
    }

    async fn push(&mut self, port: usize, batch: Batch) -> Result<()> {
        let now = self.now();
        // A time predicate need not store a row that the coming tick would release.
        self.note_tick();
        self.metrics.inlet.output.count(&batch);
        self.unaccounted_bytes += batch.memory_bytes();
        self.flush_timer.add_rows(batch.num_rows(), now.instant);
        if batch.num_rows() >= BUSY_ROWS && !self.input.is_source() {
            // Receiving the batch may have woken its sender.
            release_woken_task();
        }
        self.step(Step::Rows(port, batch), now).await
    }

    async fn rise(&mut self, watermark: Watermark, now: Now) -> Result<()> {
        self.watermark = watermark;
        self.metrics.inlet.watermark_ms.store(watermark.0, Ordering::Relaxed);
        // A firing window may feed an operator that buffers changes.
        self.flush_timer.mark(now.instant);
        self.step(Step::Watermark(watermark), now).await
    }

    /// Runs a step through the chain, writing its output as it is produced.
    async fn step(&mut self, step: Step, now: Now) -> Result<()> {
        self.chain.begin(step, now.wall_ms);
        self.finish_step(now).await
    }

    async fn finish_step(&mut self, now: Now) -> Result<()> {
        while let Some(emitted) = self.chain.pull()? {
            let meter = &self.metrics.outlet;
            match emitted {
                Emitted::Rows(batch) => {
                    meter.input.count(&batch);
                    let is_large = batch.num_rows() >= BUSY_ROWS;
                    meter.time_polls(self.output.write(batch, now.instant)).await?;
                    if is_large && matches!(self.output, TaskOutput::Edges(_)) {
                        release_woken_task();
                    }
                }
                Emitted::Watermark(watermark) => {
                    meter.watermark_ms.store(watermark.0, Ordering::Relaxed);
                    self.output.watermark(watermark).await?;
                }
                Emitted::Request(index, rows) => {
                    if self.requests.add(index, rows)? {
                        self.await_answer(index).await?;
                    }
                }
                Emitted::Await(index) => self.await_answer(index).await?,
                Emitted::Pause => {
                    self.send_dead_letters().await?;
                    self.yield_periodically().await?;
                }
            }
        }
        self.watch_failures(now);
        Ok(())
    }
}

/// Builds the operators of a task, and tells them what to expect of their input.
fn build_chain(
    task: &mut Task,
    context: &OperatorContext,
    sources: &LocalSources,
    spool: Option<&Arc<StateSpool>>,
    first: Option<Box<dyn Operator>>,
) -> Result<Chain> {
    let Task { graph, id, state, memory, .. } = task;
    let stage = graph.stage(id.stage);
    let unmatched = receivers_of_unmatched(graph, stage, sources);
    let mut chain =
        Chain::build_expecting(&stage.chain, context, state, memory, &unmatched, spool, first)?;
    chain.semantics = sources.semantics;
    let deleting = graph.receivers_of_deletions();
    chain.expect_deletions(|id| deleting.contains(&id));
    if sources.is_view() {
        chain.expect_barriers(&stage.chain);
        chain.suggest_skipping(policy::could_skip(graph));
    }
    if graph.has_side_output(stage.id, SideOutput::Late) {
        chain.keep_late_rows();
    }
    Ok(chain)
}

/// Returns the operators that may get the retraction of a row that they have not seen. A ticked source
/// emits all rows first, so its receivers need no state to recognize such retractions.
fn receivers_of_unmatched(
    graph: &JobGraph,
    stage: &Stage,
    sources: &LocalSources,
) -> BTreeSet<OperatorId> {
    let feeding = graph.sources_of(stage.id);
    let is_complete = feeding.iter().all(|it| !it.emits_changes() || sources.is_ticked(it));
    if is_complete { BTreeSet::new() } else { graph.receivers_of_unmatched() }
}

async fn sleep_until(clock: &ClockRef, deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => clock.sleep_until(deadline).await,
        None => pending().await,
    }
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
