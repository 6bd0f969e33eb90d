//! Rebalances long chains of `||`, AND and OR, and merges chains of intervals and COALESCEs.
//!
//! ```text
//! ((a OR b) OR c) OR d    =>    (a OR b) OR (c OR d)
//! ```
//!
//! DataFusion derives the type and name of an operation from its operands again at each level,
//! which takes quadratic time for a left-deep chain. So does the optimizer's comparison of ORs.

use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::functions::core::coalesce;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator};
use rainstorm_functions::interval_times;
use rainstorm_parser::visit::Rewrite;

/// Chains with more operators than this are rebalanced.
const LONG_CHAIN: usize = 32;

/// Turns long chains into balanced trees. The operators are associative, and the operands keep
/// their order of evaluation.
pub(crate) fn balance_chains(expr: Expr) -> Result<Transformed<Expr>> {
    expr.rewrite_down(|mut expr| {
        let Some(joined_by) = operator_of_long(&expr) else { return Ok(Transformed::no(expr)) };
        let mut operands = Vec::new();
        loop {
            match expr {
                Expr::BinaryExpr(BinaryExpr { left, op, right }) if op == joined_by => {
                    operands.push(*right);
                    expr = *left;
                }
                first => break operands.push(first),
            }
        }
        operands.reverse();
        Ok(Transformed::yes(balanced_tree(joined_by, operands)))
    })
}

/// Combines operands with an operator: a few as a chain, and many as a balanced tree.
pub fn balanced_tree(op: Operator, mut operands: Vec<Expr>) -> Expr {
    let join = |left, right| Expr::BinaryExpr(BinaryExpr::new(Box::new(left), op, Box::new(right)));
    while operands.len() > LONG_CHAIN {
        let mut rest = operands.into_iter();
        operands = Vec::with_capacity(rest.len().div_ceil(2));
        while let Some(left) = rest.next() {
            operands.push(match rest.next() {
                Some(right) => join(left, right),
                None => left,
            });
        }
    }
    operands.into_iter().reduce(join).unwrap_or_default()
}

/// Rewrites `ts + a + b` to add a single interval, unless `a` or `b` has months, whose length
/// varies.
pub fn merge_added_intervals(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let together = || {
        let (sum, last) = plus_interval(&expr)?;
        let (time, first) = plus_interval(sum)?;
        let is_timestamp = matches!(time.get_type(schema), Ok(DataType::Timestamp(..)));
        let has_months = first.months != 0 || last.months != 0;
        let interval = IntervalMonthDayNano {
            months: 0,
            days: first.days.checked_add(last.days)?,
            nanoseconds: first.nanoseconds.checked_add(last.nanoseconds)?,
        };
        let interval = ScalarValue::IntervalMonthDayNano(Some(interval));
        let sum = || time.clone() + Expr::Literal(interval, None);
        (is_timestamp && !has_months).then(sum)
    };
    match together() {
        Some(sum) => Transformed::yes(sum),
        None => Transformed::no(expr),
    }
}

/// Flattens `COALESCE(COALESCE(a, b), c)` after coercion. Each COALESCE becomes a CASE that
/// contains its first argument twice, so nesting them is exponential.
pub fn flatten_coalesce(mut expr: Expr) -> Transformed<Expr> {
    let coalesces = |call: &ScalarFunction| matches!(call.name(), "coalesce" | "nvl");
    if let Expr::ScalarFunction(outer) = &mut expr
        && coalesces(outer)
        && let [Expr::ScalarFunction(inner), rest @ ..] = &mut outer.args[..]
        && coalesces(inner)
    {
        inner.args.extend(rest.iter_mut().map(std::mem::take));
        return Transformed::yes(coalesce().call(std::mem::take(&mut inner.args)));
    }
    Transformed::no(expr)
}

/// Splits `x + interval` into its two operands.
fn plus_interval(expr: &Expr) -> Option<(&Expr, IntervalMonthDayNano)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return None };
    let Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(interval)), _) = right.as_ref() else {
        return None;
    };
    match op {
        Operator::Plus => Some((left, *interval)),
        Operator::Minus => Some((left, interval_times(*interval, -1)?)),
        _ => None,
    }
}

/// Returns the operator of a long left-deep chain.
fn operator_of_long(expr: &Expr) -> Option<Operator> {
    let Expr::BinaryExpr(BinaryExpr { op, .. }) = expr else { return None };
    let joins = matches!(op, Operator::StringConcat | Operator::And | Operator::Or);
    (joins && length(expr, *op) > LONG_CHAIN).then_some(*op)
}

fn length(mut expr: &Expr, joined_by: Operator) -> usize {
    let mut length = 0;
    while let Expr::BinaryExpr(BinaryExpr { left, op, .. }) = expr
        && *op == joined_by
    {
        length += 1;
        expr = left;
    }
    length
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{Field, Schema, TimeUnit};
    use datafusion::common::tree_node::TreeNodeRecursion;
    use datafusion::prelude::{col, lit};
    use rainstorm_core::traverse::Traverse as _;

    use super::*;

    #[test]
    fn operands_keep_their_order_and_are_not_deep() {
        let all = [Operator::StringConcat, Operator::And, Operator::Or];
        for (count, op) in [2, 33, 34, 100, 801].into_iter().flat_map(|it| all.map(|op| (it, op))) {
            let join = |left, right| {
                let (left, right) = (Box::new(left), Box::new(right));
                Expr::BinaryExpr(BinaryExpr::new(left, op, right))
            };
            let names: Vec<_> = (0..count).map(|number| format!("c{number}")).collect();
            let chain = names.iter().map(col).reduce(join).expect("a chain");
            let tree = balance_chains(chain).expect("a tree").data;
            let mut found = Vec::new();
            let walked = tree.apply(|part| {
                if let Expr::Column(column) = part {
                    found.push(column.name.clone());
                }
                Ok(TreeNodeRecursion::Continue)
            });
            walked.expect("no rule fails");
            assert_eq!(found, names);
            assert!(length(&tree, op) <= LONG_CHAIN, "{count}");
        }
    }

    #[test]
    fn lengths_are_added_up_and_months_are_not() {
        let at = Field::new("at", DataType::Timestamp(TimeUnit::Millisecond, None), true);
        let schema = DFSchema::try_from(Schema::new(vec![at])).unwrap();
        let interval =
            |months, days, nanos| lit(ScalarValue::new_interval_mdn(months, days, nanos));
        let at = || col("at");
        for (written, expected) in [
            (at() + interval(0, 1, 2) - interval(0, 3, 4), Some(at() + interval(0, -2, -2))),
            (at() + interval(1, 0, 0) + interval(0, 1, 0), None),
            (at() + interval(0, 1, 0) + interval(1, 0, 0), None),
            (at() + interval(0, i32::MAX, 0) + interval(0, 1, 0), None),
            (interval(0, 1, 0) + interval(0, 1, 0), None),
        ] {
            let sum = merge_added_intervals(written, &schema);
            assert_eq!(sum.transformed.then_some(sum.data), expected);
        }
    }
}
