//! A seeded simulation of the job manager, with workers and a store that are slow, fail and crash.
//!
//! The job copies numbered rows from splits into a sink. Each run restores from where the previous
//! one ended or was abandoned with effects in flight, and sometimes from an earlier checkpoint.
//! When the job finishes, every row must have been published exactly once. A job that overwrites
//! its table sometimes restarts from the beginning instead; its staged output follows the rules of
//! the filesystem committer. Tasks that outlive their master are adopted.

pub(crate) mod graph;
pub(crate) mod satisfied;
pub(crate) mod sink;
mod start;
mod view;
mod workers;

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::{Attempt, Epoch, ErrorKind, Generation, JobId, StageId};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::graph::{SPLITS, graph, split};
use self::sink::SimulatedSink;
use self::workers::Tasks;
use super::*;

/// A scheduled event. The sequence number makes the order total.
struct Event(i64, u64, What);

enum What {
    Deliver(Message),
    /// The store's reply to the master of one run.
    Answer(u64, Message),
    /// An effect that the master of one run has requested.
    Perform(u64, Effect),
    Advance(WorkerId, Generation),
    Tick,
}

impl PartialEq for Event {
    fn eq(&self, other: &Self) -> bool {
        (self.0, self.1) == (other.0, other.1)
    }
}
impl Eq for Event {}
impl PartialOrd for Event {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Event {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (other.0, other.1).cmp(&(self.0, self.1))
    }
}

struct Simulation {
    random: StdRng,
    now: i64,
    sequence: u64,
    events: BinaryHeap<Event>,
    /// Messages and commands of one worker keep their order.
    lanes: BTreeMap<String, i64>,
    workers: BTreeMap<WorkerId, Tasks>,
    head: Head,
    head_version: u64,
    /// The number of the run, and the version of `head` that each run has read or written.
    run: u64,
    versions: BTreeMap<u64, u64>,
    manifests: BTreeMap<CheckpointRef, Arc<Manifest>>,
    sink: SimulatedSink,
    /// The generations that started from the beginning.
    fresh: BTreeSet<u64>,
    /// The attempt that `head` names.
    claimed: Option<(Generation, Attempt, PlannedGraph)>,
    /// The attempt that `head` named when this run began, if the run reuses its graph.
    resumed: Option<(Generation, Attempt, PlannedGraph)>,
    faults: f64,
    trace: String,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            now: 0,
            sequence: 0,
            events: BinaryHeap::new(),
            lanes: BTreeMap::new(),
            workers: BTreeMap::new(),
            head: Head {
                format: checkpoint::manifest::HEAD_FORMAT,
                generation: 0,
                leader_epoch: 1,
                last_epoch: 0,
                checkpoints: vec![],
                savepoints: vec![],
                taken_back: [].into(),
                request_id: String::new(),
                line: String::new(),
                attempt: None,
            },
            head_version: 0,
            run: 0,
            versions: BTreeMap::new(),
            manifests: BTreeMap::new(),
            sink: SimulatedSink::default(),
            fresh: BTreeSet::new(),
            claimed: None,
            resumed: None,
            faults: 0.1,
            trace: String::new(),
        }
    }

    fn instant(&self) -> Instant {
        Instant::from_millis(self.now)
    }

    fn fault(&mut self) -> bool {
        let faults = self.faults;
        self.random.random_bool(faults)
    }

    fn after(&mut self, lane: &str, what: What) {
        let mut at = self.now + self.random.random_range(1..30);
        if !lane.is_empty() {
            let last = self.lanes.entry(lane.to_owned()).or_insert(0);
            at = at.max(*last);
            *last = at;
        }
        self.sequence += 1;
        self.events.push(Event(at, self.sequence, what));
    }

    fn say(&mut self, worker: &WorkerId, attempt: (Generation, Attempt), message: WorkerMessage) {
        let message = Message::Worker(worker.clone(), attempt.0, attempt.1, message);
        if self.fault() {
            self.after(&format!("{worker}>"), What::Deliver(message.clone()));
        }
        self.after(&format!("{worker}>"), What::Deliver(message));
    }

    /// Schedules effects. Those for a worker stay in order and may be duplicated. Store effects may
    /// be reordered.
    fn perform_later(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            let _ = writeln!(self.trace, "{} {effect:?}", self.now);
            let lane = match &effect {
                Effect::Deploy(worker, _)
                | Effect::Start(worker, ..)
                | Effect::TriggerCheckpoint(worker, ..)
                | Effect::Stop(worker, ..)
                | Effect::Release(worker, ..) => format!(">{worker}"),
                _ => String::new(),
            };
            if !lane.is_empty() && self.fault() {
                self.after(&lane, What::Perform(self.run, effect.clone()));
            }
            self.after(&lane, What::Perform(self.run, effect));
        }
    }

    fn perform(&mut self, run: u64, effect: Effect) {
        let store_fails = self.fault();
        let failed = Message::StoreFailed(Failure::new(ErrorKind::Retry, "store"));
        match effect {
            Effect::Prepare if store_fails => self.after("", What::Answer(run, failed)),
            Effect::Prepare => self.prepare(run),
            Effect::WriteManifest(_) if store_fails => self.after("", What::Answer(run, failed)),
            Effect::WriteManifest(manifest) => {
                let before = self.manifests.insert(manifest.checkpoint, manifest);
                assert_eq!(before, None, "manifest names are never used twice");
                self.after("", What::Answer(run, Message::ManifestWritten));
            }
            Effect::SwingHead(..) | Effect::ClaimAttempt(..) if store_fails => {
                self.after("", What::Answer(run, failed));
            }
            Effect::SwingHead(..) | Effect::ClaimAttempt(..)
                if self.versions[&run] != self.head_version =>
            {
                let refusal = Failure::new(ErrorKind::Invalid, "the job was taken over");
                self.after("", What::Answer(run, Message::StoreFailed(refusal)));
            }
            Effect::ClaimAttempt(attempt, graph, _) => {
                self.claimed = Some((Generation(self.head.generation), attempt, graph));
                self.write_head(run, Message::AttemptClaimed);
            }
            // The answer to the first attempt was lost.
            Effect::SwingHead(checkpoint, _) if self.head.checkpoints.contains(&checkpoint) => {
                self.after("", What::Answer(run, Message::HeadSwung));
            }
            Effect::SwingHead(checkpoint, _) => {
                assert!(self.manifests.contains_key(&checkpoint), "the manifest comes first");
                if !self.sink.overwrites {
                    self.check_nothing_is_lost(&self.manifests[&checkpoint]);
                }
                assert_eq!(checkpoint.generation, self.head.generation);
                let epochs = self.head.checkpoints.iter().map(|kept| kept.epoch);
                assert!(epochs.max().unwrap_or(0) < checkpoint.epoch, "epochs rise");
                if self.fresh.contains(&self.head.generation) {
                    let generation = self.head.generation;
                    self.head.checkpoints.retain(|kept| kept.generation == generation);
                }
                self.head.checkpoints.push(checkpoint);
                self.head.last_epoch = checkpoint.epoch;
                self.write_head(run, Message::HeadSwung);
            }
            Effect::CommitSinks(id, sinks) => {
                // The store may fail before it publishes, or its answer may be lost after.
                let loses_answer = self.fault();
                if !store_fails {
                    self.sink.publish(&self.head, &id, &sinks);
                }
                let lost = store_fails || loses_answer;
                let answer = if lost { failed } else { Message::SinksCommitted };
                self.after("", What::Answer(run, answer));
            }
            Effect::CollectGarbage
            | Effect::ReportCheckpoint(..)
            | Effect::ReportUnchanged(_)
            | Effect::Report(..) => {}
            effect => self.command(run, effect),
        }
    }

    /// Records that a run has written `head`. The reply may be lost.
    fn write_head(&mut self, run: u64, answer: Message) {
        self.head_version += 1;
        self.versions.insert(run, self.head_version);
        let lost = Message::StoreFailed(Failure::new(ErrorKind::Retry, "store"));
        let answer = if self.fault() { lost } else { answer };
        self.after("", What::Answer(run, answer));
    }

    fn prepare(&mut self, run: u64) {
        self.head_version += 1;
        self.versions.insert(run, self.head_version);
        let adopted = self.adopt(run);
        if adopted.is_none() {
            self.claim_generation();
        }
        let Head { generation, last_epoch, .. } = self.head;
        let counts = |kept: &&CheckpointRef| {
            kept.generation == generation || !self.fresh.contains(&generation)
        };
        let from = self.head.checkpoints.last().filter(counts);
        let restored = from.map(|kept| Arc::clone(&self.manifests[kept]));
        let prepared = Prepared {
            generation: Generation(generation),
            // The numbers of uncommitted checkpoints may be reused, because the generation
            // distinguishes them.
            committed: Epoch(last_epoch),
            restored,
            splits: [(StageId(0), (1..=SPLITS).map(split).collect())].into(),
            homes: BTreeMap::new(),
            adopted,
        };
        self.after("", What::Answer(run, Message::Prepared(Box::new(prepared))));
    }

    /// Starts a generation from the last checkpoint, an earlier one, or the beginning.
    fn claim_generation(&mut self) {
        self.head.generation += 1;
        let ended = self.head.checkpoints.last().is_some_and(|kept| kept.last);
        let fresh = self.sink.overwrites && self.fault();
        if fresh {
            let _ = writeln!(self.trace, "{} starts fresh", self.now);
            self.fresh.insert(self.head.generation);
            self.sink.last_published = false;
        } else if self.sink.overwrites && ended {
            // A job that has replaced its table is not rolled back.
        } else if self.head.checkpoints.len() > 1 && self.fault() {
            let kept = self.random.random_range(1..self.head.checkpoints.len());
            self.head.checkpoints.truncate(kept);
        }
        let from = self.head.checkpoints.last().filter(|_| !fresh);
        let restored = from.map(|kept| Arc::clone(&self.manifests[kept]));
        if restored.is_none() {
            self.fresh.insert(self.head.generation);
        }
        if let Some(restored) = &restored
            && restored.checkpoint.epoch < self.head.last_epoch
        {
            let _ = writeln!(self.trace, "{} goes back", self.now);
            self.sink.roll_backs.push((self.head.generation, restored.checkpoint.epoch));
            self.sink.last_published = false;
        }
    }

    /// Injects an event into the running job: a worker leaves, returns or joins, or the job is
    /// moved or cancelled.
    fn interfere(&mut self) {
        let rescaled = graph(self.random.random_range(1..5));
        let messages = [
            Message::WorkerLost(WorkerId::new("w1")),
            Message::WorkerLeaves(WorkerId::new("w0")),
            workers(3),
            workers(5),
            Message::Savepoint,
            Message::Rescale(PlannedGraph(rescaled)),
            Message::Cancel,
        ];
        for message in messages {
            if self.fault() {
                let at = self.now + self.random.random_range(1..400);
                self.sequence += 1;
                self.events.push(Event(at, self.sequence, What::Answer(self.run, message)));
            }
        }
    }

    /// Runs the job once; it may be abandoned midway, as by a master that dies.
    fn run(&mut self) -> Option<JobState> {
        let mut config = JobConfig::new(JobId::new("job"));
        config.adoptable = true;
        config.restore = Some(RestorePoint::Latest);
        config.checkpoint_timeout = Duration::from_secs(1);
        // The previous run's effects in flight still happen, but their replies are dropped.
        let mut events = std::mem::take(&mut self.events).into_vec();
        events.retain(|event| !matches!(event.2, What::Tick));
        self.events = events.into();
        self.run += 1;
        let abandoned_at = (self.fault() || self.fault() || self.fault())
            .then(|| self.now + self.random.random_range(1..400));
        let mut effects = Vec::new();
        let claimed = self.claimed.clone().filter(|_| !self.fault());
        self.resumed.clone_from(&claimed);
        let parallelism = self.random.random_range(1..5);
        let graph = claimed.map_or_else(|| graph(parallelism), |(.., graph)| graph.0);
        let mut job = JobManager::start(config, graph, self.instant(), &mut effects)
            .with_initial_checkpoint(parallelism == 1);
        self.after("", What::Answer(self.run, workers(3)));
        self.interfere();
        loop {
            self.perform_later(std::mem::take(&mut effects));
            if job.state().is_end() {
                self.check_stays_ended(&mut job);
                return Some(job.state());
            }
            if abandoned_at.is_some_and(|at| at <= self.now) {
                return None;
            }
            if let Some(at) = job.next_timeout() {
                self.sequence += 1;
                let wait_ms = at.since(self.instant()).as_millis() as i64;
                self.events.push(Event(self.now + wait_ms, self.sequence, What::Tick));
            }
            let Event(at, _, what) = self.events.pop().expect("an event is always pending");
            self.now = self.now.max(at);
            match what {
                What::Answer(run, _) if run != self.run => {}
                What::Deliver(message) | What::Answer(_, message) => {
                    job.handle_message(self.instant(), message, &mut effects);
                }
                What::Perform(run, effect) => self.perform(run, effect),
                What::Advance(worker, generation) => self.advance(&worker, generation),
                What::Tick => {
                    if job.next_timeout().is_some_and(|due| due <= self.instant()) {
                        job.handle_timeout(self.instant(), &mut effects);
                    }
                }
            }
        }
    }

    /// Delivers all messages still in flight to a job that has ended.
    fn check_stays_ended(&self, job: &mut JobManager) {
        let (end, mut effects) = (job.state(), Vec::new());
        for Event(_, _, what) in &self.events {
            if let What::Deliver(message) = what {
                job.handle_message(self.instant(), message.clone(), &mut effects);
            }
        }
        job.handle_message(self.instant(), workers(5), &mut effects);
        job.handle_timeout(self.instant() + Duration::from_hours(1), &mut effects);
        assert_eq!((job.state(), effects), (end, vec![]), "nothing happens after the end");
    }

    /// Checks that the table, plus a checkpoint's committables, has exactly the rows read up to
    /// that checkpoint.
    fn check_nothing_is_lost(&self, manifest: &Manifest) {
        let splits = manifest.sources.values().flat_map(|source| &source.splits);
        let read: usize =
            splits.map(|state| state.split.position.parse::<usize>().expect("position")).sum();
        let ready: usize = manifest.committables().values().map(Vec::len).sum();
        assert_eq!(self.sink.rows().len() + ready, read, "{:?}", manifest.checkpoint);
    }

    /// Runs the job until it is finished, then checks what was published.
    fn run_to_end(seed: u64, overwrites: bool) -> String {
        let mut simulation = Self::new(seed);
        simulation.sink.overwrites = overwrites;
        for runs in 0.. {
            let end = simulation.run();
            let _ = writeln!(simulation.trace, "{} ended {end:?}", simulation.now);
            if end == Some(JobState::Finished) {
                break;
            }
            // Faults stop eventually, so that the job can finish.
            simulation.faults = if runs > 20 { 0.0 } else { simulation.faults };
        }
        assert!(simulation.sink.last_published, "seed {seed}: finished before the last commit");
        // Masters that were abandoned may still commit what they had decided.
        while let Some(Event(_, _, what)) = simulation.events.pop() {
            if let What::Perform(run, effect @ Effect::CommitSinks(..)) = what {
                simulation.perform(run, effect);
            }
        }
        let mut rows = simulation.sink.rows();
        rows.sort();
        let mut expected: Vec<_> = (1..=SPLITS)
            .flat_map(|number| (0..number * 7).map(move |row| format!("s{number}:{row}")))
            .collect();
        expected.sort();
        assert_eq!(rows, expected, "seed {seed}: rows are published exactly once");
        simulation.trace
    }
}

fn workers(count: usize) -> Message {
    let slots = |n| WorkerSlots { worker: WorkerId::new(&format!("w{n}")), slots: 1, used: 0 };
    Message::Workers((0..count).map(slots).collect())
}

#[test]
fn every_row_is_published_exactly_once_whatever_fails() {
    let (mut restored, mut restarted, mut rolled_back, mut adopted) = (0, 0, 0, 0);
    for seed in 0..500 {
        let trace = Simulation::run_to_end(seed, false);
        restored += usize::from(trace.matches("ended").count() > 1);
        adopted += usize::from(trace.contains("Attach"));
        restarted += usize::from(trace.contains("Report(Restarting"));
        rolled_back += usize::from(trace.contains("goes back"));
    }
    assert!(adopted > 20, "some outlive their master: {adopted}");
    assert!(restored > 150, "many are restored by hand: {restored}");
    assert!(restarted > 250, "the faults make most runs restart: {restarted}");
    assert!(rolled_back > 20, "some go back to an earlier checkpoint: {rolled_back}");
}

#[test]
fn a_job_that_overwrites_its_table_leaves_every_row_in_it_once() {
    let (mut fresh, mut rolled_back) = (0, 0);
    for seed in 0..500 {
        let trace = Simulation::run_to_end(seed, true);
        fresh += usize::from(trace.contains("starts fresh"));
        rolled_back += usize::from(trace.contains("goes back"));
    }
    assert!(fresh > 50, "some start fresh: {fresh}");
    assert!(rolled_back > 20, "some go back to an earlier checkpoint: {rolled_back}");
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    for (seed, overwrites) in [(0, false), (1, false), (2, false), (3, true), (4, true)] {
        let run = || Simulation::run_to_end(seed, overwrites);
        assert_eq!(run(), run());
    }
}
