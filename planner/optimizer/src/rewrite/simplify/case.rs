//! Simplifies CASE without an operand.

use std::ops::Not as _;

use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{BinaryExpr, Case, Expr, Operator, binary_expr, lit};
use rainstorm_binder::inspect::node_can_fail;
use rainstorm_binder::normalize::nondeterministic::nondeterministic_calls;
use rainstorm_core::traverse::Traverse as _;

use super::constants::{null_like, truth, unknown};
use super::{RULES, pass};

/// The most branches that may be true in a CASE that is expanded. The result grows quadratically.
const MAX_EXPANDED_BRANCHES: usize = 2;

/// `CASE WHEN x THEN 'a' ELSE 'b' END = 'a'` => `CASE WHEN x THEN 'a' = 'a' ELSE 'b' = 'a' END`.
pub(super) fn compare_branches(expr: &Expr, _: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::BinaryExpr(BinaryExpr { left, op: op @ (Operator::Eq | Operator::NotEq), right }) =
        expr
    else {
        return Ok(None);
    };
    let (Expr::Case(case @ Case { expr: None, .. }), Expr::Literal(..)) = (&**left, &**right)
    else {
        return Ok(None);
    };
    if !results(case).all(|result| result.as_literal().is_some()) {
        return Ok(None);
    }
    let mut case = case.clone();
    for result in case.when_then_expr.iter_mut().map(|(_, then)| then).chain(&mut case.else_expr) {
        **result = binary_expr(std::mem::take(&mut **result), *op, *right.clone());
    }
    Ok(Some(Expr::Case(case)))
}

/// `CASE WHEN FALSE THEN x WHEN TRUE THEN y ELSE z END` => `y`.
pub(super) fn drop_constant_conditions(
    expr: &Expr,
    context: &SimplifyContext,
) -> Result<Option<Expr>> {
    let Expr::Case(Case { expr: None, when_then_expr: branches, else_expr }) = expr else {
        return Ok(None);
    };
    if branches.iter().all(|(when, _)| truth(when).is_none()) {
        return Ok(None);
    }
    let (reached, otherwise) = match branches.iter().position(|(when, _)| truth(when) == Some(true))
    {
        Some(last) => (&branches[..last], Some(branches[last].1.clone())),
        None => (&branches[..], else_expr.clone()),
    };
    let open: Vec<_> = reached.iter().filter(|(when, _)| truth(when).is_none()).cloned().collect();
    Ok(Some(match otherwise {
        _ if !open.is_empty() => Expr::Case(Case::new(None, open, otherwise)),
        Some(result) => *result,
        None => null_like(expr, context)?,
    }))
}

/// `CASE WHEN x THEN y ELSE z END` => `(x AND y) OR (NOT x AND z)`, whose parts can be pushed down.
pub(super) fn expand_boolean_case(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let Expr::Case(case @ Case { expr: None, when_then_expr: branches, else_expr }) = expr else {
        return Ok(None);
    };
    let Some((_, first_result)) = branches.first() else { return Ok(None) };
    let is_small = branches.len() <= MAX_EXPANDED_BRANCHES
        || branches.iter().all(|(_, then)| then.as_literal().is_some())
            && branches.iter().filter(|(_, then)| truth(then) == Some(true)).count()
                <= MAX_EXPANDED_BRANCHES;
    if !is_small
        || !context.is_boolean_type(first_result)?
        || protects(case, context.schema())?
        || !nondeterministic_calls(expr).is_empty()
    {
        return Ok(None);
    }
    let (mut is_decided, mut result) = (lit(false), lit(false));
    for (when, then) in branches {
        let mut holds = *when.clone();
        if context.nullable(when)? {
            holds = binary_expr(holds, Operator::IsNotDistinctFrom, lit(true));
        }
        result = result.or(holds.clone().and(is_decided.clone().not()).and(*then.clone()));
        is_decided = is_decided.or(holds);
    }
    let otherwise = else_expr.as_deref().cloned().unwrap_or_else(unknown);
    // The constants go at once, before an enclosing CASE copies them.
    Ok(Some(pass(result.or(is_decided.not().and(otherwise)), RULES, context)?.data))
}

/// Returns whether a CASE keeps rows away from a part that can fail. Pushdown would separate that part
/// from its condition.
fn protects(case: &Case, schema: &DFSchema) -> Result<bool> {
    let mut conditions = case.when_then_expr.iter().map(|(when, _)| &**when);
    // COALESCE returns the value that it has already computed for its first test.
    let tested = match conditions.next() {
        Some(Expr::IsNotNull(value)) => Some(&**value),
        _ => None,
    };
    // Arithmetic on the current time does not depend on the row.
    let fails = |node: &Expr| {
        Ok(node_can_fail(node, schema) && (node.any_column_refs() || !node.is_volatile()))
    };
    for part in conditions.chain(results(case)) {
        if Some(part) != tested && part.exists(fails)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn results(case: &Case) -> impl Iterator<Item = &Expr> {
    case.when_then_expr.iter().map(|(_, then)| &**then).chain(case.else_expr.as_deref())
}
