//! Joins of streams that nothing bounds.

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

/// Output columns: the left ones, then the right ones; for semi and anti joins only one side's.
/// `filter` is over left ++ right columns whatever the join type.
#[derive(Debug, Clone, PartialEq)]
pub struct ChangelogJoinSpec {
    /// Inner, outer, semi or anti.
    pub join_type: JoinType,
    /// Indices of the equal columns as (left, right); without any, all rows are in one subtask.
    pub on: Vec<(usize, usize)>,
    /// Whether nulls are equal: IS NOT DISTINCT FROM.
    pub equal_nulls: bool,
    /// What else must hold.
    pub filter: Option<PhysicalExprRef>,
    /// Whether left and right rows are taken back. Those that are not cost less state.
    pub inputs: [ChangelogMode; 2],
    /// Times to live of left and right rows in place of the job's; zero is for ever.
    pub ttl: [Option<Duration>; 2],
    /// What an inner join of insertions knows of the times of partners.
    pub horizon: Option<Horizon>,
}

fields!(ChangelogJoinSpec { join_type, on, equal_nulls, filter, inputs, ttl, horizon });

/// A bound on the distance of event times in one direction, by which the rows of one side go with the watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Horizon {
    /// That side: 0 for the left one.
    pub side: usize,
    /// Indices of the left and the right time.
    pub times: [usize; 2],
    /// How much later than one of its rows a partner is at most, in milliseconds.
    pub reach_ms: i64,
}

fields!(Horizon { side, times, reach_ms });

impl ChangelogJoinSpec {
    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }
}

impl Spec for ChangelogJoinSpec {
    fn facts(&self) -> Facts {
        let state = match self.horizon {
            None => "every row",
            Some(Horizon { side: 0, .. }) => "every right row, left ones until the watermark",
            Some(_) => "every left row, right ones until the watermark",
        };
        Facts::join("ChangelogJoin", state, self.join_type, &self.on)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        if let Some(Horizon { side, times, .. }) = self.horizon {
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
