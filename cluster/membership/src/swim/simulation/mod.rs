//! A deterministic simulation of many nodes, on a network that drops, delays, duplicates and
//! partitions.

mod faults;
mod foca_baseline;
mod joins;
mod measurements;
mod restarts;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

use super::*;
use crate::member::{NodeId, Role};

/// The maximum number of packets queued for a paused process. Further ones are dropped.
const BACKLOG_MAX: usize = 200;

/// An event for a node.
enum What {
    Timer,
    Packet(Arc<str>, Packet),
    /// The node does a full state exchange with this peer.
    Exchange(usize),
}

/// How the network treats packets.
#[derive(Debug, Clone, Copy)]
struct Network {
    /// The fraction of packets that are lost.
    loss: f64,
    /// The fraction of packets that are duplicated.
    repeats: f64,
    /// The longest delay. Exchanges take as long, and are never lost.
    delay_ms: i64,
}

/// One process. A restart replaces it with a new one at the same index.
struct Process {
    swim: Swim,
    is_up: bool,
    /// The process is paused until this time.
    paused_until: Instant,
    backlog: Vec<(Arc<str>, Packet)>,
    timer: Instant,
    /// Only nodes on the same side of a partition reach each other.
    side: u32,
    stopped: Option<String>,
}

/// An event that a node has reported about another.
struct Told {
    at: Instant,
    by: usize,
    event: Event,
}

struct World {
    now: Instant,
    number: u64,
    /// The events by time, and then in insertion order.
    queue: BTreeMap<(Instant, u64), (usize, What)>,
    processes: Vec<Process>,
    addresses: BTreeMap<Arc<str>, usize>,
    network: Network,
    random: StdRng,
    told: Vec<Told>,
    packets: u64,
    /// The version of newly started nodes.
    version: Arc<str>,
}

fn name_of(node: usize) -> NodeId {
    NodeId::new(&format!("node-{node}"))
}

impl World {
    fn new(seed: u64, network: Network) -> Self {
        Self {
            now: Instant::from_millis(0),
            number: 0,
            queue: BTreeMap::new(),
            processes: Vec::new(),
            addresses: BTreeMap::new(),
            network,
            random: StdRng::seed_from_u64(seed),
            told: Vec::new(),
            packets: 0,
            version: "0.2.0".into(),
        }
    }

    /// Creates a cluster whose nodes all know each other.
    fn settled(seed: u64, nodes: usize, network: Network) -> Self {
        let mut world = Self::new(seed, network);
        let mut everybody = Vec::new();
        for node in 0..nodes {
            world.start(node, 1);
            everybody.extend(world.processes[node].swim.everything());
        }
        for node in 0..nodes {
            world.change(node, |swim, now, effects| swim.merge(now, everybody.clone(), effects));
        }
        world.told.clear();
        world
    }

    /// Starts or restarts a node, without known members.
    fn start(&mut self, node: usize, boot: u64) {
        let address: Arc<str> = format!("10.0.{}.{}:4600", node / 256, node % 256).into();
        let own = Member {
            id: name_of(node),
            uuid: Uuid::from_u128(0x9e37_79b9_7f4a_7c15 * (node as u128 + 1)),
            incarnation: boot,
            address: Arc::clone(&address),
            slots: 1,
            roles: vec![Role::Worker],
            zone: "".into(),
            weight: 1,
            version: Arc::clone(&self.version),
            leading_term: 0,
        };
        let swim = Swim::new(Config::default(), own, self.now, self.random.random());
        let process = Process {
            swim,
            is_up: true,
            paused_until: Instant::MIN,
            backlog: Vec::new(),
            timer: Instant::MAX,
            side: 0,
            stopped: None,
        };
        if node == self.processes.len() {
            self.processes.push(process);
        } else {
            self.processes[node] = process;
        }
        self.addresses.insert(address, node);
    }

    fn happens(&mut self, at: Instant, node: usize, what: What) {
        self.number += 1;
        self.queue.insert((at, self.number), (node, what));
    }

    fn delay(&mut self) -> Duration {
        Duration::from_millis(self.random.random_range(1..=self.network.delay_ms) as u64)
    }

    /// Calls a node and performs the resulting effects.
    fn change(&mut self, node: usize, change: impl FnOnce(&mut Swim, Instant, &mut Vec<Effect>)) {
        let mut effects = Vec::new();
        change(&mut self.processes[node].swim, self.now, &mut effects);
        for effect in effects {
            match effect {
                Effect::Send(address, packet) => self.send(node, &address, &packet),
                Effect::Exchange(address) => {
                    if let Some(other) = self.addresses.get(&address).copied() {
                        let at = self.now + self.delay();
                        self.happens(at, node, What::Exchange(other));
                    }
                }
                Effect::Tell(event) => self.told.push(Told { at: self.now, by: node, event }),
                Effect::KeepOut(_) => {}
                Effect::Stop(reason) => self.processes[node].stopped = Some(reason),
            }
        }
        let due = self.processes[node].swim.next_timeout().max(self.now);
        if due != self.processes[node].timer {
            self.processes[node].timer = due;
            if due < Instant::MAX {
                self.happens(due, node, What::Timer);
            }
        }
    }

    fn send(&mut self, from: usize, address: &Arc<str>, packet: &Packet) {
        self.packets += 1;
        let Network { loss, repeats, .. } = self.network;
        let times = 1 + usize::from(self.random.random_bool(repeats));
        for _ in 0..times {
            let (at, lost) = (self.now + self.delay(), self.random.random_bool(loss));
            let Some(to) = self.addresses.get(address).copied().filter(|_| !lost) else { continue };
            if self.processes[from].side == self.processes[to].side {
                let source = Arc::clone(&self.processes[from].swim.own().address);
                self.happens(at, to, What::Packet(source, packet.clone()));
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
            let process = &mut self.processes[node];
            if !process.is_up {
                continue;
            }
            if process.paused_until > at {
                let until = process.paused_until;
                match what {
                    What::Timer => self.happens(until, node, What::Timer),
                    What::Packet(source, packet) if process.backlog.len() < BACKLOG_MAX => {
                        process.backlog.push((source, packet));
                    }
                    _ => {}
                }
                continue;
            }
            self.happen(node, what);
        }
        self.now = until;
    }

    fn happen(&mut self, node: usize, what: What) {
        match what {
            What::Timer => {
                let process = &mut self.processes[node];
                if process.timer > self.now {
                    return;
                }
                process.timer = Instant::MAX;
                let backlog = std::mem::take(&mut process.backlog);
                self.change(node, |swim, now, effects| {
                    for (source, packet) in backlog {
                        swim.handle_packet(now, &source, packet, effects);
                    }
                    swim.handle_timeout(now, effects);
                });
            }
            What::Packet(source, packet) => self.change(node, |swim, now, effects| {
                swim.handle_packet(now, &source, packet, effects);
            }),
            What::Exchange(other) => drop(self.exchange(node, other)),
        }
    }

    /// Exchanges the state of two nodes, and returns whether that was possible.
    fn exchange(&mut self, node: usize, other: usize) -> Result<(), Option<Refusal>> {
        let [one, two] = [node, other].map(|node| &self.processes[node]);
        if !two.is_up || one.side != two.side || two.paused_until > self.now {
            return Err(None);
        }
        let own = Arc::clone(one.swim.own());
        let mut admitted = Ok(());
        self.change(other, |swim, now, effects| admitted = swim.admit(now, &own, effects));
        admitted.map_err(Some)?;
        let one = &self.processes[node];
        let known = one.swim.everything();
        self.change(other, |swim, now, effects| swim.merge(now, known, effects));
        let known = self.processes[other].swim.everything();
        self.change(node, |swim, now, effects| swim.merge(now, known, effects));
        Ok(())
    }

    /// Returns whether every running node's view has exactly the running nodes.
    fn is_whole(&self) -> bool {
        let up = |node: &usize| self.processes[*node].is_up;
        let running: Vec<usize> = (0..self.processes.len()).filter(up).collect();
        running.iter().all(|node| {
            let known = self.processes[*node].swim.others();
            let alive = known.filter(|known| known.claim == Claim::Alive);
            let mut alive: Vec<_> = alive.map(|known| &known.member.address).collect();
            alive.sort_unstable();
            let others = running.iter().filter(|other| *other != node);
            let mut others: Vec<_> =
                others.map(|other| &self.processes[*other].swim.own().address).collect();
            others.sort_unstable();
            alive == others
        })
    }
}
