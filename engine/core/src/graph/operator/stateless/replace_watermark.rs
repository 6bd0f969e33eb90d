//! The spec of `ReplaceWatermark`.

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::check_appended;
use crate::graph::fields::variants;
use crate::graph::{Facts, OperatorNode, Spec};
use crate::wording::expression_sql;

/// Forwards rows unchanged, and replaces the watermark. All but `Held` follow a
/// [shared source](crate::connector::SharedTable), whose watermark is its *progress*.
#[derive(Debug, Clone, PartialEq)]
pub enum ReplaceWatermarkSpec {
    /// There is no watermark before the end of the input.
    Held,
    /// The watermark is the final one as soon as there is any progress. That tells a lookup join
    /// that it has the table's existing rows.
    CaughtUp,
    /// The watermark is computed from the rows, and released whenever there is progress.
    FromRows {
        /// A timestamp expression over the rows.
        expr: PhysicalExprRef,
    },
    /// The watermark is computed from the progress.
    FromProgress {
        /// One timestamp column, which holds the progress.
        progress: SchemaRef,
        /// A timestamp expression over that column.
        expr: PhysicalExprRef,
    },
}

variants!(ReplaceWatermarkSpec { Held, CaughtUp, FromRows { expr }, FromProgress { progress, expr } });

impl Spec for ReplaceWatermarkSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("ReplaceWatermark")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_appended(node, 0)
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        match self {
            Self::Held => "none until the end".to_owned(),
            Self::CaughtUp => "the final one after the existing rows".to_owned(),
            Self::FromRows { expr } => expression_sql(expr),
            Self::FromProgress { expr, .. } => {
                format!("{}, also without rows", expression_sql(expr))
            }
        }
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["replace-watermark".to_owned()]
    }
}
