//! Finds the outer rows for which a subquery is evaluated.
//!
//! A [dependent join](super::dependent) computes its subquery before the expression around it. In
//! `CASE WHEN jsonb_typeof(d) = 'array' THEN (SELECT … FROM jsonb_array_elements(d)) END`, the function
//! would then fail for the documents that the CASE excludes.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::{conjunction, disjunction, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Case, Expr, LogicalPlan, Operator};
use rainstorm_binder::walk::{is_subquery, parts_of};
use rainstorm_core::traverse::Traverse as _;

/// Returns a condition that holds for every input row for which a node needs a subquery's value.
/// Returns `None` if that may be every row.
pub(super) fn guard_of(subquery: &Expr, node: &LogicalPlan) -> Option<Expr> {
    let mut search = Search { subquery, conditions: Vec::new(), found: Vec::new() };
    if let LogicalPlan::Filter(filter) = node {
        // A row that fails any other conjunct is dropped.
        for test in split_conjunction(&filter.predicate) {
            search.assume(test.clone());
        }
    }
    node.expressions().iter().for_each(|expr| search.visit(expr));
    disjunction(search.found.into_iter().collect::<Option<Vec<_>>>()?)
}

struct Search<'a> {
    subquery: &'a Expr,
    /// The conditions under which the visited expression is evaluated.
    conditions: Vec<Expr>,
    /// The guard of each occurrence of the subquery.
    found: Vec<Option<Expr>>,
}

impl Search<'_> {
    /// Adds a condition, if evaluating it a second time is cheap and gives the same result.
    fn assume(&mut self, condition: Expr) {
        let is_special =
            |part: &Expr| is_subquery(part) || matches!(part, Expr::AggregateFunction(_));
        if !condition.is_volatile() && !parts_of(&condition).into_iter().any(is_special) {
            self.conditions.push(condition);
        }
    }

    fn visit(&mut self, expr: &Expr) {
        let outside = self.conditions.len();
        match expr {
            _ if expr == self.subquery => self.found.push(conjunction(self.conditions.clone())),
            Expr::Case(case) => self.visit_case(case),
            Expr::BinaryExpr(BinaryExpr {
                left,
                op: op @ (Operator::And | Operator::Or),
                right,
            }) => {
                self.visit(left);
                let undecided =
                    if *op == Operator::And { Expr::IsNotFalse } else { Expr::IsNotTrue };
                self.assume(undecided(left.clone()));
                self.visit(right);
            }
            _ => {
                // The visitor does not fail.
                let _ = expr.apply_children(|part| {
                    self.visit(part);
                    Ok(TreeNodeRecursion::Continue)
                });
            }
        }
        self.conditions.truncate(outside);
    }

    fn visit_case(&mut self, case: &Case) {
        case.expr.iter().for_each(|operand| self.visit(operand));
        for (when, then) in &case.when_then_expr {
            self.visit(when);
            let test = match &case.expr {
                Some(operand) => operand.as_ref().clone().eq(when.as_ref().clone()),
                None => when.as_ref().clone(),
            };
            let before = self.conditions.len();
            self.assume(test.clone().is_true());
            self.visit(then);
            self.conditions.truncate(before);
            self.assume(test.is_not_true());
        }
        case.else_expr.iter().for_each(|otherwise| self.visit(otherwise));
    }
}
