//! Sessions that read and write, and subscribers. Whatever they see is compared with the model.

use std::collections::BTreeMap;

use rainstorm_core::connector::timeline::Timestamp;
use rand::RngExt as _;

use super::model::{Kind, Rows};
use super::{Phase, Planted, Simulation};
use crate::read::moment;
use crate::schedule::{Common, DemandId};
use crate::state::record::Entry;
use crate::state::relation::Position;

pub(super) const SESSIONS: usize = 4;
/// How long a statement waits. Without faults, only a stalled view takes that long.
const TIMEOUT_MS: u64 = 150;

#[derive(Default)]
struct Session {
    floor: Timestamp,
    /// The timestamp of its last write, and of the last change that it has seen of each relation.
    written: Timestamp,
    seen: BTreeMap<usize, Timestamp>,
    is_writing: bool,
    waiting: Option<Waiting>,
}

struct Waiting {
    demand: DemandId,
    relations: Vec<usize>,
    since_ms: u64,
    is_calm: bool,
}

#[derive(Default)]
pub(super) struct Clients {
    sessions: [Session; SESSIONS],
    /// The rows that the subscriber of each relation has.
    subscribers: BTreeMap<usize, Rows>,
    /// The time and the timestamp of each acknowledged write.
    pub(super) writes: Vec<(u64, Timestamp)>,
}

impl Clients {
    /// Ends the statements and subscriptions of a leader. The next one does not know the floors.
    pub(super) fn disconnect(&mut self) {
        self.subscribers.clear();
        for session in &mut self.sessions {
            (session.floor, session.is_writing, session.waiting) = Default::default();
        }
    }
}

impl Simulation {
    /// Lets a session and the subscriber of a relation act.
    pub(super) fn run_clients(&mut self, relation: usize) {
        let number = self.random.random_range(0..SESSIONS);
        let session = &self.clients.sessions[number];
        if let Some(waiting) = &session.waiting {
            if self.now_ms >= waiting.since_ms + TIMEOUT_MS {
                self.time_out(number);
            }
        } else if session.is_writing {
        } else if self.phase <= Phase::Writes && self.random.random_bool(0.3) {
            self.write(number, relation);
        } else if self.phase <= Phase::Reads && self.random.random_bool(0.1) {
            self.read(number);
        }
        self.follow(relation);
    }

    fn write(&mut self, number: usize, table: usize) {
        let (node, is_alone) = (&self.graph.0[table], !self.leader.is_committing(table));
        if !node.inputs.is_empty() || !node.is_defined || self.leader.locked_tables.contains(&table)
        {
            return;
        }
        let mut rows = Rows::of(&[self.random.random_range(0..1 << 20)]);
        // Only a writer that is alone may retract. It keeps the table small.
        for value in node.latest().values().skip(3).filter(|_| is_alone) {
            rows.add(value, -1);
        }
        let parts = rows.parts();
        let entry = if node.kind == Kind::Table {
            Entry::Write { parts, is_update: false, notes: Vec::new() }
        } else {
            Entry::Checkpoint {
                tick: None,
                number: 0,
                manifest: "".into(),
                parts,
                is_restless: false,
            }
        };
        self.clients.sessions[number].is_writing = true;
        self.commit(table, entry, move |simulation, at| {
            let session = &mut simulation.clients.sessions[number];
            session.is_writing = false;
            if let Some(at) = at {
                (session.floor, session.written) = (at, at);
                simulation.clients.writes.push((simulation.now_ms, at));
            }
        });
    }

    fn urls(&self, relations: &[usize]) -> Vec<String> {
        relations.iter().map(|index| self.graph.0[*index].url()).collect()
    }

    fn read(&mut self, number: usize) {
        let count = self.random.random_range(1..=3);
        let relations: Vec<_> =
            (0..count).map(|_| self.random.random_range(0..self.graph.0.len())).collect();
        if !relations.iter().all(|it| self.graph.0[*it].is_defined && self.is_loaded(*it)) {
            return;
        }
        let state = &self.leader.state;
        let floor = match self.random.random_range(0..5) {
            _ if self.planted == Some(Planted::IgnoresFloors) => state.opened,
            0 => state.schedule.now(),
            _ => state.opened.max(self.clients.sessions[number].floor),
        };
        let (ids, floor) = state.readable(&self.urls(&relations), floor).unwrap();
        if let Some(common) = state.schedule.common(&ids, floor) {
            return self.show(number, &relations, Some(common));
        }
        let demand = self.change().schedule.demand(ids, floor);
        let (since_ms, is_calm) = (self.now_ms, self.phase >= Phase::Reads);
        self.clients.sessions[number].waiting =
            Some(Waiting { demand, relations, since_ms, is_calm });
    }

    pub(super) fn answer(&mut self, demand: DemandId, common: Option<Common>) {
        let take = |session: &mut Session| session.waiting.take_if(|it| it.demand == demand);
        let mut sessions = self.clients.sessions.iter_mut().enumerate();
        let (number, waiting) =
            sessions.find_map(|(number, it)| Some((number, take(it)?))).unwrap();
        self.note(if common.is_some() { "a reader gets its tick" } else { "a reader is refused" });
        let views = self.graph.ancestry(&waiting.relations);
        let is_excused = views.into_iter().any(|view| self.jobs[view].is_down);
        assert!(common.is_some() || is_excused, "a reader of running views is refused");
        self.show(number, &waiting.relations, common);
    }

    fn time_out(&mut self, number: usize) {
        self.note("a reader times out");
        let Waiting { demand, relations, is_calm, .. } =
            self.clients.sessions[number].waiting.take().unwrap();
        self.leader.state.schedule.cancel(demand);
        assert!(!is_calm || self.is_held_back(&relations), "starved: a reader of {relations:?}");
        self.show(number, &relations, None);
    }

    /// Checks the rows that a statement reads.
    fn show(&mut self, number: usize, relations: &[usize], common: Option<Common>) {
        let urls = self.urls(relations);
        let moment = moment(&self.leader.state, &urls, common).unwrap();
        // Without a warning, the newest rows must agree as well.
        let now = self.leader.state.schedule.now();
        let at = common.map(|common| common.at).or(moment.behind.is_empty().then_some(now));
        let session = &mut self.clients.sessions[number];
        for (index, url) in relations.iter().zip(&urls) {
            let node = &self.graph.0[*index];
            let (changed, expected) = node.at(at.unwrap_or(Timestamp::MAX));
            let rows = self.directories[*index].read(&moment.snapshots[url]);
            assert_eq!(rows, *expected, "wrong rows: r{index} at {at:?}");
            let before = session.seen.insert(*index, *changed).unwrap_or_default();
            assert!(before <= *changed, "went backwards: r{index} from {before} to {changed}");
            if let Some(at) = at {
                assert!(session.written <= at, "went backwards: {at} is before an own write");
                self.graph.check_exact(*index, at);
                self.leader.shown.retain(|(other, shown)| other != index || *shown > at);
                self.leader.shown.push((*index, at));
            }
        }
        session.floor = session.floor.max(moment.floor);
    }

    /// Subscribes to a relation, takes its new changes, or unsubscribes.
    fn follow(&mut self, index: usize) {
        let Some(mut rows) = self.clients.subscribers.remove(&index) else {
            if self.fault(0.01) && self.graph.0[index].is_defined && self.is_loaded(index) {
                self.subscribe(index);
            }
            return;
        };
        if self.fault(0.01) {
            return self.unsubscribe(index);
        }
        let relation = self.relation_mut(index);
        let (stored, position) = (&relation.stored, relation.followers.get_mut(&0).unwrap());
        assert!(stored.can_follow(position.changed), "the subscriber of r{index} is cut off");
        let changes: Vec<_> = stored.between(position.changed, Timestamp::MAX).cloned().collect();
        position.changed = changes.last().map_or(position.changed, |change| change.at);
        for changes in changes.chunk_by(|one, next| one.at == next.at) {
            rows.add_parts(changes.iter().flat_map(|change| &change.parts));
            let at = changes[0].at;
            assert_eq!(
                rows,
                self.graph.0[index].at(at).1,
                "wrong rows: r{index} is followed to {at}"
            );
            self.graph.check_exact(index, at);
        }
        self.clients.subscribers.insert(index, rows);
    }

    fn subscribe(&mut self, index: usize) {
        let relation = self.relation_mut(index);
        let (id, snapshot) = (relation.id, relation.snapshot(Timestamp::MAX).unwrap());
        relation
            .followers
            .insert(0, Position { changed: snapshot.changed, is_eager: true, is_exact: false });
        self.clients.subscribers.insert(index, self.directories[index].read(&snapshot));
        self.change().schedule.set_subscribers(id, 1);
    }

    fn unsubscribe(&mut self, index: usize) {
        let relation = self.relation_mut(index);
        relation.followers.clear();
        let id = relation.id;
        self.leader.state.schedule.set_subscribers(id, 0);
    }

    pub(super) fn unsubscribe_all(&mut self) {
        for index in std::mem::take(&mut self.clients.subscribers).into_keys() {
            self.unsubscribe(index);
        }
    }
}
