//! Computes the owners of each key from a ring layout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

use super::keys::{Key, KeyRange};
use super::layout::{Node, RingLayout};

/// The points (virtual nodes) per unit of weight. More balance better, but cost memory and time.
const POINTS: u16 = 128;

/// Returns the number of points of a node with this weight.
pub(crate) fn points_by(weight: u8) -> u16 {
    POINTS * u16::from(weight)
}

/// Returns the first `count` points of a node. They must never change, because chunk placement
/// depends on them.
pub(super) fn points_of(node: Uuid, count: u16) -> Vec<Key> {
    let mut hasher = blake3::Hasher::new_derive_key("rainstorm: the points of a node on the ring");
    hasher.update(node.as_bytes());
    let mut bytes = vec![0; usize::from(count) * size_of::<Key>()];
    hasher.finalize_xof().fill(&mut bytes);
    let (points, _) = bytes.as_chunks();
    points.iter().map(|point| Key::from_be_bytes(*point)).collect()
}

/// The ownership of keys in one ring layout.
#[derive(Debug, Clone)]
pub struct Placement {
    /// How many owners a chunk has.
    owners: usize,
    /// The number of zones with nodes that own chunks.
    zones: usize,
    /// In the order of their UUIDs.
    nodes: Vec<Placed>,
    /// In the order of their keys.
    points: Vec<Point>,
}

#[derive(Debug, Clone)]
struct Placed {
    uuid: Uuid,
    zone: Arc<str>,
    owns: bool,
}

/// A point on the ring. Of two equal points, the node with the smaller UUID comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    key: Key,
    node: u32,
}

impl Placement {
    /// Returns where a node's points are, each as a fraction of the ring.
    pub fn positions(&self, node: Uuid) -> Vec<f32> {
        let own = self.points.iter().filter(|point| self.nodes[point.node as usize].uuid == node);
        own.map(|point| point.key as f32 / Key::MAX as f32).collect()
    }

    /// Computes the placement of a layout.
    pub fn new(layout: &RingLayout) -> Self {
        let placed = |(uuid, node): (&Uuid, &Node)| Placed {
            uuid: *uuid,
            zone: Arc::clone(&node.disk.zone),
            owns: node.owns(),
        };
        let nodes: Vec<Placed> = layout.nodes.iter().map(placed).collect();
        let mut points = Vec::new();
        for (place, (uuid, node)) in (0..).zip(&layout.nodes) {
            let keys = points_of(*uuid, points_by(node.disk.weight)).into_iter();
            points.extend(keys.map(|key| Point { key, node: place }));
        }
        points.sort_unstable();
        let owning = || nodes.iter().filter(|node| node.owns);
        let zones = owning().map(|node| &node.zone).collect::<BTreeSet<_>>().len();
        Self { owners: layout.replicas.min(owning().count()), zones, nodes, points }
    }

    /// Returns the owners of a key in preference order: the next active nodes on the ring, in as
    /// many zones as possible. It is empty only if no node is active.
    pub fn owners(&self, key: Key) -> Vec<Uuid> {
        let mut owners: Vec<&Placed> = Vec::with_capacity(self.owners);
        let mut zones_left = self.zones;
        for node in self.behind(key) {
            let wanted = self.owners - owners.len();
            if wanted == 0 {
                break;
            }
            if !node.owns || owners.iter().any(|owner| owner.uuid == node.uuid) {
                continue;
            }
            let is_new_zone = owners.iter().all(|owner| owner.zone != node.zone);
            // A zone may repeat as long as enough places remain for all unused zones.
            if is_new_zone || wanted > zones_left {
                zones_left -= usize::from(is_new_zone);
                owners.push(node);
            }
        }
        owners.iter().map(|owner| owner.uuid).collect()
    }

    /// Returns whether a node is one of a key's owners.
    pub fn owns(&self, node: Uuid, key: Key) -> bool {
        self.owners(key).contains(&node)
    }

    /// Returns up to `most` nodes to read a chunk from: its owners, then the following nodes. Those
    /// may have it because they are leaving, were down, or owned it in a smaller cluster.
    pub(crate) fn sources(&self, key: Key, most: usize) -> Vec<Uuid> {
        let mut sources = self.owners(key);
        let most = most.min(self.nodes.len());
        for node in self.behind(key) {
            if sources.len() >= most {
                break;
            }
            if !sources.contains(&node.uuid) {
                sources.push(node.uuid);
            }
        }
        sources
    }

    /// Returns the fraction of keys that each node owns. The fractions add up to the number of
    /// owners per chunk.
    pub fn shares(&self) -> BTreeMap<Uuid, f64> {
        let mut shares: BTreeMap<Uuid, f64> =
            self.nodes.iter().map(|node| (node.uuid, 0.0)).collect();
        for range in self.ranges() {
            for owner in self.owners(range.first) {
                *shares.entry(owner).or_default() += range.share();
            }
        }
        shares
    }

    /// Returns the keys that a node owns, in order.
    pub(crate) fn owned(&self, node: Uuid) -> Vec<KeyRange> {
        let mut owned: Vec<KeyRange> = Vec::new();
        for range in self.ranges().filter(|range| self.owns(node, range.first)) {
            match owned.last_mut() {
                Some(before) if before.last + 1 == range.first => before.last = range.last,
                _ => owned.push(range),
            }
        }
        owned
    }

    /// Returns the nodes of all points from a key on, once around the ring.
    fn behind(&self, key: Key) -> impl Iterator<Item = &Placed> {
        let (before, behind) =
            self.points.split_at(self.points.partition_point(|point| point.key < key));
        behind.iter().chain(before).map(|point| &self.nodes[point.node as usize])
    }

    /// Returns the ranges between points. All keys in a range have the same owners.
    fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        let ends = self.points.iter().map(|point| point.key);
        let ends = ends.chain((!self.points.is_empty()).then_some(Key::MAX));
        let mut next = Some(0);
        ends.filter_map(move |last| {
            let first = next.filter(|first| *first <= last)?;
            next = last.checked_add(1);
            Some(KeyRange { first, last })
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;

    use super::super::layout::{Disk, State};
    use super::*;

    fn layout(
        replicas: usize,
        nodes: impl IntoIterator<Item = (u128, State, u8, u8)>,
    ) -> RingLayout {
        let node = |(uuid, state, zone, weight): (u128, State, u8, u8)| {
            let disk = Disk { zone: format!("zone-{zone}").into(), weight };
            (Uuid::from_u128(uuid), Node { state, disk })
        };
        RingLayout { number: 1, replicas, nodes: nodes.into_iter().map(node).collect() }
    }

    /// The nodes whose points come first after a key, by a sorted map.
    fn in_order(layout: &RingLayout, key: Key) -> Vec<Uuid> {
        let mut points = BTreeMap::new();
        for (uuid, node) in &layout.nodes {
            points.extend(
                points_of(*uuid, points_by(node.disk.weight)).into_iter().map(|key| (key, *uuid)),
            );
        }
        let mut order = Vec::new();
        for (_, uuid) in points.range(key..).chain(points.range(..key)) {
            if !order.contains(uuid) {
                order.push(*uuid);
            }
        }
        order
    }

    fn some_epoch() -> impl Strategy<Value = RingLayout> {
        let state = prop_oneof![
            4 => Just(State::Active),
            1 => Just(State::Down),
            1 => Just(State::Leaving)
        ];
        let nodes = prop::collection::vec((any::<u128>(), state, 0..4_u8, 0..3_u8), 1..12);
        (1..5_usize, nodes).prop_map(|(replicas, nodes)| layout(replicas, nodes))
    }

    #[test]
    fn points_never_change() {
        let points = points_of(Uuid::from_u128(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef), 256);
        assert_eq!(points[0], 0x6ed0_6dbc_e369_8485);
        assert_eq!(points[1], 0xc934_90d8_408c_c54d);
        assert_eq!(points[255], 0xe023_57b7_8691_a5f2);
    }

    proptest! {
        #[test]
        fn owners_are_the_next_active_nodes_of_as_many_zones_as_possible(
            layout in some_epoch(),
            key in any::<Key>(),
        ) {
            let owners = Placement::new(&layout).owners(key);
            let order = in_order(&layout, key);
            let owns = |node: &&Uuid| layout.nodes[*node].state == State::Active;
            let active: Vec<Uuid> = order.iter().filter(owns).copied().collect();
            prop_assert_eq!(owners.len(), layout.replicas.min(active.len()));
            prop_assert_eq!(owners.first(), active.first());
            let zones = |nodes: &[Uuid]| -> BTreeSet<Arc<str>> {
                nodes.iter().map(|node| Arc::clone(&layout.nodes[node].disk.zone)).collect()
            };
            let all_zones = zones(&active);
            prop_assert_eq!(zones(&owners).len(), all_zones.len().min(owners.len()));
            if all_zones.len() == 1 {
                prop_assert_eq!(&owners[..], &active[..owners.len()]);
            }
            let place = |owner: &Uuid| order.iter().position(|node| node == owner);
            prop_assert!(owners.is_sorted_by_key(place));
        }

        #[test]
        fn a_new_node_replaces_at_most_one_owner(
            layout in some_epoch(),
            node in any::<u128>(),
            key in any::<Key>(),
        ) {
            let owns = |node: &&Node| node.state == State::Active && node.disk.weight > 0;
            let Some(Node { disk, .. }) = layout.nodes.values().find(owns) else { return Ok(()) };
            let (mut more, disk) = (layout.clone(), disk.clone());
            more.nodes.insert(Uuid::from_u128(node), Node { state: State::Active, disk });
            let before = Placement::new(&layout).owners(key);
            let after = Placement::new(&more).owners(key);
            let mut new = after.iter().filter(|owner| !before.contains(owner));
            prop_assert!(new.all(|owner| *owner == Uuid::from_u128(node)), "{before:?} {after:?}");
            let sources = Placement::new(&more).sources(key, usize::MAX);
            prop_assert!(before.iter().all(|owner| sources.contains(owner)));
        }

        #[test]
        fn the_owned_ranges_of_a_node_match_its_keys(
            layout in some_epoch(),
            keys in prop::collection::vec(any::<Key>(), 20),
        ) {
            let placement = Placement::new(&layout);
            let total: f64 = placement.shares().values().sum();
            prop_assert!((total - placement.owners as f64).abs() < 1e-9, "{total}");
            for node in layout.nodes.keys() {
                let owned = placement.owned(*node);
                for key in &keys {
                    let is_owned = owned.iter().any(|range| range.contains(*key));
                    prop_assert_eq!(is_owned, placement.owns(*node, *key));
                }
            }
        }
    }

    #[test]
    fn none_of_64_nodes_has_much_more_than_the_mean() {
        let mut random = StdRng::seed_from_u64(1);
        let mut draw = || {
            let nodes = (0..64).map(|_| (random.random(), State::Active, 0, 1));
            let shares = Placement::new(&layout(3, nodes)).shares();
            shares.values().fold(0.0, |most: f64, share| most.max(*share)) / (3.0 / 64.0)
        };
        let mean = (0..20).map(|_| draw()).sum::<f64>() / 20.0;
        println!("the largest of 64 nodes has {mean:.3} times the mean");
        assert!(mean <= 1.25, "{mean}");
    }
}
