//! What is known of a plan's rows beyond their types, derived in one place.
//!
//! Whether rows are taken back, which columns tell them apart, which columns are times and what
//! the watermark says of them, what state is kept: [`derive`] computes it bottom up, by a rule for
//! each kind of node that looks at the node and at what is known of its inputs, and at nothing
//! else. The rules hold for plans as they are bound and as they are rewritten. Binding asks for
//! times, the rewriting for watermarks that nobody waits for, lowering and EXPLAIN for the rest;
//! none of them has an opinion of its own.

mod aggregate;
mod check;
mod interval;
mod join;
mod nodes;
mod over;
mod property;
mod rules;
mod session;
mod state_ttl;
mod top_n;

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_engine::graph::ChangelogMode;

pub(crate) use aggregate::{GroupWindow, emission};
pub(crate) use check::check;
pub(crate) use interval::Bounds;
pub(crate) use join::{JoinMethod, WindowPairs, as_of, conditions, is_lookup};
pub(crate) use nodes::{TemporalTable, WINDOW_COLUMNS, Watermark, WindowTable, node_of, plan_of};
pub(crate) use over::{RunningCalls, goes_by_arrival, is_arrival};
pub(crate) use property::{
    OutputWatermark, Properties, Results, State, TimeColumn, TimeDomain, WindowPart,
};
pub(crate) use rules::{column_of, unaliased};
pub(crate) use session::{FIRED_AT, SessionTable};
pub(crate) use state_ttl::StateTtl;
pub(crate) use top_n::TopN;

/// A plan with what is known of each of its nodes.
#[derive(Debug)]
pub(crate) struct Derived<'a> {
    pub(crate) plan: &'a LogicalPlan,
    pub(crate) properties: Properties,
    /// In the order of the plan's inputs.
    pub(crate) inputs: Vec<Self>,
}

impl Derived<'_> {
    /// Tells of each input whether somebody waits for its watermark. `above` tells whether
    /// somebody waits for this node's.
    pub(crate) fn awaited(&self, above: bool) -> Vec<bool> {
        let awaited = above || self.properties.waits;
        match self.plan {
            // A lookup reads its table to the end first, whatever the time is there.
            LogicalPlan::Join(join) if is_lookup(join) => vec![above, false],
            // The clock tells of the windows above, not the rows below.
            plan if node_of::<WindowTable>(plan).is_some_and(|table| table.time.is_none()) => {
                vec![false]
            }
            _ => vec![awaited; self.inputs.len()],
        }
    }

    /// Tells whether this node or one below keeps what no watermark takes away.
    pub(crate) fn has_unbounded_state(&self) -> bool {
        matches!(self.properties.state, State::EveryKey | State::EveryRow)
            || self.inputs.iter().any(Self::has_unbounded_state)
    }
}

/// Derives what is known of a plan and its inputs.
///
/// # Errors
/// Where a table's options are refused, or columns are not where the plan says.
pub(crate) fn derive(plan: &LogicalPlan, results: Results) -> Result<Derived<'_>> {
    derive_by(plan, &|plan, inputs| rules::properties(plan, inputs, results))
}

/// Returns what the columns of a bound plan say of time. What bounds a join may stand above it there.
///
/// # Errors
/// As [`derive`].
pub(crate) fn times_of(plan: &LogicalPlan) -> Result<Vec<Option<TimeColumn>>> {
    let derived = derive_by(plan, &|plan, inputs| match (plan, inputs) {
        (LogicalPlan::Join(join), [left, right]) => join::bound_properties(join, left, right),
        _ => rules::properties(plan, inputs, Results::Changes),
    })?;
    Ok(derived.properties.times)
}

/// Tells whether rows of a bound plan are updated, or would be if they did not end.
///
/// # Errors
/// As [`derive`].
pub(crate) fn is_updated(plan: &LogicalPlan) -> Result<bool> {
    let derived = derive_by(plan, &|plan, inputs| {
        Ok(Properties { bounded: false, ..rules::properties(plan, inputs, Results::Changes)? })
    })?;
    Ok(derived.properties.changes == ChangelogMode::Retract)
}

/// A rule that tells what is known of a node's rows, given what is known of its inputs'.
type Rule<'r> = &'r dyn Fn(&LogicalPlan, &[&Properties]) -> Result<Properties>;

fn derive_by<'p>(plan: &'p LogicalPlan, rule: Rule<'_>) -> Result<Derived<'p>> {
    let inputs: Vec<Derived<'_>> =
        plan.inputs().into_iter().map(|input| derive_by(input, rule)).collect::<Result<_>>()?;
    let known: Vec<&Properties> = inputs.iter().map(|input| &input.properties).collect();
    let properties = rule(plan, &known)?;
    Ok(Derived { plan, properties, inputs })
}

/// Tells what kind of time a column of a bound plan is, `None` where it is none.
///
/// # Errors
/// As [`derive`].
pub(crate) fn time_of(plan: &LogicalPlan, column: &Column) -> Result<Option<TimeColumn>> {
    let Some(index) = plan.schema().maybe_index_of_column(column) else { return Ok(None) };
    Ok(times_of(plan)?[index])
}
