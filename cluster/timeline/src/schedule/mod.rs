//! Decides at which timestamps relations can be read, and when views tick. It does no I/O.
//!
//! A *table* is a relation that changes at the timestamps of records. That includes a view without
//! managed inputs. A *view* has managed inputs, and changes at its *ticks*: its job reads the
//! changes of the inputs up to the tick, and commits its output at that timestamp.
//!
//! - `spans`: the timestamps at which a relation is exact
//! - `replicated`: the spans that a replica gets from the leader
//! - `ticks`: issues ticks, and moves each view through its queue of them

mod replicated;
mod spans;
#[cfg(test)]
mod tests;
mod ticks;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::TimestampMs;

pub(crate) use self::spans::Span;
use self::spans::Spans;

/// Identifies a relation in the memory of one leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RelationId(u64);

/// Identifies a reader that waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DemandId(u64);

/// The time, by both clocks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Now {
    pub(crate) wall_ms: TimestampMs,
    /// The monotonic time since the timeline was opened.
    pub(crate) elapsed: Duration,
}

/// A timestamp at which several relations are exact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Common {
    pub(crate) at: Timestamp,
    /// An earlier or equal timestamp from which on all of them have had the same rows.
    pub(crate) from: Timestamp,
}

/// What the caller of [`Schedule::poll`] must do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Have the view's job take a checkpoint at this tick.
    Run(RelationId, Timestamp),
    /// The demand has ended, and its relations can be read.
    Ready(DemandId, Common),
    /// The demand has ended, because it needs a view that is down or gone.
    Refused(DemandId),
}

/// The properties of a view's query.
#[derive(Debug, Clone)]
pub(crate) struct ViewShape {
    pub(crate) inputs: Vec<RelationId>,
    /// How long a change of an input may wait for a tick.
    pub(crate) period: Duration,
    /// Whether it has a time predicate, and so is exact only at its ticks.
    pub(crate) uses_clock: bool,
}

/// The result of a tick.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outcome {
    pub(crate) has_output: bool,
    /// Whether the view may change without its managed inputs, as it does with a Kafka topic.
    pub(crate) is_restless: bool,
}

#[derive(Debug, Default)]
struct Relation {
    spans: Spans,
    /// The timestamp of its last change.
    changed: Timestamp,
    /// The timestamp at which it has replaced another relation. It is not exact before that.
    since: Timestamp,
    /// Whether it will never be exact again.
    has_ended: bool,
    dependents: BTreeSet<RelationId>,
    view: Option<View>,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct View {
    shape: ViewShape,
    /// Its last completed tick.
    at: Option<Timestamp>,
    /// The timestamp at which this leader learned of it.
    known_since: Timestamp,
    /// The last tick that its job has begun. The job cannot go back before it.
    begun: Timestamp,
    /// The tick that its job has given up, if it has not completed one since.
    abandoned: Option<Timestamp>,
    /// The ticks that it has yet to complete, in order. At most one for each waiting reader and
    /// each view that depends on it.
    queue: VecDeque<Timestamp>,
    /// When the last tick of the queue was issued.
    issued: Duration,
    /// Whether its job has begun the first tick of the queue.
    is_running: bool,
    /// Whether it has given up a tick since the last poll, and so needs another one soon.
    has_missed: bool,
    /// A tick of the queue that needs a checkpoint even if no input has changed.
    forced: Option<Timestamp>,
    /// When it needs its next tick.
    due: Option<Duration>,
    has_job: bool,
    /// Whether the job of its only input writes it too, so that both complete each tick together.
    is_companion: bool,
    /// Whether readers do not wait for it, because it has failed or is suspended.
    is_down: bool,
    is_restless: bool,
    wants_checkpoint: bool,
    /// Whether it has a time predicate, and existed before the clock was set back.
    has_passed_the_clock: bool,
    subscribers: usize,
    /// It takes no further changes once it has been exact at this timestamp or a later one.
    pauses_at: Option<Timestamp>,
}

/// A reader that waits for a timestamp that its relations have in common.
#[derive(Debug)]
struct Demand {
    relations: Vec<RelationId>,
    floor: Timestamp,
    /// It gets a new tick once its views have completed those up to this one. Readers that arrive
    /// during a tick thus share the next.
    after: Timestamp,
}

/// The spans and ticks of all relations. The same calls produce the same effects.
#[derive(Debug)]
pub(crate) struct Schedule {
    /// The highest timestamp that a record or a tick has.
    issued: Timestamp,
    /// The first timestamp of the record that is being written.
    writing: Option<Timestamp>,
    relations: BTreeMap<RelationId, Relation>,
    demands: BTreeMap<DemandId, Demand>,
    next_id: u64,
    /// Whether the last timestamp was ahead of the clock when it was issued.
    is_ahead: bool,
}

impl Schedule {
    /// Creates the schedule of a leader whose first record has this timestamp.
    pub(crate) fn new(opened: Timestamp) -> Self {
        let (relations, demands) = (BTreeMap::new(), BTreeMap::new());
        Self { issued: opened, writing: None, relations, demands, next_id: 0, is_ahead: false }
    }

    /// Returns the timestamp up to which all tables are complete.
    pub(crate) fn now(&self) -> Timestamp {
        self.writing.map_or(self.issued, Timestamp::previous)
    }

    /// Returns the highest timestamp that has been issued.
    pub(crate) fn issued(&self) -> Timestamp {
        self.issued
    }

    fn issue(&mut self, wall_ms: TimestampMs) -> Timestamp {
        let is_ahead = self.issued.lead(wall_ms).is_some();
        if std::mem::replace(&mut self.is_ahead, is_ahead) != is_ahead {
            for view in self.relations.values_mut().filter_map(|relation| relation.view.as_mut()) {
                view.has_passed_the_clock = is_ahead && view.shape.uses_clock;
            }
        }
        self.issued = Timestamp::from_ms(wall_ms).max(Timestamp(self.issued.0 + 1));
        self.issued
    }

    /// Returns whether a view with a time predicate may have had ticks before the clock was set back.
    pub(crate) fn has_passed_the_clock(&self, id: RelationId) -> bool {
        self.view(id).is_some_and(|view| view.has_passed_the_clock)
    }

    /// Returns the timestamp of the next record. One record is written at a time.
    pub(crate) fn begin_record(&mut self, wall_ms: TimestampMs) -> Timestamp {
        let at = self.issue(wall_ms);
        *self.writing.insert(at)
    }

    /// Issues more timestamps for the record that has just begun, and returns its last one.
    pub(crate) fn extend_record(&mut self, count: u64) -> Timestamp {
        self.issued.0 += count;
        self.issued
    }

    /// Notes that the record has been applied, or is certain not to exist.
    pub(crate) fn end_record(&mut self) {
        self.writing = None;
    }

    fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    /// Adds a table, which can be read from now on.
    pub(crate) fn add_table(&mut self, changed: Timestamp) -> RelationId {
        let (id, mut relation) = (RelationId(self.next_id()), Relation::default());
        relation.changed = changed;
        relation.spans.push(Span { from: self.now(), until: Timestamp::MAX, changed });
        self.relations.insert(id, relation);
        id
    }

    /// Turns a table into a view, whose rows are those of the tick `at`, if it has had one.
    pub(crate) fn make_view(&mut self, id: RelationId, shape: ViewShape, at: Option<Timestamp>) {
        let now = self.now();
        let is_current = |input: &RelationId| {
            let input = self.relations.get(input);
            input.is_some_and(|it| it.spans.is_open() && Some(it.changed) <= at)
        };
        let is_open = at.is_some() && !shape.uses_clock && shape.inputs.iter().all(is_current);
        if !is_open {
            self.close(id, Timestamp(now.0 + 1));
        }
        for input in &shape.inputs {
            self.relations.entry(*input).and_modify(|it| _ = it.dependents.insert(id));
        }
        let Some(relation) = self.relations.get_mut(&id) else { return };
        let changed = relation.changed;
        relation.spans = Spans::default();
        if is_open {
            relation.spans.push(Span { from: now, until: Timestamp::MAX, changed });
        } else if let Some(at) = at.filter(|at| changed <= *at) {
            relation.spans.push(Span { from: at, until: at, changed });
        }
        relation.view = Some(View {
            shape,
            at,
            known_since: now,
            begun: at.unwrap_or_default(),
            abandoned: None,
            queue: VecDeque::new(),
            issued: Duration::ZERO,
            is_running: false,
            has_missed: false,
            forced: None,
            due: None,
            has_job: false,
            is_companion: false,
            is_down: false,
            is_restless: false,
            wants_checkpoint: false,
            has_passed_the_clock: false,
            subscribers: 0,
            pauses_at: None,
        });
    }

    /// Notes that a view is written by the job of its only input.
    pub(crate) fn make_companion(&mut self, id: RelationId) {
        self.set_job(id, true, false);
        self.view_mut(id).into_iter().for_each(|view| view.is_companion = true);
    }

    fn is_companion(&self, id: RelationId) -> bool {
        self.view(id).is_some_and(|view| view.is_companion)
    }

    /// Turns a view into a table at the timestamp of a record, because its job has finished.
    pub(crate) fn make_table(&mut self, id: RelationId, at: Timestamp) {
        self.leave_inputs(id);
        self.close(id, at);
        if let Some(Relation { spans, changed, .. }) = self.relations.get_mut(&id) {
            spans.push(Span { from: at, until: Timestamp::MAX, changed: *changed });
        }
    }

    /// Gives a table that has just been added the bounds that its records have set.
    pub(crate) fn restore_bounds(
        &mut self,
        id: RelationId,
        since: Timestamp,
        end: Option<Timestamp>,
    ) {
        let now = self.now();
        let Some(relation) = self.relations.get_mut(&id) else { return };
        let changed = relation.changed.max(since);
        (relation.since, relation.changed, relation.has_ended) = (since, changed, end.is_some());
        relation.spans = Spans::default();
        if end.is_none() {
            relation.spans.push(Span { from: now, until: Timestamp::MAX, changed });
        }
    }

    /// Notes that a relation is not exact from the timestamp of a record on.
    pub(crate) fn end(&mut self, id: RelationId, at: Timestamp) {
        self.leave_inputs(id);
        self.close(id, at);
        self.relations.entry(id).and_modify(|relation| relation.has_ended = true);
    }

    /// Makes the views of a relation that has ended read another, which thereby changes for them.
    pub(crate) fn succeed(&mut self, old: Option<RelationId>, new: RelationId, at: Timestamp) {
        let ended = old.and_then(|old| self.relations.get_mut(&old));
        let dependents = ended.map_or_default(|it| std::mem::take(&mut it.dependents));
        for dependent in &dependents {
            let inputs = self.view_mut(*dependent).into_iter().flat_map(|it| &mut it.shape.inputs);
            inputs.filter(|input| Some(**input) == old).for_each(|input| *input = new);
        }
        let was_open = self.is_open(new);
        self.close(new, at);
        let Some(relation) = self.relations.get_mut(&new) else { return };
        relation.dependents.extend(dependents);
        (relation.since, relation.changed, relation.spans) = (at, at, Spans::default());
        if was_open {
            relation.spans.push(Span { from: at, until: Timestamp::MAX, changed: at });
        }
    }

    fn leave_inputs(&mut self, id: RelationId) {
        let view = self.relations.get_mut(&id).and_then(|relation| relation.view.take());
        for input in view.into_iter().flat_map(|view| view.shape.inputs) {
            self.relations.entry(input).and_modify(|it| _ = it.dependents.remove(&id));
        }
    }

    /// Removes a relation. The views that read it are not exact after now.
    pub(crate) fn remove(&mut self, id: RelationId) {
        self.leave_inputs(id);
        self.close(id, Timestamp(self.now().0 + 1));
        self.relations.remove(&id);
    }

    /// Notes that a table changes at the timestamp of the record that is being applied.
    pub(crate) fn change_table(&mut self, id: RelationId, at: Timestamp) {
        self.close(id, at);
        if let Some(relation) = self.relations.get_mut(&id) {
            relation.changed = at;
            relation.spans.push(Span { from: at, until: Timestamp::MAX, changed: at });
        }
    }

    /// Ends the spans of a relation and of its descendants before a timestamp.
    fn close(&mut self, id: RelationId, at: Timestamp) {
        let mut next = vec![id];
        while let Some(id) = next.pop() {
            if let Some(relation) = self.relations.get_mut(&id)
                && relation.spans.close_before(at)
            {
                next.extend(&relation.dependents);
            }
        }
    }

    fn view(&self, id: RelationId) -> Option<&View> {
        self.relations.get(&id)?.view.as_ref()
    }

    fn view_mut(&mut self, id: RelationId) -> Option<&mut View> {
        self.relations.get_mut(&id)?.view.as_mut()
    }

    /// Notes that a view's job takes ticks from now on, or no longer does.
    pub(crate) fn set_job(&mut self, id: RelationId, has_job: bool, is_restless: bool) {
        let Some(view) = self.view_mut(id) else { return };
        view.queue.clear();
        view.abandoned = None;
        (view.is_running, view.forced, view.wants_checkpoint) = (false, None, false);
        (view.has_job, view.is_restless) = (has_job, is_restless);
        // A job that has just started catches up at once.
        view.due = has_job.then_some(Duration::ZERO);
    }

    pub(crate) fn set_period(&mut self, id: RelationId, period: Duration) {
        self.view_mut(id).into_iter().for_each(|view| view.shape.period = period);
    }

    /// Sets whether readers give up on a view that is behind.
    pub(crate) fn set_down(&mut self, id: RelationId, is_down: bool) {
        self.view_mut(id).into_iter().for_each(|view| view.is_down = is_down);
    }

    /// Asks for a tick of a view even if its inputs have not changed.
    pub(crate) fn request_checkpoint(&mut self, id: RelationId) {
        self.view_mut(id).into_iter().for_each(|view| view.wants_checkpoint = true);
    }

    /// Makes a view take no further changes once it has reached a timestamp, or with `None` lets it continue.
    pub(crate) fn pause_at(&mut self, id: RelationId, at: Option<Timestamp>) {
        self.view_mut(id).into_iter().for_each(|view| view.pauses_at = at);
    }

    /// Sets how many subscribers a view has. With any, it ticks as soon as an input changes.
    pub(crate) fn set_subscribers(&mut self, id: RelationId, subscribers: usize) {
        self.view_mut(id).into_iter().for_each(|view| view.subscribers = subscribers);
    }

    /// Returns the span of a relation that contains a timestamp, if the relation is exact there.
    pub(crate) fn span(&self, id: RelationId, at: Timestamp) -> Option<Span> {
        self.relations.get(&id)?.spans.containing(at).filter(|_| at <= self.now())
    }

    /// Returns the newest timestamp at which a relation is exact.
    pub(crate) fn frontier(&self, id: RelationId) -> Option<Timestamp> {
        Some(self.relations.get(&id)?.spans.last()?.until.min(self.now()))
    }

    /// Returns whether a relation is exact until something changes.
    pub(crate) fn is_open(&self, id: RelationId) -> bool {
        self.relations.get(&id).is_some_and(|relation| relation.spans.is_open())
    }

    /// Returns the newest timestamp from `floor` on at which all these relations are exact.
    pub(crate) fn common(&self, relations: &[RelationId], floor: Timestamp) -> Option<Common> {
        let mut at = self.now();
        while at >= floor {
            let (mut from, mut until) = (Timestamp::default(), at);
            for id in relations {
                let span = self.relations.get(id)?.spans.latest(at)?;
                (from, until) = (from.max(span.from), until.min(span.until));
            }
            if until == at {
                return Some(Common { at, from });
            }
            at = until;
        }
        None
    }

    /// Makes a reader wait. `floor` must have been issued.
    pub(crate) fn demand(&mut self, relations: Vec<RelationId>, floor: Timestamp) -> DemandId {
        let id = DemandId(self.next_id());
        self.demands.insert(id, Demand { relations, floor, after: self.issued });
        id
    }

    /// Forgets a reader that waits no longer.
    pub(crate) fn cancel(&mut self, id: DemandId) {
        self.demands.remove(&id);
    }

    /// Returns the views that read a relation.
    pub(crate) fn dependents(&self, id: RelationId) -> impl Iterator<Item = RelationId> {
        let all = self.relations.get(&id).into_iter().flat_map(|it| it.dependents.iter().copied());
        all.filter(|dependent| !self.is_companion(*dependent))
    }

    /// Returns whether the job of a view has yet to complete a tick that was issued or requested.
    pub(crate) fn is_ticking(&self, id: RelationId) -> bool {
        self.view(id)
            .is_some_and(|view| view.has_job && (view.wants_checkpoint || !view.queue.is_empty()))
    }

    /// Returns whether a view's job takes ticks.
    pub(crate) fn has_job(&self, id: RelationId) -> bool {
        self.view(id).is_some_and(|view| view.has_job)
    }

    /// Returns the ticks up to which the job of a view may have read its inputs without committing,
    /// oldest first. A job that is still at an earlier one may have to restart.
    pub(crate) fn uncommitted(&self, id: RelationId) -> impl Iterator<Item = Timestamp> {
        let ticks = |view: &View| [view.abandoned, view.is_running.then_some(view.begun)];
        self.view(id).into_iter().flat_map(ticks).flatten()
    }

    /// Returns how many ticks a view has yet to complete.
    #[cfg(test)]
    pub(crate) fn queue_length(&self, id: RelationId) -> usize {
        self.view(id).map_or(0, |view| view.queue.len())
    }

    /// Returns how many spans a relation has.
    pub(crate) fn span_count(&self, id: RelationId) -> usize {
        self.relations.get(&id).map_or(0, |relation| relation.spans.len())
    }

    /// Returns the ticks that the views of a relation have yet to complete.
    pub(crate) fn ticks_of_readers(&self, id: RelationId) -> BTreeSet<Timestamp> {
        let views = self.dependents(id).filter_map(|dependent| self.view(dependent));
        views.flat_map(|view| view.queue.iter().copied()).collect()
    }

    /// Forgets the history of a relation that no tick needs. From now on it is read only with all its
    /// changes, or at the returned timestamps.
    pub(crate) fn trim(&mut self, id: RelationId) -> BTreeSet<Timestamp> {
        let readers = self.demands.values().filter(|demand| demand.relations.contains(&id));
        let mut held = self.ticks_of_readers(id);
        held.extend(readers.map(|demand| demand.after));
        self.relations.entry(id).and_modify(|relation| relation.spans.retain(&held));
        held
    }
}
