//! Model checking of three nodes with `stateright`. It explores all states within bounds, and runs
//! [`Raft`] itself rather than a model of it.
//!
//! At any step a node may start an election, propose, send a heartbeat, receive a message or crash,
//! also between sending and persisting. The network holds a few messages indefinitely, delivers
//! them in any order and any number of times, and loses the rest. Pre-votes are left out, since
//! they only delay elections. The simulation covers snapshots and configuration changes.
//!
//! `RAINSTORM_RAFT_MODEL=3,3,1` sets the bounds: terms, entries per log, and messages in the
//! network.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::Mutex;

use stateright::{Checker as _, Model, Property};

use crate::node::*;
use crate::simulation::{id, place};
use crate::wire;

const NODES: usize = 3;
/// The clock is frozen. Timeouts are ordinary steps.
const NOW: Instant = Instant::from_millis(0);

/// The key of an [`Interned`] value.
type Key = usize;

/// Distinct values by key. They are compared by their `Debug` output, which covers every field.
struct Interned<T> {
    values: Vec<T>,
    keys: HashMap<String, Key>,
}

impl<T: Debug> Interned<T> {
    fn new() -> Self {
        Self { values: Vec::new(), keys: HashMap::new() }
    }

    fn key(&mut self, value: T) -> Key {
        *self.keys.entry(format!("{value:?}")).or_insert_with(|| {
            self.values.push(value);
            self.values.len() - 1
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Input {
    /// An election, or a leader's heartbeat.
    Timeout,
    Propose,
    Deliver(Key),
}

/// A node's state after a step, and the messages that it sent.
type Outcome = (Key, Vec<Key>);

/// The states and transitions of single nodes. They are far fewer than the cluster's, and are
/// memoized.
struct Steps {
    nodes: Interned<Raft>,
    /// The messages, each with its sender and receiver.
    messages: Interned<(Uuid, Uuid, Message)>,
    outcomes: HashMap<(Key, Input), Vec<Outcome>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    nodes: [Key; NODES],
    /// Sorted.
    network: Vec<Key>,
    /// The first leader of each term.
    leaders: Vec<Option<Uuid>>,
    /// For each index that any node has applied: the entry's term, and the node's at that time.
    applied: Vec<(Term, Term)>,
}

struct Cluster {
    terms: Term,
    entries: Index,
    messages: usize,
    /// Whether a crash loses a node's vote: an injected bug that the checker must find.
    forgets_votes: bool,
    steps: Mutex<Steps>,
}

fn start(own: Uuid, hard_state: HardState, entries: Vec<Entry>) -> Raft {
    let group = Group { voters: (0..NODES).map(id).collect(), ..Group::default() };
    let saved = PersistentState { hard_state, base: Position::default(), group, entries };
    Raft::new(Config::default(), own, saved, NOW, 0)
}

impl Steps {
    /// Interns a node, ignoring the state that only affects timeouts and read forwarding.
    fn outcome(&mut self, raft: Raft, in_flight: Vec<(Uuid, Message)>) -> Outcome {
        let in_flight = in_flight
            .into_iter()
            .map(|(to, message)| self.messages.key((raft.own, to, message)))
            .collect();
        let random = Xoshiro256PlusPlus::seed_from_u64(0);
        (
            self.nodes.key(Raft { random, deadline: NOW, last_contact: NOW, leader: None, ..raft }),
            in_flight,
        )
    }
}

impl Cluster {
    fn new(bounds: &str) -> Self {
        let bounds: Vec<u64> = bounds.split(',').map(|bound| bound.parse().unwrap()).collect();
        let steps =
            Steps { nodes: Interned::new(), messages: Interned::new(), outcomes: HashMap::new() };
        Self {
            terms: bounds[0],
            entries: bounds[1],
            messages: bounds[2] as usize,
            forgets_votes: false,
            steps: Mutex::new(steps),
        }
    }

    /// Returns the outcomes of an input: a crash before anything is persisted, or the complete
    /// work.
    fn step(&self, steps: &mut Steps, node: Key, input: Input) -> Vec<Outcome> {
        let mut raft = steps.nodes.values[node].clone();
        let vote = raft.hard_state.vote.filter(|_| !self.forgets_votes);
        let crashed = start(raft.own, HardState { vote, ..raft.hard_state }, raft.entries_after(0));
        match input {
            Input::Timeout if raft.is_leader() => raft.heartbeat(NOW),
            Input::Timeout => raft.campaign(NOW, false),
            Input::Propose => _ = raft.propose(vec![wire::bytes(raft.own)]),
            Input::Deliver(message) => {
                let (from, _, message) = steps.messages.values[message].clone();
                raft.handle_message(NOW, from, message);
            }
        }
        if raft.hard_state.term > self.terms || raft.last().index > self.entries {
            return vec![steps.outcome(crashed, Vec::new())];
        }
        let (mut ready, mut in_flight) = (raft.take_ready(), Vec::new());
        let crashed = steps.outcome(crashed, ready.messages.clone());
        while !ready.is_empty() {
            assert!(!ready.contradicted, "a node was told to undo what it had applied");
            raft.on_persisted(NOW);
            in_flight.extend(ready.messages.into_iter().chain(ready.persisted_messages));
            ready = raft.take_ready();
        }
        vec![crashed, steps.outcome(raft, in_flight)]
    }

    /// Returns whether a predicate holds for all pairs of nodes.
    fn all_pairs(&self, state: &State, holds: impl Fn(&Raft, &Raft) -> bool) -> bool {
        let steps = self.steps.lock().unwrap();
        let nodes = state.nodes.map(|node| &steps.nodes.values[node]);
        (0..NODES).all(|number| holds(nodes[number], nodes[(number + 1) % NODES]))
    }

    fn all(&self, state: &State, holds: impl Fn(&Raft) -> bool) -> bool {
        self.all_pairs(state, |node, _| holds(node))
    }
}

/// Returns all subsets of the messages with the given size. Smaller subsets add no behaviour,
/// because no message has to be delivered.
fn choices(mut messages: Vec<Key>, kept: usize) -> impl Iterator<Item = Vec<Key>> {
    messages.sort_unstable();
    messages.dedup();
    let kept = kept.min(messages.len()) as u32;
    let masks = (0_u32..1 << messages.len()).filter(move |mask| mask.count_ones() == kept);
    masks.map(move |mask| {
        (0..messages.len()).filter(|bit| mask >> bit & 1 == 1).map(|bit| messages[bit]).collect()
    })
}

impl Model for Cluster {
    type State = State;
    /// A node, its input, and the resulting node and network.
    type Action = (usize, Input, Key, Vec<Key>);

    fn init_states(&self) -> Vec<State> {
        let mut steps = self.steps.lock().unwrap();
        let new = |number| start(id(number), HardState::default(), Vec::new());
        let nodes = std::array::from_fn(|number| steps.outcome(new(number), Vec::new()).0);
        let leaders = vec![None; self.terms as usize + 1];
        vec![State { nodes, network: Vec::new(), leaders, applied: Vec::new() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        let steps = &mut *self.steps.lock().unwrap();
        let own =
            (0..NODES).flat_map(|number| [(number, Input::Timeout), (number, Input::Propose)]);
        let deliver =
            |message: &Key| (place(steps.messages.values[*message].1), Input::Deliver(*message));
        for (number, input) in own.chain(state.network.iter().map(deliver)).collect::<Vec<_>>() {
            let node = state.nodes[number];
            if !steps.outcomes.contains_key(&(node, input)) {
                let outcomes = self.step(steps, node, input);
                steps.outcomes.insert((node, input), outcomes);
            }
            for (next, in_flight) in &steps.outcomes[&(node, input)] {
                if *next != node || !in_flight.is_empty() {
                    let networks = choices([&state.network[..], in_flight].concat(), self.messages);
                    actions.extend(networks.map(|network| (number, input, *next, network)));
                }
            }
        }
    }

    fn next_state(
        &self,
        state: &State,
        (number, input, node, network): Self::Action,
    ) -> Option<State> {
        let mut next = State { network, ..state.clone() };
        next.nodes[number] = node;
        let steps = self.steps.lock().unwrap();
        let raft = &steps.nodes.values[node];
        if raft.is_leader() {
            // Symmetry: up to renaming of nodes, node 0 is always the first leader, elected by node
            // 1.
            if let Input::Deliver(vote) = input
                && state.leaders.iter().all(Option::is_none)
                && (number, place(steps.messages.values[vote].0)) != (0, 1)
            {
                return None;
            }
            next.leaders[raft.hard_state.term as usize].get_or_insert(raft.own);
        }
        let new = raft.log.range(next.applied.len() as Index + 1, raft.applied_index);
        next.applied.extend(new.iter().map(|entry| (entry.at.term, raft.hard_state.term)));
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("election safety", |cluster: &Self, state| {
                cluster.all(state, |node| {
                    !node.is_leader()
                        || state.leaders[node.hard_state.term as usize] == Some(node.own)
                })
            }),
            Property::always("log matching", |cluster: &Self, state| {
                cluster.all_pairs(state, |one, other| {
                    let shared = (1..=one.last().index)
                        .rfind(|index| one.position(*index) == other.position(*index));
                    shared.is_none_or(|index| one.log.range(1, index) == other.log.range(1, index))
                })
            }),
            Property::always("leader completeness", |cluster: &Self, state| {
                cluster.all(state, |node| {
                    !node.is_leader()
                        || (1..).zip(&state.applied).all(|(index, (term, applied_in))| {
                            node.hard_state.term < *applied_in
                                || node.log.term_at(index) == Some(*term)
                        })
                })
            }),
            Property::always("state machine safety", |cluster: &Self, state| {
                cluster.all(state, |node| {
                    (1..=node.applied_index)
                        .zip(&state.applied)
                        .all(|(index, (term, _))| node.log.term_at(index) == Some(*term))
                })
            }),
            Property::sometimes(
                "a leader commits an entry of an earlier one",
                |_, state: &State| state.applied.iter().any(|(term, applied_in)| term < applied_in),
            ),
        ]
    }
}

#[test]
fn all_states_within_the_bounds_are_safe() {
    let bounds = std::env::var("RAINSTORM_RAFT_MODEL").unwrap_or("2,2,1".to_owned());
    let checker = Cluster::new(&bounds).checker().spawn_bfs().join();
    println!("{} states within {bounds}", checker.unique_state_count());
    checker.assert_properties();
}

#[test]
fn a_disk_that_loses_votes_is_detected() {
    let cluster = Cluster { forgets_votes: true, ..Cluster::new("1,1,1") };
    cluster.checker().spawn_bfs().join().assert_any_discovery("election safety");
}
