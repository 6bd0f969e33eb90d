//! Nodes on disks that forget what was not saved, and a network that loses, delays, repeats and cuts: one
//! seed, one run. After each step all that must hold of a log is looked at.
//!
//! `RAINSTORM_RAFT_SEEDS` says how many runs there are, `RAINSTORM_RAFT_SEED` which is the only one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use rainstorm_base::time::Instant;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

use crate::message::{Entry, Group, Index, Message, Position, Term};
use crate::node::{Ballot, Config, Raft, Saved};

/// How long all that runs may take to agree once nothing goes wrong any more.
const PEACE: Duration = Duration::from_secs(10);

/// What happens to a node.
#[derive(Debug)]
enum What {
    Timer,
    Message(usize, Message),
    /// The snapshot of another one arrives.
    Fetched(usize),
}

/// What outlives a crash.
#[derive(Debug, Clone)]
struct Disk {
    saved: Saved,
    /// All entries up to the base: what a snapshot says, without its being one.
    covered: Vec<Entry>,
}

#[derive(Debug)]
struct Node {
    disk: Disk,
    /// `None` while it is down.
    raft: Option<Raft>,
    /// What was taken in, from the first entry on.
    taken: Vec<Entry>,
    side: u32,
    stands_still_until: Instant,
    timer: Instant,
}

#[derive(Debug)]
pub struct World {
    now: Instant,
    number: u64,
    queue: BTreeMap<(Instant, u64), (usize, What)>,
    nodes: Vec<Node>,
    random: StdRng,
    /// How likely things go wrong with a message, or a step.
    trouble: f64,
    /// What any node has taken in: no other may ever find something else there.
    decided: Vec<Entry>,
    leaders: BTreeMap<Term, usize>,
    /// Reads under way, with what was decided when they began.
    reads: BTreeMap<u64, Index>,
    read: u64,
    /// Reads that were answered, with the index that they wait for.
    read_indexes: BTreeMap<u64, Index>,
    commands: u64,
    /// All that has happened, where somebody wants to know.
    trace: Option<Vec<String>>,
}

pub(crate) fn id(node: usize) -> Uuid {
    Uuid::from_u128(node as u128 + 1)
}

pub(crate) fn place(id: Uuid) -> usize {
    id.as_u128() as usize - 1
}

impl World {
    /// Makes nodes of which the first `voters` decide.
    pub fn new(seed: u64, nodes: usize, voters: usize) -> Self {
        let group = Group { voters: (0..voters).map(id).collect(), ..Group::default() };
        let saved = Saved {
            ballot: Ballot::default(),
            base: Position::default(),
            group,
            entries: Vec::new(),
        };
        let node = |_| Node {
            disk: Disk { saved: saved.clone(), covered: Vec::new() },
            raft: None,
            taken: Vec::new(),
            side: 0,
            stands_still_until: Instant::MIN,
            timer: Instant::MAX,
        };
        let mut world = Self {
            now: Instant::from_millis(0),
            number: 0,
            queue: BTreeMap::new(),
            nodes: (0..nodes).map(node).collect(),
            random: StdRng::seed_from_u64(seed),
            trouble: 0.0,
            decided: Vec::new(),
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

    /// Starts a node with what is on its disk.
    fn start(&mut self, node: usize) {
        let (now, seed) = (self.now, self.random.random());
        let Node { disk, raft, taken, .. } = &mut self.nodes[node];
        taken.clone_from(&disk.covered);
        *raft = Some(Raft::new(Config::default(), id(node), disk.saved.clone(), now, seed));
        self.work(node);
    }

    fn change(&mut self, node: usize, change: impl FnOnce(&mut Raft, Instant)) {
        let now = self.now;
        let Some(raft) = &mut self.nodes[node].raft else { return };
        change(raft, now);
        self.work(node);
    }

    /// Does a node's work as its driver does, and may crash in the midst of it.
    fn work(&mut self, node: usize) {
        while let Some(raft) = &mut self.nodes[node].raft {
            let mut work = raft.take_work();
            if work.is_empty() {
                break;
            }
            assert!(!work.contradicted, "node {node} was told another history");
            self.send_all(node, work.messages);
            if self.random.random_bool(self.trouble / 50.0) {
                self.nodes[node].raft = None;
                return;
            }
            let is_full = work.ballot.is_none()
                && !work.entries.is_empty()
                && self.random.random_bool(self.trouble / 20.0);
            let Node { raft: Some(raft), disk, .. } = &mut self.nodes[node] else { return };
            if is_full && !raft.is_alone() {
                raft.withdraw(self.now);
                work.promises.clear();
            } else {
                disk.save(work.ballot, work.entries);
                raft.saved(self.now);
            }
            self.send_all(node, work.promises);
            self.take(node, work.decided);
            for (read, index) in work.reads {
                if let Some(least) = self.reads.remove(&read) {
                    assert!(index >= least, "a read at node {node} misses what was decided");
                    self.read_indexes.insert(read, index);
                }
            }
            if let Some(leader) = work.fetch {
                let at = self.now + self.delay();
                self.happens(at, node, What::Fetched(place(leader)));
            }
        }
        self.check_leader(node);
        let due = self.nodes[node].raft.as_ref().map_or(Instant::MAX, Raft::next_timeout);
        if due != self.nodes[node].timer && due < Instant::MAX {
            self.happens(due.max(self.now), node, What::Timer);
        }
        self.nodes[node].timer = due;
    }

    /// What one node takes in is what all do.
    fn take(&mut self, node: usize, entries: Vec<Entry>) {
        for entry in entries {
            let taken = &mut self.nodes[node].taken;
            let place = taken.len();
            assert_eq!(entry.at.index, place as Index + 1, "node {node} leaves something out");
            taken.push(entry.clone());
            match self.decided.get(place) {
                Some(decided) => assert_eq!(*decided, entry, "node {node} has decided otherwise"),
                None => self.decided.push(entry),
            }
        }
    }

    /// A term has one leader, and that knows all that was decided.
    fn check_leader(&mut self, node: usize) {
        let Some(raft) = self.nodes[node].raft.as_ref().filter(|raft| raft.leads()) else { return };
        let term = raft.ballot().term;
        let leader = *self.leaders.entry(term).or_insert(node);
        assert_eq!(leader, node, "two lead in term {term}");
        if let Some(last) = self.decided.last().filter(|last| last.at.term < term) {
            let known = raft.position(last.at.index);
            let is_covered = raft.base() >= last.at.index;
            assert!(is_covered || known == Some(last.at), "leader {node} lacks {:?}", last.at);
        }
    }

    fn happens(&mut self, at: Instant, node: usize, what: What) {
        self.number += 1;
        self.queue.insert((at, self.number), (node, what));
    }

    fn delay(&mut self) -> Duration {
        let slow = self.random.random_bool(self.trouble / 4.0);
        Duration::from_micros(self.random.random_range(100..if slow { 800_000 } else { 2_000 }))
    }

    fn send_all(&mut self, from: usize, messages: Vec<(Uuid, Message)>) {
        for (to, message) in messages {
            let to = place(to);
            let times = 1 + usize::from(self.random.random_bool(self.trouble / 4.0));
            for _ in 0..times {
                let at = self.now + self.delay();
                let is_lost = self.random.random_bool(self.trouble);
                if !is_lost && self.nodes[from].side == self.nodes[to].side {
                    self.happens(at, to, What::Message(from, message.clone()));
                }
            }
        }
    }

    pub fn run(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(next) = self.queue.first_entry()
            && next.key().0 <= until
        {
            let ((at, _), (node, what)) = next.remove_entry();
            self.now = at;
            let still_until = self.nodes[node].stands_still_until;
            if still_until > at {
                self.happens(still_until, node, what);
                continue;
            }
            if self.nodes[node].raft.is_some()
                && let Some(trace) = &mut self.trace
            {
                trace.push(format!("{at:?} {node} {what:?}"));
            }
            match what {
                What::Timer => self.change(node, Raft::handle_timeout),
                What::Message(from, message) => {
                    self.change(node, |raft, now| raft.handle_message(now, id(from), message));
                }
                What::Fetched(from) => self.fetched(node, from),
            }
        }
        self.now = until;
    }

    /// A node gets what another has taken in, if that still runs.
    fn fetched(&mut self, node: usize, from: usize) {
        let Node { raft: Some(raft), taken, side, .. } = &self.nodes[from] else { return };
        let Some(last) = taken.last().filter(|_| *side == self.nodes[node].side) else { return };
        let (base, group, covered) = (last.at, raft.group_at(last.at.index).clone(), taken.clone());
        let Node { disk, raft: Some(raft), taken, .. } = &mut self.nodes[node] else { return };
        if covered.len() <= taken.len() {
            return;
        }
        raft.restore(base, group.clone());
        taken.clone_from(&covered);
        disk.covered = covered;
        let entries = raft.behind(base.index);
        disk.saved = Saved { ballot: raft.ballot(), base, group, entries };
        self.work(node);
    }

    /// A node writes a snapshot and forgets what it covers.
    fn shorten(&mut self, node: usize) {
        let Node { disk, raft: Some(raft), taken, .. } = &mut self.nodes[node] else { return };
        let Some(base) = taken.last().map(|last| last.at) else { return };
        let group = raft.group_at(base.index).clone();
        let entries = raft.behind(base.index);
        disk.covered.clone_from(taken);
        disk.saved = Saved { ballot: raft.ballot(), base, group, entries };
        raft.forget_up_to(base.index);
    }

    fn leader(&self) -> Option<usize> {
        let leads = |node: &usize| self.nodes[*node].raft.as_ref().is_some_and(Raft::leads);
        let term = |node: &usize| self.nodes[*node].raft.as_ref().map(|raft| raft.ballot().term);
        (0..self.nodes.len()).filter(leads).max_by_key(term)
    }

    pub fn some_node(&mut self) -> usize {
        self.random.random_range(0..self.nodes.len())
    }

    /// Gives a node a command, which is lost unless that takes itself for the leader.
    pub fn propose(&mut self, node: usize, command: Bytes) {
        self.change(node, |raft, _| _ = raft.propose(vec![command]));
    }

    /// Has a node ask for a read index, and returns the number of the read.
    pub fn begin_read(&mut self, node: usize) -> u64 {
        self.read += 1;
        let read = self.read;
        self.reads.insert(read, self.decided.len() as Index);
        self.change(node, |raft, _| raft.read(read));
        read
    }

    /// Returns the index that a read waits for, once that is known.
    pub fn read_index(&self, read: u64) -> Option<Index> {
        self.read_indexes.get(&read).copied()
    }

    /// Returns the entries that a node has applied, from the first on.
    pub fn applied(&self, node: usize) -> &[Entry] {
        &self.nodes[node].taken
    }

    /// Does one of the things that people, disks and cables do.
    pub fn meddle(&mut self) {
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
            78..82 => self.shorten(node),
            82..85 => {
                for node in 0..self.nodes.len() {
                    self.nodes[node].side = self.random.random_range(0..2);
                }
            }
            85..88 => self.nodes.iter_mut().for_each(|node| node.side = 0),
            88..90 => {
                let time = Duration::from_millis(self.random.random_range(10..4000));
                self.nodes[node].stands_still_until = self.now + time;
            }
            90..92 => self.change(node, |raft, _| raft.hand_over()),
            92..97 => self.change_group(node),
            _ => self.trouble = [0.0, 0.05, 0.2].choose(&mut self.random).copied().unwrap_or(0.0),
        }
    }

    /// Takes a node in or out.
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

    /// Ends all trouble; then all that belong to the log have to agree, and decide something new.
    pub fn settle(&mut self) {
        self.trouble = 0.0;
        for node in 0..self.nodes.len() {
            self.nodes[node].side = 0;
            self.nodes[node].stands_still_until = Instant::MIN;
            if self.nodes[node].raft.is_none() {
                self.start(node);
            }
        }
        self.run(PEACE);
        let leader = self.leader().expect("somebody leads");
        let before = self.decided.len();
        self.propose(leader, Bytes::from_static(b"last"));
        self.run(Duration::from_secs(1));
        assert_eq!(self.decided.len(), before + 1, "nothing more is decided");
        let group = self.nodes[leader].raft.as_ref().expect("it leads").group().clone();
        for node in group.voters.iter().chain(&group.learners) {
            assert_eq!(self.nodes[place(*node)].taken, self.decided, "{node} lags behind");
        }
    }
}

impl Disk {
    fn save(&mut self, ballot: Option<Ballot>, entries: Vec<Entry>) {
        let Saved { ballot: saved, base, entries: log, .. } = &mut self.saved;
        *saved = ballot.unwrap_or(*saved);
        if let Some(first) = entries.first() {
            log.truncate((first.at.index - base.index - 1) as usize);
            log.extend(entries);
        }
    }
}

/// Calls `run` with the seeds that the environment asks for, or else so many, and names the one that fails.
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
