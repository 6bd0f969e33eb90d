//! Finds which rows of a scan a plan can use, so that a query about one object makes no rows for the others.
//!
//! Filters name such values. So does the left side of a join once it has few rows, which is why the plan is
//! filled from left to right. All values here are supersets, and the plan still evaluates its conditions.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, Join, JoinType, LogicalPlan, Operator, TableScan,
};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};

use super::value::Value;

/// What is known of some rows: of those that a node has, or of those that its parent can use.
#[derive(Debug, Clone, Default)]
pub(super) struct Bounds {
    pub(super) is_empty: bool,
    /// Positions of columns, each with all values that it may have besides NULL.
    pub(super) values: Vec<(usize, Vec<Value>)>,
}

impl Bounds {
    /// Moves the columns, and forgets those that get no position.
    fn moved(&self, position: impl Fn(usize) -> Option<usize>) -> Self {
        let values = self
            .values
            .iter()
            .filter_map(|(index, values)| Some((position(*index)?, values.clone())));
        Self { is_empty: self.is_empty, values: values.collect() }
    }
}

/// Gives a scan its rows, and returns what it knows of them.
pub(super) type Fill<'a> = &'a dyn Fn(&mut TableScan, &Bounds) -> Result<Bounds>;

/// Calls `fill` for each scan, and returns what is known of the plan's rows.
pub(super) fn filled(
    plan: LogicalPlan,
    wanted: &Bounds,
    fill: Fill<'_>,
) -> Result<(LogicalPlan, Bounds)> {
    let plan = plan
        .replace_subqueries(|query| {
            Ok(Transformed::yes(filled(query, &Bounds::default(), fill)?.0))
        })?
        .data;

    // For each column, its position in the input.
    let (sources, conditions) = match plan {
        LogicalPlan::TableScan(mut scan) => {
            let known = fill(&mut scan, wanted)?;
            return Ok((LogicalPlan::TableScan(scan), known));
        }
        LogicalPlan::Join(ref join) if keeps_left(join) => return joined(plan, wanted, fill),
        LogicalPlan::Projection(ref node) => (
            Some(node.expr.iter().map(|expr| position(expr, node.input.schema())).collect()),
            Vec::new(),
        ),
        LogicalPlan::Filter(ref node) => {
            let parts = split_conjunction(&node.predicate).into_iter();
            (
                Some(unchanged(&plan)),
                parts.filter_map(|part| listed(part, node.input.schema())).collect(),
            )
        }
        LogicalPlan::Aggregate(ref node)
            if !matches!(node.group_expr[..], [] | [Expr::GroupingSet(_)]) =>
        {
            let keys = node.group_expr.iter().map(|expr| position(expr, node.input.schema()));
            (Some(keys.chain(node.aggr_expr.iter().map(|_| None)).collect()), Vec::new())
        }
        LogicalPlan::SubqueryAlias(_) => (Some(unchanged(&plan)), Vec::new()),
        _ => (None, Vec::new()),
    };
    let mut of_input = wanted.moved(|index| *sources.as_ref()?.get(index)?);
    of_input.values.extend(conditions);
    let mut known = Bounds::default();
    let plan = plan.map_children(|input| {
        let (input, own) = filled(input, &of_input, fill)?;
        if let Some(sources) = &sources {
            known = own.moved(|index| sources.iter().position(|source| *source == Some(index)));
        }
        Ok(Transformed::yes(input))
    })?;
    Ok((plan.data, known))
}

/// Returns whether each row of a join begins with a row of its left side, whose partners have its keys. The
/// columns by which rows are left out have no NULL, so it does not matter whether NULL equals NULL.
fn keeps_left(join: &Join) -> bool {
    use JoinType::{Inner, Left, LeftMark, LeftSemi};
    matches!(join.join_type, Inner | Left | LeftSemi | LeftMark) && !join.null_aware
}

fn joined(plan: LogicalPlan, wanted: &Bounds, fill: Fill<'_>) -> Result<(LogicalPlan, Bounds)> {
    let LogicalPlan::Join(join) = &plan else { return Ok((plan, Bounds::default())) };
    let (width, is_inner) = (join.left.schema().fields().len(), join.join_type == JoinType::Inner);
    let pair = |(left, right): &(Expr, Expr)| {
        position(left, join.left.schema()).zip(position(right, join.right.schema()))
    };
    let keys: Vec<_> = join.on.iter().filter_map(pair).collect();
    let mut known: Option<Bounds> = None;
    let plan = plan.map_children(|side| {
        let Some(of_left) = &mut known else {
            let (side, own) =
                filled(side, &wanted.moved(|index| (index < width).then_some(index)), fill)?;
            known = Some(own);
            return Ok(Transformed::yes(side));
        };
        let mut of_right = of_left
            .moved(|index| keys.iter().find(|(left, _)| *left == index).map(|(_, right)| *right));
        of_right
            .values
            .extend(wanted.moved(|index| index.checked_sub(width).filter(|_| is_inner)).values);
        of_right.is_empty |= wanted.is_empty;
        let (side, own) = filled(side, &of_right, fill)?;
        if is_inner {
            of_left.is_empty |= own.is_empty;
            of_left.values.extend(own.moved(|index| Some(index + width)).values);
        }
        Ok(Transformed::yes(side))
    })?;
    Ok((plan.data, known.unwrap_or_default()))
}

fn unchanged(plan: &LogicalPlan) -> Vec<Option<usize>> {
    (0..plan.schema().fields().len()).map(Some).collect()
}

fn position(expr: &Expr, schema: &DFSchema) -> Option<usize> {
    match expr {
        Expr::Alias(alias) => position(&alias.expr, schema),
        Expr::Column(column) => schema.maybe_index_of_column(column),
        _ => None,
    }
}

/// Returns the column and the values of `column = literal`, or of several such conditions with IN or OR.
fn listed(condition: &Expr, schema: &DFSchema) -> Option<(usize, Vec<Value>)> {
    let value = |literal: &Expr| match literal.as_literal()? {
        ScalarValue::Int64(Some(number)) => Some(Value::Int(*number)),
        other => Some(other.try_as_str()??.into()),
    };
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            Some((position(left, schema)?, vec![value(right)?]))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let ((column, first), (other, second)) =
                (listed(left, schema)?, listed(right, schema)?);
            (column == other).then(|| (column, [first, second].concat()))
        }
        Expr::InList(InList { expr, list, negated: false }) => {
            Some((position(expr, schema)?, list.iter().map(value).collect::<Option<_>>()?))
        }
        _ => None,
    }
}
