//! An exactly-once sink, whose table is compared with the model after each commit.

use std::collections::BTreeMap;

use async_trait::async_trait;
use rainstorm_base::sync::lock;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{CommitId, Committable, Sink, SinkWriter};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Generation, JobId, Result};

use super::{Database, integers};
use crate::clients::migrations;
use crate::model::{Moment, Row, Seen, apply};
use crate::settings::Mistake;

/// The values of a row, and whether it is retracted.
type Change = (Vec<i64>, bool);

/// The table of a sink.
#[derive(Debug, Default)]
pub(super) struct Target {
    commits: Vec<(CommitId, Vec<(Row, bool)>)>,
    /// The last rollback of each job, which also refuses later commits of abandoned generations.
    rollbacks: BTreeMap<JobId, CommitId>,
    floor: Moment,
}

impl Target {
    pub(super) fn rows(&self) -> Result<Vec<Row>, String> {
        let mut rows = Vec::new();
        self.commits.iter().try_for_each(|(_, changes)| apply(&mut rows, changes))?;
        Ok(rows)
    }

    fn accepts(&self, id: &CommitId) -> bool {
        let is_repeated =
            |(known, _): &(CommitId, _)| known.job == id.job && known.epoch == id.epoch;
        let rollback = self.rollbacks.get(&id.job);
        !self.commits.iter().any(is_repeated)
            && rollback.is_none_or(|rollback| survives(rollback, id.generation, id.epoch))
    }
}

fn survives(rollback: &CommitId, generation: Generation, epoch: Epoch) -> bool {
    generation >= rollback.generation || rollback.includes(generation, epoch)
}

#[derive(Debug)]
pub(super) struct TargetSink {
    pub(super) database: Database,
    pub(super) name: String,
}

#[async_trait]
impl Sink for TargetSink {
    async fn writer(&self, _subtask: usize, _attempt: &str) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(Writer(Vec::new())))
    }

    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()> {
        self.database.call().await?;
        let world = self.database.world;
        let parse = |Committable(text): &Committable| {
            serde_json::from_str::<Vec<Change>>(text).expect("the changes of a writer")
        };
        let changes = committables.iter().flat_map(parse);
        let changes: Vec<_> = changes.map(|(row, retracts)| (Row::of(&row), retracts)).collect();
        {
            let mut targets = lock(&self.database.targets);
            let target = targets.entry(self.name.clone()).or_default();
            let relation = world.model().sinks.get(&self.name).cloned();
            let is_new = !changes.is_empty() && target.accepts(id);
            if is_new && self.name == migrations::SINK {
                target.commits.push((id.clone(), changes));
            } else if let Some(relation) = relation.filter(|_| is_new) {
                let copies = if world.has_mistake(Mistake::SinkRepeatsCommit) { 2 } else { 1 };
                target.commits.extend(vec![(id.clone(), changes); copies]);
                let checked = target.rows().and_then(|rows| {
                    world.model().check(&mut [Seen::all_of(&relation, rows)], target.floor)
                });
                target.floor =
                    checked.unwrap_or_else(|violation| world.fail(&self.name, violation));
                world.trace(&self.name, format_args!("has {:?}", target.floor));
            }
        }
        self.database.call().await
    }

    async fn roll_back(&self, id: &CommitId) -> Result<()> {
        self.database.call().await?;
        let mut targets = lock(&self.database.targets);
        let target = targets.entry(self.name.clone()).or_default();
        let is_undone =
            |known: &CommitId| known.job == id.job && !survives(id, known.generation, known.epoch);
        if target.commits.iter().any(|(known, _)| is_undone(known)) {
            self.database.world.fail(&self.name, "published rows are rolled back");
        }
        if target.rollbacks.get(&id.job).is_none_or(|last| last.generation < id.generation) {
            target.rollbacks.insert(id.job.clone(), id.clone());
        }
        Ok(())
    }
}

/// Holds the changes since the last checkpoint.
struct Writer(Vec<Change>);

#[async_trait]
impl SinkWriter for Writer {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let columns = ["id", "k", "v"].map(|name| batch.rows().column_by_name(name).cloned());
        let rows = integers(&columns.into_iter().flatten().collect::<Vec<_>>());
        let is_retracted = |index| batch.weights().is_some_and(|weights| weights.value(index) < 0);
        self.0.extend(rows.into_iter().enumerate().map(|(index, row)| (row, is_retracted(index))));
        Ok(())
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        let text = serde_json::to_string(&std::mem::take(&mut self.0)).expect("numbers");
        Ok(vec![Committable(text)])
    }

    fn memory_bytes(&self) -> usize {
        self.0.len() * size_of::<Change>()
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
