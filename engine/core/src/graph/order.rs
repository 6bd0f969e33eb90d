//! Sort keys, and whether the arrival order of rows is observable.

use arrow::datatypes::Schema;
use datafusion::logical_expr::AggregateUDF;

use super::check::check_columns;
use super::explain::{list, terse};
use super::fields::fields;
use super::{AggregateCall, JobGraph, OperatorSpec, SinkTarget, SourceSpec};
use crate::graph::CHANGELOG_MODE_OPTION;
use crate::{Result, StageId};

/// One column of a sort order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortKey {
    /// The column.
    pub column: usize,
    /// DESC.
    pub descending: bool,
    /// NULLS FIRST.
    pub nulls_first: bool,
}

fields!(SortKey { column, descending, nulls_first });

pub(super) fn check_order(keys: &[SortKey], rows: &Schema) -> Result<()> {
    keys.iter().try_for_each(|key| check_columns(&[key.column], rows, "a column to order by"))
}

pub(super) fn explain_order(keys: &[SortKey], rows: &Schema) -> String {
    list(keys.iter().map(|key| {
        let direction = if key.descending { " DESC" } else { "" };
        let nulls = match (key.nulls_first, key.descending) {
            (true, true) => " NULLS FIRST",
            (false, false) => " NULLS LAST",
            // The default for this direction.
            _ => "",
        };
        format!("{}{direction}{nulls}", rows.field(key.column).name())
    }))
}

pub(super) fn order_signature(keys: &[SortKey], rows: &Schema) -> String {
    terse(keys.iter().map(|SortKey { column, descending, nulls_first }| {
        format!("{} {descending} {nulls_first}", rows.field(*column).name())
    }))
}

/// Order-insensitive aggregate functions that DataFusion does not declare as such.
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
    /// Returns whether the order of a stage's rows is observable: they are changes, or they reach a
    /// client, a table of upserts, a `LIMIT` or an order-sensitive aggregate function.
    #[must_use]
    pub fn shows_order(&self, id: StageId) -> bool {
        let stage = self.stage(id);
        if stage.source.as_ref().is_some_and(SourceSpec::emits_changes) {
            return true;
        }
        if let Some(shows) = stage.chain.iter().find_map(|node| node.spec.facts().shows_order) {
            return shows;
        }
        let goes_by_it = |sink: &super::SinkSpec| match &sink.target {
            SinkTarget::Client => true,
            SinkTarget::Connector { options, .. } => {
                sink.upsert_key.is_some() || options.contains_key(CHANGELOG_MODE_OPTION)
            }
        };
        stage.sink.as_ref().is_some_and(goes_by_it)
            || self.outputs(id).any(|edge| self.shows_order(edge.to))
    }

    /// Returns whether any operator in or behind a stage has a result that depends on the order in which
    /// insertions arrive. `Materialize` only needs a retraction to follow its row.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_order_of_insertions(&self, id: StageId) -> bool {
        let needs_order = |spec: &OperatorSpec| match spec {
            OperatorSpec::Materialize(_) => false,
            OperatorSpec::TopN(ranking) => ranking.order_by.is_empty(),
            OperatorSpec::OverAggregate(_) => true,
            other => other.facts().shows_order == Some(true) || other.facts().follows_clock,
        };
        self.stage(id).chain.iter().any(|node| needs_order(&node.spec))
            || self.outputs(id).any(|edge| self.needs_order_of_insertions(edge.to))
    }
}

pub(super) fn is_by_order(call: &AggregateCall) -> bool {
    is_order_sensitive(&call.function, !call.order_by.is_empty())
}

/// Returns whether the result of an aggregate function depends on arrival order. `is_ordered` means
/// that the call has its own `ORDER BY`.
#[doc(hidden)]
pub fn is_order_sensitive(function: &AggregateUDF, is_ordered: bool) -> bool {
    !is_ordered
        && !function.order_sensitivity().is_insensitive()
        && !UNORDERED.contains(&function.name())
}
