//! A deterministic simulation of a Raft group. Disks lose unpersisted data, and the network drops,
//! delays, duplicates and partitions. The safety properties are checked after every step.
//!
//! `RAINSTORM_RAFT_SEEDS` sets the number of runs, and `RAINSTORM_RAFT_SEED` selects a single one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rainstorm_base::time::Instant;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

use crate::message::{Entry, Group, Index, Message, Position, Term};
use crate::node::{Config, HardState, PersistentState, Raft};

/// The time within which the running nodes must converge after the faults end.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// An event for a node.
#[derive(Debug)]
enum Event {
    Timer,
    Message(usize, Message),
    /// A snapshot from another node arrives.
    Fetched(usize),
}

/// The state that survives a crash.
#[derive(Debug, Clone)]
struct Disk {
    saved: PersistentState,
    /// The entries up to the base, which stand in for a snapshot.
    covered: Vec<Entry>,
}

#[derive(Debug)]
struct Node {
    disk: Disk,
    /// `None` while it is down.
    raft: Option<Raft>,
    /// The applied entries, from the first on.
    applied: Vec<Entry>,
    side: u32,
    paused_until: Instant,
    timer: Instant,
}

/// A simulated Raft group with its disks, network and clock.
#[derive(Debug)]
pub struct World {
    now: Instant,
    number: u64,
    queue: BTreeMap<(Instant, u64), (usize, Event)>,
    nodes: Vec<Node>,
    random: StdRng,
    /// The probability of a fault per message or step.
    fault_rate: f64,
    /// The entries that any node has applied. No node may ever apply different ones.
    committed: Vec<Entry>,
    leaders: BTreeMap<Term, usize>,
    /// The reads in progress, each with the commit index at its start.
    reads: BTreeMap<u64, Index>,
    read: u64,
    /// Reads that were answered, with the index that they wait for.
    read_indexes: BTreeMap<u64, Index>,
    commands: u64,
    /// The events so far, if tracing is on.
    trace: Option<Vec<String>>,
}

pub(crate) fn id(node: usize) -> Uuid {
    Uuid::from_u128(node as u128 + 1)
}

pub(crate) fn place(id: Uuid) -> usize {
    id.as_u128() as usize - 1
}

impl World {
    /// Creates nodes, of which the first `voters` are voters.
    pub fn new(seed: u64, nodes: usize, voters: usize) -> Self {
        let group = Group { voters: (0..voters).map(id).collect(), ..Group::default() };
        let saved = PersistentState {
            hard_state: HardState::default(),
            base: Position::default(),
            group,
            entries: Vec::new(),
        };
        let node = |_| Node {
            disk: Disk { saved: saved.clone(), covered: Vec::new() },
            raft: None,
            applied: Vec::new(),
            side: 0,
            paused_until: Instant::MIN,
            timer: Instant::MAX,
        };
        let mut world = Self {
            now: Instant::from_millis(0),
            number: 0,
            queue: BTreeMap::new(),
            nodes: (0..nodes).map(node).collect(),
            random: StdRng::seed_from_u64(seed),
            fault_rate: 0.0,
            committed: Vec::new(),
            leaders: BTreeMap::new(),
            reads: BTreeMap::new(),
            read: 0,
            read_indexes: BTreeMap::new(),
            commands: 0,
            trace: None,
        };
        (0..nodes).for_each(|node| world.start(node));
        world
    }

    /// Starts a node from its disk.
    fn start(&mut self, node: usize) {
        let (now, seed) = (self.now, self.random.random());
        let Node { disk, raft, applied, .. } = &mut self.nodes[node];
        applied.clone_from(&disk.covered);
        *raft = Some(Raft::new(Config::default(), id(node), disk.saved.clone(), now, seed));
        self.drive(node);
    }

    fn change(&mut self, node: usize, change: impl FnOnce(&mut Raft, Instant)) {
        let now = self.now;
        let Some(raft) = &mut self.nodes[node].raft else { return };
        change(raft, now);
        self.drive(node);
    }

    /// Processes a node's pending work as its driver would, and may crash partway.
    fn drive(&mut self, node: usize) {
        while let Some(raft) = &mut self.nodes[node].raft {
            let mut ready = raft.take_ready();
            if ready.is_empty() {
                break;
            }
            assert!(!ready.contradicted, "node {node} was told another history");
            self.send_all(node, ready.messages);
            if self.random.random_bool(self.fault_rate / 50.0) {
                self.nodes[node].raft = None;
                return;
            }
            let is_full = ready.hard_state.is_none()
                && !ready.entries.is_empty()
                && self.random.random_bool(self.fault_rate / 20.0);
            let Node { raft: Some(raft), disk, .. } = &mut self.nodes[node] else { return };
            if is_full && !raft.is_alone() {
                raft.discard_unpersisted(self.now);
                ready.persisted_messages.clear();
            } else {
                disk.save(ready.hard_state, ready.entries);
                raft.on_persisted(self.now);
            }
            self.send_all(node, ready.persisted_messages);
            self.take(node, ready.committed);
            for (read, index) in ready.reads {
                if let Some(least) = self.reads.remove(&read) {
                    assert!(index >= least, "a read at node {node} misses what was decided");
                    self.read_indexes.insert(read, index);
                }
            }
            if let Some(leader) = ready.fetch {
                let at = self.now + self.delay();
                self.schedule(at, node, Event::Fetched(place(leader)));
            }
        }
        self.check_leader(node);
        let due = self.nodes[node].raft.as_ref().map_or(Instant::MAX, Raft::next_timeout);
        if due != self.nodes[node].timer && due < Instant::MAX {
            self.schedule(due.max(self.now), node, Event::Timer);
        }
        self.nodes[node].timer = due;
    }

    /// Applies entries, and checks that all nodes apply the same ones.
    fn take(&mut self, node: usize, entries: Vec<Entry>) {
        for entry in entries {
            let applied = &mut self.nodes[node].applied;
            let place = applied.len();
            assert_eq!(entry.at.index, place as Index + 1, "node {node} leaves something out");
            applied.push(entry.clone());
            match self.committed.get(place) {
                Some(committed) => {
                    assert_eq!(*committed, entry, "node {node} has committed a different entry");
                }
                None => self.committed.push(entry),
            }
        }
    }

    /// Checks that a term has one leader, which has all committed entries.
    fn check_leader(&mut self, node: usize) {
        let Some(raft) = self.nodes[node].raft.as_ref().filter(|raft| raft.is_leader()) else {
            return;
        };
        let term = raft.hard_state().term;
        let leader = *self.leaders.entry(term).or_insert(node);
        assert_eq!(leader, node, "two lead in term {term}");
        if let Some(last) = self.committed.last().filter(|last| last.at.term < term) {
            let known = raft.position(last.at.index);
            let is_covered = raft.base() >= last.at.index;
            assert!(is_covered || known == Some(last.at), "leader {node} lacks {:?}", last.at);
        }
    }

    fn schedule(&mut self, at: Instant, node: usize, event: Event) {
        self.number += 1;
        self.queue.insert((at, self.number), (node, event));
    }

    fn delay(&mut self) -> Duration {
        let slow = self.random.random_bool(self.fault_rate / 4.0);
        Duration::from_micros(self.random.random_range(100..if slow { 800_000 } else { 2_000 }))
    }

    fn send_all(&mut self, from: usize, messages: Vec<(Uuid, Message)>) {
        for (to, message) in messages {
            let to = place(to);
            let times = 1 + usize::from(self.random.random_bool(self.fault_rate / 4.0));
            for _ in 0..times {
                let at = self.now + self.delay();
                let is_lost = self.random.random_bool(self.fault_rate);
                if !is_lost && self.nodes[from].side == self.nodes[to].side {
                    self.schedule(at, to, Event::Message(from, message.clone()));
                }
            }
        }
    }

    /// Processes events for `time` of simulated time.
    pub fn run(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(next) = self.queue.first_entry()
            && next.key().0 <= until
        {
            let ((at, _), (node, event)) = next.remove_entry();
            self.now = at;
            let still_until = self.nodes[node].paused_until;
            if still_until > at {
                self.schedule(still_until, node, event);
                continue;
            }
            if self.nodes[node].raft.is_some()
                && let Some(trace) = &mut self.trace
            {
                trace.push(format!("{at:?} {node} {event:?}"));
            }
            match event {
                Event::Timer => self.change(node, Raft::handle_timeout),
                Event::Message(from, message) => {
                    self.change(node, |raft, now| raft.handle_message(now, id(from), message));
                }
                Event::Fetched(from) => self.fetched(node, from),
            }
        }
        self.now = until;
    }

    /// Installs a snapshot of another node, if that is still running.
    fn fetched(&mut self, node: usize, from: usize) {
        let Node { raft: Some(raft), applied, side, .. } = &self.nodes[from] else { return };
        let Some(last) = applied.last().filter(|_| *side == self.nodes[node].side) else { return };
        let (base, group, covered) =
            (last.at, raft.group_at(last.at.index).clone(), applied.clone());
        let Node { disk, raft: Some(raft), applied, .. } = &mut self.nodes[node] else { return };
        if covered.len() <= applied.len() {
            return;
        }
        raft.restore(base, group.clone());
        applied.clone_from(&covered);
        disk.covered = covered;
        let entries = raft.entries_after(base.index);
        disk.saved = PersistentState { hard_state: raft.hard_state(), base, group, entries };
        self.drive(node);
    }

    /// Takes a snapshot on a node and compacts its log.
    fn compact(&mut self, node: usize) {
        let Node { disk, raft: Some(raft), applied, .. } = &mut self.nodes[node] else { return };
        let Some(base) = applied.last().map(|last| last.at) else { return };
        let group = raft.group_at(base.index).clone();
        let entries = raft.entries_after(base.index);
        disk.covered.clone_from(applied);
        disk.saved = PersistentState { hard_state: raft.hard_state(), base, group, entries };
        raft.compact_to(base.index);
    }

    fn leader(&self) -> Option<usize> {
        let leads = |node: &usize| self.nodes[*node].raft.as_ref().is_some_and(Raft::is_leader);
        let term =
            |node: &usize| self.nodes[*node].raft.as_ref().map(|raft| raft.hard_state().term);
        (0..self.nodes.len()).filter(leads).max_by_key(term)
    }

    /// Returns a random node.
    pub fn some_node(&mut self) -> usize {
        self.random.random_range(0..self.nodes.len())
    }

    /// Proposes a command on a node. It is lost unless that node considers itself the leader.
    pub fn propose(&mut self, node: usize, command: Bytes) {
        self.change(node, |raft, _| _ = raft.propose(vec![command]));
    }

    /// Requests a read index on a node, and returns the number of the read.
    pub fn begin_read(&mut self, node: usize) -> u64 {
        self.read += 1;
        let read = self.read;
        self.reads.insert(read, self.committed.len() as Index);
        self.change(node, |raft, _| raft.read(read));
        read
    }

    /// Returns the index that a read waits for, once that is known.
    pub fn read_index(&self, read: u64) -> Option<Index> {
        self.read_indexes.get(&read).copied()
    }

    /// Returns the entries that a node has applied, from the first on.
    pub fn applied(&self, node: usize) -> &[Entry] {
        &self.nodes[node].applied
    }

    /// Injects a random event: a request, a fault or a configuration change.
    pub fn inject_fault(&mut self) {
        let node = self.some_node();
        match self.random.random_range(0..100) {
            0..40 => {
                self.commands += 1;
                let command = Bytes::from(self.commands.to_be_bytes().to_vec());
                self.propose(self.leader().unwrap_or(node), command);
            }
            40..60 => _ = self.begin_read(node),
            60..66 => self.nodes[node].raft = None,
            66..78 if self.nodes[node].raft.is_none() => self.start(node),
            78..82 => self.compact(node),
            82..85 => {
                for node in 0..self.nodes.len() {
                    self.nodes[node].side = self.random.random_range(0..2);
                }
            }
            85..88 => self.nodes.iter_mut().for_each(|node| node.side = 0),
            88..90 => {
                let time = Duration::from_millis(self.random.random_range(10..4000));
                self.nodes[node].paused_until = self.now + time;
            }
            90..92 => self.change(node, |raft, _| raft.transfer_leadership()),
            92..97 => self.change_group(node),
            _ => {
                self.fault_rate = [0.0, 0.05, 0.2].choose(&mut self.random).copied().unwrap_or(0.0);
            }
        }
    }

    /// Adds or removes a node.
    fn change_group(&mut self, node: usize) {
        let Some(leader) = self.leader() else { return };
        let as_learner = self.random.random_bool(0.3);
        self.change(leader, |raft, now| {
            let mut group = raft.group().clone();
            let was_voter = group.voters.remove(&id(node));
            let was_learner = group.learners.remove(&id(node));
            if as_learner {
                group.learners.insert(id(node));
            } else if !was_voter || was_learner {
                group.voters.insert(id(node));
            }
            let _ = raft.change_group(now, group);
        });
    }

    /// Ends all faults, and checks that the members agree and can commit a new entry.
    ///
    /// # Panics
    /// If the nodes do not converge.
    pub fn settle(&mut self) {
        self.fault_rate = 0.0;
        for node in 0..self.nodes.len() {
            self.nodes[node].side = 0;
            self.nodes[node].paused_until = Instant::MIN;
            if self.nodes[node].raft.is_none() {
                self.start(node);
            }
        }
        self.run(SETTLE_TIME);
        let leader = self.leader().expect("somebody leads");
        let before = self.committed.len();
        self.propose(leader, Bytes::from_static(b"last"));
        self.run(Duration::from_secs(1));
        assert_eq!(self.committed.len(), before + 1, "nothing more is decided");
        let group = self.nodes[leader].raft.as_ref().expect("it leads").group().clone();
        for node in group.voters.iter().chain(&group.learners) {
            assert_eq!(self.nodes[place(*node)].applied, self.committed, "{node} lags behind");
        }
    }
}

impl Disk {
    fn save(&mut self, hard_state: Option<HardState>, entries: Vec<Entry>) {
        let PersistentState { hard_state: saved, base, entries: log, .. } = &mut self.saved;
        *saved = hard_state.unwrap_or(*saved);
        if let Some(first) = entries.first() {
            log.truncate((first.at.index - base.index - 1) as usize);
            log.extend(entries);
        }
    }
}

/// Calls `run` with the seeds from the environment, or else with `count` seeds, and reports the
/// seed that fails.
///
/// # Panics
/// If a run fails, or an environment variable is not a number.
pub fn for_each_seed(count: u64, run: fn(u64)) {
    let seeds = match std::env::var("RAINSTORM_RAFT_SEED") {
        Ok(seed) => vec![seed.parse().expect("a seed")],
        Err(_) => (0..std::env::var("RAINSTORM_RAFT_SEEDS")
            .map_or(count, |it| it.parse().expect("a number")))
            .collect(),
    };
    for seed in seeds {
        let ran = std::panic::catch_unwind(|| run(seed));
        assert!(ran.is_ok(), "RAINSTORM_RAFT_SEED={seed} shows it");
    }
}

#[cfg(test)]
mod tests;
