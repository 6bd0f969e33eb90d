//! Tracks absent nodes, so that the leader knows when to change the ring layout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::layout::{Disk, RingLayout, State};

/// A longer gap between two checks means that the leader was paused, and does not count as absence.
const PAUSE: Duration = Duration::from_secs(5);

/// How long each node has been absent, as the leader sees it. A new leader starts from zero, so a
/// leader change only ever gives nodes more time.
#[derive(Debug, Default)]
pub struct LivenessTracker {
    /// Each absent node's state, and when it became absent in that state.
    silent: BTreeMap<Uuid, (State, Instant)>,
    last_check: Option<Instant>,
}

impl LivenessTracker {
    /// Records which nodes are present, and returns the next layout if one is due. Call it at least
    /// once a second. `left` are the nodes that left gracefully. `excused` nodes are in
    /// maintenance, and their absence does not count.
    pub(crate) fn next(
        &mut self,
        now: Instant,
        layout: &RingLayout,
        present: &BTreeMap<Uuid, Disk>,
        left: &BTreeSet<Uuid>,
        excused: impl Fn(Uuid) -> bool,
    ) -> Option<RingLayout> {
        let pause = now.since(self.last_check.replace(now).unwrap_or(now));
        if pause > PAUSE {
            self.silent.values_mut().for_each(|(_, since)| *since = *since + pause);
        }
        let is_silent = |node: &Uuid| !present.contains_key(node) && !excused(*node);
        let state = |node: &Uuid| layout.nodes.get(node).map(|it| it.state);
        self.silent.retain(|node, (before, _)| is_silent(node) && state(node) == Some(*before));
        for (node, it) in layout.nodes.iter().filter(|(node, _)| is_silent(node)) {
            self.silent.entry(*node).or_insert((it.state, now));
        }
        layout.next(present, left, |node| {
            self.silent.get(&node).map_or(Duration::ZERO, |(_, since)| now.since(*since))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Cluster {
        watch: LivenessTracker,
        layout: RingLayout,
        present: BTreeMap<Uuid, Disk>,
        now: Instant,
    }

    impl Cluster {
        fn new(nodes: u128) -> Self {
            let disk = Disk { zone: "".into(), weight: 1 };
            let present = (1..=nodes).map(|node| (Uuid::from_u128(node), disk.clone())).collect();
            let now = Instant::from_millis(0);
            let (watch, layout) = (LivenessTracker::default(), RingLayout::none(3));
            let mut cluster = Self { watch, layout, present, now };
            cluster.run(1, |_| false);
            cluster
        }

        /// Checks once a second, and returns the number of seconds until the layout changes.
        fn run(&mut self, seconds: u64, excused: impl Fn(Uuid) -> bool) -> Vec<u64> {
            let mut changed = Vec::new();
            for second in 1..=seconds {
                self.now = self.now + Duration::from_secs(1);
                let next = self.watch.next(
                    self.now,
                    &self.layout,
                    &self.present,
                    &BTreeSet::new(),
                    &excused,
                );
                if let Some(next) = next {
                    self.layout = next;
                    changed.push(second);
                }
            }
            changed
        }
    }

    #[test]
    fn a_lost_node_is_down_after_half_a_minute_and_forgotten_after_ten_more() {
        let mut cluster = Cluster::new(4);
        cluster.present.pop_first();
        assert_eq!(cluster.run(1000, |_| false), [31, 632]);
        assert_eq!(cluster.layout.nodes.len(), 3);
    }

    #[test]
    fn neither_maintenance_nor_a_pause_of_the_leader_costs_a_node_its_place() {
        let mut cluster = Cluster::new(4);
        cluster.present.pop_first();
        assert!(cluster.run(1000, |node| node == Uuid::from_u128(1)).is_empty());
        cluster.run(10, |_| false);
        cluster.now = cluster.now + Duration::from_mins(1);
        assert_eq!(cluster.run(100, |_| false), [22]);
    }
}
