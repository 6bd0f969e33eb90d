//! Model checking of four hosts with two points each, any of which may be down. In every order of
//! events, the ring never splits and always converges.

use super::*;

const HOSTS: usize = 4;

/// A set of hosts, as a bitmap.
type Set = usize;

/// The hosts that each host knows, including itself. A host that is down knows none.
type State = [Set; HOSTS];

fn members(set: Set) -> impl Iterator<Item = usize> {
    (0..HOSTS).filter(move |host| set & (1 << host) != 0)
}

struct Model {
    hosts: Vec<Host>,
    successors: usize,
    /// Returns the routing table for a set of hosts.
    routing_table: Vec<RoutingTable>,
    /// The hosts that one host reports to another, indexed by its known set, itself and the other
    /// host.
    told: Vec<[[Set; HOSTS]; HOSTS]>,
}

impl Model {
    fn new(layout: usize, successors: usize) -> Self {
        let hosts: Vec<Host> = (0..HOSTS).map(|node| host(layout * HOSTS + node, 2)).collect();
        let routing_table = (0..1 << HOSTS).map(|set| {
            let mut routing_table = RoutingTable::default();
            routing_table.add(Instant::MIN, members(set).map(|host| hosts[host].clone()));
            routing_table
        });
        let (routing_table, told) = (routing_table.collect(), Vec::new());
        let mut model = Self { hosts, successors, routing_table, told };
        model.told =
            model.routing_table.iter().map(|routing_table| model.told_by(routing_table)).collect();
        model
    }

    fn told_by(&self, routing_table: &RoutingTable) -> [[Set; HOSTS]; HOSTS] {
        std::array::from_fn(|own| {
            std::array::from_fn(|to| {
                let own = self.hosts[own].uuid;
                self.set(&routing_table.neighbours(&self.hosts[to], own, self.successors))
            })
        })
    }

    fn set<'a>(&self, hosts: impl IntoIterator<Item = &'a Host>) -> Set {
        let places =
            hosts.into_iter().filter_map(|host| self.hosts.iter().position(|it| it == host));
        places.fold(0, |set, place| set | (1 << place))
    }

    /// Makes one host stabilize with another, and learn its neighbours if it is alive.
    fn send_stabilize(&self, state: &mut State, from: usize, to: usize) -> Set {
        if state[to] == 0 {
            state[from] &= !(1 << to);
            return 0;
        }
        state[to] |= 1 << from;
        state[from] |= 1 << to;
        self.told[state[to]][to][from]
    }

    /// Makes a host stabilize with the mentioned hosts that it does not know.
    fn consider_hosts(&self, state: &mut State, host: usize, others: Set) {
        for other in members(others & !state[host]) {
            self.send_stabilize(state, host, other);
        }
    }

    /// Makes a host look up the successor of one of its points.
    fn search(&self, state: &mut State, host: usize, point: Key) {
        let near = |host: usize| self.routing_table[state[host]].near(point, self.successors);
        let own = self.hosts[host].uuid;
        let mut lookup = Lookup::new(point, own, near(host)).without(own);
        while let Some(asked) = lookup.next().cloned() {
            match members(self.set([&asked])).find(|asked| state[*asked] != 0) {
                Some(place) => lookup.answered(asked.uuid, near(place)),
                None => lookup.failed(asked.uuid),
            }
        }
        let owner = self.set(lookup.owner());
        self.consider_hosts(state, host, owner);
    }

    /// Returns the successors of a state.
    fn next(&self, state: &State) -> Vec<State> {
        let (mut next, running) = (Vec::new(), running(state));
        for host in members(running) {
            for other in members(state[host] & !(1 << host)) {
                let mut after = *state;
                let told = self.send_stabilize(&mut after, host, other);
                next.push(after);
                self.consider_hosts(&mut after, host, told);
                next.push(after);
            }
            for point in points_of(self.hosts[host].uuid, 2) {
                let mut after = *state;
                self.search(&mut after, host, point);
                next.push(after);
            }
        }
        next
    }

    /// Returns whether every host knows its neighbours, and no host that is down.
    fn is_right(&self, state: &State) -> bool {
        let running =
            (0..HOSTS).filter(|host| state[*host] != 0).fold(0, |set, host| set | (1 << host));
        members(running).all(|host| {
            let own = &self.hosts[host];
            let neighbours = points_of(own.uuid, 2).into_iter().flat_map(|point| {
                self.routing_table[running].next_to(point, own.uuid, self.successors)
            });
            self.set(neighbours) & !state[host] == 0 && state[host] & !running == 0
        })
    }
}

/// Returns the running hosts.
fn running(state: &State) -> Set {
    (0..HOSTS).filter(|host| state[*host] != 0).fold(0, |set, host| set | (1 << host))
}

/// Returns whether the running hosts form a connected graph through their routing tables.
fn is_whole(state: &State) -> bool {
    let running = running(state);
    let mut reached = running.isolate_lowest_one();
    for _ in 0..HOSTS {
        for host in members(running) {
            let known = state[host] & running;
            reached |= if reached & known == 0 { 0 } else { known };
        }
    }
    reached == running && running != 0
}

/// Returns all connected states.
fn states() -> Vec<State> {
    let all = (0..1_usize << (HOSTS * HOSTS)).map(|bits| -> State {
        std::array::from_fn(|host| (bits >> (host * HOSTS)) % (1 << HOSTS))
    });
    // A running host knows itself.
    let is_possible =
        |state: &State| (0..HOSTS).all(|host| state[host] == 0 || state[host] & (1 << host) != 0);
    all.filter(|state| is_possible(state) && is_whole(state)).collect()
}

#[test]
fn no_order_of_events_splits_a_ring_and_every_state_can_converge() {
    let states = states();
    for (layout, successors) in (0..2).flat_map(|layout| [(layout, 1), (layout, 2)]) {
        let model = Model::new(layout, successors);
        let next: BTreeMap<State, Vec<State>> =
            states.iter().map(|state| (*state, model.next(state))).collect();
        let mut right: BTreeSet<State> =
            states.iter().filter(|state| model.is_right(state)).copied().collect();
        for (state, next) in &next {
            assert!(next.iter().all(is_whole), "{state:?} is split, in layout {layout}");
            let stays = !right.contains(state) || next.iter().all(|next| right.contains(next));
            assert!(stays, "{state:?} does not stay right, in layout {layout}");
        }
        loop {
            let before = right.len();
            let gets_right =
                |(_, next): &(&State, &Vec<State>)| next.iter().any(|it| right.contains(it));
            let more: Vec<State> =
                next.iter().filter(gets_right).map(|(state, _)| *state).collect();
            right.extend(more);
            if right.len() == before {
                break;
            }
        }
        let wrong = states.iter().find(|state| !right.contains(*state));
        assert_eq!(wrong, None, "it cannot become right, in layout {layout} with {successors}");
    }
}
