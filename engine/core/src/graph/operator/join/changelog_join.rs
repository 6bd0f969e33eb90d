//! The spec of `ChangelogJoin`.

use std::time::Duration;

use arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::{check_columns, ensure};
use crate::graph::fields::fields;
use crate::graph::identity::canonical;
use crate::graph::join::Condition;
use crate::graph::{ChangelogMode, Facts, OperatorNode, Spec};

/// A join without a time bound.
///
/// Output columns: left, then right; semi and anti joins have only one side's columns. `filter` is
/// over the left and right columns for every join type.
#[derive(Debug, Clone, PartialEq)]
pub struct ChangelogJoinSpec {
    /// Inner, outer, semi or anti.
    pub join_type: JoinType,
    /// Indices of the equi-join keys as (left, right). Without keys the join runs in one subtask.
    pub on: Vec<(usize, usize)>,
    /// Whether NULL keys match each other, as in `IS NOT DISTINCT FROM`.
    pub equal_nulls: bool,
    /// The residual predicate.
    pub filter: Option<PhysicalExprRef>,
    /// Whether the left and right inputs contain retractions. Append-only input needs less state.
    pub inputs: [ChangelogMode; 2],
    /// State TTLs of the left and right rows that override the job's; zero means no expiry.
    pub ttl: [Option<Duration>; 2],
    /// A one-sided time bound, for an inner join of append-only inputs.
    pub horizon: Option<OneSidedBound>,
}

fields!(ChangelogJoinSpec { join_type, on, equal_nulls, filter, inputs, ttl, horizon });

/// A one-sided bound on the difference of event times, which lets the watermark evict the rows of
/// one input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OneSidedBound {
    /// The input whose rows are evicted: 0 for left, 1 for right.
    pub side: usize,
    /// Indices of the left and right event-time columns.
    pub times: [usize; 2],
    /// How much later than a row of `side` its match can be, in milliseconds.
    pub reach_ms: i64,
}

fields!(OneSidedBound { side, times, reach_ms });

impl ChangelogJoinSpec {
    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }
}

impl Spec for ChangelogJoinSpec {
    fn facts(&self) -> Facts {
        let state = match self.horizon {
            None => "every row",
            Some(OneSidedBound { side: 0, .. }) => "every right row, left ones until the watermark",
            Some(_) => "every left row, right ones until the watermark",
        };
        Facts::join("ChangelogJoin", state, self.join_type, &self.on)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        if let Some(OneSidedBound { side, times, .. }) = self.horizon {
            ensure(side < 2, || format!("side {side} of a join"))?;
            check_columns(&times[..1], &node.inputs[0], "a left time")?;
            check_columns(&times[1..], &node.inputs[1], "a right time")?;
        }
        self.condition().check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let how = match self.inputs {
            [ChangelogMode::AppendOnly, ChangelogMode::AppendOnly] => "",
            [ChangelogMode::Retract, ChangelogMode::AppendOnly] => "; over updates on the left",
            [ChangelogMode::AppendOnly, ChangelogMode::Retract] => "; over updates on the right",
            [ChangelogMode::Retract, ChangelogMode::Retract] => "; over updates",
        };
        let nulls = if self.equal_nulls { "; nulls are equal" } else { "" };
        format!("{} on {}{nulls}{how}", self.join_type, self.condition().explain(inputs))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let [keys, filter] = self.condition().signature(inputs);
        let nulls = if self.equal_nulls { " equal nulls" } else { "" };
        let how = self.inputs.map(ChangelogMode::signature).join(" ") + nulls;
        vec!["changelog-join".to_owned(), canonical::join_type(self.join_type), how, keys, filter]
    }
}
