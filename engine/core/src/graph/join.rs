//! The join predicate, shared by the specs of all joins.

use arrow::datatypes::SchemaRef;
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use super::OperatorNode;
use super::check::check_columns;
use super::explain::terse;
use super::fields::variants;
use super::identity::canonical;
use crate::Result;
use crate::wording::expression_sql;

variants!(JoinType {
    Inner,
    Left,
    Right,
    Full,
    LeftSemi,
    RightSemi,
    LeftAnti,
    RightAnti,
    LeftMark,
    RightMark
});

/// Equi-join keys and a residual predicate.
pub(super) struct Condition<'a> {
    pub(super) on: &'a [(usize, usize)],
    pub(super) filter: Option<&'a PhysicalExprRef>,
}

impl Condition<'_> {
    pub(super) fn check(&self, node: &OperatorNode) -> Result<()> {
        let (left, right): (Vec<_>, Vec<_>) = self.on.iter().copied().unzip();
        check_columns(&left, &node.inputs[0], "a left key of a join")?;
        check_columns(&right, &node.inputs[1], "a right key of a join")
    }

    pub(super) fn explain(&self, inputs: &[SchemaRef]) -> String {
        let all: Vec<_> = self.keys(inputs, " = ").chain(self.filter.map(expression_sql)).collect();
        if all.is_empty() { "true".to_owned() } else { all.join(" AND ") }
    }

    pub(super) fn signature(&self, inputs: &[SchemaRef]) -> [String; 2] {
        [terse(self.keys(inputs, "=")), canonical::optional(self.filter, inputs)]
    }

    fn keys(&self, inputs: &[SchemaRef], equal: &str) -> impl Iterator<Item = String> {
        self.on.iter().map(move |(left, right)| {
            format!("{}{equal}{}", inputs[0].field(*left).name(), inputs[1].field(*right).name())
        })
    }
}
