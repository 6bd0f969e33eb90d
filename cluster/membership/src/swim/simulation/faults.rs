//! Small clusters under all kinds of faults.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use rainstorm_base::test_size;

use super::*;

/// The time after the last fault by which all views must have converged.
const SETTLED: Duration = Duration::from_secs(30);

struct Run {
    world: World,
    boots: Vec<u64>,
    /// The active members, according to each node's events.
    members: Vec<BTreeMap<NodeId, bool>>,
    /// The nodes that have not joined since they started.
    alone: BTreeSet<usize>,
    checked: usize,
    trace: String,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let network = Network {
            loss: random.random_range(0.0..0.3),
            repeats: random.random_range(0.0..0.2),
            delay_ms: random.random_range(1..100),
        };
        let nodes = random.random_range(3..=8);
        let world = World::settled(seed, nodes, network);
        let everybody = |own: usize| {
            let others = (0..nodes).filter(|node| *node != own);
            others.map(|node| (name_of(node), true)).collect()
        };
        let members = (0..nodes).map(everybody).collect();
        let (boots, alone) = (vec![1; nodes], BTreeSet::new());
        Self { world, boots, members, alone, checked: 0, trace: String::new() }
    }

    /// Injects a fault into a node.
    fn strike(&mut self) {
        let node = self.world.random.random_range(0..self.boots.len());
        let now = self.world.now;
        let is_up = self.world.processes[node].is_up;
        match self.world.random.random_range(0..10) {
            0 | 1 if is_up => self.world.processes[node].is_up = false,
            2 if is_up => {
                self.world.change(node, Swim::leave);
                self.world.processes[node].is_up = false;
            }
            3 | 4 if is_up => {
                let pause = self.world.random.random_range(100..12_000);
                self.world.processes[node].paused_until = now + Duration::from_millis(pause);
            }
            5 => self.world.processes[node].side ^= 1,
            6 => self.world.processes.iter_mut().for_each(|process| process.side = 0),
            _ if !is_up => self.restart(node),
            _ => {}
        }
    }

    /// Restarts a node.
    fn restart(&mut self, node: usize) {
        self.boots[node] += 1;
        let side = self.world.processes[node].side;
        self.world.start(node, self.boots[node]);
        self.world.processes[node].side = side;
        self.members[node].clear();
        self.alone.insert(node);
    }

    /// Joins the remaining nodes, each through a live member.
    fn join(&mut self) {
        for node in self.alone.clone() {
            let is_member = |other: &usize| {
                let is_up = self.world.processes[*other].is_up;
                *other != node && is_up && !self.alone.contains(other)
            };
            let members: Vec<usize> = (0..self.boots.len()).filter(is_member).collect();
            if !self.world.processes[node].is_up
                || members.is_empty()
                || members.into_iter().any(|other| self.world.exchange(node, other).is_ok())
            {
                self.alone.remove(&node);
            }
        }
    }

    /// Checks that each node has received a consistent sequence of events.
    fn check(&mut self) {
        for Told { at, by, event } in &self.world.told[self.checked..] {
            let members = &mut self.members[*by];
            let before = match event {
                Event::Joined(member) => {
                    members.insert(member.id.clone(), true);
                    continue;
                }
                Event::Unreachable(id) => members.insert(id.clone(), false) == Some(true),
                Event::Reachable(id) => members.insert(id.clone(), true) == Some(false),
                Event::Dead(id) | Event::Left(id) => members.remove(id).is_some(),
            };
            assert!(before, "node {by} hears {event:?} at {at:?} of one of whom that cannot be");
        }
        self.checked = self.world.told.len();
        for (process, members) in self.world.processes.iter().zip(&self.members) {
            assert_eq!(process.stopped, None, "nobody has anybody else's name or directory");
            let known = process.swim.others().filter(|known| known.claim <= Claim::Suspect);
            let known: BTreeMap<_, _> =
                known.map(|known| (known.member.id.clone(), known.claim == Claim::Alive)).collect();
            assert_eq!(known, *members, "what was told is what is known");
        }
    }

    fn run(mut self) -> String {
        for _ in 0..self.world.random.random_range(5..25) {
            self.strike();
            self.join();
            let calm = self.world.random.random_range(50..5_000);
            self.world.run(Duration::from_millis(calm));
            self.check();
        }
        self.world.processes.iter_mut().for_each(|process| process.side = 0);
        if !self.world.processes.iter().any(|process| process.is_up) {
            return self.trace;
        }
        while !self.alone.is_empty() {
            self.join();
            self.world.run(Duration::from_secs(1));
        }
        self.world.run(SETTLED);
        let patience = self.world.now + SETTLED;
        // With packet loss, a node may be suspected at any moment.
        while !self.world.is_whole() && self.world.now < patience {
            self.world.run(Duration::from_millis(500));
        }
        self.check();
        assert!(self.world.is_whole(), "all know each other again");
        for Told { at, by, event } in &self.world.told {
            let _ = writeln!(self.trace, "{at:?} {by} {event:?}");
        }
        self.trace
    }
}

fn run(seed: u64) -> String {
    let result = std::panic::catch_unwind(|| Run::new(seed).run());
    result.unwrap_or_else(|_| panic!("seed {seed} fails"))
}

#[test]
fn membership_converges_after_any_faults() {
    let seeds = test_size::count("RAINSTORM_SWIM_SEEDS", 40, 200);
    for seed in 0..seeds {
        run(seed);
    }
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in 0..5 {
        let trace = run(seed);
        assert!(!trace.is_empty());
        assert_eq!(trace, run(seed));
    }
}
