//! Evaluates constant expressions and validates constant arguments at planning time.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{
    Aggregate, ColumnarValue, Expr, ExprSchemable, LogicalPlan, Operator, Volatility,
};
use datafusion::physical_expr::aggregate::LoweredAggregateBuilder;
use datafusion::physical_expr::create_physical_expr;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::{MAX_LENGTH, SIMILAR_TO};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::tokenizer::Span;

/// Evaluates the constants that could not be folded. Those that CASE, AND, OR or COALESCE may never
/// reach are skipped.
pub(crate) fn compute_constants(expr: &Expr) -> Result<()> {
    expr.apply(|part| {
        if is_lazy(part) {
            return Ok(TreeNodeRecursion::Jump);
        }
        let folds = !matches!(part, Expr::Literal(..) | Expr::Alias(_)) && is_constant(part)?;
        if !folds {
            return Ok(TreeNodeRecursion::Continue);
        }
        compute(part)?;
        Ok(TreeNodeRecursion::Jump)
    })
    .map(drop)
}

/// Returns the value of a constant expression.
pub fn constant_value(expr: &Expr) -> Option<ScalarValue> {
    match expr {
        Expr::Literal(value, _) => Some(value.clone()),
        expr if is_constant(expr).is_ok_and(|is_constant| is_constant) => compute(expr).ok()?,
        _ => None,
    }
}

/// Returns whether the elements of an array have not been coerced yet. Evaluating it would panic.
fn is_mixed_array(expr: &Expr, schema: &DFSchema) -> bool {
    let Expr::ScalarFunction(call) = expr else { return false };
    if call.name() != "make_array" {
        return false;
    }
    let types = call.args.iter().filter_map(|element| element.get_type(schema).ok());
    let mut types = types.filter(|data_type| !data_type.is_null());
    types.next().is_some_and(|first| types.any(|other| !other.equals_datatype(&first)))
}

/// Evaluates an expression without columns. Returns `None` if it cannot be planned.
fn compute(expr: &Expr) -> Result<Option<ScalarValue>> {
    let empty = DFSchema::empty();
    if expr.exists(|part| Ok(is_mixed_array(part, &empty)))? {
        return Ok(None);
    }
    let planning = PhysicalPlanningContext::default();
    let Ok(physical) = create_physical_expr(expr, &empty, &ExecutionProps::new(), &planning) else {
        return Ok(None);
    };
    let row = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), vec![], &row)?;
    Ok(Some(match physical.evaluate(&row)? {
        ColumnarValue::Scalar(value) => value,
        ColumnarValue::Array(values) => ScalarValue::try_from_array(&values, 0)?,
    }))
}

/// Functions that take an option such as a unit name, each with that argument's index.
const WITH_OPTIONS: &[(&str, usize)] = &[
    ("date_trunc", 0),
    ("date_part", 0),
    ("date_bin", 0),
    ("encode", 1),
    ("decode", 1),
    ("regexp_count", 1),
    ("regexp_instr", 1),
    ("regexp_like", 1),
    ("regexp_match", 1),
    ("regexp_replace", 1),
    (SIMILAR_TO, 1),
    ("str_to_map", 1),
    ("str_to_map", 2),
    ("timestampdiff", 0),
    ("flink_timestampdiff", 0),
];

/// Validates constant options, such as units and patterns, by calling their functions with dummy
/// values in place of columns.
pub(crate) fn check_function_options(expr: &Expr, schema: &DFSchema) -> Result<()> {
    expr.apply(|part| {
        if is_lazy(part) {
            return Ok(TreeNodeRecursion::Jump);
        }
        let Expr::ScalarFunction(call) = part else { return Ok(TreeNodeRecursion::Continue) };
        let is_known = |(name, place): &(&str, usize)| {
            *name == call.func.name() && matches!(call.args.get(*place), Some(Expr::Literal(..)))
        };
        if WITH_OPTIONS.iter().any(is_known) {
            let mut call = call.clone();
            for argument in &mut call.args {
                if !matches!(argument, Expr::Literal(..)) {
                    let value = harmless(call.func.name(), &argument.get_type(schema)?)?;
                    *argument = Expr::Literal(value, None);
                }
            }
            compute(&Expr::ScalarFunction(call))?;
        }
        Ok(TreeNodeRecursion::Continue)
    })
    .map(drop)
}

/// Returns a dummy value that is valid for any argument of its type, including positions and flags.
fn harmless(function: &str, data_type: &DataType) -> Result<ScalarValue> {
    if data_type.is_integer() {
        ScalarValue::new_one(data_type)
    } else if data_type.is_string() && function.starts_with("regexp_") {
        ScalarValue::from("i").cast_to(data_type)
    } else {
        ScalarValue::new_default(data_type)
    }
}

/// Creates the accumulator of every aggregate, which validates its constant arguments.
pub(crate) fn check_aggregate_constants(plan: &LogicalPlan) -> Result<()> {
    let (props, planning) = (ExecutionProps::new(), PhysicalPlanningContext::default());
    plan.walk_with_subqueries(|node| {
        let LogicalPlan::Aggregate(Aggregate { input, aggr_expr, .. }) = node else {
            return Ok(TreeNodeRecursion::Continue);
        };
        let schema = input.schema();
        for expr in aggr_expr {
            let call =
                LoweredAggregateBuilder::new(expr, schema, schema.as_arrow(), &props, &planning);
            // Lowering reports a call that cannot be built, with a better message.
            if let Ok(lowered) = call.build() {
                lowered.aggregate.create_accumulator()?;
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })
    .map(drop)
}

/// Functions whose second argument determines the length of the resulting string.
pub(crate) const STRING_GENERATORS: &[&str] = &["lpad", "repeat", "rpad"];

/// Rejects a call that would generate too long a string, before constant folding attempts it.
pub(crate) fn check_generated_length(name: &str, args: &[Expr]) -> Result<()> {
    let [text, length, ..] = args else { return Ok(()) };
    let number = constant_value(length).filter(|value| value.data_type().is_integer());
    let Some(times) = number.and_then(|value| value.to_string().parse::<i128>().ok()) else {
        return Ok(());
    };
    // The arguments of a call have not been coerced yet, so evaluating it could panic.
    let has_call = text.exists(|part| Ok(matches!(part, Expr::ScalarFunction(_))))?;
    let each = match (!has_call).then(|| constant_value(text)).flatten() {
        Some(text) if name == "repeat" => text.try_as_str().flatten().map_or(1, str::len),
        _ => 1,
    };
    if times.saturating_mul(each as i128) <= i128::from(MAX_LENGTH) {
        return Ok(());
    }
    let name = name.to_uppercase();
    let message = format!("{name} would return a string of more than {MAX_LENGTH} bytes");
    Err(fail(SqlError::at(SqlErrorCode::Type, Span::empty(), message)))
}

/// Window functions with a constant row count argument: its index and its valid values.
const ROW_COUNT_ARGUMENTS: &[(&str, usize, Takes)] = &[
    ("nth_value", 1, Takes::OtherThanZero),
    ("ntile", 0, Takes::Positive),
    ("lag", 1, Takes::Any),
    ("lead", 1, Takes::Any),
];

#[derive(Clone, Copy, PartialEq)]
enum Takes {
    Any,
    OtherThanZero,
    Positive,
}

/// Validates a row offset or bucket count. DataFusion would fail on the first row, or return NULLs.
pub(crate) fn check_row_count_argument(name: &str, args: &[Expr]) -> Result<()> {
    let Some((_, place, takes)) = ROW_COUNT_ARGUMENTS.iter().find(|(known, ..)| *known == name)
    else {
        return Ok(());
    };
    let Some(argument) = args.get(*place) else { return Ok(()) };
    let value = constant_value(argument);
    let number = value.as_ref().filter(|value| value.data_type().is_integer() && !value.is_null());
    let number = number.and_then(|value| value.to_string().parse::<i128>().ok());
    let wanted = match takes {
        Takes::Any => "an integer",
        Takes::OtherThanZero => "a nonzero integer",
        Takes::Positive => "a positive integer",
    };
    let fits = number.is_some_and(|number| match takes {
        Takes::Any => true,
        Takes::OtherThanZero => number != 0,
        Takes::Positive => number > 0,
    });
    if fits {
        return Ok(());
    }
    let found =
        value.map_or_else(|| "a non-constant expression".to_owned(), |value| value.to_string());
    let message = format!("{} takes {wanted}, not {found}", name.to_uppercase());
    Err(fail(SqlError::at(SqlErrorCode::Type, Span::empty(), message)))
}

fn is_lazy(expr: &Expr) -> bool {
    match expr {
        Expr::Case(_) | Expr::TryCast(_) => true,
        Expr::BinaryExpr(binary) => matches!(binary.op, Operator::And | Operator::Or),
        Expr::ScalarFunction(call) => call.func.short_circuits(),
        _ => false,
    }
}

fn is_constant(expr: &Expr) -> Result<bool> {
    let varies = expr.exists(|part| {
        Ok(match part {
            Expr::ScalarFunction(call) => call.func.signature().volatility != Volatility::Immutable,
            Expr::Literal(..)
            | Expr::BinaryExpr(_)
            | Expr::Negative(_)
            | Expr::Not(_)
            | Expr::Cast(_)
            | Expr::Alias(_)
            | Expr::IsNull(_)
            | Expr::IsNotNull(_) => false,
            _ => true,
        })
    })?;
    Ok(!varies)
}
