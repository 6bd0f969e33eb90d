//! All nodes restart at once, and find each other through their seeds.

use rand::seq::SliceRandom as _;

use super::measurements::network;
use super::*;
use crate::Seeds;

const MASTERS: usize = 3;
const NODES: usize = 6;

/// Restarts three masters, which remember each other, and three workers. Each worker is given one
/// master.
fn restart(seed: u64) -> (World, Vec<Seeds>) {
    let mut world = World::settled(seed, NODES, network(0.0));
    (0..NODES).for_each(|node| world.start(node, 2));
    let address = |node: usize| world.processes[node].swim.own().address.to_string();
    let seeds = (0..NODES).map(|node| match node.checked_sub(MASTERS) {
        None => Seeds::new(Vec::new(), (0..MASTERS).map(address).collect()),
        Some(master) => Seeds::new(vec![address(master)], Vec::new()),
    });
    let seeds = seeds.collect();
    (world, seeds)
}

/// Makes a node contact its seeds that are not members.
fn meet(world: &mut World, node: usize, seeds: &Seeds) {
    let swim = &world.processes[node].swim;
    let others = swim.others().filter(|known| known.claim <= Claim::Suspect);
    let members = others.map(|known| known.member).chain([swim.own()]);
    let members: Vec<Member> = members.map(|member| (**member).clone()).collect();
    for address in seeds.missing(&members) {
        // A seed that is down is contacted again in the next round.
        let _ = world.exchange(node, world.addresses[address.as_str()]);
    }
}

/// Runs rounds of a second, in each of which every running node contacts its seeds.
fn run_rounds(world: &mut World, seeds: &[Seeds], rounds: usize) {
    for _ in 0..rounds {
        for (node, seeds) in seeds.iter().enumerate() {
            if world.processes[node].is_up {
                meet(world, node, seeds);
            }
        }
        world.run(Duration::from_secs(1));
    }
}

#[test]
fn two_halves_that_formed_after_a_restart_become_one_cluster() {
    let (mut world, seeds) = restart(1);
    for (node, other) in [(3, 0), (1, 2), (4, 1), (5, 2)] {
        world.exchange(node, other).expect("it is admitted");
    }
    world.run(Duration::from_mins(2));
    assert!(!world.is_whole(), "gossip alone does not join the halves");
    run_rounds(&mut world, &seeds, 5);
    assert!(world.is_whole());
}

#[test]
fn nodes_that_come_up_in_any_order_form_one_cluster() {
    for seed in 0..100 {
        let (mut world, seeds) = restart(seed);
        world.processes.iter_mut().for_each(|process| process.is_up = false);
        let mut order: Vec<usize> = (0..NODES).collect();
        order.shuffle(&mut world.random);
        for node in order {
            world.start(node, 2);
            let rounds = world.random.random_range(0..3);
            run_rounds(&mut world, &seeds, rounds);
        }
        run_rounds(&mut world, &seeds, 5);
        assert!(world.is_whole(), "seed {seed}");
    }
}

#[test]
fn a_node_that_runs_on_after_leaving_does_not_refute_its_own_announcement() {
    let mut world = World::settled(1, 3, network(0.0));
    world.change(0, Swim::leave);
    world.run(Duration::from_secs(2));
    let left = world.processes[0].swim.own().uuid;
    for process in &world.processes[1..] {
        let known = process.swim.others().find(|known| known.member.uuid == left);
        assert_eq!(known.map(|known| known.claim), Some(Claim::Left));
    }
}
