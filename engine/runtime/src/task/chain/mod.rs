//! The operator chain of a task: operators that run in sequence without queues between them.

mod answers;
mod event_time;
mod letters;
mod link;
pub(super) mod policy;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rainstorm_core::batch::{Batch, views, wide};
use rainstorm_core::graph::{OperatorNode, OperatorSpec};
use rainstorm_core::memory::{MemoryBudget, MemoryUsage, generated};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{OperatorId, Result};
use rainstorm_functions as function;

use super::Meter;
use arrow::array::RecordBatch;

use crate::migration::Upgrader;
use crate::operator::failures::OnFailure;
use crate::operator::{self, Operator, OperatorContext, Output, SessionAggregate, Spilling};
use crate::state::{
    Counts, EventTimeStatus, StateReader, StateSpool, StateTable, StateWriter, Takeover,
    TaskSnapshot,
};

/// A chain of operators; only the first may have several input ports.
#[derive(Default)]
pub(crate) struct Chain {
    links: Vec<Link>,
    follows_clock: bool,
    subtask: usize,
    /// The budget for the values that the operators generate.
    memory: Option<Arc<MemoryBudget>>,
    /// The processing time of the current step.
    now: TimestampMs,
    /// The time of the newest tick, which links that follow ticks see instead of `now`.
    tick: TimestampMs,
    /// The version of the job's SQL semantics, if it is known.
    pub(crate) semantics: Option<SemanticsVersion>,
    /// The rest of the current step, and the operator that receives it next. A watermark that an answer
    /// has released lies above it.
    rest: Vec<(Step, usize)>,
    /// The operators that have yet to complete a takeover.
    heirs: Vec<Heir>,
    /// The operator whose output is dropped, because the next ones have it in their state.
    muted: Option<usize>,
}

/// An operator that takes over the state of another.
pub(crate) struct Heir {
    /// Its place in the chain.
    pub(crate) index: usize,
    pub(crate) takeover: Arc<Takeover>,
    pub(crate) state: StateReader,
}

/// An event that travels down the chain. Each operator receives it after all output that the
/// previous operator emitted for it.
#[derive(Debug)]
pub(crate) enum Step {
    /// A batch on an input port.
    Rows(usize, Batch),
    Watermark(Watermark),
    /// Processing-time timers may be due. After an operator that advances the watermark, they stay
    /// due until the next step.
    Timers,
    /// The barrier of a tick has arrived, so time passes for the links that follow ticks.
    Tick,
    /// Buffered changes must be emitted.
    Flush,
    /// Like `Flush`, once each operator has the answers to its requests.
    Drain,
    /// Like `Drain`, directly before a snapshot.
    Barrier,
    /// A port of the first operator has ended.
    PortEnded(usize),
    /// All ports have ended, which ends the input of the later operators.
    Ended,
}

/// An output of a step.
#[derive(Debug)]
pub(crate) enum Emitted {
    Rows(Batch),
    /// A watermark above all previous ones.
    Watermark(Watermark),
    /// An operator has paused, so the task may yield before it continues.
    Pause,
    /// The operator with this index asks for a lookup or a call.
    Request(usize, RecordBatch),
    /// The step cannot continue before this operator has the [answer](Chain::answer) to its oldest request.
    Await(usize),
}

/// A set of input ports.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ports(pub(crate) u8);

impl Ports {
    /// No operator has more ports than this.
    const LIMIT: usize = 2;

    pub(crate) fn contains(self, port: usize) -> bool {
        self.0 & (1 << port) != 0
    }
}

#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
struct Link {
    id: OperatorId,
    /// Identifies the operator in the fingerprints of its errors.
    origin: OperatorId,
    name: &'static str,
    operator: Box<dyn Operator>,
    /// Whether the operator is wrapped in [`Spilling`], which charges the budget itself.
    spills: bool,
    /// Whether all its input is a single group.
    is_one_group: bool,
    /// Whether the operator only evaluates expressions, whose wide results the budget knows.
    is_expression: bool,
    /// Whether the time of the operator is that of the ticks. It then has no timers.
    follows_ticks: bool,
    /// Whether the operator keeps its changes when the buffer timeout expires.
    awaits_barriers: bool,
    output: Output,
    /// For each request without an answer, the watermark that follows its rows.
    requests: VecDeque<Option<Watermark>>,
    /// The watermark of the output.
    watermark: Watermark,
    meter: Arc<Meter>,
    /// The late rows of earlier runs.
    restored_late: EventTimeStatus,
}

impl Chain {
    /// Builds the operators and restores their state.
    pub(crate) fn build(
        nodes: &[OperatorNode],
        context: &OperatorContext,
        state: &mut BTreeMap<OperatorId, Vec<StateTable>>,
        memory: &Arc<MemoryBudget>,
    ) -> Result<Self> {
        Self::build_expecting(nodes, context, state, memory, &BTreeSet::new(), None, None)
    }

    /// Like [`build`](Self::build), but the operators in `unmatched`
    /// [expect unmatched retractions](Operator::expect_unmatched), `spool` has further state, and `first`
    /// takes the place of the first operator.
    pub(crate) fn build_expecting(
        nodes: &[OperatorNode],
        context: &OperatorContext,
        state: &mut BTreeMap<OperatorId, Vec<StateTable>>,
        memory: &Arc<MemoryBudget>,
        unmatched: &BTreeSet<OperatorId>,
        spool: Option<&Arc<StateSpool>>,
        mut first: Option<Box<dyn Operator>>,
    ) -> Result<Self> {
        let (mut links, mut heirs) = (Vec::with_capacity(nodes.len()), Vec::new());
        for (index, node) in nodes.iter().enumerate() {
            let special = first.take().or(SessionAggregate::of_last(&nodes[..=index], context)?);
            let mut operator = special.map_or_else(|| operator::build(node, context), Ok)?;
            let layout = operator.spill_layout().filter(|_| memory.spill_disk().is_some());
            let spills = layout.is_some();
            if let Some(layout) = layout {
                operator = Box::new(Spilling::new(operator, layout, node, context, memory));
            }
            if unmatched.contains(&node.id) {
                operator.expect_unmatched();
            }
            let (tables, spool) = (state.remove(&node.id), spool.filter(|it| it.has(node.id)));
            let restored_late = event_time::restored(tables.as_deref(), context)?;
            if tables.is_some() || spool.is_some() {
                let mut state =
                    StateReader::new(tables.unwrap_or_default(), context.key_groups.clone())
                        .upgraded_by(Upgrader::new(node, context.key_group_count));
                if let Some(spool) = spool {
                    state = state.with_spool(spool, node.id);
                }
                let takeover = operator::takeover::begin(&mut state, node)?;
                if takeover.as_ref().is_none_or(|takeover| takeover.inputs.is_empty()) {
                    if spool.is_some() && !spills {
                        state = state.divert(|_| None, |_| false, |_, _| Ok(()))?;
                    }
                    operator.restore(&state)?;
                }
                heirs.extend(takeover.map(|takeover| Heir { index, takeover, state }));
            }
            let name = node.spec.facts().name;
            let output = Output::of(name, Arc::clone(memory));
            links.push(Link {
                id: node.id,
                origin: letters::origin_of(node),
                name,
                operator,
                spills,
                is_one_group: link::is_one_group(node),
                is_expression: matches!(
                    node.spec,
                    OperatorSpec::Project(_) | OperatorSpec::Filter(_)
                ),
                follows_ticks: false,
                awaits_barriers: false,
                output,
                requests: VecDeque::new(),
                watermark: Watermark::MIN,
                meter: Arc::default(),
                restored_late,
            });
        }
        Ok(Self {
            links,
            subtask: context.subtask,
            memory: Some(Arc::clone(memory)),
            heirs,
            follows_clock: nodes.iter().any(|node| node.spec.facts().follows_clock),
            ..Self::default()
        })
    }

    /// Makes the chosen operators [expect deletions](Operator::expect_deletions).
    pub(crate) fn expect_deletions(&mut self, is_chosen: impl Fn(OperatorId) -> bool) {
        for link in self.links.iter_mut().filter(|link| is_chosen(link.id)) {
            link.operator.expect_deletions();
        }
    }

    /// Makes the aggregates and rankings among its `nodes` emit only at barriers, or when they spill.
    pub(crate) fn expect_barriers(&mut self, nodes: &[OperatorNode]) {
        for (link, node) in self.links.iter_mut().zip(nodes) {
            if matches!(node.spec, OperatorSpec::GroupAggregate(_) | OperatorSpec::TopN(_))
                || node.spec.updates_windows()
            {
                link.operator.expect_barriers();
                link.awaits_barriers = true;
            }
        }
    }

    /// Sets what each operator does with a row on which an expression fails.
    pub(crate) fn set_policies(&mut self, policies: impl IntoIterator<Item = OnFailure>) {
        for (link, policy) in self.links.iter_mut().zip(policies) {
            link.output.failures.policy = policy;
        }
    }

    /// Returns whether an operator has put off an error.
    pub(crate) fn has_failures(&self) -> bool {
        self.links.iter().any(|link| link.output.failures.is_pending())
    }

    /// Lets the errors that are put off age.
    pub(crate) fn age_failures(&mut self, time: Duration) {
        self.links.iter_mut().for_each(|link| link.output.failures.wait(time));
    }

    /// Fails with an error that has been put off for at least `patience`.
    pub(crate) fn check_failures(&self, patience: Duration) -> Result<()> {
        self.links.iter().try_for_each(|link| link.output.failures.check(patience))
    }

    /// Makes the time predicates among its `nodes` follow ticks. Returns whether there are any.
    pub(crate) fn follow_ticks(&mut self, nodes: &[OperatorNode]) -> bool {
        for (link, node) in self.links.iter_mut().zip(nodes) {
            link.follows_ticks = node.spec.compares_with_clock();
        }
        self.links.iter().any(|link| link.follows_ticks)
    }

    /// Sets the time of the links that follow ticks. Until then they see 1970, so they keep every row
    /// for the first [`Step::Tick`].
    pub(crate) fn set_tick(&mut self, time: TimestampMs) {
        self.tick = time;
    }

    /// Returns the meter of each operator.
    pub(crate) fn meters(&self) -> Vec<Arc<Meter>> {
        self.links.iter().map(|link| Arc::clone(&link.meter)).collect()
    }

    /// Returns the input ports whose rows may be pushed now.
    pub(crate) fn accepted_ports(&self) -> Ports {
        let Some(first) = self.links.first() else { return Ports(u8::MAX) };
        let accepted = (0..Ports::LIMIT).filter(|port| first.operator.accepts(*port));
        Ports(accepted.fold(0, |ports, port| ports | 1 << port))
    }

    /// Begins a step. The previous one must have been [pulled](Self::pull) to its end.
    pub(crate) fn begin(&mut self, step: Step, now: TimestampMs) {
        assert!(self.rest.is_empty() && self.links.iter().all(|link| link.output.is_empty()));
        let first = usize::from(matches!(step, Step::Ended));
        self.rest.push((step, first));
        self.now = now;
    }

    /// Like [`begin`](Self::begin), for rows that enter at an operator, or after the last one.
    pub(crate) fn begin_at(
        &mut self,
        index: usize,
        (port, rows): (usize, Batch),
        now: TimestampMs,
    ) {
        self.rest.push((Step::Rows(port, rows), index));
        self.now = now;
    }

    /// Removes the operators that have yet to complete a takeover.
    pub(crate) fn take_heirs(&mut self) -> Vec<Heir> {
        std::mem::take(&mut self.heirs)
    }

    /// Drops whatever an operator emits from now on, or no longer does.
    pub(crate) fn mute(&mut self, index: Option<usize>) {
        self.muted = index;
    }

    /// Continues the step until it has an output; `None` at its end. The last operator with pending
    /// output is served first, so that little is buffered between operators.
    pub(crate) fn pull(&mut self) -> Result<Option<Emitted>> {
        let memory = self.memory.clone();
        generated::charging_to(memory.as_ref(), || self.next_output())?
    }

    fn next_output(&mut self) -> Result<Option<Emitted>> {
        loop {
            let busy = self.links.iter().rposition(|link| !link.output.is_empty());
            let next = self.rest.pop_if(|(_, index)| busy.is_none_or(|busy| busy + 1 < *index));
            let emitted = match (next, busy) {
                (Some((step, index)), _) => self.deliver(step, index)?,
                (None, Some(index)) => self.forward(index)?,
                (None, None) => return Ok(None),
            };
            if emitted.is_some() {
                return Ok(emitted);
            }
        }
    }

    /// Runs a whole step and returns its rows.
    pub(crate) fn run(&mut self, step: Step, now: TimestampMs) -> Result<Vec<Batch>> {
        self.begin(step, now);
        let mut rows = Vec::new();
        while let Some(emitted) = self.pull()? {
            if let Emitted::Rows(batch) = emitted {
                rows.push(batch);
            }
        }
        Ok(rows)
    }

    /// Forwards one pending batch of an operator to the next, or resumes the operator if it has
    /// none.
    fn forward(&mut self, index: usize) -> Result<Option<Emitted>> {
        let Link { operator, output, meter, is_expression, requests, .. } = &mut self.links[index];
        let Some(batch) = output.drain().next() else {
            if let Some(rows) = output.take_request() {
                requests.push_back(None);
                return Ok(Some(Emitted::Request(index, rows)));
            }
            output.take_pause();
            meter.time(|| function::with_current_time(self.now, || operator.resume(output)))?;
            return Ok(Some(Emitted::Pause));
        };
        let may_be_wide =
            !*is_expression || self.memory.as_ref().is_some_and(|it| it.has_wide_results());
        let batch = if may_be_wide { first_part(batch, output)? } else { batch };
        meter.output.count(&batch);
        self.deliver(Step::Rows(0, batch), index + 1)
    }

    /// Delivers a step to an operator. After the last operator, it becomes the chain's output.
    fn deliver(&mut self, step: Step, index: usize) -> Result<Option<Emitted>> {
        if self.muted.is_some_and(|muted| index > muted) {
            return Ok(None);
        }
        // The previous operator has emitted everything, so no retraction can reach it any more. The
        // next one must not emit a result that lacks a failed row.
        if matches!(step, Step::Barrier | Step::Watermark(Watermark::MAX))
            && let Some(previous) = self.links[..index].last()
        {
            previous.output.failures.check(Duration::ZERO)?;
        }
        let Some(link) = self.links.get_mut(index) else {
            return Ok(match step {
                Step::Rows(_, batch) => Some(Emitted::Rows(batch)),
                Step::Watermark(risen) => Some(Emitted::Watermark(risen)),
                Step::Timers
                | Step::Tick
                | Step::Flush
                | Step::Drain
                | Step::Barrier
                | Step::PortEnded(_)
                | Step::Ended => None,
            });
        };
        if let Some(last) = link.requests.back_mut() {
            match step {
                Step::Watermark(watermark) => {
                    *last = Some(watermark);
                    return Ok(None);
                }
                Step::Drain | Step::Barrier | Step::PortEnded(_) | Step::Ended => {
                    self.rest.push((step, index));
                    return Ok(Some(Emitted::Await(index)));
                }
                Step::Rows(..) | Step::Timers | Step::Tick | Step::Flush => {}
            }
        }
        let now = if link.follows_ticks { self.tick } else { self.now };
        if let Some(next) = function::with_current_time(now, || link.deliver(step, now))? {
            self.rest.push((next, index + 1));
        }
        Ok(None)
    }

    /// Returns whether the output watermark derives from the clock, and so advances even if the
    /// input is idle.
    pub(crate) fn follows_clock(&self) -> bool {
        self.follows_clock
    }

    /// Returns the processing time at which a timer is due next.
    pub(crate) fn next_timer(&self) -> Option<TimestampMs> {
        let reached = self.links.iter().take(self.muted.map_or(usize::MAX, |muted| muted + 1));
        reached.filter_map(Link::next_timer).min()
    }

    /// Returns whether no further input can change the output.
    pub(crate) fn is_satisfied(&self) -> bool {
        self.links.iter().any(|link| link.operator.is_satisfied())
    }

    /// Collects the state of all operators.
    pub(crate) fn snapshot(&mut self, memory: &Arc<MemoryBudget>) -> Result<TaskSnapshot> {
        let mut snapshot = TaskSnapshot::default();
        for link in &mut self.links {
            let hold = Some(memory.hold(link.name, 0)?);
            let mut writer = StateWriter::new(self.subtask, hold).with_semantics(self.semantics);
            snapshot.held_bytes += link.operator.memory_bytes();
            link.meter.time(|| link.operator.snapshot(&mut writer))?;
            let (spilled, spilled_bytes) = writer.take_spilled();
            snapshot.spilled.extend(spilled.into_iter().map(|delta| (link.id, delta)));
            snapshot.held_bytes += spilled_bytes;
            let (mut tables, hold) = writer.finish();
            tables.extend(link.late_rows_table()?);
            if !tables.is_empty() {
                snapshot.operators.insert(link.id, tables);
                snapshot.holds.extend(hold.map(Arc::new));
            }
        }
        Ok(snapshot)
    }

    /// Returns whether any state is on disk.
    pub(crate) fn has_spilled(&self) -> bool {
        self.links.iter().any(|link| link.meter.spilled_bytes.load(Relaxed) > 0)
    }

    /// Returns the memory that the task must charge for each operator, and updates its meter.
    pub(crate) fn memory(&self) -> impl Iterator<Item = MemoryUsage> {
        self.links.iter().map(|link| link.measure_memory(self.memory.as_deref()))
    }

    /// Returns the sum of the operators' counts of dropped and anomalous rows.
    pub(crate) fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        self.links.iter().for_each(|link| counts += link.operator.counts());
        counts
    }
}

/// Returns the first rows of a batch of wide rows, and leaves the others in `output`. Any other batch
/// is returned whole.
fn first_part(batch: Batch, output: &mut Output) -> Result<Batch> {
    let Some(mut count) = wide::first_rows(batch.rows()) else { return Ok(batch) };
    // The two rows of an update stay together.
    count += usize::from(batch.weights().is_some_and(|weights| weights.value(count - 1) < 0));
    if count < batch.num_rows() {
        output.put_back(batch.slice(count, batch.num_rows() - count));
    }
    let first = batch.slice(0, count);
    first.with_rows(views::compact(first.rows()))
}

#[cfg(test)]
mod tests;
