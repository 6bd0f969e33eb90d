//! A deterministic simulation of hosts that join, leave, crash and pause, on a network that drops,
//! delays, duplicates and partitions. After the faults end, every lookup must agree with a sorted
//! map.
//!
//! `RAINSTORM_RING_SEEDS` sets the number of runs, and `RAINSTORM_RING_SEED` selects a single one.

mod measurements;
mod model;

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_base::test_size;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::*;

/// The duration of the fault phase of a run.
const TROUBLE: Duration = Duration::from_mins(1);
/// The time after the faults within which all lookups must be correct.
const PEACE: Duration = Duration::from_mins(2);

/// An event for a host.
#[derive(Debug)]
enum What {
    Timer,
    Message(usize, Message),
    /// SWIM reports which hosts are reachable.
    Members,
}

#[derive(Debug)]
struct Node {
    host: Host,
    /// `None` while it is down.
    chord: Option<Chord>,
    side: u32,
    stands_still_until: Instant,
    timer: Instant,
    /// Its lookups, and their results.
    searches: BTreeSet<u64>,
    ended: BTreeSet<u64>,
}

#[derive(Debug)]
struct World {
    now: Instant,
    number: u64,
    queue: BTreeMap<(Instant, u64), (usize, What)>,
    nodes: Vec<Node>,
    config: Config,
    random: StdRng,
    /// The probability of a fault per message.
    trouble: f64,
    /// Whether SWIM reports the live hosts.
    has_swim: bool,
    /// The events so far, if tracing is on.
    trace: Option<Vec<String>>,
}

fn host(node: usize, points: u16) -> Host {
    Host { uuid: Uuid::from_u128(node as u128 + 1), address: "".into(), points }
}

fn place(host: &Host) -> usize {
    host.uuid.as_u128() as usize - 1
}

impl World {
    fn new(seed: u64, nodes: usize, points: u16, config: Config) -> Self {
        let node = |node| Node {
            host: host(node, points),
            chord: None,
            side: 0,
            stands_still_until: Instant::MIN,
            timer: Instant::MAX,
            searches: BTreeSet::new(),
            ended: BTreeSet::new(),
        };
        Self {
            now: Instant::from_millis(0),
            number: 0,
            queue: BTreeMap::new(),
            nodes: (0..nodes).map(node).collect(),
            config,
            random: StdRng::seed_from_u64(seed),
            trouble: 0.0,
            has_swim: false,
            trace: None,
        }
    }

    /// Starts a host whose contacts are the first host and another running one.
    fn start(&mut self, node: usize) {
        let (now, seed) = (self.now, self.random.random());
        let mut contacts = vec![0];
        contacts.extend(self.running().choose(&mut self.random).filter(|contact| **contact != 0));
        contacts.retain(|contact| *contact != node);
        let contacts = contacts.into_iter().map(|node| self.nodes[node].host.clone()).collect();
        let own = self.nodes[node].host.clone();
        let chord = Chord::new(self.config.clone(), own, contacts, now, seed);
        self.nodes[node].chord = Some(chord);
        self.change(node, |_, _, _| {});
    }

    fn stop(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        (node.chord, node.timer) = (None, Instant::MAX);
        node.searches.clear();
        node.ended.clear();
    }

    fn running(&self) -> Vec<usize> {
        self.running_chords().map(|(node, _)| node).collect()
    }

    fn running_chords(&self) -> impl Iterator<Item = (usize, &Chord)> {
        let chords = self.nodes.iter().enumerate();
        chords.filter_map(|(node, it)| Some((node, it.chord.as_ref()?)))
    }

    fn happens(&mut self, at: Instant, node: usize, what: What) {
        self.number += 1;
        self.queue.insert((at, self.number), (node, what));
    }

    fn delay(&mut self) -> Duration {
        let slow = self.random.random_bool(self.trouble / 4.0);
        Duration::from_micros(self.random.random_range(100..if slow { 800_000 } else { 2_000 }))
    }

    /// Calls a host and performs the resulting effects.
    fn change(&mut self, node: usize, change: impl FnOnce(&mut Chord, Instant, &mut Vec<Effect>)) {
        let now = self.now;
        let Some(chord) = &mut self.nodes[node].chord else { return };
        let mut effects = Vec::new();
        change(chord, now, &mut effects);
        let due = chord.next_timeout();
        for effect in effects {
            match effect {
                Effect::Send(to, message) => self.send(node, place(&to), &message),
                Effect::Found(search, _) => {
                    self.nodes[node].ended.insert(search);
                }
            }
        }
        if due != self.nodes[node].timer && due < Instant::MAX {
            self.happens(due.max(now), node, What::Timer);
        }
        self.nodes[node].timer = due;
    }

    fn send(&mut self, from: usize, to: usize, message: &Message) {
        let times = 1 + usize::from(self.random.random_bool(self.trouble / 4.0));
        for _ in 0..times {
            let at = self.now + self.delay();
            let is_lost = self.random.random_bool(self.trouble);
            if !is_lost && self.nodes[from].side == self.nodes[to].side {
                self.happens(at, to, What::Message(from, message.clone()));
            }
        }
    }

    fn run(&mut self, time: Duration) {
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
            if let Some(trace) = &mut self.trace {
                trace.push(format!("{at:?} {node} {what:?}"));
            }
            match what {
                What::Timer => self.change(node, Chord::handle_timeout),
                What::Message(from, message) => {
                    let from = self.nodes[from].host.clone();
                    self.change(node, |chord, now, effects| {
                        chord.handle_message(now, &from, message, effects);
                    });
                }
                What::Members => {
                    let reached = |other: &usize| self.nodes[*other].side == self.nodes[node].side;
                    let reached = self.running().into_iter().filter(reached);
                    let members = reached.map(|other| self.nodes[other].host.clone()).collect();
                    self.change(node, |chord, now, _| chord.set_members(now, members));
                }
            }
        }
        self.now = until;
    }

    /// Delivers a membership change to every host, each after a different delay.
    fn tell_members(&mut self) {
        for node in self.running() {
            let at = self.now + Duration::from_millis(self.random.random_range(0..5000));
            self.happens(at, node, What::Members);
        }
    }

    /// Injects a random fault or membership change.
    fn meddle(&mut self) {
        let node = self.random.random_range(0..self.nodes.len());
        match self.random.random_range(0..100) {
            0..30 => {
                let (key, mut search) = (self.random.random(), None);
                self.change(node, |chord, now, effects| {
                    search = Some(chord.find(now, key, effects));
                });
                self.nodes[node].searches.extend(search);
            }
            30..60 if self.nodes[node].chord.is_none() => self.start(node),
            60..70 => self.stop(node),
            70..75 => {
                self.change(node, |chord, _, effects| chord.leave(effects));
                self.stop(node);
            }
            75..80 => {
                for node in 0..self.nodes.len() {
                    self.nodes[node].side = self.random.random_range(0..2);
                }
            }
            80..88 => self.nodes.iter_mut().for_each(|node| node.side = 0),
            88..94 => {
                let time = Duration::from_millis(self.random.random_range(10..20_000));
                self.nodes[node].stands_still_until = self.now + time;
            }
            _ => self.trouble = [0.0, 0.05, 0.2].choose(&mut self.random).copied().unwrap_or(0.0),
        }
        if self.has_swim {
            self.tell_members();
        }
    }

    /// Ends all faults. Hosts that are down stay down, except the first, which all know, and one
    /// more: a host never creates a ring just because its contacts are silent.
    fn settle(&mut self) {
        self.trouble = 0.0;
        for node in &mut self.nodes {
            (node.side, node.stands_still_until) = (0, Instant::MIN);
        }
        for node in [0, 1] {
            if self.nodes[node].chord.is_none() {
                self.start(node);
            }
        }
        if self.has_swim {
            self.tell_members();
        }
        let until = self.now + PEACE;
        while self.now < until && !(self.is_tidy() && self.mistake().is_none()) {
            self.run(Duration::from_secs(5));
        }
        assert_eq!((self.mistake(), self.is_tidy()), (None, true));
        self.run(Duration::from_secs(20));
        assert_eq!((self.mistake(), self.is_tidy()), (None, true), "it does not stay as it was");
        let all_ended = |node: &Node| node.searches == node.ended;
        assert!(self.nodes.iter().all(all_ended), "a search has no end, or two");
    }

    /// Returns a key for which some host's lookup disagrees with a sorted map.
    fn mistake(&self) -> Option<String> {
        let mut owners: BTreeMap<Key, Host> = BTreeMap::new();
        for (_, chord) in self.running_chords() {
            owners.extend(chord.points.iter().map(|point| (*point, chord.own.clone())));
        }
        let (_, first) = owners.first_key_value()?;
        // Check only a sample of a large ring.
        let step = (owners.len() * self.nodes.len() / 8192).max(1);
        self.running().into_iter().find_map(|node| {
            let points = owners.keys().skip(node % step).step_by(step);
            let keys = points.flat_map(|point| [*point, point.wrapping_add(1)]);
            keys.into_iter().find_map(|key| {
                let owner = owners.range(key..).next().map_or(first, |(_, host)| host);
                let lookup = self.resolve(node, key);
                let is_right =
                    lookup.owner() == Some(owner) && (!self.has_swim || lookup.hops() < 2);
                (!is_right).then(|| format!("{node} finds {key:x} at {:?}", lookup.owner()))
            })
        })
    }

    /// Returns whether all running hosts are on the ring and know no host that is down.
    fn is_tidy(&self) -> bool {
        let is_up = |host: &Host| self.nodes[place(host)].chord.is_some();
        self.running_chords()
            .all(|(_, chord)| chord.is_on_ring() && chord.routing_table.iter().all(is_up))
    }

    /// Looks up the owner of a key without advancing time.
    fn resolve(&self, node: usize, key: Key) -> Lookup {
        let chord = self.nodes[node].chord.as_ref().expect("it runs");
        let mut lookup = chord.lookup(key);
        while let Some(host) = lookup.next().cloned() {
            match &self.nodes[place(&host)].chord {
                Some(chord) => lookup.answered(host.uuid, chord.near(key)),
                None => lookup.failed(host.uuid),
            }
        }
        lookup
    }
}

/// Runs hosts under faults.
fn run(seed: u64, trace: Option<Vec<String>>) -> World {
    let nodes = 3 + seed as usize % 6;
    let points = [1, 2, 5, 16][seed as usize / 2 % 4];
    let config = Config { successors: 2 + seed as usize % 3, ..Config::default() };
    let mut world = World::new(seed, nodes, points, config);
    (world.has_swim, world.trace) = (seed % 2 == 1, trace);
    (0..nodes).for_each(|node| world.start(node));
    let until = world.now + TROUBLE;
    while world.now < until {
        let pause = Duration::from_millis(world.random.random_range(0..2000));
        world.run(pause);
        world.meddle();
    }
    world.settle();
    world
}

#[test]
fn lookups_agree_with_a_sorted_map_whatever_happened() {
    let count = test_size::count("RAINSTORM_RING_SEEDS", 15, 100);
    let seeds = test_size::variable("RAINSTORM_RING_SEED").map_or(0..count, |seed| seed..seed + 1);
    for seed in seeds {
        let ran = std::panic::catch_unwind(|| run(seed, None));
        assert!(ran.is_ok(), "RAINSTORM_RING_SEED={seed} shows it");
    }
}

#[test]
fn a_seed_gives_one_history() {
    let trace = || run(7, Some(Vec::new())).trace;
    assert_eq!(trace(), trace());
}

#[test]
fn a_joining_host_retries_if_its_only_contact_leaves() {
    let mut world = World::new(1, 3, 4, Config::default());
    (0..3).for_each(|node| world.start(node));
    let (contact, neighbours) = (world.nodes[0].host.clone(), Vec::new());
    world.change(2, |chord, now, effects| {
        chord.contacts.truncate(1);
        chord.routing_table = RoutingTable::default();
        chord.handle_message(now, &contact, Message::Leave { neighbours }, effects);
    });
    world.run(Duration::from_secs(10));
    assert_eq!(world.mistake(), None);
}
