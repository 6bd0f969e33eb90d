//! Recognises comparisons with the current time, and those among them that can follow the clock.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::Operator::{
    Divide, Eq, Gt, GtEq, Lt, LtEq, Minus, Multiply, NotEq, Plus,
};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable as _, Filter, LogicalPlan, Operator, Projection, binary_expr,
};
use rainstorm_binder::stream::unaliased;
use rainstorm_binder::walk::{is_subquery, parts_of};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{INTERVAL_LENGTH, is_current_time, sql_name};

/// The functions that are monotonic in each argument, beside those that return a timestamp or a date.
const MONOTONIC: &[&str] = &[
    "ceil",
    "floor",
    "round",
    "trunc",
    "coalesce",
    "greatest",
    "least",
    "to_unixtime",
    "postgres_rounded",
    "postgres_difference",
    "postgres_local_difference",
    INTERVAL_LENGTH,
];

/// A value of the row, how it compares, and a bound that grows with the current time.
type Comparison = (Expr, Operator, Expr);

/// Splits a predicate into inequalities between a value of the row and a growing bound.
pub(super) fn comparisons_of(predicate: &Expr) -> Option<Vec<Comparison>> {
    let (value, bounds) = match unaliased(predicate) {
        Expr::Between(it) if !it.negated => (&it.expr, vec![(GtEq, &it.low), (LtEq, &it.high)]),
        Expr::BinaryExpr(it) => {
            let (value, op, bound) = if reads_time(&it.left) {
                (&it.right, it.op.swap()?, &it.left)
            } else {
                (&it.left, it.op, &it.right)
            };
            match op {
                Eq => (value, vec![(GtEq, bound), (LtEq, bound)]),
                Gt | GtEq | Lt | LtEq => (value, vec![(op, bound)]),
                _ => return None,
            }
        }
        _ => return None,
    };
    let is_valid = !value.is_volatile() && bounds.iter().all(|(_, bound)| grows(bound));
    is_valid.then(|| {
        bounds.into_iter().map(|(op, bound)| (*value.clone(), op, *bound.clone())).collect()
    })
}

/// Returns whether an expression uses no column, and never decreases as time passes.
fn grows(expr: &Expr) -> bool {
    let is_constant = |it: &Expr| !it.is_volatile() && !it.any_column_refs();
    let is_time = || {
        let found = expr.get_type(&DFSchema::empty());
        matches!(found, Ok(DataType::Timestamp(..) | DataType::Date32))
    };
    match expr {
        Expr::ScalarFunction(call) if is_time_call(expr) => {
            is_time() || sql_name(call.name()) == "unix_timestamp"
        }
        Expr::ScalarFunction(call) => {
            let varying: Vec<_> = call.args.iter().filter(|it| !is_constant(it)).collect();
            is_time() && matches!(varying.as_slice(), [only] if grows(only))
        }
        Expr::Cast(cast) => is_time() && grows(&cast.expr),
        Expr::Alias(alias) => grows(&alias.expr),
        Expr::BinaryExpr(it) => match (it.op, &*it.right) {
            (Plus, right) if is_constant(&it.left) => grows(right),
            (Plus | Minus, right) => is_constant(right) && grows(&it.left),
            (Multiply, Expr::Literal(factor, _)) => {
                factor.to_string().parse::<u64>().is_ok() && grows(&it.left)
            }
            _ => false,
        },
        _ => false,
    }
}

/// Rewrites a comparison with the current time so that each comparison in it changes its value at most once.
/// Returns `None` if that is not known to be possible.
pub(super) fn with_one_change(comparison: &Expr, schema: &DFSchema) -> Option<Expr> {
    let is_unfit = |part: &&Expr| {
        is_subquery(part)
            || matches!(part, Expr::OuterReferenceColumn(..))
            || part.is_volatile_node() && !is_time_call(part)
    };
    if parts_of(comparison).iter().any(is_unfit) {
        return None;
    }
    let compare = |left: &Expr, op, right: &Expr| {
        let is_fit =
            !reads_time(left) && !reads_time(right) || one_is_monotonic([left, right], schema);
        is_fit.then(|| binary_expr(left.clone(), op, right.clone()))
    };
    let between = |value, low, high, is_negated: bool| {
        let within = compare(value, GtEq, low)?.and(compare(value, LtEq, high)?);
        Some(if is_negated { !within } else { within })
    };
    match comparison {
        Expr::Between(range) => between(&range.expr, &range.low, &range.high, range.negated),
        Expr::BinaryExpr(binary) if matches!(binary.op, Eq | NotEq) => {
            between(&binary.left, &binary.right, &binary.right, binary.op == NotEq)
        }
        Expr::BinaryExpr(binary) => compare(&binary.left, binary.op, &binary.right),
        _ => None,
    }
}

/// Returns whether exactly one of some operands reads the current time, and is monotonic.
fn one_is_monotonic<'a>(operands: impl IntoIterator<Item = &'a Expr>, schema: &DFSchema) -> bool {
    let timed: Vec<_> = operands.into_iter().filter(|operand| reads_time(operand)).collect();
    matches!(timed[..], [only] if is_monotonic(only, schema))
}

/// Returns whether the value of an expression for any one row only rises or only falls as time passes.
fn is_monotonic(expr: &Expr, schema: &DFSchema) -> bool {
    use DataType::{Date32, Duration, Interval, Timestamp};
    let has_type =
        |is_meant: fn(&DataType) -> bool| expr.get_type(schema).is_ok_and(|found| is_meant(&found));
    let is_time = || has_type(|found| matches!(found, Timestamp(..) | Date32));
    let is_amount =
        || has_type(|found| found.is_numeric() || matches!(found, Duration(_) | Interval(_)));
    match expr {
        _ if is_time_call(expr) => is_time() || is_amount(),
        Expr::Negative(operand) => is_monotonic(operand, schema),
        Expr::Alias(alias) => is_monotonic(&alias.expr, schema),
        Expr::Cast(cast) => {
            // A number may be converted by way of its text.
            let operand = match &*cast.expr {
                Expr::Cast(text) if is_amount() && text.field.data_type().is_string() => &text.expr,
                _ => &cast.expr,
            };
            (is_time() || is_amount()) && is_monotonic(operand, schema)
        }
        Expr::BinaryExpr(binary) => {
            let is_fit = matches!(binary.op, Plus | Minus | Multiply)
                || matches!(binary.op, Divide | Operator::BitwiseShiftLeft)
                    && !reads_time(&binary.right);
            is_fit && one_is_monotonic([&*binary.left, &*binary.right], schema)
        }
        Expr::ScalarFunction(call) => {
            (is_time() || keeps_order(call)) && one_is_monotonic(&call.args, schema)
        }
        _ => false,
    }
}

fn keeps_order(call: &ScalarFunction) -> bool {
    let field =
        call.args.first().and_then(Expr::as_literal).and_then(|field| field.try_as_str()?);
    let extracts = |fields: [&str; 2]| {
        field.is_some_and(|field| fields.iter().any(|known| known.eq_ignore_ascii_case(field)))
    };
    match sql_name(call.name()) {
        "date_part" | "postgres_extract" | "postgres_extract_instant" => {
            extracts(["epoch", "year"])
        }
        "postgres_extract_interval" => extracts(["epoch", "day"]),
        "postgres_divide" | "postgres_divide_floats" => !call.args.iter().skip(1).any(reads_time),
        name => MONOTONIC.contains(&name),
    }
}

pub(super) fn is_comparison(expr: &Expr) -> bool {
    match expr {
        Expr::BinaryExpr(it) => matches!(it.op, Eq | NotEq | Gt | GtEq | Lt | LtEq),
        other => matches!(other, Expr::Between(_) | Expr::InList(_)),
    }
}

pub(super) fn compares_with_time(expr: &Expr) -> bool {
    is_comparison(expr) && reads_time(expr)
}

pub(super) fn reads_time(expr: &Expr) -> bool {
    expr.exists(|it| Ok(is_time_call(it))).unwrap_or(false)
}

/// PROCTIME() is the time at which a row arrived, so it does not advance.
pub(super) fn is_time_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call)
        if call.args.is_empty() && is_current_time(call.name()) && sql_name(call.name()) != "proctime")
}

/// Returns whether an expression of a node is a computed column of a table. Its time is that of the row's
/// arrival, like that of PROCTIME().
pub(super) fn is_computed_column(node: &LogicalPlan, expr: &Expr) -> bool {
    let (LogicalPlan::Projection(select), Expr::Alias(alias)) = (node, expr) else { return false };
    let mut below = select.input.as_ref();
    while let LogicalPlan::Projection(Projection { input, .. })
    | LogicalPlan::Filter(Filter { input, .. }) = below
    {
        below = input;
    }
    let LogicalPlan::TableScan(scan) = below else { return false };
    CatalogTable::definition_of(&scan.source).is_some_and(|table| {
        table.columns.iter().any(|column| column.is_computed() && column.name == alias.name)
    })
}
