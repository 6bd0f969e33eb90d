//! Canonicalizes values that are equal in SQL but have different representations.
//!
//! - Intervals compare by length, with 30-day months and 24-hour days, as in PostgreSQL. Arrow
//!   compares months, then days, then nanoseconds, so 36 hours would be less than a day.
//!   Comparisons and sorts therefore use the length, grouping uses the interval converted to days,
//!   and MIN and MAX use a key that contains the interval. In the dialect `postgres`, a group shows
//!   the MIN of its intervals, so that a month stays a month.
//! - 0.0 equals -0.0, and all NaNs are equal. DataFusion distinguishes the zeros everywhere except
//!   in comparison operators, so such values are mapped to one representative first.
//! - ROWs and arrays follow the order of ORDER BY in every function that picks among them.
//!
//! The rewrite is idempotent.

mod aggregate;
mod expression;

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    Aggregate, AggregateUDF, Distinct, Expr, ExprSchemable, Join, LogicalPlan, Projection,
    ScalarUDF, SortExpr, lit,
};
use rainstorm_functions::{
    EQUAL_FLOATS, EQUAL_NANS, FIRST_IN_ORDER, INTERVAL_IN_DAYS, INTERVAL_KEY, INTERVAL_LENGTH,
    INTERVAL_OF_KEY, Registry, SORT_KEY, holds_floats,
};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use crate::stream::unaliased;

/// The functions that canonicalize values.
pub struct Equality {
    length: Arc<ScalarUDF>,
    key: Arc<ScalarUDF>,
    of_key: Arc<ScalarUDF>,
    in_days: Arc<ScalarUDF>,
    floats: Arc<ScalarUDF>,
    nans: Arc<ScalarUDF>,
    sort_key: Arc<ScalarUDF>,
    first_in_order: Arc<ScalarUDF>,
    array: Arc<ScalarUDF>,
    /// MIN, if a group shows one of its own intervals.
    least: Option<Arc<AggregateUDF>>,
}

/// The kinds of values that can be equal and have different representations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Equivalence {
    Intervals,
    Floats,
    /// Rows, arrays and maps that contain floats.
    NestedFloats,
}

impl Equality {
    /// Looks up the functions.
    ///
    /// # Errors
    /// If the registry lacks one of them.
    pub fn new(functions: &Registry, is_postgres: bool) -> Result<Self> {
        Ok(Self {
            length: functions.udf(INTERVAL_LENGTH)?,
            key: functions.udf(INTERVAL_KEY)?,
            of_key: functions.udf(INTERVAL_OF_KEY)?,
            in_days: functions.udf(INTERVAL_IN_DAYS)?,
            floats: functions.udf(EQUAL_FLOATS)?,
            nans: functions.udf(EQUAL_NANS)?,
            sort_key: functions.udf(SORT_KEY)?,
            first_in_order: functions.udf(FIRST_IN_ORDER)?,
            array: functions.udf("make_array")?,
            least: is_postgres.then(|| functions.udaf("min")).transpose()?,
        })
    }

    /// Rewrites a node of a coerced plan, after its expressions have been rewritten.
    ///
    /// # Errors
    /// `Unsupported` if rows or arrays of intervals are compared.
    pub fn canonicalize_node(&self, plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        match plan {
            LogicalPlan::Aggregate(aggregate) => self.of_aggregate(aggregate),
            LogicalPlan::Window(window) => self.of_window(window),
            LogicalPlan::Sort(mut sort) => {
                let schema = sort.input.schema();
                let mut changed = self.sort_keys(&mut sort.expr, schema)?;
                // With a LIMIT, DataFusion sorts NULLs inside rows and arrays first.
                for key in sort.expr.iter_mut().filter(|key| key.asc != key.nulls_first) {
                    changed |= self.as_bytes(key, schema);
                }
                Ok(Transformed::new_transformed(LogicalPlan::Sort(sort), changed))
            }
            LogicalPlan::Filter(filter) => self.of_filter(filter),
            LogicalPlan::Join(join) => self.of_join(join),
            LogicalPlan::Distinct(Distinct::All(input)) => self.of_distinct(input),
            plan => Ok(Transformed::no(plan)),
        }
    }

    /// Canonicalizes the sort key of an OVER clause. Intervals and durations become lengths,
    /// because no frame offset can be coerced to their types.
    ///
    /// # Errors
    /// `Unsupported` if rows or arrays of intervals are compared.
    pub(crate) fn as_sorted(&self, key: &mut Expr, schema: &DFSchema) -> Result<bool> {
        if matches!(key.get_type(schema), Ok(DataType::Duration(_))) {
            *key = self.length_of(std::mem::take(key));
            return Ok(true);
        }
        self.as_compared(key, schema)
    }

    /// Canonicalizes a value that is sorted or looked up.
    fn as_compared(&self, key: &mut Expr, schema: &DFSchema) -> Result<bool> {
        Ok(self.canonicalize(key, equivalence(key, schema)?))
    }

    /// Canonicalizes an operand of a comparison operator, which already treats scalar zeros as
    /// equal.
    fn as_operand(&self, key: &mut Expr, schema: &DFSchema) -> Result<bool> {
        match equivalence(key, schema)? {
            Some(Equivalence::Floats) => self.as_picked(key, schema),
            equivalence => Ok(self.canonicalize(key, equivalence)),
        }
    }

    /// Canonicalizes NaNs in values that are ordered. Zeros are canonicalized only inside ROWs and
    /// arrays, where later elements may decide the order.
    fn as_picked(&self, value: &mut Expr, schema: &DFSchema) -> Result<bool> {
        let equivalence = equivalence(value, schema)?;
        if equivalence == Some(Equivalence::NestedFloats) {
            return Ok(self.canonicalize(value, equivalence));
        }
        let origin = if let Expr::Cast(cast) = &*value { &*cast.expr } else { &*value };
        let is_exact = origin.get_type(schema).is_ok_and(|of| of.is_integer() || of.is_decimal());
        let changes = equivalence == Some(Equivalence::Floats)
            && !(is_exact || value.as_literal().is_some() || is_call(value, &self.nans));
        if changes {
            *value = call(&self.nans, std::mem::take(value));
        }
        Ok(changes)
    }

    fn canonicalize(&self, key: &mut Expr, equivalence: Option<Equivalence>) -> bool {
        let function = match equivalence {
            Some(Equivalence::Intervals) => &self.length,
            Some(Equivalence::Floats | Equivalence::NestedFloats) => &self.floats,
            None => return false,
        };
        let changes = !is_call(key, function);
        if changes {
            *key = call(function, std::mem::take(key));
        }
        changes
    }

    /// Returns the function that canonicalizes an expression, unless it is already canonical.
    fn grouping(&self, expr: &Expr, schema: &DFSchema) -> Result<Option<&Arc<ScalarUDF>>> {
        let function = match equivalence(expr, schema)? {
            Some(Equivalence::Intervals) => &self.in_days,
            Some(Equivalence::Floats | Equivalence::NestedFloats) => &self.floats,
            None => return Ok(None),
        };
        Ok((!is_call(expr, function)).then_some(function))
    }

    fn sort_keys(&self, keys: &mut [SortExpr], schema: &DFSchema) -> Result<bool> {
        let mut changed = false;
        for key in keys {
            changed |= self.as_compared(&mut key.expr, schema)?;
        }
        Ok(changed)
    }

    /// Encodes a row or array sort key as bytes. Returns whether the key had such a type.
    fn as_bytes(&self, key: &mut SortExpr, schema: &DFSchema) -> bool {
        let is_nested = key.expr.get_type(schema).is_ok_and(|of| of.is_nested());
        if is_nested {
            let args = vec![std::mem::take(&mut key.expr), lit(!key.asc), lit(key.nulls_first)];
            *key = self.sort_key.call(args).sort(true, true);
        }
        is_nested
    }

    fn of_join(&self, mut join: Join) -> Result<Transformed<LogicalPlan>> {
        let mut changed = false;
        for (left, right) in &mut join.on {
            // A duration that is compared with an interval is cast to an interval first.
            let kinds =
                [equivalence(left, join.left.schema())?, equivalence(right, join.right.schema())?];
            if kinds[0] == kinds[1] {
                changed |= self.as_operand(left, join.left.schema())?;
                changed |= self.as_operand(right, join.right.schema())?;
            }
        }
        Ok(Transformed::new_transformed(LogicalPlan::Join(join), changed))
    }

    /// Canonicalizes the columns of a DISTINCT.
    fn of_distinct(&self, input: Arc<LogicalPlan>) -> Result<Transformed<LogicalPlan>> {
        let fields = input.schema().fields();
        if self.least.is_some() && fields.iter().any(|field| is_interval_type(field.data_type())) {
            let keys = input.schema().iter().map(Expr::from).collect();
            let grouped = self.of_aggregate(Aggregate::try_new(input, keys, Vec::new())?)?;
            return Ok(Transformed::yes(grouped.data));
        }
        let is_done = |index: usize, function: &Arc<ScalarUDF>| match input.as_ref() {
            LogicalPlan::Projection(projection) => is_call(&projection.expr[index], function),
            _ => false,
        };
        let mut changed = false;
        let mut columns = Vec::with_capacity(input.schema().fields().len());
        for (index, (qualifier, field)) in input.schema().iter().enumerate() {
            let column = Expr::from((qualifier, field));
            columns.push(match self.grouping(&column, input.schema())? {
                Some(function) if !is_done(index, function) => {
                    changed = true;
                    call(function, column).alias_qualified(qualifier.cloned(), field.name())
                }
                _ => column,
            });
        }
        if !changed {
            return Ok(Transformed::no(LogicalPlan::Distinct(Distinct::All(input))));
        }
        let projection = Projection::try_new(columns, input)?;
        let input = Arc::new(LogicalPlan::Projection(projection));
        Ok(Transformed::yes(LogicalPlan::Distinct(Distinct::All(input))))
    }

    fn length_of(&self, expr: Expr) -> Expr {
        call(&self.length, expr)
    }
}

fn call(function: &Arc<ScalarUDF>, expr: Expr) -> Expr {
    Expr::ScalarFunction(ScalarFunction::new_udf(Arc::clone(function), vec![expr]))
}

fn is_interval_type(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(IntervalUnit::MonthDayNano))
}

/// Returns whether an expression is a call of a function.
fn is_call(expr: &Expr, function: &Arc<ScalarUDF>) -> bool {
    matches!(unaliased(expr), Expr::ScalarFunction(call) if call.func == *function)
}

/// Returns whether an expression is an interval.
fn is_interval(expr: &Expr, schema: &DFSchema) -> bool {
    // A type error is reported by a later check.
    expr.get_type(schema).is_ok_and(|data_type| is_interval_type(&data_type))
}

/// Returns the kind of canonicalization that compared values need, if any.
///
/// # Errors
/// `Unsupported` for rows or arrays that contain intervals.
fn equivalence(expr: &Expr, schema: &DFSchema) -> Result<Option<Equivalence>> {
    refuse_holding(expr, schema)?;
    // A type error is reported by a later check.
    let Ok(data_type) = expr.get_type(schema) else { return Ok(None) };
    Ok(match data_type {
        interval if is_interval_type(&interval) => Some(Equivalence::Intervals),
        simple if simple.is_floating() => Some(Equivalence::Floats),
        nested if holds_floats(&nested) => Some(Equivalence::NestedFloats),
        _ => None,
    })
}

/// Rejects comparisons of rows and arrays that contain intervals.
///
/// # Errors
/// `Unsupported`.
fn refuse_holding(expr: &Expr, schema: &DFSchema) -> Result<()> {
    if !expr.get_type(schema).is_ok_and(|data_type| holds_interval(&data_type)) {
        return Ok(());
    }
    let message = "comparing rows or arrays that contain an INTERVAL is not supported";
    let error = unsupported(Span::empty(), message);
    Err(fail(error.with_help("compare the INTERVAL separately")))
}

fn holds_interval(data_type: &DataType) -> bool {
    let holds = |inner: &DataType| matches!(inner, DataType::Interval(_)) || holds_interval(inner);
    match data_type {
        DataType::Struct(fields) => fields.iter().any(|field| holds(field.data_type())),
        DataType::List(item) | DataType::Map(item, _) => holds(item.data_type()),
        _ => false,
    }
}
