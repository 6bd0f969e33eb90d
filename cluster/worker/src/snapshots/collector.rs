//! Combines the snapshots of an attempt's local tasks into one per checkpoint. Does no I/O.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::{Committable, SplitState};
use rainstorm_core::graph::{JobGraph, SinkTarget};
use rainstorm_core::memory::Reservation;
use rainstorm_core::{Epoch, OperatorId};
use rainstorm_jobs::Trigger;
use rainstorm_proto::monitor::SourceCounts;
use rainstorm_runtime::state::{Counts, SpilledDelta, StateKind, StateTables, TaskSnapshot};
use rainstorm_runtime::task::TaskId;

use crate::progress::{counts_of_job, source_counts};

/// The snapshots of all local tasks at one checkpoint.
#[derive(Debug, Default)]
pub(crate) struct CombinedSnapshot {
    pub(crate) tables: StateTables,
    /// Further deltas, on local disk.
    pub(crate) spilled: Vec<(OperatorId, SpilledDelta)>,
    /// Whether the checkpoint must share no file with earlier ones.
    pub(crate) is_full: bool,
    /// The size of the operators' state, in bytes.
    pub(crate) held_bytes: usize,
    pub(crate) splits: BTreeMap<OperatorId, Vec<SplitState>>,
    pub(crate) committables: BTreeMap<OperatorId, Vec<(Epoch, Committable)>>,
    /// Keep the tables accounted for in the memory budget.
    pub(crate) holds: Vec<Arc<Reservation>>,
    /// The row counts at the barrier.
    pub(crate) counts: Counts,
    pub(crate) source_counts: Vec<SourceCounts>,
    /// The longest time that a task waited for all its barriers.
    pub(crate) alignment: Duration,
}

impl CombinedSnapshot {
    fn take_deltas(&mut self, snapshot: &mut TaskSnapshot) {
        self.spilled.append(&mut snapshot.spilled);
        for (operator, tables) in &mut snapshot.operators {
            let deltas = tables.extract_if(.., |table| table.kind != StateKind::Full);
            self.tables.extend(deltas.map(|table| (*operator, table)));
        }
    }
}

/// Buffers task snapshots until every local task has passed a checkpoint.
pub(crate) struct SnapshotCollector {
    graph: Arc<JobGraph>,
    tasks: BTreeMap<TaskId, Pending>,
    /// The checkpoints that have been triggered but not reported.
    triggered: BTreeMap<Epoch, Trigger>,
    reported: Epoch,
}

struct Pending {
    source: Option<OperatorId>,
    sink: Option<OperatorId>,
    /// Snapshots by checkpoint.
    taken: BTreeMap<Epoch, TaskSnapshot>,
    /// The final snapshot, which serves for all later checkpoints.
    finished: Option<TaskSnapshot>,
    /// The sink's committables, each with the first checkpoint that covers it. They are kept until
    /// that checkpoint or a later one commits, so that they survive a failed checkpoint and a
    /// change of leader.
    committables: Vec<(Epoch, Committable)>,
    /// The committables from the end of the task, until a checkpoint covers them.
    last: Vec<Committable>,
}

impl SnapshotCollector {
    pub(crate) fn new(graph: &Arc<JobGraph>, tasks: impl Iterator<Item = TaskId>) -> Self {
        let pending = |task: TaskId| {
            let stage = graph.stage(task.stage);
            let pending = Pending {
                source: stage.source.as_ref().map(|source| source.id),
                sink: stage.sink.as_ref().map(|sink| sink.id),
                taken: BTreeMap::new(),
                finished: None,
                committables: Vec::new(),
                last: Vec::new(),
            };
            (task, pending)
        };
        let tasks = tasks.map(pending).collect();
        Self {
            graph: Arc::clone(graph),
            tasks,
            triggered: BTreeMap::new(),
            reported: Epoch::default(),
        }
    }

    /// Records a trigger. Finished tasks need no barrier for it.
    pub(crate) fn trigger(&mut self, trigger: Trigger) {
        self.triggered.insert(trigger.epoch, trigger);
        for pending in self.tasks.values_mut() {
            pending.committables.retain(|(epoch, _)| *epoch > trigger.committed);
        }
    }

    /// Returns whether a checkpoint has been triggered that some task has yet to pass.
    pub(crate) fn is_collecting(&self) -> bool {
        !self.triggered.is_empty()
    }

    pub(crate) fn snapshot(
        &mut self,
        task: TaskId,
        epoch: Epoch,
        snapshot: TaskSnapshot,
        committables: Vec<Committable>,
    ) {
        let Some(pending) = self.tasks.get_mut(&task) else { return };
        pending.taken.insert(epoch, snapshot);
        pending
            .committables
            .extend(committables.into_iter().map(|committable| (epoch, committable)));
    }

    pub(crate) fn finished(
        &mut self,
        task: TaskId,
        snapshot: TaskSnapshot,
        committables: Vec<Committable>,
    ) {
        let Some(pending) = self.tasks.get_mut(&task) else { return };
        pending.finished = Some(snapshot);
        pending.last = committables;
    }

    /// Returns the next checkpoint that all tasks have passed, once. It also waits for the trigger,
    /// which gives the kind of checkpoint and may arrive after the barriers of other workers.
    pub(crate) fn next_complete(&mut self) -> Option<(Epoch, CombinedSnapshot)> {
        let is_complete =
            |epoch| epoch > self.reported && self.tasks.values().all(|it| it.has(epoch));
        let Trigger { epoch, is_full, .. } =
            *self.triggered.values().find(|it| is_complete(it.epoch))?;
        self.reported = epoch;
        self.triggered.retain(|other, _| *other > epoch);
        let mut gathered = CombinedSnapshot { is_full, ..CombinedSnapshot::default() };
        for (task, pending) in &mut self.tasks {
            if let Some(counts) = pending.contribute(epoch, &mut gathered) {
                let stage = self.graph.stage(task.stage);
                gathered.counts += counts_of_job(&self.graph, stage, counts);
                gathered.source_counts.extend(source_counts(stage, counts));
            }
        }
        if self.only_commits() {
            gathered.tables.clear();
            gathered.spilled.clear();
        }
        Some((epoch, gathered))
    }

    /// Returns whether the job is a SELECT, whose checkpoints only publish its dead letters.
    fn only_commits(&self) -> bool {
        let mut sinks = self.graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
        self.graph.has_dead_letters() && sinks.any(|sink| matches!(sink.target, SinkTarget::Client))
    }
}

impl Pending {
    fn has(&self, epoch: Epoch) -> bool {
        self.taken.contains_key(&epoch) || self.finished_before(epoch)
    }

    /// A task that has finished has passed all barriers that it ever will.
    fn finished_before(&self, epoch: Epoch) -> bool {
        self.finished.is_some() && self.taken.keys().next_back().is_none_or(|last| *last < epoch)
    }

    /// Adds the task's part of a checkpoint to `gathered`, and returns its counts at the barrier.
    fn contribute(&mut self, epoch: Epoch, gathered: &mut CombinedSnapshot) -> Option<Counts> {
        let taken = self.taken.remove(&epoch);
        // Deltas build on those of checkpoints that never became complete.
        for (_, mut skipped) in self.taken.extract_if(..epoch, |_, _| true) {
            gathered.take_deltas(&mut skipped);
        }
        if let (None, Some(finished)) = (&taken, &mut self.finished) {
            gathered.take_deltas(finished);
            self.committables.extend(self.last.drain(..).map(|committable| (epoch, committable)));
        }
        let snapshot = taken.or_else(|| self.finished.clone())?;
        gathered.spilled.extend(snapshot.spilled);
        gathered.holds.extend(snapshot.holds);
        gathered.held_bytes += snapshot.held_bytes;
        gathered.alignment = gathered.alignment.max(snapshot.alignment);
        let tables = snapshot.operators.into_iter();
        gathered.tables.extend(
            tables.flat_map(|(operator, tables)| {
                tables.into_iter().map(move |table| (operator, table))
            }),
        );
        if let Some(source) = self.source {
            gathered.splits.entry(source).or_default().extend(snapshot.splits);
        }
        if let Some(sink) = self.sink {
            let committable = gathered.committables.entry(sink).or_default();
            committable.extend(self.committables.iter().filter(|(at, _)| *at <= epoch).cloned());
        }
        Some(snapshot.counts)
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::StageId;
    use rainstorm_core::graph::{ChangelogMode, JobSettings, SinkSpec, SinkTarget, Stage};

    use super::*;

    const SINK: OperatorId = OperatorId(9);

    fn task(subtask: usize) -> TaskId {
        TaskId { stage: StageId(0), subtask }
    }

    /// Two subtasks of a stage that is a sink.
    fn two_tasks() -> SnapshotCollector {
        let sink = SinkSpec {
            id: SINK,
            table: "out".into(),
            target: SinkTarget::Client,
            schema: std::sync::Arc::new(arrow::datatypes::Schema::empty()),
            changelog: ChangelogMode::AppendOnly,
            upsert_key: None,
        };
        let (id, parallelism, source, chain) = (StageId(0), 2, None, Vec::new());
        let stages = vec![Stage { id, parallelism, source, chain, sink: Some(sink) }];
        let graph = JobGraph { stages, edges: Vec::new(), settings: JobSettings::default() };
        SnapshotCollector::new(&Arc::new(graph), [task(0), task(1)].into_iter())
    }

    /// Triggers a checkpoint whose predecessor is committed.
    fn trigger(snapshots: &mut SnapshotCollector, epoch: u64) {
        trigger_after(snapshots, epoch, epoch - 1);
    }

    fn trigger_after(snapshots: &mut SnapshotCollector, epoch: u64, committed: u64) {
        snapshots.trigger(Trigger {
            epoch: Epoch(epoch),
            committed: Epoch(committed),
            is_full: false,
        });
    }

    fn pass(snapshots: &mut SnapshotCollector, subtask: usize, epoch: u64, committable: &str) {
        let committable = vec![Committable(committable.into())];
        snapshots.snapshot(task(subtask), Epoch(epoch), TaskSnapshot::default(), committable);
    }

    fn finish(snapshots: &mut SnapshotCollector, subtask: usize, committable: &str) {
        snapshots.finished(
            task(subtask),
            TaskSnapshot::default(),
            vec![Committable(committable.into())],
        );
    }

    /// Asserts the next complete checkpoint and its committables.
    fn check(snapshots: &mut SnapshotCollector, expected: Option<(u64, &[&str])>) {
        let complete = snapshots.next_complete().map(|(epoch, mut gathered)| {
            let committable = gathered.committables.remove(&SINK).unwrap_or_default();
            (
                epoch.0,
                committable.into_iter().map(|(_, committable)| committable.0).collect::<Vec<_>>(),
            )
        });
        let expected = expected.map(|(epoch, committable)| {
            (epoch, committable.iter().map(ToString::to_string).collect::<Vec<_>>())
        });
        assert_eq!(complete, expected);
    }

    #[test]
    fn a_checkpoint_is_complete_when_all_tasks_have_passed_it_and_reported_once() {
        let mut snapshots = two_tasks();
        trigger(&mut snapshots, 1);
        pass(&mut snapshots, 0, 1, "a1");
        check(&mut snapshots, None);
        pass(&mut snapshots, 0, 2, "a2");
        pass(&mut snapshots, 1, 1, "b1");
        check(&mut snapshots, Some((1, &["a1", "b1"])));
        check(&mut snapshots, None);
        trigger(&mut snapshots, 1);
        check(&mut snapshots, None);
        trigger(&mut snapshots, 2);
        pass(&mut snapshots, 1, 2, "b2");
        check(&mut snapshots, Some((2, &["a2", "b2"])));
    }

    #[test]
    fn a_finished_task_stands_for_every_later_checkpoint_and_hands_in_its_last_output_once() {
        let mut snapshots = two_tasks();
        pass(&mut snapshots, 0, 1, "a1");
        finish(&mut snapshots, 0, "a-end");
        pass(&mut snapshots, 1, 1, "b1");
        check(&mut snapshots, None);
        trigger(&mut snapshots, 1);
        check(&mut snapshots, Some((1, &["a1", "b1"])));
        trigger(&mut snapshots, 2);
        pass(&mut snapshots, 1, 2, "b2");
        check(&mut snapshots, Some((2, &["a-end", "b2"])));
        finish(&mut snapshots, 1, "b-end");
        check(&mut snapshots, None);
        trigger(&mut snapshots, 3);
        check(&mut snapshots, Some((3, &["b-end"])));
        trigger(&mut snapshots, 4);
        check(&mut snapshots, Some((4, &[])));
    }

    #[test]
    fn what_ends_before_the_first_checkpoint_of_a_later_attempt_is_in_that() {
        let mut snapshots = two_tasks();
        finish(&mut snapshots, 0, "a");
        trigger(&mut snapshots, 7);
        finish(&mut snapshots, 1, "b");
        let (_, gathered) = snapshots.next_complete().unwrap();
        let expected = ["a", "b"].map(|committable| (Epoch(7), Committable(committable.into())));
        assert_eq!(gathered.committables[&SINK], expected);
    }

    #[test]
    fn what_was_made_ready_is_reported_until_it_is_committed() {
        let mut snapshots = two_tasks();
        finish(&mut snapshots, 0, "a");
        trigger(&mut snapshots, 1);
        pass(&mut snapshots, 1, 1, "b1");
        check(&mut snapshots, Some((1, &["a", "b1"])));
        trigger_after(&mut snapshots, 2, 0);
        pass(&mut snapshots, 1, 2, "b2");
        check(&mut snapshots, Some((2, &["a", "b1", "b2"])));
        trigger(&mut snapshots, 3);
        pass(&mut snapshots, 1, 3, "b3");
        check(&mut snapshots, Some((3, &["b3"])));
    }

    #[test]
    fn what_was_made_ready_for_a_checkpoint_that_was_left_out_comes_with_the_next() {
        let mut snapshots = two_tasks();
        pass(&mut snapshots, 0, 1, "a1");
        trigger_after(&mut snapshots, 2, 0);
        pass(&mut snapshots, 0, 2, "a2");
        pass(&mut snapshots, 1, 2, "b2");
        check(&mut snapshots, Some((2, &["a1", "a2", "b2"])));
        check(&mut snapshots, None);
    }

    #[test]
    fn each_delta_is_handed_in_once_also_that_of_a_skipped_checkpoint() {
        let snapshot = |name: &str| {
            let table = |kind| rainstorm_runtime::state::StateTable {
                name: name.into(),
                version: 1,
                kind,
                rows: arrow::array::RecordBatch::new_empty(Arc::new(
                    arrow::datatypes::Schema::empty(),
                )),
                key_groups: None,
            };
            let tables = vec![table(StateKind::Delta { subtask: 0 }), table(StateKind::Full)];
            TaskSnapshot { operators: BTreeMap::from([(SINK, tables)]), ..TaskSnapshot::default() }
        };
        let mut snapshots = two_tasks();
        snapshots.snapshot(task(0), Epoch(1), snapshot("skipped"), Vec::new());
        snapshots.finished(task(0), snapshot("last"), Vec::new());
        for (epoch, expected) in [(2, &["skipped", "last", "last"][..]), (3, &["last"])] {
            trigger(&mut snapshots, epoch);
            pass(&mut snapshots, 1, epoch, "b");
            let tables = snapshots.next_complete().unwrap().1.tables;
            assert_eq!(tables.iter().map(|(_, table)| &table.name).collect::<Vec<_>>(), expected);
        }
    }
}
