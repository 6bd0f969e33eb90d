//! The rules by which the watermark of a source departs from that of its rows.

use rainstorm_core::connector::WatermarkOptions;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{OperatorId, Result};

use super::idle_advance::IdleAdvance;
use crate::state::{TaskList, TaskSnapshot};
use crate::task::{Task, TaskSplits};

/// The rules of one subtask of a source.
#[derive(Debug, Default)]
pub(crate) struct WatermarkRules {
    /// The id of the source, while its watermark waits for the rows that were stored at the start.
    pub(super) hold: Option<OperatorId>,
    /// Whether the watermark waits for the end of each tick, whose rows have no order.
    pub(super) holds_ticks: bool,
    pub(super) idle_advance: Option<IdleAdvance>,
    minimum: Option<Watermark>,
}

impl WatermarkRules {
    /// Returns the rules of a task that still has its splits and its state.
    pub(super) fn of(task: &Task, spec: &SourceSpec, is_view: bool) -> Result<Self> {
        if spec.watermark.is_none() {
            return Ok(Self::default());
        }
        let holds = spec.request().holds_watermark.unwrap_or(is_view);
        let is_new = match &task.splits {
            TaskSplits::Own(splits) => {
                splits.iter().all(|split| split.watermark == TimestampMs::MIN)
            }
            TaskSplits::Shared(pool, _) => pool.is_new,
        };
        let options = WatermarkOptions::of(&spec.options)?;
        Ok(Self {
            hold: (holds && (is_new || task.state.contains_key(&spec.id))).then_some(spec.id),
            holds_ticks: holds,
            idle_advance: options.idle_advance.map(IdleAdvance::new),
            minimum: options.minimum,
        })
    }

    /// Returns the watermark that the source has reached whatever its rows are.
    pub(super) fn minimum(&self) -> Option<Watermark> {
        self.minimum.filter(|_| self.hold.is_none())
    }

    /// Saves the hold, so that a restart before the end of the stored rows makes none of them late.
    pub(super) fn save(&self, snapshot: &mut TaskSnapshot) -> Result<()> {
        if let Some(source) = self.hold {
            snapshot.operators.insert(source, vec![TaskList::HeldWatermark.table(&[1])?]);
        }
        Ok(())
    }
}
