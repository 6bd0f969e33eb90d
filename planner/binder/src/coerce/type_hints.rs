//! Keeps type derivation linear in the length of an operator chain.
//!
//! DataFusion derives the type of an operation from its operands, down to the columns, and repeats
//! that at each operation above. A cast records its type, so it stops the descent.

use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{BinaryExpr, Cast, Expr, ExprSchemable, Operator};
use rainstorm_functions::LINK;

/// The depth at which an operation is cast to its own type.
const DEPTH_MAX: usize = 32;

/// Wraps a deep operation or a link in a cast to its own type. The optimizer removes such casts.
pub fn annotate_deep_chains(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    if depth(&expr) < DEPTH_MAX && !is_link(&expr) {
        return Transformed::no(expr);
    }
    // A type error is reported by a later check.
    let Ok(data_type) = expr.get_type(schema) else { return Transformed::no(expr) };
    Transformed::yes(Expr::Cast(Cast::new(Box::new(expr), data_type)))
}

/// Returns whether an expression is a link: a wrapper that gives part of a long chain its own name.
pub fn is_link(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.func.name() == LINK)
}

/// Counts the operations of a chain, down to the first operand with an explicit type.
fn depth(mut expr: &Expr) -> usize {
    let mut depth = 0;
    while let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr
        && (op.is_numerical_operators() || *op == Operator::StringConcat)
    {
        depth += 1;
        // Chains are left-deep, or right-deep with parentheses.
        expr = if matches!(**left, Expr::BinaryExpr(_)) { left } else { right };
    }
    depth
}
