//! The logical node below a window whose time is not a time attribute.

use std::collections::HashSet;
use std::fmt;

use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};

use super::nodes::{Node, one, unary_node};
use super::property::{OutputWatermark, Properties, Results, TimeColumn};
use super::rules::only;

/// Hides the watermark of its input, which does not bound the time of the window. No row is then late.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct WithoutWatermark {
    pub input: LogicalPlan,
}

impl Node for WithoutWatermark {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = only(inputs)?;
        let times =
            input.times.iter().map(|time| time.filter(|time| *time == TimeColumn::Processing));
        Ok(Properties {
            times: times.collect(),
            watermark: OutputWatermark::None,
            ..input.passed()
        })
    }
}

impl UserDefinedLogicalNodeCore for WithoutWatermark {
    unary_node!("WithoutWatermark", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WithoutWatermark")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)? })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}
