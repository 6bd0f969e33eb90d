//! The jobs of views, with their faults.

use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_relation::{Reply, Request};
use rand::RngExt as _;

use super::model::{Kind, Rows};
use super::{Phase, Planted, Simulation};
use crate::read::reply;
use crate::state::record::Entry;

/// The state of a job's tasks, which a checkpoint stores.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Tasks {
    /// The position and the rows of each input, once it has read them.
    inputs: Vec<(Timestamp, Rows)>,
    /// How far it has read its unmanaged source.
    offset: i64,
    output: Rows,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Job {
    /// `None` while it is stopped.
    tasks: Option<Tasks>,
    checkpoints: Vec<Tasks>,
    /// Rises whenever it is detached, which cancels its events.
    attachment: u64,
    is_attached: bool,
    /// Whether it has outlived a leader, which took with it what it knew of the job's positions.
    is_adopted: bool,
    /// How many ticks it has given up since its last commit.
    abandoned: u32,
    has_tick: bool,
    pub(super) is_down: bool,
    /// Whether it never completes its next tick.
    pub(super) is_stalled: bool,
    /// How many ticks it has been given.
    pub(super) runs: u64,
}

impl Simulation {
    /// Defines, starts, stops or suspends a view.
    pub(super) fn supervise(&mut self, view: usize) {
        let node = &self.graph.0[view];
        let is_ready = node.inputs.iter().all(|it| self.graph.0[*it].is_defined);
        if node.kind == Kind::Table || !is_ready || self.leader.is_committing(view) {
            return;
        }
        let (is_defined, is_ticked) = (node.is_defined, node.is_ticked());
        let (id, is_calm) = (self.relation(view).id, self.phase > Phase::Faults);
        if !is_defined && (is_calm || self.fault(0.05)) {
            self.commit(
                view,
                Entry::View { spec: self.graph.spec(view), checkpoint: None },
                |_, _| {},
            );
        } else if !is_defined || !is_ticked {
        } else if !self.jobs[view].is_attached {
            if is_calm || self.fault(if self.jobs[view].is_down { 0.03 } else { 0.3 }) {
                self.attach(view);
            }
        } else if self.fault(0.01) {
            self.stop(view);
            self.jobs[view].is_down = self.fault(0.5);
            let is_down = self.jobs[view].is_down;
            self.change().schedule.set_down(id, is_down);
        } else if self.fault(0.01) || self.planted == Some(Planted::TicksIdleViews) {
            self.change().schedule.request_checkpoint(id);
        }
    }

    fn committed(&self, view: usize) -> Option<&Tasks> {
        let checkpoint = self.relation(view).stored.checkpoint.as_ref()?;
        Some(&self.jobs[view].checkpoints[checkpoint.number as usize])
    }

    fn attach(&mut self, view: usize) {
        let restored = self.committed(view).cloned().unwrap_or_default();
        let job = &mut self.jobs[view];
        job.is_adopted = job.tasks.is_some();
        job.tasks.get_or_insert(restored);
        (job.is_attached, job.is_down) = (true, false);
        let (id, is_restless) = (self.relation(view).id, self.is_restless(view));
        self.change().schedule.set_job(id, true, is_restless);
        self.change().schedule.set_down(id, false);
    }

    fn is_restless(&self, view: usize) -> bool {
        self.graph.0[view].kind == Kind::Restless
    }

    fn stop(&mut self, view: usize) {
        let (id, job) = (self.relation(view).id, &mut self.jobs[view]);
        (job.tasks, job.is_attached, job.has_tick) = (None, false, false);
        job.attachment += 1;
        self.change().schedule.set_job(id, false, false);
    }

    /// Leaves the jobs without a leader. The next one adopts some of them.
    pub(super) fn detach_all(&mut self) {
        for view in 0..self.jobs.len() {
            let tasks = self.jobs[view].tasks.take().filter(|_| self.fault(0.7));
            self.stop(view);
            (self.jobs[view].tasks, self.jobs[view].is_down) = (tasks, false);
        }
    }

    /// Like [`soon`](Self::soon), unless the job is detached before. The message may be lost, and then
    /// the checkpoint is aborted.
    fn send(&mut self, view: usize, event: impl FnOnce(&mut Self) + 'static) {
        let (attachment, is_lost) = (self.jobs[view].attachment, self.fault(0.03));
        self.soon(move |simulation| {
            if simulation.jobs[view].attachment != attachment {
            } else if is_lost {
                simulation.abandon(view);
            } else {
                event(simulation);
            }
        });
    }

    fn abandon(&mut self, view: usize) {
        self.note("a tick is abandoned");
        self.jobs[view].has_tick = false;
        self.jobs[view].abandoned += 1;
        let id = self.relation(view).id;
        self.change().schedule.abandon(id);
    }

    pub(super) fn trigger(&mut self, view: usize, at: Timestamp) {
        let job = &mut self.jobs[view];
        assert!(job.is_attached && !job.has_tick, "r{view} cannot take the tick {at}");
        (job.has_tick, job.runs) = (true, job.runs + 1);
        self.send(view, move |simulation| simulation.work(view, at));
    }

    /// Reads the inputs up to a tick, and computes the view's rows.
    fn work(&mut self, view: usize, at: Timestamp) {
        if !self.graph.0[view].inputs.iter().all(|input| self.is_loaded(*input)) {
            return self.send(view, move |simulation| simulation.work(view, at));
        }
        let mut tasks = self.jobs[view].tasks.clone().unwrap();
        let known = std::mem::take(&mut tasks.inputs);
        for (number, input) in self.graph.0[view].inputs.clone().into_iter().enumerate() {
            let Some(read) = self.read_input(input, known.get(number), at) else {
                // The files at the tick are unknown if a foreign commit was left to this leader.
                let Job { is_adopted, abandoned, .. } = self.jobs[view];
                let is_excused =
                    is_adopted || abandoned > 1 || at < self.relation(input).readable_from();
                assert!(is_excused, "r{view} cannot read r{input} at {at}");
                return self.stop(view);
            };
            tasks.inputs.push(read);
        }
        tasks.output = self.graph.0[view].query(tasks.inputs.iter().map(|(_, rows)| rows), at);
        if self.is_restless(view) {
            tasks.offset += i64::from(self.random.random_bool(0.3));
            tasks.output.add(-1 - tasks.offset, 1);
        }
        self.jobs[view].tasks = Some(tasks);
        if !self.jobs[view].is_stalled {
            self.send(view, move |simulation| simulation.acknowledge(view, at));
        }
    }

    fn read_input(
        &self,
        input: usize,
        known: Option<&(Timestamp, Rows)>,
        at: Timestamp,
    ) -> Option<(Timestamp, Rows)> {
        let (url, state) = (self.graph.0[input].url(), &self.leader.state);
        let is_greedy =
            self.planted == Some(Planted::ReadsBeyondTheTick) && !self.graph.0[input].is_ticked();
        let until = if is_greedy { state.schedule.now() } else { at };
        let request = match known {
            Some((after, _)) => Request::Changes { url, after: *after, until },
            None => Request::Snapshot { url, at },
        };
        Some(match reply(state, &request)? {
            Reply::Snapshot(snapshot) => {
                (snapshot.changed, self.directories[input].read(&snapshot))
            }
            Reply::Changes { parts, changed } => {
                let mut rows = known.unwrap().1.clone();
                rows.add_parts(&parts);
                (changed, rows)
            }
            Reply::Tail { .. } | Reply::Replaced { .. } => panic!("no request has asked for that"),
        })
    }

    /// Completes the checkpoint of a tick. It may be the job's last one.
    fn acknowledge(&mut self, view: usize, at: Timestamp) {
        let (tasks, is_restless) = (self.jobs[view].tasks.clone().unwrap(), self.is_restless(view));
        if self.committed(view) == Some(&tasks) {
            self.note("a checkpoint equals the last one");
            self.jobs[view].has_tick = false;
            let id = self.relation(view).id;
            let outcome = crate::schedule::Outcome { has_output: false, is_restless };
            return self.change().schedule.complete(id, at, outcome);
        }
        let parts = tasks.output.minus(self.graph.0[view].latest()).parts();
        let (number, is_last) = (self.jobs[view].checkpoints.len() as u64, self.fault(0.001));
        self.jobs[view].checkpoints.push(tasks);
        let (tick, manifest) = ((!is_last).then_some(at), "".into());
        let entry = Entry::Checkpoint { tick, number, manifest, parts, is_restless };
        self.commit(view, entry, move |simulation, stored| match stored {
            None => simulation.abandon(view),
            Some(_) if is_last => {
                simulation.note("a job finishes");
                simulation.stop(view);
            }
            Some(_) => {
                let job = &mut simulation.jobs[view];
                (job.has_tick, job.is_adopted, job.abandoned) = (false, false, 0);
            }
        });
    }
}
