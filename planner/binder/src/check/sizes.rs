//! Limits on the strings that a query builds by `||`, and on its constants.
//!
//! The engine checks the results of functions such as REPEAT. The operator `||` has no check, so
//! it becomes a checked call if its result may be large. Ordinary concatenations stay as they are.

use std::cell::Cell;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema};
use datafusion::error::Result;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator};
use rainstorm_core::memory::generated::reserve_constants;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{
    CHECKED_CONCAT, checked_concat, has_size_limit, sql_name, with_size_limit,
};
use rainstorm_parser::visit::Rewrite;

use super::constants::constant_value;
use super::over_limit::over_limit;
use crate::inspect::{Lineage, Measure};
use crate::stream::unaliased;
use crate::walk::{any_part, each_expression, has_expression, walk};

/// Values of more bytes are large: a full batch of them takes half a gigabyte.
const LARGE_BYTES: usize = 64 << 10;
/// The assumed size of a table's column.
const COLUMN_BYTES: usize = 128;
/// The assumed value of a count or length that is not a literal.
const UNKNOWN_COUNT: usize = 200;
/// The maximum total size of the large constants of one query.
const CONSTANT_BYTES_MAX: usize = 400_000_000;

/// The estimated size of a value.
#[derive(Clone, Copy)]
struct Bytes(usize);

impl Default for Bytes {
    fn default() -> Self {
        Self(COLUMN_BYTES)
    }
}

impl Measure for Bytes {
    fn of_definition(expr: &Expr, column: &dyn Fn(&Column) -> Self) -> Self {
        let mut parts = Vec::new();
        // The visitor does not fail.
        let _ = expr.apply_children(|part| {
            parts.push(Self::of_definition(part, column).0);
            Ok(TreeNodeRecursion::Continue)
        });
        let sum = parts.iter().copied().fold(0, usize::saturating_add);
        Self(match (expr, parts.as_slice()) {
            (Expr::Column(name), _) => column(name).0,
            (Expr::Literal(value, _), _) => value.try_as_str().flatten().map_or(1, str::len),
            (Expr::ScalarFunction(call), [text, rest @ ..]) => {
                match (sql_name(call.name()), rest) {
                    ("repeat", [_]) => text.saturating_mul(count(&call.args[1])),
                    ("lpad" | "rpad", [_, ..]) => count(&call.args[1]),
                    ("replace" | "regexp_replace", [_, to, ..]) => text.saturating_mul(1 + to / 64),
                    ("concat" | "concat_ws" | CHECKED_CONCAT, _) => sum,
                    _ => parts.iter().copied().max().unwrap_or_default(),
                }
            }
            _ if is_concatenation(expr) => sum,
            _ => parts.iter().copied().max().unwrap_or(COLUMN_BYTES),
        })
    }

    fn either(self, other: Self) -> Self {
        Self(self.0.max(other.0))
    }
}

fn count(expr: &Expr) -> usize {
    let value = constant_value(expr).and_then(|value| value.to_string().parse().ok());
    value.unwrap_or(UNKNOWN_COUNT)
}

fn is_concatenation(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::StringConcat, .. }))
}

/// Applies the limits to a plan whose types are coerced, before any constant is folded.
///
/// # Errors
/// `Unsupported` if its constants are too large.
pub fn limit_sizes(plan: LogicalPlan) -> Result<LogicalPlan> {
    let builds = |expr: &Expr| is_concatenation(expr) || is_generator(expr);
    if !has_expression(&plan, builds)? {
        return Ok(plan);
    }
    let constant_bytes = Cell::new(0);
    walk(plan, &[&with_checked_concatenations], &[&|expr, _| of_call(expr, &constant_bytes)])
}

fn is_generator(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call)
        if has_size_limit(call.name()) || call.name() == CHECKED_CONCAT)
}

/// Gives a call its size check, and counts its result if that is a large constant.
fn of_call(mut expr: Expr, constant_bytes: &Cell<usize>) -> Result<Transformed<Expr>> {
    let mut changed = false;
    if let Expr::ScalarFunction(call) = &mut expr
        && let Some(limited) = with_size_limit(&call.func)
    {
        (call.func, changed) = (limited, true);
    }
    let value = is_generator(&expr).then(|| constant_value(&expr)).flatten();
    let bytes = value.map(|value| value.size()).filter(|bytes| *bytes > LARGE_BYTES);
    constant_bytes.set(constant_bytes.get() + bytes.unwrap_or_default());
    if constant_bytes.get() > CONSTANT_BYTES_MAX {
        let message = format!(
            "a query that generates more than {CONSTANT_BYTES_MAX} bytes of constants is \
             not supported"
        );
        return Err(over_limit(message, "generate fewer or shorter values"));
    }
    if bytes.is_some() {
        let reserved = reserve_constants(constant_bytes.get());
        reserved
            .map_err(|error| over_limit(error.to_string(), "generate fewer or shorter values"))?;
    }
    Ok(Transformed::new_transformed(expr, changed))
}

fn with_checked_concatenations(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !any_part(&node, is_concatenation)? {
        return Ok(Transformed::no(node));
    }
    let unchanged = node.clone();
    let lineage = Lineage::<Bytes>::below(&unchanged);
    each_expression(node, |expr, schema| checked(expr, schema, &|name| lineage.column(name)))
}

/// Checks every `||` in an expression over columns that may have any size.
///
/// # Errors
/// An operand that has no type.
pub fn with_checked_columns(expr: Expr, schema: &DFSchema) -> Result<Expr> {
    Ok(checked(expr, schema, &|_| Bytes(LARGE_BYTES))?.data)
}

/// Replaces each chain of `||` whose result may be large with one checked call.
fn checked(
    expr: Expr,
    schema: &DFSchema,
    column: &dyn Fn(&Column) -> Bytes,
) -> Result<Transformed<Expr>> {
    expr.rewrite_down(|part| {
        if !is_concatenation(&part) {
            return Ok(Transformed::no(part));
        }
        if Bytes::of_definition(&part, column).0 <= LARGE_BYTES {
            return Ok(Transformed::new(part, false, TreeNodeRecursion::Jump));
        }
        let data_type = part.get_type(schema)?;
        if !data_type.is_string() {
            return Ok(Transformed::no(part));
        }
        let (mut open, mut operands) = (vec![part], Vec::new());
        while let Some(next) = open.pop() {
            match next {
                Expr::BinaryExpr(it) if it.op == Operator::StringConcat => {
                    open.extend([*it.right, *it.left]);
                }
                operand => operands.push(operand.cast_to(&DataType::Utf8View, schema)?),
            }
        }
        checked_concat().call(operands).cast_to(&data_type, schema).map(Transformed::yes)
    })
}

/// Puts a size check around each large string constant that an optimized plan selects, because it
/// is repeated for every row of a batch.
pub fn with_checked_constants(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_large = |expr: &Expr| matches!(expr, Expr::Literal(value, _) if value.data_type().is_string() && value.size() > LARGE_BYTES);
    if !has_expression(&plan, is_large)? {
        return Ok(plan);
    }
    let of_node = |node: LogicalPlan| {
        if !matches!(node, LogicalPlan::Projection(_)) {
            return Ok(Transformed::no(node));
        }
        each_expression(node, |expr, schema| {
            if !is_large(unaliased(&expr)) {
                return Ok(Transformed::no(expr));
            }
            let data_type = expr.get_type(schema)?;
            let text = expr.unalias().cast_to(&DataType::Utf8View, schema)?;
            checked_concat().call(vec![text]).cast_to(&data_type, schema).map(Transformed::yes)
        })
    };
    walk(plan, &[&of_node], &[])
}
