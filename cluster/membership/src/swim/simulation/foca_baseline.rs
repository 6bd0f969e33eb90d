//! The `foca` crate, a SWIM implementation with memberlist's settings, as a baseline on the same
//! simulated network.

use std::num::NonZeroU32;

use foca::{
    AccumulatingRuntime, Foca, Identity, NoCustomBroadcast, OwnedNotification, PostcardCodec, Timer,
};
use serde::{Deserialize, Serialize};

use super::measurements::{Figures, network, quantile};
use super::*;

/// One incarnation of a node. It gets a new one when it learns that it was declared dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Node {
    place: u16,
    life: u16,
}

impl Identity for Node {
    type Addr = u16;

    fn renew(&self) -> Option<Self> {
        Some(Self { life: self.life + 1, ..*self })
    }

    fn addr(&self) -> u16 {
        self.place
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.life > other.life
    }
}

enum What {
    Timer(Timer<Node>),
    Packet(Vec<u8>),
}

struct Cluster {
    now: Instant,
    number: u64,
    queue: BTreeMap<(Instant, u64), (u16, What)>,
    nodes: Vec<Foca<Node, PostcardCodec, StdRng, NoCustomBroadcast>>,
    dead: Option<u16>,
    network: Network,
    random: StdRng,
    /// Which node declared which dead, and when.
    buried: Vec<(Instant, u16, u16)>,
    packets: u64,
}

impl Cluster {
    fn settled(seed: u64, nodes: u16, network: Network) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let size = NonZeroU32::new(nodes.into()).expect("there are nodes");
        let node = |place| Node { place, life: 0 };
        let mut make = |place| {
            let random = StdRng::seed_from_u64(random.random());
            Foca::new(node(place), foca::Config::new_lan(size), random, PostcardCodec)
        };
        let all: Vec<_> = (0..nodes).map(&mut make).collect();
        let mut cluster = Self {
            now: Instant::from_millis(0),
            number: 0,
            queue: BTreeMap::new(),
            nodes: all,
            dead: None,
            network,
            random,
            buried: Vec::new(),
            packets: 0,
        };
        for place in 0..nodes {
            let others = (0..nodes).filter(|other| *other != place);
            let others = others.map(|other| foca::Member::alive(node(other)));
            cluster.change(place, |foca, runtime| foca.apply_many(others, false, runtime));
        }
        cluster.buried.clear();
        cluster
    }

    fn change(
        &mut self,
        place: u16,
        change: impl FnOnce(
            &mut Foca<Node, PostcardCodec, StdRng, NoCustomBroadcast>,
            &mut AccumulatingRuntime<Node>,
        ) -> Result<(), foca::Error>,
    ) {
        let mut runtime = AccumulatingRuntime::new();
        // Packets to an earlier incarnation are rejected, which is expected.
        let _ = change(&mut self.nodes[usize::from(place)], &mut runtime);
        while let Some((to, packet)) = runtime.to_send() {
            self.packets += 1;
            let delay = self.random.random_range(1..=self.network.delay_ms) as u64;
            if !self.random.random_bool(self.network.loss) {
                let what = What::Packet(packet.to_vec());
                self.happens(Duration::from_millis(delay), to.place, what);
            }
        }
        while let Some((after, timer)) = runtime.to_schedule() {
            self.happens(after, place, What::Timer(timer));
        }
        while let Some(notification) = runtime.to_notify() {
            if let OwnedNotification::MemberDown(node) = notification {
                self.buried.push((self.now, place, node.place));
            }
        }
    }

    fn happens(&mut self, after: Duration, place: u16, what: What) {
        self.number += 1;
        self.queue.insert((self.now + after, self.number), (place, what));
    }

    fn run(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(next) = self.queue.first_entry()
            && next.key().0 <= until
        {
            let ((at, _), (place, what)) = next.remove_entry();
            self.now = at;
            if self.dead == Some(place) {
                continue;
            }
            self.change(place, |foca, runtime| match what {
                What::Timer(timer) => foca.handle_timer(timer, runtime),
                What::Packet(packet) => foca.handle_data(&packet, runtime),
            });
        }
        self.now = until;
    }
}

/// Returns the packets per node and second, the detection times, and the false deaths per node and
/// hour.
fn measure(nodes: u16, loss: f64, deaths: u64, hours: f64) -> (f64, Vec<Duration>, f64) {
    let mut calm = Cluster::settled(1, nodes, network(loss));
    let time = Duration::from_secs_f64(hours * 3600.0 / f64::from(nodes));
    calm.run(time);
    let packets = calm.packets as f64 / time.as_secs_f64() / f64::from(nodes);
    let mut buried: Vec<_> = calm.buried.iter().map(|(at, _, node)| (*node, *at)).collect();
    buried.sort_unstable();
    // Declarations of one node's death within a few seconds count as one.
    buried
        .dedup_by(|next, last| next.0 == last.0 && next.1.since(last.1) < Duration::from_secs(10));
    let mut times = Vec::new();
    for seed in 0..deaths {
        let mut cluster = Cluster::settled(100 + seed, nodes, network(loss));
        cluster.run(Duration::from_millis(3000 + seed * 137 % 1000));
        cluster.dead = Some(0);
        let death = cluster.now;
        cluster.run(Duration::from_mins(1));
        let found = cluster.buried.iter().filter(|(at, _, node)| *node == 0 && *at >= death);
        times.extend(found.map(|(at, ..)| at.since(death)));
    }
    (packets, times, buried.len() as f64 / hours)
}

#[test]
fn dead_nodes_are_detected_sooner_than_by_foca() {
    let (sizes, deaths, hours) = super::measurements::asked();
    for nodes in sizes {
        for loss in [0.0, 0.3] {
            let (packets, mut times, alive) = measure(nodes as u16, loss, deaths, hours);
            let [median, late] = [0.5, 0.99].map(|share| quantile(&mut times, share));
            println!(
                "| foca {nodes} | {:.0} % | {packets:.1} | | {:.1} | {:.1} | | | {alive:.2} an hour | |",
                loss * 100.0,
                median.as_secs_f64(),
                late.as_secs_f64(),
            );
            let mut own = Figures::default();
            own.dies(nodes, loss, 1);
            assert!(own.median_of_dead() < median);
        }
    }
}
