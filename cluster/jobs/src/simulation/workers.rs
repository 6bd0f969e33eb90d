//! The workers of the simulation.

use rainstorm_core::connector::{Committable, SplitState};
use rainstorm_runtime::state::Counts;
use rainstorm_runtime::task::TaskId;

use super::*;
use crate::simulation::graph::{SINK, SOURCE, rows_of};

/// One worker's part of an attempt.
#[derive(Default)]
pub(super) struct Tasks {
    attempt: Option<(Generation, Attempt)>,
    splits: BTreeMap<TaskId, Vec<SplitState>>,
    started: bool,
    /// The newest run that has commanded them.
    leader: u64,
    triggered: Epoch,
    finished: BTreeSet<TaskId>,
    /// Split and rows that are staged but not in a snapshot.
    staged: Vec<String>,
    /// The committables that are in a snapshot, and not known to be committed.
    ready: Vec<(Epoch, Committable)>,
}

impl Simulation {
    /// Hands the tasks of the claimed attempt to a run. Returns them if none is missing.
    pub(super) fn adopt(&mut self, run: u64) -> Option<Adopted> {
        let (generation, attempt, graph) = self.resumed.clone()?;
        let (mut placement, mut triggered) = (BTreeMap::new(), Epoch(0));
        for (worker, tasks) in &mut self.workers {
            if tasks.attempt == Some((generation, attempt)) {
                tasks.leader = tasks.leader.max(run);
                triggered = triggered.max(tasks.triggered);
                placement.extend(tasks.splits.keys().map(|task| (*task, worker.clone())));
            }
        }
        let is_newest = generation.0 == self.head.generation && self.resumed == self.claimed;
        let is_whole = placement.len() == graph.0.stages[0].parallelism;
        let counts = Counts::default();
        (is_newest && is_whole).then_some(Adopted { attempt, placement, triggered, counts })
    }

    pub(super) fn command(&mut self, run: u64, effect: Effect) {
        match effect {
            Effect::TriggerCheckpoint(worker, ..) | Effect::Stop(worker, ..)
                if self.workers.get(&worker).is_some_and(|tasks| tasks.leader > run) => {}
            Effect::Attach(generation, Adopted { attempt, placement, .. }) => {
                for (task, worker) in placement {
                    let tasks = &self.workers[&worker];
                    let attempt = (generation, attempt);
                    if tasks.attempt == Some(attempt) && tasks.finished.contains(&task) {
                        self.say(&worker, attempt, WorkerMessage::Finished(task));
                    }
                }
            }
            Effect::Deploy(worker, deployment) => {
                let attempt = (deployment.generation, deployment.attempt);
                if self.fault() {
                    let failure = Failure::new(ErrorKind::Retry, "no deployment");
                    return self.say(&worker, attempt, WorkerMessage::Failed(failure));
                }
                let here = |task: &TaskId| deployment.placement.get(task) == Some(&worker);
                let splits = deployment.splits.iter().filter(|(task, _)| here(task));
                let tasks = Tasks {
                    attempt: Some(attempt),
                    splits: splits.map(|(task, splits)| (*task, splits.clone())).collect(),
                    ..Tasks::default()
                };
                self.workers.insert(worker.clone(), tasks);
                self.say(&worker, attempt, WorkerMessage::Deployed);
            }
            Effect::Start(worker, generation, attempt) => {
                let Some(tasks) = self.workers.get_mut(&worker) else { return };
                if tasks.attempt == Some((generation, attempt)) && !tasks.started {
                    tasks.started = true;
                    self.after("", What::Advance(worker, generation));
                }
            }
            Effect::TriggerCheckpoint(worker, generation, attempt, trigger) => {
                self.snapshot(&worker, (generation, attempt), trigger);
            }
            Effect::Stop(worker, generation, attempt) => {
                if let Some(tasks) = self.workers.get_mut(&worker)
                    && tasks.attempt == Some((generation, attempt))
                {
                    *tasks = Tasks::default();
                }
                self.say(&worker, (generation, attempt), WorkerMessage::Stopped);
            }
            _ => {}
        }
    }

    fn snapshot(&mut self, worker: &WorkerId, attempt: (Generation, Attempt), trigger: Trigger) {
        let Trigger { epoch, committed, .. } = trigger;
        let fails = self.fault();
        let Some(tasks) = self.workers.get_mut(worker) else { return };
        if tasks.attempt != Some(attempt) || tasks.triggered >= epoch {
            return;
        }
        tasks.triggered = epoch;
        // A barrier may arrive before the notice of the last commit.
        tasks.ready.retain(|(epoch, _)| *epoch > committed || self.now % 3 == 0);
        tasks.ready.extend(tasks.staged.drain(..).map(|row| (epoch, Committable(row))));
        let splits = tasks.splits.values().flatten().cloned().collect();
        let snapshot = WorkerSnapshot {
            state: Vec::new(),
            reserved: None,
            splits: [(SOURCE, splits)].into(),
            committables: [(SINK, tasks.ready.clone())].into(),
            counts: Counts::default(),
            failure: fails.then(|| Failure::new(ErrorKind::Retry, "no space left")),
        };
        self.say(worker, attempt, WorkerMessage::Snapshot(epoch, Box::new(snapshot)));
    }

    /// Lets a worker's tasks read some rows.
    pub(super) fn advance(&mut self, worker: &WorkerId, generation: Generation) {
        let Some(tasks) = self.workers.get_mut(worker) else { return };
        let Some(attempt) = tasks.attempt.filter(|attempt| attempt.0 == generation) else { return };
        let mut finished = Vec::new();
        for (task, splits) in &mut tasks.splits {
            for state in splits.iter_mut().filter(|state| !state.finished) {
                let from: u64 = state.split.position.parse().expect("position");
                let end = rows_of(&state.split.id);
                let to = (from + self.random.random_range(0..3)).min(end);
                tasks.staged.extend((from..to).map(|row| format!("{}:{row}", state.split.id)));
                state.split.position = to.to_string();
                state.finished = to == end;
            }
            if splits.iter().all(|state| state.finished) && tasks.finished.insert(*task) {
                finished.push(*task);
            }
        }
        for task in finished {
            self.say(worker, attempt, WorkerMessage::Finished(task));
        }
        if self.fault() && self.fault() {
            let failure = Failure::new(ErrorKind::Data, "a task failed");
            self.say(worker, attempt, WorkerMessage::Failed(failure));
        }
        self.after("", What::Advance(worker.clone(), generation));
    }
}
