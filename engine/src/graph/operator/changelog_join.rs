//! Joins of streams that nothing bounds.

use std::time::Duration;

use arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::fields::fields;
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
}

fields!(ChangelogJoinSpec { join_type, on, equal_nulls, filter, inputs, ttl });

impl ChangelogJoinSpec {
    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }
}

impl Spec for ChangelogJoinSpec {
    fn facts(&self) -> Facts {
        Facts::join("ChangelogJoin", "every row", self.join_type, &self.on)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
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
        vec!["changelog-join".to_owned(), self.join_type.to_string(), how, keys, filter]
    }
}
