//! Joins of streams that nothing bounds, and with tables.

use std::sync::Arc;
use std::time::Duration;

use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExpr;

use super::ChangelogMode;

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
    pub filter: Option<Arc<dyn PhysicalExpr>>,
    /// Whether left and right rows are taken back. Those that are not cost less state.
    pub inputs: [ChangelogMode; 2],
    /// Times to live of left and right rows in place of the job's; zero is for ever.
    pub ttl: [Option<Duration>; 2],
}

/// The input port of a LookupJoin at which its table is read, to its end and first.
pub(crate) const LOOKUP_TABLE: usize = 1;

/// Output columns: the stream's (left), then the table's.
#[derive(Debug, Clone, PartialEq)]
pub struct LookupJoinSpec {
    /// Inner or left.
    pub join_type: JoinType,
    /// Indices of the equal columns as (stream, table).
    pub on: Vec<(usize, usize)>,
    /// What else must hold, over stream ++ table columns.
    pub filter: Option<Arc<dyn PhysicalExpr>>,
}
