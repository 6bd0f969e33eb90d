//! Follows the aggregates that a view gains with `KEEP STATE`, to the columns that depend on them.

use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::utils::collect_columns;
use rainstorm_core::graph::{
    AggregateCall, ColumnOrigins, LateAggregate, NodeKind, OperatorNode, OperatorSpec,
};
use rainstorm_core::time::TimestampMs;

use super::matching::{Match, grouping};
use super::{Fate, Inheritance, view_columns, width};

/// For each column, the time since which it covers all rows. A missing entry means that it always has.
type Since = Vec<Option<TimestampMs>>;

impl Inheritance<'_> {
    /// Returns the new view's aggregates that lack earlier rows, and what that means for each of its columns.
    /// `earlier` has those of the old view, and `now` is the time of its checkpoint.
    #[must_use]
    pub fn late_aggregates(
        &self,
        earlier: &[LateAggregate],
        now: TimestampMs,
    ) -> (Vec<LateAggregate>, Since) {
        let mut aggregates = Vec::new();
        let mut outputs: Vec<Since> = Vec::new();
        for (index, node) in self.new.iter().enumerate() {
            let input = |port: usize, column: usize| {
                node.ports.get(port)?.iter().filter_map(|input| *outputs[*input].get(column)?).max()
            };
            if let Some(columns) = view_columns(node) {
                return (
                    aggregates,
                    (0..columns.fields().len()).map(|column| input(0, column)).collect(),
                );
            }
            let mut output = match &node.kind {
                NodeKind::Operator(operator) => through(operator, &input),
                _ => Vec::new(),
            };
            for aggregate in self.late_aggregates_of(index, earlier, now) {
                output[aggregate.column] = output[aggregate.column].max(Some(aggregate.since_ms));
                aggregates.push(aggregate);
            }
            outputs.push(output);
        }
        (aggregates, Vec::new())
    }

    fn late_aggregates_of(
        &self,
        index: usize,
        earlier: &[LateAggregate],
        now: TimestampMs,
    ) -> Vec<LateAggregate> {
        let Some(Fate::Kept(old, Match { outputs: Some(outputs), .. })) = self.fates.get(&index)
        else {
            return Vec::new();
        };
        let operator = self.old[*old].id().0;
        let late = |(column, former): (usize, &usize)| {
            let known =
                earlier.iter().find(|late| (late.operator, late.column) == (operator, *former));
            let since_ms = if *former < width(&self.old[*old]) { known?.since_ms } else { now };
            Some(LateAggregate { operator, column, since_ms })
        };
        outputs.iter().enumerate().filter_map(late).collect()
    }
}

/// Derives the times of an operator's columns. `input` gives the time of a port's column.
fn through(operator: &OperatorNode, input: &dyn Fn(usize, usize) -> Option<TimestampMs>) -> Since {
    use JoinType::{Full, Inner, Left, Right};
    let of_expr = |expr: &PhysicalExprRef| {
        collect_columns(expr).iter().filter_map(|column| input(0, column.index())).max()
    };
    let of_call =
        |call: &AggregateCall| call.args.iter().chain(&call.filter).filter_map(of_expr).max();
    let of_port = |port: usize| {
        (0..operator.inputs[port].fields().len()).map(move |column| input(port, column))
    };
    let all = (0..operator.inputs.len()).flat_map(of_port);
    let mut others = None;
    let mut output: Since = match &operator.spec {
        OperatorSpec::Project(exprs) => exprs.iter().map(of_expr).collect(),
        OperatorSpec::GroupAggregate(_) | OperatorSpec::WindowAggregate(_) => {
            let (keys, calls) = grouping(operator);
            keys.iter().map(|key| input(0, *key)).chain(calls.iter().map(of_call)).collect()
        }
        OperatorSpec::ChangelogJoin(join)
            if matches!(join.join_type, Inner | Left | Right | Full) =>
        {
            all.collect()
        }
        other => {
            // A column that is not a copy may depend on any input.
            others = all.max().flatten();
            match other.facts().origins {
                ColumnOrigins::InPlaceBut(_) => of_port(0).collect(),
                ColumnOrigins::Moved(_) => Vec::new(),
            }
        }
    };
    output.resize(operator.output.fields().len(), others);
    output
}
