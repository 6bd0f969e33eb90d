//! A seeded simulation of [`State`] and its schedule, in steps of a millisecond.
//!
//! `RAINSTORM_TIMELINE_SEEDS` sets the number of runs, and `RAINSTORM_TIMELINE_SEED` selects one.
//!
//! - `model`: the relations and their durable states, with which everything is compared
//! - `records`: group commits, summaries and changes of leader
//! - `files`: flushes, merges and foreign commits
//! - `jobs`: the jobs of views
//! - `clients`: sessions and subscribers
//! - `progress`: checks lag, cost and the size of the history

mod clients;
mod files;
mod jobs;
pub(crate) mod model;
mod progress;
mod records;
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::clients::Clients;
use self::files::Directory;
use self::jobs::Job;
use self::model::Graph;
use self::records::{Leader, Log};
use crate::schedule::{Effect, Now, RelationId};
use crate::state::State;
use crate::state::relation::Relation;

/// The parts of a run, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Faults,
    /// Everything is started again, except that one view may stay in a tick for ever.
    Recovery,
    /// Readers must be answered in time.
    Reads,
    /// Only writers are left, so views tick for their freshness alone.
    Writes,
    /// The views catch up.
    Settling,
    Idle,
}

/// A mistake that the simulation makes on purpose, to show that the checks notice it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Planted {
    ReadsBeyondTheTick,
    IgnoresFloors,
    ForgetsFlushAttempts,
    LosesTheLastRecord,
    NeverTrims,
    Oversleeps,
    TicksIdleViews,
}

/// What happens after a delay.
type Event = Box<dyn FnOnce(&mut Simulation)>;

struct Simulation {
    random: StdRng,
    planted: Option<Planted>,
    phase: Phase,
    now_ms: u64,
    /// What the leader's wall clock shows at time 0.
    wall_offset_ms: i64,
    /// By their times, and then in the order in which they were added.
    events: BTreeMap<(u64, usize), Event>,
    last_event: usize,
    graph: Graph,
    log: Log,
    leader: Leader,
    /// The files and the job of each relation.
    directories: Vec<Directory>,
    jobs: Vec<Job>,
    clients: Clients,
    /// How often each situation has occurred.
    seen: BTreeMap<&'static str, u64>,
}

impl Simulation {
    fn new(seed: u64, planted: Option<Planted>) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let (graph, mut log, wall_offset_ms) =
            (Graph::random(&mut random), Log::default(), 100_000);
        let mut simulation = Self {
            planted,
            phase: Phase::Faults,
            now_ms: 0,
            wall_offset_ms,
            events: BTreeMap::new(),
            last_event: 0,
            leader: log.open(0, wall_offset_ms),
            log,
            directories: graph.0.iter().map(|_| Directory::new()).collect(),
            jobs: graph.0.iter().map(|_| Job::default()).collect(),
            clients: Clients::default(),
            seen: BTreeMap::new(),
            random,
            graph,
        };
        simulation.load_all();
        simulation
    }

    /// Runs all phases, and returns how often each situation has occurred.
    fn run(mut self) -> BTreeMap<&'static str, u64> {
        self.run_phase(Phase::Faults, 2500);
        self.run_phase(Phase::Recovery, 1000);
        self.stall_a_view();
        self.run_phase(Phase::Reads, 500);
        self.unsubscribe_all();
        self.run_phase(Phase::Writes, 200);
        self.check_cost_of_freshness(1000);
        self.run_phase(Phase::Settling, 700);
        self.check_cost_of_idleness(500);
        self.check_history_is_short();
        self.seen
    }

    fn run_phase(&mut self, phase: Phase, duration_ms: u64) {
        self.phase = phase;
        for _ in 0..duration_ms {
            self.step();
        }
    }

    fn step(&mut self) {
        self.now_ms += 1;
        while let Some(event) = self.events.first_entry().filter(|it| it.key().0 <= self.now_ms) {
            event.remove()(self);
        }
        if self.fault(0.002) {
            self.change_leader();
        }
        if self.fault(0.002) {
            self.wall_offset_ms += self.random.random_range(-1000..1000);
        }
        if self.random.random_bool(0.005) {
            self.summarize();
        }
        let relation = self.random.random_range(0..self.graph.0.len());
        self.supervise(relation);
        self.maintain(relation);
        self.run_clients(relation);
        // The ticker and the writer of records are separate tasks.
        if self.random.random_bool(0.5) {
            self.begin_record();
        }
        self.poll();
        self.begin_record();
        self.check_progress();
    }

    /// Polls the schedule only when the ticker would, so that a missing wake-up shows.
    fn poll(&mut self) {
        let elapsed = Duration::from_millis(self.now_ms - self.leader.started_ms);
        let is_due = self.leader.due.is_some_and(|due| due <= elapsed);
        let oversleeps = self.planted == Some(Planted::Oversleeps) && self.phase == Phase::Writes;
        if oversleeps || !std::mem::take(&mut self.leader.has_changed) && !is_due {
            return;
        }
        let (now, mut effects) = (Now { wall_ms: self.wall_ms(), elapsed }, Vec::new());
        self.leader.due = self.leader.state.schedule.poll(now, &mut effects);
        for effect in effects {
            match effect {
                Effect::Run(view, at) => self.trigger(self.index_of(view), at),
                Effect::Ready(demand, common) => self.answer(demand, Some(common)),
                Effect::Refused(demand) => self.answer(demand, None),
            }
        }
    }

    fn wall_ms(&self) -> i64 {
        self.wall_offset_ms + self.now_ms as i64
    }

    /// Returns whether a fault with this probability happens.
    fn fault(&mut self, probability: f64) -> bool {
        self.phase == Phase::Faults && self.random.random_bool(probability)
    }

    fn note(&mut self, situation: &'static str) {
        *self.seen.entry(situation).or_default() += 1;
    }

    /// Runs an event after a millisecond or two, or much later during the faults.
    fn soon(&mut self, event: impl FnOnce(&mut Self) + 'static) {
        let longest_ms = if self.fault(0.03) { 150 } else { 2 };
        self.within(longest_ms, event);
    }

    fn within(&mut self, longest_ms: u64, event: impl FnOnce(&mut Self) + 'static) {
        let at = self.now_ms + self.random.random_range(1..=longest_ms);
        self.last_event += 1;
        self.events.insert((at, self.last_event), Box::new(event));
    }

    /// Like [`soon`](Self::soon), unless the leader changes before.
    fn soon_in_term(&mut self, event: impl FnOnce(&mut Self) + 'static) {
        let term = self.leader.term;
        self.soon(move |simulation| {
            if simulation.leader.term == term {
                event(simulation);
            }
        });
    }

    /// Returns the state for a change that wakes the ticker.
    fn change(&mut self) -> &mut State {
        self.leader.has_changed = true;
        &mut self.leader.state
    }

    fn relation(&self, index: usize) -> &Relation {
        &self.leader.state.relations[self.graph.0[index].definition.url()]
    }

    fn relation_mut(&mut self, index: usize) -> &mut Relation {
        self.leader.state.register(&self.graph.0[index].definition)
    }

    fn index_of(&self, id: RelationId) -> usize {
        (0..self.graph.0.len()).find(|index| self.relation(*index).id == id).unwrap()
    }
}
