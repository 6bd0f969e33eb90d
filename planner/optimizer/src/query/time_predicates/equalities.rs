//! Writes the forms that compare the current time by implicit equalities with explicit ones.
//!
//! ```text
//! d IN (CURRENT_DATE, CURRENT_DATE - 1)      =>   d = CURRENT_DATE OR d = CURRENT_DATE - 1
//! CASE d WHEN CURRENT_DATE THEN …            =>   CASE WHEN d = CURRENT_DATE THEN …
//! d IS NOT DISTINCT FROM CURRENT_DATE        =>   (d = CURRENT_DATE) IS TRUE
//! ```

use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{disjunction, merge_schema};
use datafusion::logical_expr::{BinaryExpr, Case, Expr, LogicalPlan, Operator};
use rainstorm_parser::visit::Rewrite as _;

use super::comparisons::{reads_time, with_one_change};
use rainstorm_core::traverse::TraversePlan as _;

/// Rewrites the expressions of a node. A form stays if one of its equalities could not follow the clock.
pub(super) fn with_explicit_equalities(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let schema = merge_schema(&node.inputs());
    let preserver = NamePreserver::new(&node);
    node.replace_expressions(|expr| {
        let name = preserver.save(&expr);
        let rewritten = expr.rewrite_up(|part| {
            let explicit = explicit(&part, &schema).filter(|_| reads_time(&part));
            Ok(explicit.map_or(Transformed::no(part), Transformed::yes))
        })?;
        Ok(rewritten.update_data(|expr| name.restore(expr)))
    })
}

fn explicit(expr: &Expr, schema: &DFSchema) -> Option<Expr> {
    let equality = |left: &Expr, right: &Expr| {
        let equality = left.clone().eq(right.clone());
        with_one_change(&equality, schema).map(|_| equality)
    };
    let any = |value: &Expr, list: &[Expr]| {
        disjunction(list.iter().map(|other| equality(value, other)).collect::<Option<Vec<_>>>()?)
    };
    match expr {
        Expr::InList(test) => {
            any(&test.expr, &test.list).map(|any| if test.negated { !any } else { any })
        }
        Expr::ScalarFunction(call) if call.name() == "eq_any" => match &call.args[..] {
            [value, Expr::ScalarFunction(array)] if array.name() == "make_array" => {
                any(value, &array.args)
            }
            _ => None,
        },
        Expr::Case(Case { expr: Some(value), when_then_expr, else_expr }) => {
            let has_time =
                reads_time(value) || when_then_expr.iter().any(|(when, _)| reads_time(when));
            let branch = |(when, then): &(Box<Expr>, Box<Expr>)| {
                Some((Box::new(equality(value, when)?), then.clone()))
            };
            let branches =
                when_then_expr.iter().map(branch).collect::<Option<_>>().filter(|_| has_time)?;
            Some(Expr::Case(Case::new(None, branches, else_expr.clone())))
        }
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: op @ (Operator::IsNotDistinctFrom | Operator::IsDistinctFrom),
            right,
        }) => {
            // A time that is computed from no column is not NULL.
            let is_plain_time = |side: &&Expr| reads_time(side) && !side.any_column_refs();
            [&**left, right].into_iter().find(is_plain_time)?;
            let equal = equality(left, right)?;
            Some(if *op == Operator::IsDistinctFrom {
                equal.is_not_true()
            } else {
                equal.is_true()
            })
        }
        _ => None,
    }
}
