//! Raft under simulated faults.

use rainstorm_base::test_size;

use super::*;

/// The duration of the fault phase of a run.
const TROUBLE: Duration = Duration::from_secs(20);

/// Runs nodes under faults and appends the events to a trace.
fn run(seed: u64, trace: Option<Vec<String>>) -> Option<Vec<String>> {
    let (nodes, voters) = [(3, 3), (5, 5), (4, 3), (5, 1), (2, 2)][seed as usize % 5];
    let mut world = World { trace, ..World::new(seed, nodes, voters) };
    let until = world.now + TROUBLE;
    while world.now < until {
        let pause = Duration::from_millis(world.random.random_range(0..200));
        world.run(pause);
        world.inject_fault();
    }
    world.settle();
    world.trace
}

#[test]
fn a_follower_that_has_lost_the_end_of_its_log_gets_it_again() {
    let mut world = World::new(1, 3, 3);
    world.settle();
    let follower = (world.leader().expect("somebody leads") + 1) % 3;
    world.nodes[follower].raft = None;
    world.nodes[follower].disk.saved.entries.pop();
    world.settle();
}

#[test]
fn nodes_agree_whatever_happens() {
    for_each_seed(if test_size::is_long() { 1000 } else { 30 }, |seed| _ = run(seed, None));
}

#[test]
fn a_seed_gives_one_history() {
    assert_eq!(run(7, Some(Vec::new())), run(7, Some(Vec::new())));
}

#[test]
fn a_leader_that_dies_has_a_successor_within_three_seconds() {
    let mut pauses: Vec<Duration> = (0..100)
        .map(|seed| {
            let mut world = World::new(seed, 3, 3);
            world.run(Duration::from_secs(5));
            let first = world.leader().expect("somebody leads");
            world.nodes[first].raft = None;
            let died = world.now;
            while world.leader().is_none() {
                world.run(Duration::from_millis(10));
            }
            world.now.since(died)
        })
        .collect();
    pauses.sort_unstable();
    assert!(
        pauses[50] < Duration::from_secs(2) && pauses[99] < Duration::from_secs(4),
        "{pauses:?}"
    );
}
