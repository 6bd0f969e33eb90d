//! Decides when a job treats an unresponsive worker as lost.

use std::collections::BTreeMap;

use rainstorm_base::time::{Clock, Instant};
use rainstorm_jobs::WorkerId;
use rainstorm_membership::{Event, GRACE};
use tokio::sync::{mpsc, watch};

use super::workers::{Maintained, Workers};

/// Watches the membership for workers that a job loses.
#[derive(Debug)]
pub(crate) struct LossWatcher {
    events: mpsc::UnboundedReceiver<Event>,
    maintained: watch::Receiver<Maintained>,
    timers: FailoverTimers,
}

impl LossWatcher {
    /// Starts watching.
    pub(crate) fn watch(workers: &Workers) -> Self {
        let (members, events) = workers.membership().subscribe();
        let boots = members.into_iter().map(|(member, _)| (member.id, member.incarnation));
        let timers = FailoverTimers { boots: boots.collect(), due: BTreeMap::new() };
        Self { events, timers, maintained: workers.watch_maintained() }
    }

    /// Waits for the next change of the membership or of a maintenance window, and returns the
    /// workers lost by it.
    pub(crate) async fn next(&mut self, clock: &dyn Clock) -> Vec<WorkerId> {
        let due = self.timers.next(&self.maintained.borrow_and_update());
        tokio::select! {
            // A maintenance window may have ended or been extended.
            Ok(()) = self.maintained.changed() => Vec::new(),
            Some(event) = self.events.recv() => {
                self.timers.handle(clock.instant(), &event).into_iter().collect()
            }
            () = clock.sleep_until(due.unwrap_or(Instant::MAX)) => {
                self.timers.take_lost(clock.instant(), &self.maintained.borrow())
            }
        }
    }
}

/// The unresponsive workers, each with the time at which it counts as lost.
#[derive(Debug, Default)]
struct FailoverTimers {
    due: BTreeMap<WorkerId, Instant>,
    /// The known incarnation of each node.
    boots: BTreeMap<WorkerId, u64>,
}

impl FailoverTimers {
    /// Handles a membership event. Returns the worker if the event implies that its tasks are gone.
    fn handle(&mut self, now: Instant, event: &Event) -> Option<WorkerId> {
        match event {
            Event::Unreachable(id) => {
                self.due.insert(id.clone(), now + GRACE);
                None
            }
            Event::Dead(id) => {
                self.due.insert(id.clone(), now);
                None
            }
            Event::Reachable(id) => {
                self.due.remove(id);
                None
            }
            Event::Left(id) => {
                self.due.remove(id);
                Some(id.clone())
            }
            Event::Joined(member) => {
                let was_pending = self.due.remove(&member.id).is_some();
                let before = self.boots.insert(member.id.clone(), member.incarnation);
                // A node that has restarted has lost its tasks.
                let keeps_tasks = was_pending && before == Some(member.incarnation);
                (!keeps_tasks).then(|| member.id.clone())
            }
        }
    }

    /// Returns when the next timer expires.
    fn next(&self, maintained: &Maintained) -> Option<Instant> {
        self.due.iter().map(|(worker, due)| lost_at(worker, *due, maintained)).min()
    }

    /// Removes and returns the workers whose timers have expired.
    fn take_lost(&mut self, now: Instant, maintained: &Maintained) -> Vec<WorkerId> {
        let lost = self.due.extract_if(.., |worker, due| lost_at(worker, *due, maintained) <= now);
        lost.map(|(worker, _)| worker).collect()
    }
}

/// Returns when a worker counts as lost: at `due`, or when its maintenance ends if that is later.
fn lost_at(worker: &WorkerId, due: Instant, maintained: &Maintained) -> Instant {
    maintained.get(worker).map_or(due, |until| due.max(*until))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_is_lost_once_it_has_not_answered_for_a_while() {
        let at = Instant::from_millis;
        let worker = || WorkerId::new("w1");
        let none = &Maintained::new();
        let mut timers = FailoverTimers::default();
        assert_eq!(timers.handle(at(0), &Event::Unreachable(worker())), None);
        assert_eq!(timers.handle(at(1), &Event::Reachable(worker())), None);
        assert_eq!(timers.next(none), None);
        assert_eq!(timers.handle(at(10), &Event::Unreachable(worker())), None);
        assert_eq!(timers.next(none), Some(at(2010)));
        assert_eq!(timers.take_lost(at(2009), none), []);
        assert_eq!(timers.take_lost(at(2010), none), [worker()]);
        assert_eq!(timers.handle(at(3000), &Event::Dead(worker())), None);
        assert_eq!(timers.take_lost(at(3000), none), [worker()]);
    }

    #[test]
    fn failover_is_suspended_during_maintenance() {
        let at = Instant::from_millis;
        let worker = || WorkerId::new("w1");
        let maintained = &Maintained::from([(worker(), at(60_000))]);
        let mut timers = FailoverTimers::default();
        timers.handle(at(0), &Event::Dead(worker()));
        assert_eq!(timers.take_lost(at(0), maintained), []);
        assert_eq!(timers.next(maintained), Some(at(60_000)));
        assert_eq!(timers.take_lost(at(60_000), maintained), [worker()]);
    }

    #[test]
    fn a_silent_worker_is_lost_once_its_maintenance_is_called_off() {
        let at = Instant::from_millis;
        let worker = || WorkerId::new("w1");
        let mut maintained = Maintained::from([(worker(), at(60_000))]);
        let mut timers = FailoverTimers::default();
        timers.handle(at(0), &Event::Dead(worker()));
        assert_eq!(timers.take_lost(at(0), &maintained), []);
        maintained.insert(worker(), at(5));
        assert_eq!(timers.next(&maintained), Some(at(5)));
        assert_eq!(timers.take_lost(at(5), &maintained), [worker()]);
    }
}
