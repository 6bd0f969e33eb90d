//! The specs of `UpdatingWindowAggregate` and `UpdatingSessionAssign`.

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::fields::fields;
use crate::graph::{
    ChangelogMode, Facts, OperatorNode, SessionAssignSpec, Spec, WindowAggregateSpec,
};
use crate::time::TimestampMs;
use crate::wording::describe_ms;

/// When the result of a window may change, if it is emitted more than once.
///
/// A window *fires* when its result first appears, and *closes* when its state is freed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct WindowUpdates {
    /// Whether a window fires with its first row, and not when the watermark reaches its end.
    pub is_early: bool,
    /// How far the watermark must pass the end of a window to close it.
    pub lateness_ms: i64,
}

fields!(WindowUpdates { is_early, lateness_ms });

impl WindowUpdates {
    /// The updates of an operator that only passes on those of its input.
    pub const OF_INPUT: Self = Self { is_early: true, lateness_ms: 0 };

    /// Returns the time up to which windows are closed at a watermark.
    #[must_use]
    pub fn closed_at(self, watermark: TimestampMs) -> TimestampMs {
        if watermark == TimestampMs::MAX {
            watermark
        } else {
            watermark.saturating_sub(self.lateness_ms)
        }
    }

    /// Returns whether a window with this time has fired, if windows are closed up to `closed`.
    #[must_use]
    pub fn has_fired(self, time: TimestampMs, closed: TimestampMs) -> bool {
        self.is_early || time <= closed.saturating_add(self.lateness_ms)
    }

    /// Returns the first watermark after `passed` that fires or closes a window with this time.
    #[must_use]
    pub fn next_due(self, time: TimestampMs, passed: TimestampMs) -> TimestampMs {
        if self.is_early || time <= passed { time.saturating_add(self.lateness_ms) } else { time }
    }

    fn signature(self) -> String {
        format!("updating {} {}", self.is_early, self.lateness_ms)
    }
}

impl std::fmt::Display for WindowUpdates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.is_early { "updated while open" } else { "corrected" })?;
        match self.lateness_ms {
            0 => Ok(()),
            lateness_ms => write!(f, " with a lateness of {}", describe_ms(lateness_ms)),
        }
    }
}

/// Aggregation per window and key that emits changes.
///
/// Output columns: the keys, `window_start`, `window_end` and `window_time`, then one per aggregate.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdatingWindowAggregateSpec {
    /// The windows, the keys and the aggregates.
    pub aggregate: WindowAggregateSpec,
    /// Whether the input contains retractions.
    pub input: ChangelogMode,
    /// When results are emitted.
    pub updates: WindowUpdates,
}

fields!(UpdatingWindowAggregateSpec { aggregate, input, updates });

impl Spec for UpdatingWindowAggregateSpec {
    fn facts(&self) -> Facts {
        Facts { name: "UpdatingWindowAggregate", ..self.aggregate.facts() }
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.aggregate.check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("{}{}; {}", self.aggregate.explain(inputs), self.input.explain(), self.updates)
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let retracts = self.input == ChangelogMode::Retract;
        [vec![self.updates.signature(), retracts.to_string()], self.aggregate.signature(inputs)]
            .concat()
    }
}

/// Session windows whose rows are retracted and emitted again when their session changes.
///
/// Output columns: those of the input, then `window_start`, `window_end` and `window_time`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdatingSessionAssignSpec {
    /// The keys, the time column and the gap.
    pub sessions: SessionAssignSpec,
    /// When rows are emitted.
    pub updates: WindowUpdates,
}

fields!(UpdatingSessionAssignSpec { sessions, updates });

impl Spec for UpdatingSessionAssignSpec {
    fn facts(&self) -> Facts {
        Facts { name: "UpdatingSessionAssign", ..self.sessions.facts() }
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.sessions.check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("{}; {}", self.sessions.explain(inputs), self.updates)
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        [vec![self.updates.signature()], self.sessions.signature(inputs)].concat()
    }
}
