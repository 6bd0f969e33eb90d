//! Rounds quotients where their places would crowd out the integer digits of another result.
//!
//! ```text
//! big + a / b    =>    big + CAST(a / b AS DECIMAL(30, 18))
//! ```
//!
//! In the default dialect, sums and common types keep every place of their operands. Since version
//! 2 of the semantics a quotient has more places than before, so such results would overflow where
//! they used to fit. The places that a quotient has gained are its *spare* places, and only those
//! are given up. Types do not record them, so one traversal carries them from each division upwards.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, DFSchemaRef};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison};
use datafusion::logical_expr::{
    BinaryExpr, Distinct, Expr, ExprSchemable, LogicalPlan, Operator, Projection, cast,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{DecimalRules, LINK, aggregate_name, sql_name};
use rainstorm_parser::error::fail;
use rainstorm_parser::visit::check_cancelled;

use super::common_type::{digits, unify_operand_types};
use super::decimals::type_decimal_operations;
use super::related_arguments::unify_argument_types;
use super::set_operations::{is_set_operation, unify_set_operation_types};
use super::type_hints::annotate_deep_chains;
use crate::context::QueryContext;
use crate::walk::{each_expression, has_expression};

/// The places that a quotient always keeps, as in Flink.
const QUOTIENT_SCALE_MIN: u8 = 6;
/// The places that AVG adds, and that a division added in version 1 of the semantics.
const ADDED_PLACES: u8 = 4;
/// The integer digits that SUM adds.
const SUM_DIGITS: u8 = 10;

/// Applies the rewrite to a plan that has no implicit casts yet.
pub fn round_crowding_quotients(plan: LogicalPlan, context: QueryContext<'_>) -> LogicalPlan {
    let semantics = context.semantics();
    let applies = semantics.version >= SemanticsVersion::V2 && !semantics.is_flink();
    if !applies || !has_expression(&plan, divides).unwrap_or(false) {
        return plan;
    }
    let rounding = Rounding { context, has_rounded: Cell::new(false) };
    match rounding.plan(plan.clone()) {
        Ok((rounded, _)) if rounding.has_rounded.get() => rounded,
        // A type error is reported by a later check.
        _ => plan,
    }
}

fn divides(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::Divide, .. }))
        || DecimalRules::parts(expr).is_some_and(|(all, _)| all.contains(&Operator::Divide))
}

/// The digits of an integer or a decimal.
#[derive(Clone, Copy)]
struct Number {
    whole: u8,
    scale: u8,
    /// The scale without the spare places.
    kept: u8,
}

impl Number {
    fn new(data_type: &DataType, spare: u8) -> Option<Self> {
        let (whole, scale) = if data_type.is_null() { (0, 0) } else { digits(data_type)? };
        Some(Self { whole, scale, kept: scale.saturating_sub(spare) })
    }

    fn of(expr: &Expr, spare: u8, schema: &DFSchema) -> Option<Self> {
        Self::new(&expr.get_type(schema).ok()?, spare)
    }

    /// Returns the largest scale that leaves room for the integer digits of all numbers, as far as
    /// spare places allow, and how many of its places are still spare.
    fn common_scale(numbers: &[Self]) -> (u8, u8) {
        let most = |part: fn(&Self) -> u8| numbers.iter().map(part).max().unwrap_or(0);
        let room = DECIMAL128_MAX_PRECISION.saturating_sub(most(|it| it.whole));
        let kept = most(|it| it.kept);
        let scale = most(|it| it.scale).min(room).max(kept);
        (scale, scale - kept)
    }
}

/// The columns of a node's inputs, with the spare places of each.
struct Inputs(Vec<(DFSchemaRef, Vec<u8>)>);

impl Inputs {
    fn spare(&self, column: &Column) -> u8 {
        let find = |(schema, spares): &(DFSchemaRef, Vec<u8>)| {
            spares.get(schema.maybe_index_of_column(column)?).copied()
        };
        self.0.iter().find_map(find).unwrap_or(0)
    }

    /// Returns the common scale of a column of a set operation, and its spare places.
    fn common_scale(&self, index: usize) -> Option<(u8, u8)> {
        let number = |(schema, spares): &(DFSchemaRef, Vec<u8>)| {
            Number::new(schema.fields().get(index)?.data_type(), *spares.get(index)?)
        };
        Some(Number::common_scale(&self.0.iter().map(number).collect::<Option<Vec<_>>>()?))
    }
}

struct Rounding<'a> {
    context: QueryContext<'a>,
    has_rounded: Cell<bool>,
}

impl Rounding<'_> {
    /// Rewrites a plan. Also returns the spare places of its columns.
    fn plan(&self, plan: LogicalPlan) -> Result<(LogicalPlan, Vec<u8>)> {
        check_cancelled().map_err(fail)?;
        let mut inputs = Inputs(Vec::new());
        let plan = plan.map_children(|input| {
            let (input, spares) = self.plan(input)?;
            inputs.0.push((Arc::clone(input.schema()), spares));
            Ok(Transformed::yes(input))
        })?;
        if is_set_operation(&plan.data) {
            return self.set_operation(plan.data, &inputs);
        }
        let computed = RefCell::new(HashMap::new());
        let plan = each_expression(plan.data, |expr, schema| {
            let (qualifier, name) = expr.qualified_name();
            let (expr, spare) = self.expr(expr, schema, &inputs)?;
            computed.borrow_mut().insert(Column::new(qualifier, name), spare);
            Ok(Transformed::yes(expr))
        })?;
        let (plan, computed) = (plan.data.recompute_schema()?, computed.into_inner());
        let spare = |it: &Column| computed.get(it).copied().unwrap_or_else(|| inputs.spare(it));
        let spares = match plan {
            LogicalPlan::SubqueryAlias(_) => inputs.0.swap_remove(0).1,
            _ => plan.schema().columns().iter().map(spare).collect(),
        };
        Ok((plan, spares))
    }

    fn set_operation(&self, plan: LogicalPlan, inputs: &Inputs) -> Result<(LogicalPlan, Vec<u8>)> {
        let width = plan.schema().fields().len();
        let scales: Vec<_> = (0..width).map(|index| inputs.common_scale(index)).collect();
        let is_join = matches!(plan, LogicalPlan::Join(_));
        let plan = plan.map_children(|input| self.rounded_columns(input, &scales, is_join))?;
        let plan = plan.data.recompute_schema()?;
        let plan = unify_set_operation_types(plan, self.context.functions)?.data;
        Ok((plan, scales.iter().map(|it| it.map_or(0, |(_, spare)| spare)).collect()))
    }

    fn rounded_columns(
        &self,
        input: LogicalPlan,
        scales: &[Option<(u8, u8)>],
        is_join: bool,
    ) -> Result<Transformed<LogicalPlan>> {
        let mut changed = false;
        let mut columns: Vec<Expr> = input.schema().iter().map(Expr::from).collect();
        for (column, scale) in columns.iter_mut().zip(scales) {
            let (qualifier, name) = column.qualified_name();
            if scale.is_some_and(|(scale, _)| self.round(column, scale, input.schema())) {
                *column = std::mem::take(column).alias_qualified(qualifier, name);
                changed = true;
            }
        }
        if !changed {
            return Ok(Transformed::no(input));
        }
        // INTERSECT and EXCEPT tell by a DISTINCT at the top that they are without ALL.
        let is_distinct = is_join && matches!(input, LogicalPlan::Distinct(Distinct::All(_)));
        let rounded = LogicalPlan::Projection(Projection::try_new(columns, Arc::new(input))?);
        Ok(Transformed::yes(if is_distinct {
            LogicalPlan::Distinct(Distinct::All(Arc::new(rounded)))
        } else {
            rounded
        }))
    }

    /// Rewrites an expression and gives it its final type. Also returns its spare places.
    fn expr(&self, mut expr: Expr, schema: &DFSchema, inputs: &Inputs) -> Result<(Expr, u8)> {
        if let Expr::Column(column) = &expr {
            let spare = inputs.spare(column);
            return Ok((expr, spare));
        }
        let mut spares = Vec::new();
        if let Expr::ScalarSubquery(subquery)
        | Expr::Exists(Exists { subquery, .. })
        | Expr::InSubquery(InSubquery { subquery, .. })
        | Expr::SetComparison(SetComparison { subquery, .. }) = &mut expr
        {
            let (plan, columns) = self.plan(subquery.subquery.as_ref().clone())?;
            subquery.subquery = Arc::new(plan);
            spares = columns;
        }
        let mut expr = expr
            .map_children(|child| {
                let (child, spare) = self.expr(child, schema, inputs)?;
                spares.push(spare);
                Ok(Transformed::yes(child))
            })?
            .data;
        let has_quotient = divides(&expr) || spares.iter().any(|spare| *spare > 0);
        let kept = has_quotient.then(|| self.kept_scale(&mut expr, &spares, schema)).flatten();
        let expr = type_decimal_operations(expr, schema, self.context.semantics()).data;
        let expr = unify_operand_types(expr, schema, self.context.functions)?.data;
        let expr = unify_argument_types(expr, schema, self.context)?.data;
        let expr = annotate_deep_chains(expr, schema).data;
        let spare = |kept| Some(Number::of(&expr, 0, schema)?.scale.saturating_sub(kept));
        let spare = kept.and_then(spare).unwrap_or(0);
        Ok((expr, spare))
    }

    /// Rounds the operands of an expression where needed, given the spare places of its children.
    /// Returns the scale of the result without its spare places, or `None` if it has none.
    fn kept_scale(&self, expr: &mut Expr, spares: &[u8], schema: &DFSchema) -> Option<u8> {
        if let Some((operators, operands)) = DecimalRules::parts(expr) {
            let operands = operands.iter().zip(&spares[1..]);
            let numbers = operands.map(|(operand, spare)| Number::of(operand, *spare, schema));
            return kept_by_chain(&operators, &numbers.collect::<Option<Vec<_>>>()?);
        }
        let number = |expr: &Expr, index: usize| Number::of(expr, *spares.get(index)?, schema);
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => match *op {
                Operator::Multiply | Operator::Divide => {
                    kept_by_chain(&[*op], &[number(left, 0)?, number(right, 1)?])
                }
                Operator::Plus | Operator::Minus | Operator::Modulo => {
                    // One digit for the carry serves a whole chain, or each term would cost a place.
                    let carry = u8::from(!is_sum(left) && !is_sum(right));
                    let operands =
                        [left.as_mut(), right.as_mut()].into_iter().zip(spares.iter().copied());
                    self.make_room(operands.collect(), carry, schema)
                }
                _ => None,
            },
            Expr::Case(case) => {
                // The children are the operand, each WHEN with its THEN, and the ELSE.
                let spares = &spares[usize::from(case.expr.is_some())..];
                let thens = case.when_then_expr.iter_mut().map(|(_, then)| then.as_mut());
                let thens = thens.zip(spares.iter().skip(1).step_by(2).copied());
                let otherwise = case.else_expr.as_deref_mut().zip(spares.last().copied());
                self.make_room(thens.chain(otherwise).collect(), 0, schema)
            }
            Expr::ScalarFunction(call) => {
                let first = match sql_name(call.func.name()) {
                    "abs" | "coalesce" | "greatest" | "least" | "make_array" | "nullif" | "nvl"
                    | LINK => 0,
                    "nvl2" => 1,
                    _ => return None,
                };
                let arguments = call.args.iter_mut().zip(spares.iter().copied());
                self.make_room(arguments.skip(first).collect(), 0, schema)
            }
            Expr::AggregateFunction(call) => {
                self.aggregated(call.func.name(), call.params.args.first_mut()?, spares[0], schema)
            }
            Expr::WindowFunction(call) => {
                self.aggregated(call.fun.name(), call.params.args.first_mut()?, spares[0], schema)
            }
            Expr::Alias(_) | Expr::Negative(_) | Expr::ScalarSubquery(_) => {
                Some(number(expr, 0)?.kept)
            }
            _ => None,
        }
    }

    /// Like [`Self::kept_scale`], for the first argument of an aggregate or OVER call.
    fn aggregated(&self, name: &str, value: &mut Expr, spare: u8, schema: &DFSchema) -> Option<u8> {
        let (more_digits, more_places) = match aggregate_name(name) {
            _ if spare == 0 => return None,
            "sum" => (SUM_DIGITS, 0),
            "avg" => (ADDED_PLACES, ADDED_PLACES),
            _ => (0, 0),
        };
        Some(self.make_room(vec![(value, spare)], more_digits, schema)? + more_places)
    }

    /// Rounds operands, each given with its spare places, so that their common type has room for
    /// `more_digits`. Returns its scale without spare places, or `None` if it is not exact.
    fn make_room(
        &self,
        operands: Vec<(&mut Expr, u8)>,
        more_digits: u8,
        schema: &DFSchema,
    ) -> Option<u8> {
        let number = |(operand, spare): &(&mut Expr, u8)| {
            let number = Number::of(operand, *spare, schema)?;
            Some(Number { whole: number.whole + more_digits, ..number })
        };
        let numbers = operands.iter().map(number).collect::<Option<Vec<_>>>()?;
        let (scale, spare) = Number::common_scale(&numbers);
        for ((operand, _), number) in operands.into_iter().zip(numbers) {
            if number.scale > scale {
                self.round(operand, scale, schema);
            }
        }
        Some(scale - spare)
    }

    /// Rounds a number that has more places than `scale`. Returns whether it had.
    fn round(&self, expr: &mut Expr, scale: u8, schema: &DFSchema) -> bool {
        let Some(number) = Number::of(expr, 0, schema).filter(|it| it.scale > scale) else {
            return false;
        };
        *expr = cast(std::mem::take(expr), DataType::Decimal128(number.whole + scale, scale as i8));
        self.has_rounded.set(true);
        true
    }
}

/// Returns the scale of a chain of products and quotients, without its spare places.
fn kept_by_chain(operators: &[Operator], operands: &[Number]) -> Option<u8> {
    let (first, others) = operands.split_first()?;
    let step = |kept: u8, (op, right): (&Operator, &Number)| {
        kept.saturating_add(if *op == Operator::Divide { ADDED_PLACES } else { right.kept })
    };
    Some(operators.iter().zip(others).fold(first.kept, step).max(QUOTIENT_SCALE_MIN))
}

fn is_sum(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryExpr(BinaryExpr { op: Operator::Plus | Operator::Minus, .. }))
}
