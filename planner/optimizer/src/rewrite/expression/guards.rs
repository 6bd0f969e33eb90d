//! Gives AND, OR and FILTER short-circuit semantics for operands that can fail.
//!
//! ```text
//! b <> 0 AND a / b > 1    =>    CASE WHEN b <> 0 THEN a / b > 1 ELSE false END
//! ```
//!
//! DataFusion evaluates the right side of an AND for all rows, unless the left side decides nearly
//! all of them. It also rewrites a boolean CASE to ANDs and ORs. A CASE branch is evaluated only
//! for its own rows, so a right side that can fail becomes one.
//! See <https://github.com/apache/datafusion/issues/8927>.
//!
//! If the result may be NULL, the left side has to appear twice. The guard is then omitted for a
//! left side that is volatile or long. This must be the last rewrite of an expression, because
//! other rules would undo it.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::{
    BinaryExpr, Case, Expr, ExprSchemable, LogicalPlan, Operator, SortExpr,
};
use rainstorm_binder::inspect::{can_fail, node_can_fail};
use rainstorm_binder::normalize::chains::balanced_tree;
use rainstorm_binder::walk::{each_expression, parts_of};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite;

/// What the consumer of a boolean expression needs to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Demand {
    /// Its value, which may be NULL.
    Value,
    /// Only whether it is true, as for a predicate.
    Truth,
}

/// Guards the fallible operands in all expressions of an optimized plan.
pub(crate) fn guard_plan(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_up(|plan| {
        let is_condition = matches!(plan, LogicalPlan::Filter(_));
        let asked = if is_condition { Demand::Truth } else { Demand::Value };
        each_expression(plan, |expr, schema| {
            Ok(Transformed::yes(guard_expression(expr, schema, asked)?))
        })
    })?;
    Ok(rewritten.data)
}

/// Guards an aggregate's argument so that it is not evaluated for rows that its FILTER excludes.
pub(crate) fn filtered(argument: Expr, filter: Option<&Expr>, schema: &DFSchema) -> Expr {
    match filter {
        Some(filter) if !filter.is_volatile() && can_fail(&argument, schema) => {
            let arm = (Box::new(filter.clone()), Box::new(argument));
            Expr::Case(Case::new(None, vec![arm], None))
        }
        _ => argument,
    }
}

/// Guards the fallible operands of an expression.
pub(crate) fn guard_expression(expr: Expr, schema: &DFSchema, asked: Demand) -> Result<Expr> {
    let is_lazy = |part: &Expr| match part {
        Expr::BinaryExpr(binary) => is_logic(binary.op),
        Expr::AggregateFunction(call) => call.params.filter.is_some(),
        Expr::WindowFunction(call) => call.params.filter.is_some(),
        _ => false,
    };
    if !expr.exists(|part| Ok(is_lazy(part)))? {
        return Ok(expr);
    }
    Ok(Walk { schema }.expr(expr, asked)?.0)
}

fn is_logic(op: Operator) -> bool {
    matches!(op, Operator::And | Operator::Or)
}

/// An expression with more nodes is not duplicated.
const REPEATED_NODES_MAX: usize = 200;

/// A long chain with more nodes is not duplicated.
const FLAT_NODES_MAX: usize = 20_000;

/// The maximum nesting of guards, because plans sent to workers have a nesting limit.
const DEEP_CHAIN: usize = 8;

struct Walk<'a> {
    schema: &'a DFSchema,
}

/// An expression, and whether evaluating it can fail.
type Tried = (Expr, bool);

impl Walk<'_> {
    fn expr(&self, expr: Expr, asked: Demand) -> Result<Tried> {
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) if is_logic(op) => {
                let mut parts = Vec::new();
                flatten(*left, op, &mut parts);
                flatten(*right, op, &mut parts);
                let parts =
                    parts.into_iter().map(|part| self.expr(part, asked)).collect::<Result<_>>()?;
                Ok(self.chain(op, parts, asked))
            }
            Expr::Case(Case { expr: None, when_then_expr, else_expr }) => {
                let mut fails = false;
                let mut part = |expr: Box<Expr>, asked| -> Result<Box<Expr>> {
                    let (expr, part_fails) = self.expr(*expr, asked)?;
                    fails |= part_fails;
                    Ok(Box::new(expr))
                };
                let arms = when_then_expr
                    .into_iter()
                    .map(|(when, then)| {
                        Ok((part(when, Demand::Truth)?, part(then, Demand::Value)?))
                    })
                    .collect::<Result<_>>()?;
                let other = else_expr.map(|other| part(other, Demand::Value)).transpose()?;
                Ok((Expr::Case(Case::new(None, arms, other)), fails))
            }
            Expr::AggregateFunction(mut call) if call.params.filter.is_some() => {
                let params = &mut call.params;
                self.filtered(&mut params.filter, &mut params.args, &mut params.order_by)?;
                Ok((Expr::AggregateFunction(call), true))
            }
            Expr::WindowFunction(mut call) if call.params.filter.is_some() => {
                let params = &mut call.params;
                // The window's sort keys are evaluated for all rows.
                self.filtered(&mut params.filter, &mut params.args, &mut Vec::new())?;
                Ok((Expr::WindowFunction(call), true))
            }
            other => {
                let mut fails = node_can_fail(&other, self.schema);
                let mapped = other.map_children(|child| {
                    let (child, child_fails) = self.expr(child, Demand::Value)?;
                    fails |= child_fails;
                    Ok(Transformed::yes(child))
                })?;
                Ok((mapped.data, fails))
            }
        }
    }

    /// Guards the arguments and sort keys of an aggregate by its FILTER.
    fn filtered(
        &self,
        filter: &mut Option<Box<Expr>>,
        args: &mut [Expr],
        order_by: &mut [SortExpr],
    ) -> Result<()> {
        let condition = filter.take();
        for arg in args.iter_mut().chain(order_by.iter_mut().map(|key| &mut key.expr)) {
            let guarded = filtered(std::mem::take(arg), condition.as_deref(), self.schema);
            *arg = self.expr(guarded, Demand::Value)?.0;
        }
        let condition = condition.map(|condition| self.expr(*condition, Demand::Truth));
        *filter = condition.transpose()?.map(|(condition, _)| Box::new(condition));
        Ok(())
    }

    /// Reassembles a chain of ANDs or ORs, and guards the operands that can fail.
    fn chain(&self, op: Operator, mut parts: Vec<Tried>, asked: Demand) -> Tried {
        if op == Operator::And && asked == Demand::Truth {
            // Predicates may be reordered, and those of nested queries already have been. The ones
            // that cannot fail go first, to guard the others.
            parts.sort_by_key(|(_, fails)| *fails);
        }
        // Parts that cannot fail stay together.
        let groups = parts.chunk_by(|(_, fails), (_, next_fails)| !fails && !next_fails);
        let mut groups: Vec<Tried> = groups
            .map(|group| {
                let parts = group.iter().map(|(part, _)| part.clone()).collect();
                (balanced_tree(op, parts), group.iter().any(|(_, fails)| *fails))
            })
            .collect();
        if asked == Demand::Value
            && groups.len() > DEEP_CHAIN
            && let Some(flat) = flat(op, &groups)
        {
            return (flat, true);
        }
        // Operands of a predicate are never duplicated, so their tree can be balanced.
        while asked == Demand::Truth && groups.len() > DEEP_CHAIN {
            let mut rest = groups.into_iter();
            groups = Vec::new();
            while let Some(left) = rest.next() {
                groups.push(match rest.next() {
                    Some(right) => self.guarded(op, left, right, asked),
                    None => left,
                });
            }
        }
        let whole =
            groups.into_iter().rev().reduce(|right, left| self.guarded(op, left, right, asked));
        whole.unwrap_or_else(|| (literal(op == Operator::And), false))
    }

    fn guarded(&self, op: Operator, left: Tried, right: Tried, asked: Demand) -> Tried {
        let ((left, left_fails), (right, right_fails)) = (left, right);
        let both =
            if right_fails { self.guard(op, left, right, asked) } else { binary(left, op, right) };
        (both, left_fails || right_fails)
    }

    /// Evaluates the right side only for rows that the left side does not decide.
    fn guard(&self, op: Operator, left: Expr, right: Expr, asked: Demand) -> Expr {
        let is_and = op == Operator::And;
        if asked == Demand::Truth || !left.nullable(self.schema).unwrap_or(true) {
            return if is_and {
                case(left, right, literal(false))
            } else {
                case(left, literal(true), right)
            };
        }
        if left.is_volatile() || nodes(&left) > REPEATED_NODES_MAX {
            return binary(left, op, right);
        }
        let undecided = Box::new(left.clone());
        let undecided =
            if is_and { Expr::IsNotFalse(undecided) } else { Expr::IsNotTrue(undecided) };
        case(undecided, binary(left, op, right), literal(!is_and))
    }
}

/// Rewrites a long chain to a CASE whose branches test each operand in turn for the deciding value.
/// If none decides, the whole chain can safely be evaluated again.
fn flat(op: Operator, parts: &[Tried]) -> Option<Expr> {
    let is_written_twice = |(part, _): &Tried| !part.is_volatile();
    let count: usize = parts.iter().map(|(part, _)| nodes(part)).sum();
    if count > FLAT_NODES_MAX || !parts.iter().all(is_written_twice) {
        return None;
    }
    let decides = |part: Box<Expr>| match op {
        Operator::And => Expr::IsFalse(part),
        _ => Expr::IsTrue(part),
    };
    let arms = parts.iter().map(|(part, _)| {
        let decided = decides(Box::new(part.clone()));
        (Box::new(decided), Box::new(literal(op == Operator::Or)))
    });
    let all = balanced_tree(op, parts.iter().map(|(part, _)| part.clone()).collect());
    Some(Expr::Case(Case::new(None, arms.collect(), Some(Box::new(all)))))
}

/// Flattens nested ANDs, or nested ORs, into their operands.
fn flatten(expr: Expr, op: Operator, parts: &mut Vec<Expr>) {
    let mut rights = Vec::new();
    let mut left = expr;
    loop {
        match left {
            Expr::BinaryExpr(binary) if binary.op == op => {
                rights.push(*binary.right);
                left = *binary.left;
            }
            first => {
                parts.push(first);
                break;
            }
        }
    }
    for right in rights.into_iter().rev() {
        flatten(right, op, parts);
    }
}

fn binary(left: Expr, op: Operator, right: Expr) -> Expr {
    Expr::BinaryExpr(BinaryExpr::new(Box::new(left), op, Box::new(right)))
}

fn case(when: Expr, then: Expr, other: Expr) -> Expr {
    Expr::Case(Case::new(None, vec![(Box::new(when), Box::new(then))], Some(Box::new(other))))
}

fn literal(truth: bool) -> Expr {
    Expr::Literal(ScalarValue::Boolean(Some(truth)), None)
}

fn nodes(expr: &Expr) -> usize {
    parts_of(expr).len()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::prelude::{col, lit};

    use super::*;

    #[track_caller]
    fn check(expr: Expr, asked: Demand, expected: &str) {
        let fields = ["a", "b"].map(|name| Field::new(name, DataType::Int32, name == "a"));
        let schema = DFSchema::try_from(Schema::new(fields.to_vec())).unwrap();
        assert_eq!(guard_expression(expr, &schema, asked).unwrap().to_string(), expected);
    }

    fn quotient() -> Expr {
        (col("a") / col("b")).gt(lit(1))
    }

    #[test]
    fn what_can_fail_is_evaluated_where_nothing_else_decides() {
        check(
            col("b").not_eq(lit(0)).and(quotient()),
            Demand::Value,
            "CASE WHEN b != Int32(0) THEN a / b > Int32(1) ELSE Boolean(false) END",
        );
        check(
            col("b").eq(lit(0)).or(quotient()),
            Demand::Value,
            "CASE WHEN b = Int32(0) THEN Boolean(true) ELSE a / b > Int32(1) END",
        );
    }

    #[test]
    fn nulls_on_the_left_are_nulls_of_the_whole() {
        check(
            col("a").gt(lit(0)).and(quotient()),
            Demand::Value,
            "CASE WHEN a > Int32(0) IS NOT FALSE THEN a > Int32(0) AND a / b > Int32(1) ELSE \
             Boolean(false) END",
        );
        check(
            col("a").gt(lit(0)).and(quotient()),
            Demand::Truth,
            "CASE WHEN a > Int32(0) THEN a / b > Int32(1) ELSE Boolean(false) END",
        );
    }

    #[test]
    fn conditions_that_cannot_fail_come_first() {
        check(
            quotient().and(col("b").not_eq(lit(0))).and(col("a").gt(lit(0))),
            Demand::Truth,
            "CASE WHEN b != Int32(0) AND a > Int32(0) THEN a / b > Int32(1) ELSE Boolean(false) \
             END",
        );
    }

    #[test]
    fn many_parts_that_can_fail_are_not_deep_in_each_other() {
        let fields =
            [Field::new("a", DataType::Int32, true), Field::new("b", DataType::Int32, true)];
        let schema = DFSchema::try_from(Schema::new(fields.to_vec())).unwrap();
        let chain = vec![quotient(); 800].into_iter().reduce(Expr::and).unwrap();
        let text = guard_expression(chain, &schema, Demand::Truth).unwrap().to_string();
        assert_eq!(text.matches("a / b > Int32(1)").count(), 800);
        let (mut depth, mut deepest) = (0_usize, 0);
        for word in text.split(' ') {
            match word {
                "CASE" => depth += 1,
                "END" => depth -= 1,
                _ => {}
            }
            deepest = deepest.max(depth);
        }
        assert!(deepest < 2 * DEEP_CHAIN, "{deepest}");
    }

    #[test]
    fn many_values_that_can_fail_are_looked_through_for_the_one_that_decides() {
        let chain = vec![quotient(); DEEP_CHAIN + 1].into_iter().reduce(Expr::or).unwrap();
        let arms = "WHEN a / b > Int32(1) IS TRUE THEN Boolean(true) ".repeat(DEEP_CHAIN + 1);
        check(chain.clone(), Demand::Value, &format!("CASE {arms}ELSE {chain} END"));
    }

    #[test]
    fn what_cannot_fail_stays_as_it_is() {
        let third = (col("a") / lit(3)).gt(lit(1));
        let both = col("b").not_eq(lit(0)).and(third).and(col("a").gt(lit(0)));
        check(both, Demand::Value, "b != Int32(0) AND a / Int32(3) > Int32(1) AND a > Int32(0)");
    }
}
