//! Measures the number of hops per lookup.
//!
//! `RAINSTORM_RING_HOSTS=64,1000` selects larger rings than the tests use.

use super::*;

const NOW: Instant = Instant::from_millis(0);

/// A ring that has converged.
struct Settled {
    hosts: Vec<Host>,
    /// A host that knows all others.
    knows_all: Chord,
}

impl Settled {
    fn new(hosts: usize, points: u16) -> Self {
        let hosts: Vec<Host> = (0..hosts).map(|node| host(node, points)).collect();
        let mut knows_all = Chord::new(Config::default(), hosts[0].clone(), Vec::new(), NOW, 0);
        knows_all.set_members(NOW, hosts.clone());
        Self { hosts, knows_all }
    }

    /// Creates a host that knows only its successors, predecessors and fingers.
    fn with_fingers(&self, host: &Host) -> Chord {
        let all = &self.knows_all.routing_table;
        let needed = all.needed_by(host, Config::default().successors);
        let mut chord = Chord::new(Config::default(), host.clone(), Vec::new(), NOW, 0);
        chord.routing_table.add(NOW, needed.into_iter().filter_map(|host| all.get(host).cloned()));
        chord
    }

    /// Returns the number of hops for each of some keys.
    fn hops(&self, by_fingers: bool) -> Vec<u32> {
        let mut random = StdRng::seed_from_u64(1);
        let mut hops = Vec::new();
        let each = if self.hosts[0].points == 1 { 25 } else { 5 };
        for _ in 0..20 {
            let asker = self.hosts.choose(&mut random).expect("there are hosts");
            let asker = if by_fingers { &self.with_fingers(asker) } else { &self.knows_all };
            for _ in 0..each {
                let key = random.random();
                let mut lookup = asker.lookup(key);
                while let Some(host) = lookup.next().cloned() {
                    let asked =
                        if by_fingers { &self.with_fingers(&host) } else { &self.knows_all };
                    lookup.answered(host.uuid, asked.near(key));
                }
                assert_eq!(lookup.owner(), self.knows_all.near(key).first());
                hops.push(lookup.hops());
            }
        }
        hops.sort_unstable();
        hops
    }
}

fn mean(hops: &[u32]) -> f64 {
    f64::from(hops.iter().sum::<u32>()) / hops.len() as f64
}

/// Returns the bound on the average number of hops with fingers alone.
fn hops_max(hosts: usize) -> f64 {
    (hosts as f64).log2() / 2.0 + 1.0
}

fn sizes() -> Vec<usize> {
    let sizes = std::env::var("RAINSTORM_RING_HOSTS").unwrap_or_else(|_| "64".to_owned());
    sizes.split(',').map(|size| size.parse().expect("a number")).collect()
}

#[test]
fn owners_are_found_by_asking_few_hosts_and_one_where_all_are_known() {
    for size in sizes() {
        for points in [1, 128] {
            let ring = Settled::new(size, points);
            let (hops, direct) = (ring.hops(true), ring.hops(false));
            let mean = mean(&hops);
            let (late, late_direct) =
                (hops[hops.len() * 99 / 100], direct[direct.len() * 99 / 100]);
            println!(
                "{size} hosts of {points} points: by fingers {mean:.2} hops, \
                 {late} at the 99th percentile; \
                 {late_direct} where all are known"
            );
            assert!(mean <= hops_max(size));
            assert!(late_direct <= 1);
        }
    }
}

#[test]
fn a_large_ring_recovers_from_faults_of_many_hosts() {
    for size in sizes() {
        let mut world = World::new(3, size, 4, Config::default());
        (0..size).for_each(|node| world.start(node));
        world.run(Duration::from_secs(30));
        for _ in 0..size / 8 {
            let (gone, left) =
                (world.random.random_range(1..size), world.random.random_range(1..size));
            world.stop(gone);
            world.change(left, |chord, _, effects| chord.leave(effects));
            world.stop(left);
        }
        let since = world.now;
        while world.mistake().is_some() && world.now.since(since) < world.config.round {
            world.run(Duration::from_secs(1));
        }
        println!("{size} hosts find all {:?} after a quarter is gone", world.now.since(since));
        assert_eq!(world.mistake(), None);
        let hops = world.running().into_iter().map(|node| {
            let key = world.random.random();
            world.resolve(node, key).hops()
        });
        let mean = mean(&hops.collect::<Vec<_>>());
        println!("they ask {mean:.2} hosts");
        assert!(mean <= hops_max(size));
    }
}
