//! Issues ticks, and moves each view through its queue of them.

use std::collections::BTreeSet;
use std::time::Duration;

use rainstorm_core::connector::timeline::Timestamp;

use super::{Effect, Now, Outcome, RelationId, Schedule, Span, View};

/// A view that has given up a tick gets the next one within this time, or within its period.
const RETRY: Duration = Duration::from_secs(1);

/// The tick that a view needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    /// Any that has been issued at this time or later.
    Since(Duration),
    /// A new one, with a checkpoint even if no input has changed.
    Forced,
}

/// What a view can do about the first tick of its queue.
enum Step {
    Wait,
    /// Forget it: the view is exact there already, or has passed it.
    Drop,
    /// Give it up: the view or one of its inputs cannot reach it.
    Miss,
    /// Complete it without a checkpoint, because no input has changed.
    Skip,
    Run,
}

impl Schedule {
    /// Does everything that is possible now, and returns the time of the next call. It must also be
    /// called after every other change.
    pub(crate) fn poll(&mut self, now: Now, effects: &mut Vec<Effect>) -> Option<Duration> {
        self.advance_all(effects);
        self.answer_demands(effects);
        if self.issue_ticks(now) {
            self.advance_all(effects);
            self.answer_demands(effects);
        }
        self.set_due_times(now);
        let views = self.relations.values().filter_map(|relation| relation.view.as_ref());
        // A view that is overdue waits for an event, and not for the time.
        views.filter_map(|view| view.due).filter(|due| *due > now.elapsed).min()
    }

    /// Completes the tick that a view is running. Its checkpoint is committed, or equals the last one.
    /// The checkpoint of a companion precedes that of its view, which completes the tick for both.
    pub(crate) fn complete(&mut self, id: RelationId, at: Timestamp, outcome: Outcome) {
        if !self.is_companion(id) {
            self.complete_with_companion(id, at, outcome);
        } else if let Some(relation) = self.relations.get_mut(&id).filter(|_| outcome.has_output) {
            relation.changed = at.max(relation.since);
        }
    }

    fn complete_with_companion(&mut self, id: RelationId, at: Timestamp, outcome: Outcome) {
        self.complete_one(id, at, outcome);
        let mut dependents =
            self.relations.get(&id).into_iter().flat_map(|relation| &relation.dependents);
        if let Some(&companion) = dependents.find(|dependent| self.is_companion(**dependent)) {
            self.complete_one(companion, at, Outcome { has_output: false, is_restless: false });
        }
    }

    fn complete_one(&mut self, id: RelationId, at: Timestamp, outcome: Outcome) {
        let Some(view) = self.view(id) else { return };
        let ends = view.shape.inputs.iter().map(|input| Some(self.span(*input, at)?.until));
        let until = ends.min().flatten().filter(|_| !view.shape.uses_clock).unwrap_or(at);
        let Some(relation) = self.relations.get_mut(&id) else { return };
        if outcome.has_output {
            relation.changed = at.max(relation.since);
        }
        let from = at.max(relation.since);
        if from <= until {
            relation.spans.push(Span { from, until, changed: relation.changed });
        }
        let Some(view) = &mut relation.view else { return };
        view.is_running &= view.queue.front().is_some_and(|tick| *tick > at);
        view.queue.retain(|tick| *tick > at);
        view.abandoned = None;
        view.forced.take_if(|tick| *tick <= at);
        (view.at, view.is_restless) = (Some(at), outcome.is_restless);
    }

    /// Makes a view that is about to run a tick run an earlier one first.
    pub(crate) fn run_earlier(&mut self, id: RelationId, at: Timestamp) {
        if let Some(view) = self.view_mut(id) {
            view.queue.push_front(at);
            view.begun = at;
        }
    }

    /// Returns the last tick that the job of a view has completed or given up, or zero.
    pub(crate) fn passed(&self, id: RelationId) -> Timestamp {
        self.view(id).and_then(|view| view.at.max(view.abandoned)).unwrap_or_default()
    }

    /// Gives up the tick that a view is running. Its job continues.
    pub(crate) fn abandon(&mut self, id: RelationId) {
        let Some(view) = self.view_mut(id) else { return };
        if std::mem::take(&mut view.is_running) {
            view.abandoned = view.queue.pop_front();
            (view.forced, view.has_missed) = (None, true);
        }
    }

    fn advance_all(&mut self, effects: &mut Vec<Effect>) {
        let is_waiting = |id: &RelationId| {
            self.view(*id).is_some_and(|view| !view.is_running && !view.queue.is_empty())
        };
        let waiting: Vec<_> = self.relations.keys().copied().filter(is_waiting).collect();
        // Inputs usually come before their views, so the second pass finds nothing to do.
        while waiting.iter().filter(|id| self.advance(**id, effects)).count() > 0 {}
    }

    /// Handles the first tick of a view's queue. Returns whether that has left the queue.
    fn advance(&mut self, id: RelationId, effects: &mut Vec<Effect>) -> bool {
        let first = self.view(id).filter(|view| !view.is_running);
        let Some(&at) = first.and_then(|view| view.queue.front()) else { return false };
        let step = self.step(id, at).unwrap_or(Step::Miss);
        let Some(view) = self.view_mut(id) else { return false };
        match step {
            Step::Wait => return false,
            Step::Drop | Step::Miss => {
                view.has_missed |= matches!(step, Step::Miss);
                view.queue.pop_front();
                view.forced.take_if(|tick| *tick == at);
            }
            Step::Skip => {
                let outcome = Outcome { has_output: false, is_restless: view.is_restless };
                self.complete_with_companion(id, at, outcome);
            }
            Step::Run => {
                (view.is_running, view.begun) = (true, at);
                view.wants_checkpoint = false;
                effects.push(Effect::Run(id, at));
                return false;
            }
        }
        true
    }

    /// Returns `None` if the view can never be exact at the tick.
    fn step(&self, id: RelationId, at: Timestamp) -> Option<Step> {
        let view = self.view(id)?;
        if at > self.now() {
            return Some(Step::Wait);
        }
        if self.span(id, at).is_some() || Some(at) <= view.at || at < view.begun {
            return Some(Step::Drop);
        }
        let (mut is_ready, mut has_changes) = (true, false);
        for input in &view.shape.inputs {
            if let Some(span) = self.span(*input, at) {
                has_changes |= !view.is_companion && Some(span.changed) > view.at;
            } else {
                self.view(*input).filter(|input| input.queue.contains(&at))?;
                is_ready = false;
            }
        }
        let exact_until = self.relations.get(&id)?.spans.latest(self.now()).map(|span| span.until);
        let is_paused = view.pauses_at.is_some_and(|pause| view.at.max(exact_until) >= Some(pause));
        if !is_ready || is_paused && has_changes {
            Some(Step::Wait)
        } else if has_changes || view.shape.uses_clock || view.forced == Some(at) {
            view.has_job.then_some(Step::Run)
        } else {
            Some(Step::Skip)
        }
    }

    /// Returns the views among these relations and their ancestors, or `None` if a relation is gone
    /// or has ended.
    fn ancestry(&self, relations: &[RelationId]) -> Option<BTreeSet<RelationId>> {
        let (mut views, mut next) = (BTreeSet::new(), relations.to_vec());
        while let Some(id) = next.pop() {
            if let Some(view) = &self.relations.get(&id).filter(|it| !it.has_ended)?.view
                && views.insert(id)
            {
                next.extend(&view.shape.inputs);
            }
        }
        Some(views)
    }

    /// Returns whether each of these views can become exact at a new tick.
    fn can_tick(&self, views: &BTreeSet<RelationId>) -> bool {
        views.iter().all(|id| self.is_open(*id) || self.has_job(*id))
    }

    /// Returns whether a new tick of these relations would wait for a view that is down or gone.
    pub(crate) fn is_blocked(&self, relations: &[RelationId]) -> bool {
        let is_down = |id| !self.is_open(id) && self.view(id).is_some_and(|view| view.is_down);
        self.ancestry(relations).is_none_or(|views| views.into_iter().any(is_down))
    }

    fn answer_demands(&mut self, effects: &mut Vec<Effect>) {
        let mut demands = std::mem::take(&mut self.demands);
        demands.retain(|id, demand| {
            let ready =
                self.common(&demand.relations, demand.floor).map(|it| Effect::Ready(*id, it));
            let refused = || self.is_blocked(&demand.relations).then_some(Effect::Refused(*id));
            ready.or_else(refused).map(|effect| effects.push(effect)).is_none()
        });
        self.demands = demands;
    }

    /// Issues one tick for all readers and views that need one. Returns whether any view has a new
    /// tick in its queue.
    fn issue_ticks(&mut self, now: Now) -> bool {
        let (mut members, mut served, mut forced) = (BTreeSet::new(), Vec::new(), Vec::new());
        for (id, demand) in &self.demands {
            let is_busy = |view: &RelationId| {
                let first = self.view(*view).and_then(|view| view.queue.front());
                first.is_some_and(|tick| *tick <= demand.after)
            };
            if let Some(views) = self.ancestry(&demand.relations)
                && self.can_tick(&views)
                && !views.iter().any(is_busy)
            {
                members.extend(views);
                served.push(*id);
            }
        }
        let mut has_earlier_ticks = false;
        for (id, need) in self.due_views(now) {
            match self.ancestry(&[id]).filter(|views| self.can_tick(views)) {
                Some(_) if self.join(id, need) => has_earlier_ticks = true,
                Some(views) => {
                    members.extend(views);
                    forced.extend((need == Need::Forced).then_some(id));
                }
                None => has_earlier_ticks |= self.fall_back(id),
            }
        }
        if members.is_empty() {
            return has_earlier_ticks;
        }
        let at = self.issue(now.wall_ms);
        for id in served {
            self.demands.entry(id).and_modify(|demand| demand.after = at);
        }
        for id in forced {
            self.close(id, at);
            self.view_mut(id).into_iter().for_each(|view| view.forced = Some(at));
        }
        for id in members {
            self.view_mut(id).into_iter().for_each(|view| view.enqueue(at, now.elapsed));
        }
        true
    }

    /// Returns the idle views that need a tick.
    fn due_views(&self, now: Now) -> Vec<(RelationId, Need)> {
        let due = self.relations.iter().filter_map(|(id, relation)| {
            let view = relation.view.as_ref().filter(|it| it.has_job && it.queue.is_empty())?;
            let due = view.due.filter(|due| *due <= now.elapsed);
            if view.wants_checkpoint || view.is_restless && due.is_some() {
                Some((*id, Need::Forced))
            } else if relation.spans.is_open() {
                None
            } else if view.subscribers > 0 && self.has_news(*id) {
                Some((*id, Need::Since(Duration::ZERO)))
            } else {
                due.map(|due| (*id, Need::Since(due)))
            }
        });
        due.collect()
    }

    /// Gives a view the last tick that its busy inputs have, if that meets its need. Otherwise each
    /// view of a slow input would have the input take a checkpoint of its own.
    fn join(&mut self, id: RelationId, need: Need) -> bool {
        let (Some(view), Need::Since(since)) = (self.view(id), need) else { return false };
        let inputs = view.shape.inputs.iter().filter_map(|input| self.view(*input));
        let last = inputs.filter_map(|input| Some((*input.queue.back()?, input.issued))).min();
        let Some((at, issued)) = last else { return false };
        let reaches = |input: &RelationId| {
            self.relations.get(input).is_some_and(|input| {
                input.spans.containing(at).is_some()
                    || input.view.as_ref().is_some_and(|view| view.queue.contains(&at))
            })
        };
        let passed = self.frontier(id).max(Some(view.begun.max(view.known_since)));
        let fits = issued >= since && Some(at) > passed && view.shape.inputs.iter().all(reaches);
        fits && self.view_mut(id).map(|view| view.enqueue(at, issued)).is_some()
    }

    /// Returns whether an input of a view or of its ancestors has changed since their last ticks.
    fn has_news(&self, id: RelationId) -> bool {
        let views = self.ancestry(&[id]).unwrap_or_default();
        views.into_iter().filter_map(|id| self.view(id)).any(|view| {
            let mut inputs = view.shape.inputs.iter().filter_map(|id| self.relations.get(id));
            inputs.any(|input| Some(input.changed) > view.at.max(Some(view.begun)))
        })
    }

    /// Lets a view follow an input that cannot tick as far as that input has come.
    fn fall_back(&mut self, id: RelationId) -> bool {
        let Some(view) = self.view(id) else { return false };
        let mut known = self.frontier(id).max(Some(view.begun)).unwrap_or_default();
        // A view of an earlier release may have changed after its checkpoint's timestamp.
        known = known.max(self.relations.get(&id).map_or_default(|it| it.changed));
        if view.shape.uses_clock && view.at.is_some() {
            // Its dependents may have passed ticks at which an earlier leader found it unchanged.
            known = known.max(view.known_since);
        }
        let Some(common) = self.common(&view.shape.inputs, Timestamp(known.0 + 1)) else {
            return false;
        };
        self.view_mut(id).map(|view| view.queue.push_back(common.at)).is_some()
    }

    /// Gives each view that is behind or restless the time of its next tick. The times are multiples
    /// of its period, so that views share their ticks.
    fn set_due_times(&mut self, now: Now) {
        for relation in self.relations.values_mut() {
            let Some(view) = &mut relation.view else { continue };
            let has_missed = std::mem::take(&mut view.has_missed);
            if !view.has_job || relation.spans.is_open() && !view.is_restless {
                view.due = None;
            } else if view.due.is_none() || has_missed {
                let period = view.shape.period.min(if has_missed { RETRY } else { Duration::MAX });
                let next = next_multiple(now.elapsed, period);
                view.due = Some(view.due.map_or(next, |due| due.min(next)));
            }
        }
    }
}

impl View {
    /// Adds a tick that was issued at a time. Whatever the view lacks afterwards has happened since.
    fn enqueue(&mut self, at: Timestamp, issued: Duration) {
        self.queue.push_back(at);
        self.issued = issued;
        // Only a forced tick is certain to read the other sources of a restless view.
        if !self.is_restless || self.forced == Some(at) {
            self.due = Some(next_multiple(issued, self.shape.period));
        }
    }
}

/// Returns the first multiple of a period after a time.
fn next_multiple(time: Duration, period: Duration) -> Duration {
    let period = period.as_micros().max(1);
    Duration::from_micros(((time.as_micros() / period + 1) * period) as u64)
}
