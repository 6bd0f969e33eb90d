//! When a worker that does not answer is lost to a job.

use std::collections::BTreeMap;

use rainstorm_base::time::{Clock, Instant};
use rainstorm_jobs::WorkerId;
use rainstorm_membership::{Event, GRACE};
use tokio::sync::{mpsc, watch};

use super::workers::{Maintained, Workers};

/// Watches the members for a job.
#[derive(Debug)]
pub(crate) struct Losses {
    events: mpsc::UnboundedReceiver<Event>,
    maintained: watch::Receiver<Maintained>,
    absence: Absence,
}

impl Losses {
    /// Watches from now on.
    pub(crate) fn watch(workers: &Workers) -> Self {
        let (members, events) = workers.membership().subscribe();
        let boots = members.into_iter().map(|(member, _)| (member.id, member.incarnation));
        let absence = Absence { boots: boots.collect(), due: BTreeMap::new() };
        Self { events, absence, maintained: workers.watch_maintained() }
    }

    /// Returns at the next change of the membership, with the workers that are lost by it.
    pub(crate) async fn next(&mut self, clock: &dyn Clock) -> Vec<WorkerId> {
        let due = self.absence.next(&self.maintained.borrow_and_update());
        tokio::select! {
            // What is borne may not be any more, or for longer.
            Ok(()) = self.maintained.changed() => Vec::new(),
            Some(event) = self.events.recv() => {
                self.absence.hear(clock.instant(), &event).into_iter().collect()
            }
            () = clock.sleep_until(due.unwrap_or(Instant::MAX)) => {
                self.absence.take_lost(clock.instant(), &self.maintained.borrow())
            }
        }
    }
}

/// Workers that do not answer, and when each is lost.
#[derive(Debug, Default)]
struct Absence {
    due: BTreeMap<WorkerId, Instant>,
    /// Which start of each node is known.
    boots: BTreeMap<WorkerId, u64>,
}

impl Absence {
    /// Takes a change of the membership, and returns the worker of which it says that what ran there is gone.
    fn hear(&mut self, now: Instant, event: &Event) -> Option<WorkerId> {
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
                let was_borne = self.due.remove(&member.id).is_some();
                let before = self.boots.insert(member.id.clone(), member.incarnation);
                // One that has started anew runs nothing of what it ran before.
                let goes_on = was_borne && before == Some(member.incarnation);
                (!goes_on).then(|| member.id.clone())
            }
        }
    }

    /// Returns when somebody is lost next.
    fn next(&self, maintained: &Maintained) -> Option<Instant> {
        self.due.iter().map(|(worker, due)| lost_at(worker, *due, maintained)).min()
    }

    /// Takes out those who are lost by now.
    fn take_lost(&mut self, now: Instant, maintained: &Maintained) -> Vec<WorkerId> {
        let lost = self.due.extract_if(.., |worker, due| lost_at(worker, *due, maintained) <= now);
        lost.map(|(worker, _)| worker).collect()
    }
}

/// Returns when a worker is lost that would be at some time, unless its silence is borne for longer.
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
        let nobody = &Maintained::new();
        let mut absence = Absence::default();
        assert_eq!(absence.hear(at(0), &Event::Unreachable(worker())), None);
        assert_eq!(absence.hear(at(1), &Event::Reachable(worker())), None);
        assert_eq!(absence.next(nobody), None);
        assert_eq!(absence.hear(at(10), &Event::Unreachable(worker())), None);
        assert_eq!(absence.next(nobody), Some(at(2010)));
        assert_eq!(absence.take_lost(at(2009), nobody), []);
        assert_eq!(absence.take_lost(at(2010), nobody), [worker()]);
        assert_eq!(absence.hear(at(3000), &Event::Dead(worker())), None);
        assert_eq!(absence.take_lost(at(3000), nobody), [worker()]);
    }

    #[test]
    fn the_silence_of_a_worker_under_maintenance_is_borne() {
        let at = Instant::from_millis;
        let worker = || WorkerId::new("w1");
        let maintained = &Maintained::from([(worker(), at(60_000))]);
        let mut absence = Absence::default();
        absence.hear(at(0), &Event::Dead(worker()));
        assert_eq!(absence.take_lost(at(0), maintained), []);
        assert_eq!(absence.next(maintained), Some(at(60_000)));
        assert_eq!(absence.take_lost(at(60_000), maintained), [worker()]);
    }

    #[test]
    fn a_silent_worker_is_lost_once_its_maintenance_is_called_off() {
        let at = Instant::from_millis;
        let worker = || WorkerId::new("w1");
        let mut maintained = Maintained::from([(worker(), at(60_000))]);
        let mut absence = Absence::default();
        absence.hear(at(0), &Event::Dead(worker()));
        assert_eq!(absence.take_lost(at(0), &maintained), []);
        maintained.insert(worker(), at(5));
        assert_eq!(absence.next(&maintained), Some(at(5)));
        assert_eq!(absence.take_lost(at(5), &maintained), [worker()]);
    }
}
