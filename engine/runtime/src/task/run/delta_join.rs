//! Runs the delta join of a task at each tick.

use std::sync::Arc;

use futures::TryStreamExt as _;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::Stage;
use rainstorm_core::{Epoch, Result};

use super::Running;
use crate::operator::{DeltaJoin, OperatorContext};
use crate::task::Task;

/// Opens the delta join whose root begins a stage, if there is one.
pub(super) fn open(
    task: &Task,
    stage: &Stage,
    context: &OperatorContext,
) -> Result<Option<DeltaJoin>> {
    let first = stage.chain.first().filter(|_| task.graph.is_in_delta_join(stage));
    let plan = first.and_then(|root| task.graph.delta_joins().remove(&root.id));
    plan.map(|plan| DeltaJoin::open(plan, &task.connectors, context, &task.memory)).transpose()
}

impl Running {
    /// Emits the changes of the delta join up to the tick of a barrier. If a later checkpoint has
    /// superseded the barrier, its tick will cover them.
    pub(super) async fn join_changes(&mut self, epoch: Epoch) -> Result<()> {
        let Some((join, ticks)) = self.delta_join.as_ref().zip(self.ticks.as_ref()) else {
            return Ok(());
        };
        let triggered = ticks.borrow().clone();
        let Some(at) = triggered.tick.filter(|_| triggered.epoch == epoch) else { return Ok(()) };
        let metrics = Arc::clone(&self.metrics);
        let count = Box::new(move |batch: &Batch| metrics.inlet.output.count(batch));
        let Some(tick) = join.advance(at, triggered.divided.as_deref(), count).await? else {
            return Ok(());
        };
        let (meter, mut changes) = (self.chain.meters().swap_remove(0), tick.changes());
        while let Some(batch) = meter.time_polls(changes.try_next()).await? {
            meter.output.count(&batch);
            self.inject(1, 0, vec![batch]).await?;
        }
        Ok(())
    }
}
