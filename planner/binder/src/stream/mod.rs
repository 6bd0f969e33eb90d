//! Stream properties of logical plans, and the plan nodes that only streaming has.
//!
//! The [`Properties`] of a node are its changelog mode, unique keys, time attributes, watermark and
//! state. [`derive()`] computes them bottom-up, with one rule per kind of node. A rule sees only
//! the node and the properties of its inputs, and it holds both for bound and for rewritten plans.
//!
//! Binding, rewriting, lowering and EXPLAIN all read these properties. None of them derives its
//! own.

mod aggregate;
mod as_of;
mod changes;
mod check;
mod clock_row;
mod conjuncts;
mod deduplication;
mod emit;
mod interval;
mod join;
mod nodes;
mod over;
mod pattern;
mod pinned;
mod property;
mod recursion;
mod rules;
mod session;
mod state_ttl;
mod temporal;
mod time_filter;
mod time_mark;
mod top_n;
mod without_watermark;

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_core::graph::ChangelogMode;

pub use aggregate::{GroupWindow, emission};
pub(crate) use as_of::PROCTIME;
pub use as_of::{AsOf, TemporalTable, as_of, version_time};
pub use changes::{ChangelogLines, ChangelogNormalize, Normalization};
pub use check::check;
pub use clock_row::ClockRow;
pub use conjuncts::{AsOfCondition, Comparison, conjuncts};
pub use deduplication::waits_above_deduplication;
pub use emit::{EmitPolicy, Firing};
pub use interval::Bounds;
pub use join::{JoinMethod, WindowPairs, conditions, is_lookup};
pub use nodes::{
    WINDOW_COLUMNS, Watermark, WindowTable, node_of, plan_of, unary_node, window_fields,
};
pub use over::{RunningCalls, goes_by_arrival, is_arrival};
pub(crate) use pattern::{MatchValue, PatternRule};
pub use pattern::{Navigation, Recognize};
pub use pinned::{Pinned, Sealed};
pub(crate) use property::TimeDomain;
pub use property::{
    OutputWatermark, Properties, Results, RowWindow, State, TimeColumn, WindowPart,
};
pub use recursion::{Recursion, WorkTable};
pub use rules::{column_of, reads_watermark, time_in, unaliased};
pub(crate) use session::FIRED_AT;
pub use session::SessionTable;
pub use state_ttl::StateTtl;
pub use temporal::{TemporalJoin, VersionChoice, is_temporal_sort};
pub use time_filter::TimeFilter;
pub use time_mark::TimeMark;
pub use top_n::{TopN, rank_bound};
pub use without_watermark::WithoutWatermark;

use rainstorm_catalog::CatalogTable;

/// A plan node with its properties and those of its inputs.
#[derive(Debug)]
pub struct Derived<'a> {
    pub plan: &'a LogicalPlan,
    pub properties: Properties,
    /// In the order of the plan's inputs.
    pub inputs: Vec<Self>,
}

impl Derived<'_> {
    /// Returns for each input whether its watermark is needed. `above` is true if this node's
    /// watermark is needed.
    pub fn awaited(&self, above: bool) -> Vec<bool> {
        let awaited = above || self.properties.waits;
        match self.plan {
            // A lookup join loads its whole table first, regardless of its watermark.
            LogicalPlan::Join(join) if is_lookup(join) => vec![above, false],
            plan if let Some(join) = node_of::<TemporalJoin>(plan) => {
                match self.inputs.as_slice() {
                    [left, right] if !join.is_lookup() => {
                        join.timed_sides([&left.properties, &right.properties]).to_vec()
                    }
                    _ => vec![above, false],
                }
            }
            // Processing-time windows are closed by the clock, not by the input's watermark.
            plan if node_of::<WindowTable>(plan).is_some_and(|table| table.time.is_none()) => {
                vec![false]
            }
            plan if node_of::<WithoutWatermark>(plan).is_some() => vec![false],
            _ => vec![awaited; self.inputs.len()],
        }
    }

    /// Returns whether this node or one below it keeps state that no watermark frees.
    pub fn has_unbounded_state(&self) -> bool {
        matches!(self.properties.state, State::EveryKey | State::EveryRow)
            || self.inputs.iter().any(Self::has_unbounded_state)
    }
}

/// Derives the properties of every node of a plan.
///
/// # Errors
/// If a table's options are invalid, or the plan refers to a missing column.
pub fn derive(plan: &LogicalPlan, results: Results) -> Result<Derived<'_>> {
    derive_by(plan, &|plan, inputs| rules::properties(plan, inputs, results))
}

/// Returns the time attributes of a bound plan. Joins keep their inputs' time attributes here,
/// because the predicates that bound a join may not have been pushed into it yet.
///
/// # Errors
/// As [`derive`].
pub fn times_of(plan: &LogicalPlan) -> Result<Vec<Option<TimeColumn>>> {
    let derived = derive_by(plan, &|plan, inputs| match (plan, inputs) {
        (LogicalPlan::Join(join), [left, right]) => join::bound_properties(join, left, right),
        _ => rules::properties(plan, inputs, Results::Changes),
    })?;
    Ok(derived.properties.times)
}

/// Returns whether a bound plan emits retractions, or would if its input were unbounded. The rows of
/// a managed relation with a key would then be replaced.
///
/// # Errors
/// As [`derive`].
pub(crate) fn is_updated(plan: &LogicalPlan) -> Result<bool> {
    let derived = derive_by(plan, &|plan, inputs| {
        let mut known = rules::properties(plan, inputs, Results::Changes)?;
        if let LogicalPlan::TableScan(scan) = plan
            && CatalogTable::definition_of(&scan.source).is_some_and(|it| it.has_keyed_rows())
        {
            known.changes = ChangelogMode::Retract;
        }
        Ok(Properties { bounded: false, ..known })
    })?;
    Ok(derived.properties.changes == ChangelogMode::Retract)
}

/// Derives a node's properties from those of its inputs.
type Rule<'r> = &'r dyn Fn(&LogicalPlan, &[&Properties]) -> Result<Properties>;

fn derive_by<'p>(plan: &'p LogicalPlan, rule: Rule<'_>) -> Result<Derived<'p>> {
    let inputs: Vec<Derived<'_>> =
        plan.inputs().into_iter().map(|input| derive_by(input, rule)).collect::<Result<_>>()?;
    let known: Vec<&Properties> = inputs.iter().map(|input| &input.properties).collect();
    let properties = rule(plan, &known)?;
    Ok(Derived { plan, properties, inputs })
}

/// Returns whether a node keeps its use of the current time up to date.
pub fn follows_clock(node: &LogicalPlan) -> bool {
    node_of::<TimeFilter>(node).is_some()
        || node_of::<TimeMark>(node).is_some()
        || node_of::<ClockRow>(node).is_some()
}

/// Returns the time attribute that a column of a bound plan is, if any.
///
/// # Errors
/// As [`derive`].
pub fn time_of(plan: &LogicalPlan, column: &Column) -> Result<Option<TimeColumn>> {
    let Some(index) = plan.schema().maybe_index_of_column(column) else { return Ok(None) };
    Ok(times_of(plan)?[index])
}
