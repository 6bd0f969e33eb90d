//! ORDER BY and LIMIT, and who sees an order that nobody asked for.

use datafusion::logical_expr::AggregateUDF;

use super::{AggregateCall, JobGraph, SinkTarget};
use crate::StageId;
use crate::connector::filesystem::CHANGELOG_MODE;

/// LIMIT and OFFSET of rows that come in any order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitSpec {
    /// How many rows are left out first.
    pub offset: u64,
    /// How many rows are passed on after that.
    pub count: u64,
}

/// ORDER BY of rows that end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SortSpec {
    /// What the rows are sorted by, the first first.
    pub keys: Vec<SortKey>,
    /// How many of the first rows are wanted at most.
    pub count: u64,
}

/// One column that rows are sorted by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortKey {
    /// The column.
    pub column: usize,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
}

/// Functions whose result does not depend on the order of their input, though they do not say so.
const UNORDERED: &[&str] = &[
    "approx_distinct",
    "avg",
    "count",
    "median",
    "percentile_cont",
    "stddev",
    "stddev_pop",
    "var",
    "var_pop",
];

impl JobGraph {
    /// Tells whether it shows in which order the rows of a stage come: one by one they reach a
    /// client, a changelog of upserts, a LIMIT or an aggregate function that goes by it.
    #[must_use]
    pub fn shows_order(&self, id: StageId) -> bool {
        let stage = self.stage(id);
        if let Some(shows) = stage.chain.iter().find_map(|node| node.spec.facts().shows_order) {
            return shows;
        }
        let goes_by_it = |sink: &super::SinkSpec| match &sink.target {
            SinkTarget::Client => true,
            SinkTarget::Connector { options, .. } => options.contains_key(CHANGELOG_MODE),
        };
        stage.sink.as_ref().is_some_and(goes_by_it)
            || self.outputs(id).any(|edge| self.shows_order(edge.to))
    }
}

pub(super) fn is_by_order(call: &AggregateCall) -> bool {
    goes_by_order(&call.function, !call.order_by.is_empty())
}

/// Tells whether what an aggregate function returns depends on the order in which rows come, where it
/// may be given one of its own.
pub(crate) fn goes_by_order(function: &AggregateUDF, is_ordered: bool) -> bool {
    !is_ordered
        && !function.order_sensitivity().is_insensitive()
        && !UNORDERED.contains(&function.name())
}
