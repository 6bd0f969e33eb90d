//! Evaluates an expression for as many rows at a time as its intermediate values allow.

use std::cell::RefCell;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch};
use arrow::compute::concat;
use arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::{
    BinaryExpr, CastExpr, Column, InListExpr, Literal, TryCastExpr,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};

use super::{FREE_BYTES, Tally, current_budget, refused, with_slot};
use crate::Error;
use crate::batch::size::{array_bytes, retained_bytes};
use crate::batch::views;
use crate::batch::widen::widened;
use crate::memory::ProcessBudget;

/// A function may hold a value three times: in a scratch buffer, and in a builder that doubles.
const COPIES: usize = 3;
/// An attempt at several rows may take this fraction of the budget, up to `ATTEMPT_BYTES_MAX`.
const ATTEMPT_DIVISOR: usize = 8;
const ATTEMPT_BYTES_MAX: usize = 64 << 20;
/// A literal above this size counts once for each row.
#[doc(hidden)]
pub const WIDE_LITERAL_BYTES: usize = 1 << 10;

thread_local! {
    static ATTEMPT: RefCell<Option<Attempt>> = const { RefCell::new(None) };
}

/// One evaluation of an expression, with all values that it has built so far.
#[derive(Default)]
struct Attempt {
    values: Tally,
    /// Whether it can be repeated with fewer rows.
    is_divisible: bool,
    is_too_large: bool,
}

impl Attempt {
    fn add(&mut self, bytes: usize) -> crate::Result<()> {
        if !self.is_divisible {
            return self.values.add(bytes);
        }
        let total = self.values.bytes.saturating_add(bytes);
        self.is_too_large |= total > FREE_BYTES && total > attempt_bytes_max();
        self.is_too_large = self.is_too_large || self.values.try_add(bytes).is_err();
        // The error only ends the attempt.
        if self.is_too_large { Err(Error::Cancelled) } else { Ok(()) }
    }
}

fn attempt_bytes_max() -> usize {
    let of_process = || ProcessBudget::global().limit_bytes();
    let limit = current_budget().map_or_else(of_process, |budget| budget.limit_bytes());
    (limit / ATTEMPT_DIVISOR).min(ATTEMPT_BYTES_MAX)
}

/// Counts the values that a function is about to build, until their expression is evaluated.
///
/// # Errors
/// If they do not fit. The function must pass the error on.
#[doc(hidden)]
pub fn charge(bytes: usize) -> Result<()> {
    let bytes = bytes.saturating_mul(COPIES);
    Ok(ATTEMPT.with_borrow_mut(|attempt| match attempt {
        Some(attempt) => attempt.add(bytes),
        None => Tally::default().add(bytes),
    })?)
}

/// [Charges](charge) the large literals of an expression that DataFusion evaluates for all rows at once.
#[doc(hidden)]
pub fn charge_literals(expr: &Arc<dyn PhysicalExpr>, rows: usize) -> Result<()> {
    charge(Operands::of(expr).map_or(0, |operands| operands.literal_bytes * rows))
}

/// Runs a function. What it [charges](charge) counts until it returns, even outside [`evaluate`].
#[doc(hidden)]
pub fn counting<T>(function: impl FnOnce() -> T) -> T {
    if ATTEMPT.with_borrow(Option::is_some) {
        return function();
    }
    with_slot(&ATTEMPT, Attempt::default(), function).0
}

/// Evaluates an expression within the current thread's budget.
///
/// # Errors
/// Those of the expression, and those of the budget if one row or the whole result does not fit.
#[doc(hidden)]
pub fn evaluate(expr: &Arc<dyn PhysicalExpr>, rows: &RecordBatch) -> Result<ColumnarValue> {
    if let Some(values) = widened(expr, rows) {
        return Ok(ColumnarValue::Array(values));
    }
    let Some(operands) = Operands::of(expr) else { return expr.evaluate(rows) };
    let value = match attempt(expr, &operands, rows) {
        Some(value) => value?,
        None => ColumnarValue::Array(in_slices(expr, &operands, rows)?),
    };
    if let ColumnarValue::Array(values) = &value
        && let Some(budget) = current_budget()
    {
        budget.note_result(Arc::as_ptr(expr).addr(), values).map_err(refused)?;
    }
    Ok(value)
}

/// Returns `None` if the rows are too many.
fn attempt(
    expr: &Arc<dyn PhysicalExpr>,
    operands: &Operands,
    rows: &RecordBatch,
) -> Option<Result<ColumnarValue>> {
    let attempt = Attempt { is_divisible: rows.num_rows() > 1, ..Attempt::default() };
    let work = || charge(operands.bytes(rows)).and_then(|()| expr.evaluate(rows));
    let (value, attempt) = with_slot(&ATTEMPT, attempt, work);
    attempt.is_none_or(|attempt| !attempt.is_too_large).then_some(value)
}

fn in_slices(
    expr: &Arc<dyn PhysicalExpr>,
    operands: &Operands,
    rows: &RecordBatch,
) -> Result<ArrayRef> {
    let (mut parts, mut kept) = (Vec::new(), Tally::default());
    let (mut done, mut step) = (0, rows.num_rows() / 2);
    while done < rows.num_rows() {
        let some = rows.slice(done, step.min(rows.num_rows() - done));
        let Some(value) = attempt(expr, operands, &some) else {
            step = some.num_rows() / 2;
            continue;
        };
        // A short result must not retain the long values that it was cut from.
        let part = views::own(&value?.into_array(some.num_rows())?);
        let is_copied = !matches!(part.data_type(), DataType::Utf8View | DataType::BinaryView);
        kept.add(retained_bytes(&part) * (1 + usize::from(is_copied)))?;
        parts.push(part);
        done += some.num_rows();
    }
    Ok(concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?)
}

/// Returns whether an expression is a literal that is too large to be repeated for every row.
#[doc(hidden)]
pub fn is_wide_literal(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.downcast_ref::<Literal>().is_some_and(|it| it.value().size() > WIDE_LITERAL_BYTES)
}

/// The inputs of an expression that builds strings or collections. It may copy each of them, even
/// if all rows share one value now, as they do after a join.
#[derive(Default)]
struct Operands {
    /// Once for each use.
    columns: Vec<usize>,
    literal_bytes: usize,
}

impl Operands {
    /// Returns `None` if the expression builds only values of a fixed size.
    fn of(expr: &Arc<dyn PhysicalExpr>) -> Option<Self> {
        let mut operands = Self::default();
        (operands.collect(expr) || operands.literal_bytes > 0).then_some(operands)
    }

    /// Returns whether a part of the expression builds values of a variable size.
    fn collect(&mut self, expr: &Arc<dyn PhysicalExpr>) -> bool {
        if let Some(column) = expr.downcast_ref::<Column>() {
            self.columns.push(column.index());
        } else if let Some(list) = expr.downcast_ref::<InListExpr>() {
            return self.collect(list.expr());
        } else if let Some(literal) = expr.downcast_ref::<Literal>() {
            self.literal_bytes += if is_wide_literal(expr) { literal.value().size() } else { 0 };
        }
        let children = expr.children().into_iter();
        children.fold(builds_values(expr), |builds, child| self.collect(child) | builds)
    }

    fn bytes(&self, rows: &RecordBatch) -> usize {
        let columns = self.columns.iter().filter_map(|index| rows.columns().get(*index));
        let variable = columns.filter(|column| is_variable(column.data_type()));
        self.literal_bytes * rows.num_rows() + variable.map(|it| array_bytes(it)).sum::<usize>()
    }
}

fn builds_values(expr: &Arc<dyn PhysicalExpr>) -> bool {
    if let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>() {
        return is_variable(call.return_type()) && call.name() != "get_field";
    }
    expr.downcast_ref::<BinaryExpr>().is_some_and(|it| *it.op() == Operator::StringConcat)
        || expr.downcast_ref::<CastExpr>().is_some_and(|it| is_variable(it.cast_type()))
        || expr.downcast_ref::<TryCastExpr>().is_some_and(|it| is_variable(it.cast_type()))
}

/// Returns whether the values of a type differ in size.
#[doc(hidden)]
pub fn is_variable(data_type: &DataType) -> bool {
    !data_type.is_primitive() && !matches!(data_type, DataType::Boolean | DataType::Null)
}
