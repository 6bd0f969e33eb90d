//! Joins of many nodes at once, and of nodes with other versions.

use super::measurements::{asked, network};
use super::*;

/// Returns whether any node was reported as suspected or dead.
fn has_doubted(world: &World) -> bool {
    world.told.iter().any(|it| matches!(it.event, Event::Unreachable(_) | Event::Dead(_)))
}

#[test]
fn nodes_that_join_a_millisecond_apart_know_each_other_soon() {
    let nodes = asked().0.into_iter().fold(300, usize::max);
    let mut world = World::new(11, network(0.0));
    world.start(0, 1);
    for node in 1..nodes {
        world.start(node, 1);
        world.exchange(node, 0).expect("it is taken in");
        world.run(Duration::from_millis(1));
    }
    let joined = world.now;
    while !world.is_whole() {
        assert!(world.now.since(joined) < Duration::from_secs(10), "all know each other");
        world.run(Duration::from_millis(500));
    }
    println!(
        "{nodes} nodes are one cluster {:?} after the last has joined",
        world.now.since(joined)
    );
    world.run(Duration::from_secs(5));
    assert!(world.is_whole() && !has_doubted(&world), "nobody is lost in the crowd");
}

#[test]
fn a_node_that_comes_back_with_an_incompatible_version_is_kept_out() {
    let mut world = World::settled(3, 5, network(0.0));
    world.run(Duration::from_secs(1));
    world.version = "0.4.0".into();
    world.start(0, 2);
    world.run(Duration::from_secs(20));
    for process in &world.processes[1..] {
        let known = process.swim.others().find(|known| known.member.id == name_of(0));
        let known = known.expect("it is remembered");
        assert_eq!((known.claim, &*known.member.version), (Claim::Dead, "0.4.0"));
    }
    assert_eq!(world.processes[0].swim.others().count(), 0, "it takes none of them in either");
    world.version = "0.2.0".into();
    world.start(0, 3);
    world.exchange(0, 1).expect("it is taken in");
    world.run(Duration::from_secs(5));
    assert!(world.is_whole());
}

#[test]
fn a_rolling_upgrade_keeps_the_cluster_whole() {
    let mut world = World::settled(3, 5, network(0.0));
    for (boot, version) in [(2, "0.3.0"), (3, "0.4.0")] {
        world.version = version.into();
        for node in 0..5 {
            world.start(node, boot);
            world.exchange(node, (node + 1) % 5).expect("it is admitted");
            world.run(Duration::from_secs(5));
            assert!(world.is_whole(), "after node {node} went to {version}");
        }
    }
}
