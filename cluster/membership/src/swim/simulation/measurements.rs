//! Measures detection time and accuracy for several cluster sizes.
//!
//! `RAINSTORM_SWIM_NODES=8,64,256,1000` selects larger sizes than the test uses, and prints the
//! table.

use std::collections::BTreeSet;

use super::*;

/// The measurements for one cluster size and loss rate.
#[derive(Debug, Default)]
pub(super) struct Figures {
    /// The packets per second that a node sends in an idle cluster.
    packets: f64,
    /// The times from a crash until the node is suspected, and until it is declared dead.
    unreachable: Vec<Duration>,
    dead: Vec<Duration>,
    /// The time from the first detection until 99% of the nodes know.
    spread: Vec<Duration>,
    /// The time until a cluster that was split in half has converged again.
    healed: Duration,
    /// False positives: live nodes that were declared dead, and that were suspected.
    false_deaths: usize,
    suspicions: usize,
    node_hours: f64,
}

pub(super) fn network(loss: f64) -> Network {
    Network { loss, repeats: 0.0, delay_ms: 3 }
}

/// Returns a quantile of the values.
pub(super) fn quantile(times: &mut [Duration], share: f64) -> Duration {
    times.sort_unstable();
    times[((times.len() - 1) as f64 * share) as usize]
}

impl Figures {
    fn measure(nodes: usize, loss: f64, deaths: u64, hours: f64) -> Self {
        let mut figures = Self::default();
        figures.lives(nodes, loss, hours);
        for seed in 0..deaths {
            figures.dies(nodes, loss, seed);
        }
        figures.is_cut(nodes, loss);
        figures
    }

    /// Runs a cluster without crashes.
    fn lives(&mut self, nodes: usize, loss: f64, hours: f64) {
        let mut world = World::settled(1, nodes, network(loss));
        let time = Duration::from_secs_f64(hours * 3600.0 / nodes as f64);
        world.run(time);
        self.packets = world.packets as f64 / time.as_secs_f64() / nodes as f64;
        self.node_hours = hours;
        let of = |event: &Event| match event {
            Event::Dead(id) => Some(id.clone()),
            _ => None,
        };
        let dead: BTreeSet<_> = world.told.iter().filter_map(|told| of(&told.event)).collect();
        self.false_deaths = dead.len();
        let suspicions = world.told.iter().filter(|it| matches!(it.event, Event::Unreachable(_)));
        self.suspicions = suspicions.count() / nodes;
    }

    /// Kills a node of a cluster.
    pub(super) fn dies(&mut self, nodes: usize, loss: f64, seed: u64) {
        let mut world = World::settled(100 + seed, nodes, network(loss));
        world.run(Duration::from_millis(3000 + seed * 37 % 500));
        world.processes[0].is_up = false;
        let death = world.now;
        world.run(Duration::from_secs(15));
        let of_it = |wanted: fn(&Event) -> Option<&NodeId>| -> Vec<Duration> {
            let told = world.told.iter().filter(|told| wanted(&told.event) == Some(&name_of(0)));
            let after = told.filter(|told| told.at >= death);
            // Only the first report of each node counts.
            let firsts: BTreeMap<usize, Instant> =
                after.rev().map(|told| (told.by, told.at)).collect();
            firsts.values().map(|at| at.since(death)).collect()
        };
        let mut unreachable = of_it(|event| match event {
            Event::Unreachable(id) => Some(id),
            _ => None,
        });
        let dead = of_it(|event| match event {
            Event::Dead(id) => Some(id),
            _ => None,
        });
        assert_eq!(dead.len(), nodes - 1, "everybody finds out");
        let last = quantile(&mut unreachable, 0.99);
        self.spread.push(last.saturating_sub(unreachable[0]));
        self.unreachable.extend(unreachable);
        self.dead.extend(dead);
    }

    /// Splits a cluster until each half has declared the other dead, and then heals it.
    fn is_cut(&mut self, nodes: usize, loss: f64) {
        let mut world = World::settled(7, nodes, network(loss));
        world.run(Duration::from_secs(3));
        world.processes[..nodes / 2].iter_mut().for_each(|process| process.side = 1);
        world.run(Duration::from_secs(13));
        world.processes.iter_mut().for_each(|process| process.side = 0);
        while !world.is_whole() && self.healed < Duration::from_secs(30) {
            world.run(Duration::from_millis(250));
            self.healed += Duration::from_millis(250);
        }
    }

    pub(super) fn median_of_dead(&mut self) -> Duration {
        quantile(&mut self.dead, 0.5)
    }

    /// Checks the measurements against their limits.
    fn check(&mut self, loss: f64) {
        let second = Duration::from_secs_f64;
        assert!(loss > 0.0 || self.packets <= 5.0, "{self:?}");
        assert!(quantile(&mut self.unreachable, 0.5) <= second(2.0));
        assert!(quantile(&mut self.dead, 0.5) <= second(5.5));
        assert!(quantile(&mut self.dead, 0.99) <= second(8.0));
        let spread = if loss == 0.0 { 1.0 } else { 2.0 };
        assert!(loss > 0.2 || quantile(&mut self.spread, 1.0) <= second(spread));
        assert!(self.healed <= second(10.0), "{:?}", self.healed);
        let false_deaths_max = if loss <= 0.2 { 0.0 } else { 0.1 * self.node_hours };
        assert!(self.false_deaths as f64 <= false_deaths_max, "{self:?}");
    }

    fn row(&mut self, nodes: usize, loss: f64) -> String {
        let unreachable = quantile(&mut self.unreachable, 0.5).as_secs_f64();
        let dead = quantile(&mut self.dead, 0.5).as_secs_f64();
        let late = quantile(&mut self.dead, 0.99).as_secs_f64();
        let spread = quantile(&mut self.spread, 1.0).as_secs_f64();
        format!(
            "| {nodes} | {:.0} % | {:.1} | {unreachable:.1} | {dead:.1} | {late:.1} | {spread:.2} \
             | {:.2} | {} in {} h | {:.1} |",
            loss * 100.0,
            self.packets,
            self.healed.as_secs_f64(),
            self.false_deaths,
            self.node_hours,
            self.suspicions as f64 / self.node_hours,
        )
    }
}

/// Returns the cluster sizes to measure, the number of crashes, and the total node hours.
pub(super) fn asked() -> (Vec<usize>, u64, f64) {
    match std::env::var("RAINSTORM_SWIM_NODES") {
        Ok(sizes) => {
            let sizes = sizes.split(',').map(|size| size.parse().expect("a number"));
            (sizes.collect(), 20, 100.0)
        }
        Err(_) => (vec![8, 64], 5, 1.0),
    }
}

#[test]
fn failures_are_found_within_seconds_at_any_size() {
    let (sizes, deaths, hours) = asked();
    for nodes in sizes {
        for loss in [0.0, 0.1, 0.2, 0.3] {
            let mut figures = Figures::measure(nodes, loss, deaths, hours);
            println!("{}", figures.row(nodes, loss));
            figures.check(loss);
        }
    }
}

#[test]
fn paused_nodes_suspect_no_one() {
    let mut world = World::settled(5, 128, network(0.0));
    world.run(Duration::from_secs(3));
    let until = world.now + Duration::from_secs(32);
    world.processes[..8].iter_mut().for_each(|process| process.paused_until = until);
    world.run(Duration::from_mins(1));
    let paused: BTreeSet<NodeId> = (0..8).map(name_of).collect();
    let healthy = |told: &&Told| matches!(&told.event, Event::Dead(id) if !paused.contains(id));
    assert_eq!(world.told.iter().filter(healthy).count(), 0);
    assert!(world.is_whole(), "they are back");
}
