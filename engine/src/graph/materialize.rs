//! Values that a row gets once.

use std::sync::Arc;

use datafusion::physical_expr::PhysicalExpr;

use super::ChangelogMode;

/// Output columns: those of the input, one per value, and a BIGINT that rises in the order in which rows arrive.
#[derive(Debug, Clone, PartialEq)]
pub struct MaterializeSpec {
    /// Indices of the columns by which rows are divided; without any, all are in one subtask.
    pub keys: Vec<usize>,
    /// What would be something else if it were computed again.
    pub values: Vec<Arc<dyn PhysicalExpr>>,
    /// Whether rows are taken back. Nothing is kept of those that are not.
    pub input: ChangelogMode,
}
