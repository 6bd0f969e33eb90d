//! Canonicalizes the operands of comparisons and of functions that compare values.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    BinaryExpr, Cast, Expr, ExprSchemable, Filter, LogicalPlan, LogicalPlanBuilder, Operator,
    Projection, Subquery, lit, when,
};
use rainstorm_functions::{interval_length, sql_name};
use rainstorm_parser::visit::Rewrite;

use super::{Equality, call, equivalence, is_interval, is_interval_type, refuse_holding};
use crate::inspect::comparison::compared;
use crate::walk::{is_correlated, parts_of};

/// Functions that compare the elements of arrays.
const OF_ELEMENTS: &[&str] = &[
    "array_contains",
    "array_distinct",
    "array_except",
    "array_has",
    "array_has_all",
    "array_has_any",
    "array_intersect",
    "array_max",
    "array_min",
    "array_position",
    "array_positions",
    "array_remove",
    "array_remove_all",
    "array_remove_n",
    "array_replace",
    "array_replace_all",
    "array_replace_n",
    "array_sort",
    "array_union",
    "eq_any",
    "ge_any",
    "gt_any",
    "le_any",
    "lt_any",
    "ne_any",
];

impl Equality {
    /// Rewrites an expression after its children have been rewritten.
    ///
    /// # Errors
    /// `Unsupported` if rows or arrays of intervals are compared.
    pub fn canonicalize_expr(&self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        match expr {
            Expr::ScalarFunction(function) => self.of_function(function, schema),
            Expr::InSubquery(mut test) => {
                let changed = self.against_query(&mut test.expr, &mut test.subquery, schema)?;
                Ok(Transformed::new_transformed(Expr::InSubquery(test), changed))
            }
            Expr::SetComparison(mut test) => {
                let changed = self.against_query(&mut test.expr, &mut test.subquery, schema)?;
                Ok(Transformed::new_transformed(Expr::SetComparison(test), changed))
            }
            mut expr => {
                let by_operator = matches!(expr, Expr::BinaryExpr(_) | Expr::Between(_));
                let is_key = is_correlation(&expr);
                let mut operands = compared(&mut expr);
                operands.retain(|it| !(is_key && is_float_column(it, schema)));
                let changed = self.compare(operands, by_operator, schema)?;
                Ok(Transformed::new_transformed(expr, changed))
            }
        }
    }

    /// Canonicalizes NaNs in the correlation keys of a subquery, in a projection below its filter.
    /// Above an aggregation, DataFusion makes join keys only of plain columns.
    pub fn of_filter(&self, mut filter: Filter) -> Result<Transformed<LogicalPlan>> {
        let schema = Arc::clone(filter.input.schema());
        let correlations = parts_of(&filter.predicate).into_iter().filter(|it| is_correlation(it));
        let mut keys: HashSet<_> = correlations.flat_map(Expr::column_refs).collect();
        keys.retain(|key| is_float_column(&Expr::Column((*key).clone()), &schema));
        if keys.is_empty() {
            return Ok(Transformed::no(LogicalPlan::Filter(filter)));
        }
        if is_correlated(&filter.input)? {
            // The correlated predicate below needs its columns to pass through unchanged.
            let wrapped = filter.predicate.clone().rewrite_up(|part| match &part {
                Expr::Column(column) if keys.contains(column) => {
                    Ok(Transformed::yes(call(&self.nans, part)))
                }
                _ => Ok(Transformed::no(part)),
            })?;
            filter.predicate = wrapped.data;
            return Ok(Transformed::yes(LogicalPlan::Filter(filter)));
        }
        let columns = schema.columns().into_iter().map(|column| {
            if !keys.contains(&column) {
                return Expr::Column(column);
            }
            call(&self.nans, column.clone().into()).alias_qualified(column.relation, column.name)
        });
        let columns = Projection::try_new(columns.collect(), Arc::clone(&filter.input))?;
        filter.input = Arc::new(LogicalPlan::Projection(columns));
        Ok(Transformed::yes(LogicalPlan::Filter(filter)))
    }

    /// Canonicalizes expressions that are compared with each other, by an operator or by hashing.
    fn compare(
        &self,
        mut exprs: Vec<&mut Expr>,
        by_operator: bool,
        schema: &DFSchema,
    ) -> Result<bool> {
        for expr in &exprs {
            refuse_holding(expr, schema)?;
        }
        if !exprs.iter().any(|expr| is_interval(expr, schema)) {
            let mut changed = false;
            for expr in &mut exprs {
                changed |= if by_operator {
                    self.as_operand(expr, schema)?
                } else {
                    self.as_compared(expr, schema)?
                };
            }
            return Ok(changed);
        }
        let durations: Option<Vec<Expr>> = unit_of(&exprs, schema)
            .and_then(|unit| exprs.iter().map(|expr| duration(expr, unit, schema)).collect());
        if let Some(durations) = durations {
            for (expr, duration) in exprs.into_iter().zip(durations) {
                *expr = duration;
            }
            return Ok(true);
        }
        for expr in exprs {
            *expr = self.length_of(without_cast(std::mem::take(expr), schema));
        }
        Ok(true)
    }

    fn against_query(
        &self,
        expr: &mut Expr,
        subquery: &mut Subquery,
        schema: &DFSchema,
    ) -> Result<bool> {
        if equivalence(expr, schema)?.is_none() {
            return Ok(false);
        }
        self.as_operand(expr, schema)?;
        let inner = Arc::clone(&subquery.subquery);
        let (qualifier, field) = inner.schema().qualified_field(0);
        let mut column = Expr::from((qualifier, field));
        if !self.as_operand(&mut column, inner.schema())? {
            return Ok(true);
        }
        // Without a qualifier, DataFusion treats it as a duplicate of the join's column.
        let plan = LogicalPlanBuilder::from(Arc::clone(&inner))
            .project([column.alias(field.name())])?
            .alias("compared values")?;
        *subquery = subquery.with_plan(Arc::new(plan.build()?));
        Ok(true)
    }

    fn of_function(
        &self,
        mut function: ScalarFunction,
        schema: &DFSchema,
    ) -> Result<Transformed<Expr>> {
        let name = sql_name(function.func.name());
        let is_choice = matches!(name, "nullif" | "greatest" | "least");
        if !is_choice && !OF_ELEMENTS.contains(&name) {
            return Ok(Transformed::no(Expr::ScalarFunction(function)));
        }
        for argument in &function.args {
            refuse_holding(argument, schema)?;
        }
        let has_intervals = function.args.iter().any(|argument| is_interval(argument, schema));
        if !has_intervals {
            // GREATEST and LEAST may return either of two equal numbers.
            let compares = name == "nullif" || !is_choice;
            let canonicalize = if compares { Self::as_compared } else { Self::as_picked };
            let mut changed = false;
            for argument in &mut function.args {
                changed |= canonicalize(self, argument, schema)?;
            }
            if let Some(first) = self.first_of_nested(&function, schema) {
                return Ok(Transformed::yes(first));
            }
            let call = Expr::ScalarFunction(function);
            return Ok(Transformed::new_transformed(call, changed));
        }
        if !is_choice {
            return Ok(Transformed::no(Expr::ScalarFunction(function)));
        }
        if let ("nullif", [one, other]) = (name, function.args.as_slice()) {
            let null = ScalarValue::try_from(&one.get_type(schema)?)?;
            let equal = self.length_of(one.clone()).eq(self.length_of(other.clone()));
            let case = when(equal, Expr::Literal(null, None)).otherwise(one.clone())?;
            return Ok(Transformed::yes(case));
        }
        for argument in &mut function.args {
            *argument = call(&self.key, std::mem::take(argument));
        }
        Ok(Transformed::yes(call(&self.of_key, Expr::ScalarFunction(function))))
    }

    /// Rewrites a call that returns the least or greatest of rows or arrays.
    fn first_of_nested(&self, call: &ScalarFunction, schema: &DFSchema) -> Option<Expr> {
        let name = sql_name(call.name());
        let all = match name {
            "greatest" | "least" => self.array.call(call.args.clone()),
            "array_max" | "array_min" => call.args.first()?.clone(),
            _ => return None,
        };
        let is_nested =
            matches!(all.get_type(schema), Ok(DataType::List(it)) if it.data_type().is_nested());
        let descending = lit(matches!(name, "greatest" | "array_max"));
        let first = is_nested.then(|| self.first_in_order.call(vec![all, descending]))?;
        if name == call.name() {
            return Some(first);
        }
        // Flink's GREATEST and LEAST do not skip NULLs.
        let are_known = call.args.iter().cloned().map(Expr::is_not_null).reduce(Expr::and)?;
        when(are_known, first).end().ok()
    }
}

/// Returns the duration that was cast to an interval. It may be too long for an interval.
fn without_cast(expr: Expr, schema: &DFSchema) -> Expr {
    match expr {
        Expr::Cast(Cast { expr, .. })
            if matches!(expr.get_type(schema), Ok(DataType::Duration(_))) =>
        {
            *expr
        }
        expr => expr,
    }
}

/// Returns the unit of the first expression that was a duration.
fn unit_of(exprs: &[&mut Expr], schema: &DFSchema) -> Option<TimeUnit> {
    exprs.iter().find_map(|expr| match expr {
        Expr::Cast(Cast { expr, field }) if is_interval_type(field.data_type()) => {
            match expr.get_type(schema) {
                Ok(DataType::Duration(unit)) => Some(unit),
                _ => None,
            }
        }
        _ => None,
    })
}

/// Converts a literal, or a cast of a duration, to a duration. Durations compare as integers.
fn duration(expr: &Expr, unit: TimeUnit, schema: &DFSchema) -> Option<Expr> {
    match expr {
        Expr::Cast(Cast { expr, .. }) => {
            let is_one = expr.get_type(schema).ok()? == DataType::Duration(unit);
            is_one.then(|| expr.as_ref().clone())
        }
        Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(interval)), _) => {
            let (nanos_per_unit, make): (i128, fn(Option<i64>) -> ScalarValue) = match unit {
                TimeUnit::Second => (1_000_000_000, ScalarValue::DurationSecond),
                TimeUnit::Millisecond => (1_000_000, ScalarValue::DurationMillisecond),
                TimeUnit::Microsecond => (1000, ScalarValue::DurationMicrosecond),
                TimeUnit::Nanosecond => (1, ScalarValue::DurationNanosecond),
            };
            let length = interval_length(*interval);
            let count = i64::try_from(length / nanos_per_unit).ok()?;
            (length % nanos_per_unit == 0).then(|| Expr::Literal(make(Some(count)), None))
        }
        _ => None,
    }
}

/// Returns whether an expression is an equality with a column of the outer query.
fn is_correlation(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::Eq, .. })) && expr.contains_outer()
}

/// Returns whether an expression is a column of floats, or a cast of one.
fn is_float_column(expr: &Expr, schema: &DFSchema) -> bool {
    let column = if let Expr::Cast(cast) = expr { &*cast.expr } else { expr };
    matches!(column, Expr::Column(_)) && column.get_type(schema).is_ok_and(|of| of.is_floating())
}
