//! Gives the plan of a statement parameters in place of the literals in its [holes](rainstorm_parser::prepared::shape).
//!
//! No rule before the optimizer knows of parameters. The statement is planned with its own values, and again
//! with samples. If the two analyzed plans differ in just those values, each constant with a sample becomes a
//! parameter, and that plan is optimized. [`samples`] tells the earlier rules what they must not assume.

use std::cell::RefCell;
use std::collections::VecDeque;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, ExprSchemable as _, LogicalPlan};
use rainstorm_binder::samples::{self, Samples};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::prepared::shape::Shape;

use crate::indexed::{Arguments, Expression};

thread_local! {
    static PASS: RefCell<Option<Pass>> = const { RefCell::new(None) };
}

/// The state of one of the two passes.
#[derive(Default)]
struct Pass {
    /// The analyzed plans with the statement's own values, which the second pass takes in their order.
    plans: VecDeque<LogicalPlan>,
    /// In the second pass, the sample and the own value of each hole.
    values: Option<Vec<(String, String)>>,
    parameters: Parameters,
    has_differed: bool,
}

/// How the values of a shape's holes become the arguments of its plan.
#[derive(Debug, Default)]
pub struct Parameters {
    /// The literals of the plan, each as its hole and its type.
    literals: Vec<(usize, DataType)>,
    /// For each parameter, its expression over those literals.
    constants: Vec<Expression>,
    /// The holes that accept only some values, with those values.
    allowed: Vec<(usize, Vec<String>)>,
}

impl Parameters {
    /// Returns `None` if a value is invalid, which planning the statement will explain.
    pub fn arguments(&self, shape: &Shape<'_>, now: TimestampMs) -> Option<Arguments> {
        let is_allowed =
            |(hole, values): &(usize, Vec<String>)| values.contains(&shape.holes[*hole].value);
        self.allowed.iter().all(is_allowed).then_some(())?;
        let literal =
            |(hole, data_type): &(usize, DataType)| literal(&shape.holes[*hole].value, data_type);
        let literals =
            Arguments { values: self.literals.iter().map(literal).collect::<Option<_>>()?, now };
        let value = |constant: &Expression| constant.scalar(&literals).ok();
        Some(Arguments { values: self.constants.iter().map(value).collect::<Option<_>>()?, now })
    }
}

/// Plans a statement twice. Returns the second plan, unless its holes cannot be parameters.
pub fn plan_with_parameters<T>(
    shape: &Shape<'_>,
    plan: impl Fn(String) -> Option<T>,
) -> Option<(T, Parameters)> {
    /// Ends a pass, also after a panic.
    struct Ending;
    impl Drop for Ending {
        fn drop(&mut self) {
            PASS.take();
            samples::replace(None);
        }
    }
    let (own, samples) = (shape.holes.iter().map(|hole| hole.value.clone()), shape.samples()?);
    let (own, _ending): (Vec<_>, _) = (own.collect(), Ending);
    PASS.set(Some(Pass::default()));
    samples::replace(Some(Samples::default()));
    plan(shape.with_values(&own)?)?;
    let (sql, plans) = (shape.with_values(&samples)?, PASS.take()?.plans);
    samples::replace(Some(Samples { values: samples.clone(), allowed: Vec::new() }));
    PASS.set(Some(Pass {
        plans,
        values: Some(samples.into_iter().zip(own).collect()),
        ..Pass::default()
    }));
    let planned = plan(sql)?;
    let Pass { plans, mut parameters, has_differed, .. } = PASS.take()?;
    parameters.allowed = samples::replace(None)?.allowed;
    let is_found = |hole| parameters.literals.iter().any(|(found, _)| *found == hole);
    (plans.is_empty() && !has_differed && (0..shape.holes.len()).all(is_found))
        .then_some((planned, parameters))
}

/// Takes each analyzed plan before it is optimized. In the second pass, it returns the plan with parameters.
pub(crate) fn with_parameters(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    PASS.with_borrow_mut(|pass| {
        let Some(Pass { plans, values, parameters, has_differed }) = pass else { return Ok(None) };
        let Some(values) = values else {
            plans.push_back(plan.clone());
            return Ok(None);
        };
        let with_own = |expr: Expr| {
            let own = sample(&expr, values)
                .and_then(|(hole, data_type)| literal(&values[hole].1, &data_type));
            Ok(match (own, expr) {
                (Some(own), Expr::Literal(_, metadata)) => {
                    Transformed::yes(Expr::Literal(own, metadata))
                }
                (_, other) => Transformed::no(other),
            })
        };
        let own = plan.clone().replace_up_with_subqueries(|node| {
            node.replace_expressions(|it| it.transform_up(with_own))
        })?;
        *has_differed |= plans.pop_front() != Some(own.data);
        let generic = plan.clone().replace_up_with_subqueries(|node| {
            let names = NamePreserver::new(&node);
            node.replace_expressions(|expr| {
                let name = names.save(&expr);
                let replaced = expr.transform_down(|part| parameters.replace(part, values))?;
                Ok(replaced.update_data(|expr| name.restore(expr)))
            })
        })?;
        Ok(Some(generic.data))
    })
}

impl Parameters {
    /// Replaces an expression with a new parameter if it is a constant that has a sample.
    fn replace(&mut self, expr: Expr, values: &[(String, String)]) -> Result<Transformed<Expr>> {
        let varies = |part: &Expr| Ok(matches!(part, Expr::Column(_)) || part.is_volatile_node());
        if matches!(expr, Expr::Alias(_))
            || expr.exists(varies)?
            || !expr.exists(|part| Ok(sample(part, values).is_some()))?
        {
            return Ok(Transformed::no(expr));
        }
        let (known, none) = (self.literals.len(), DFSchema::empty());
        let over_literals = expr.clone().transform_up(|part| {
            let Some(literal) = sample(&part, values) else { return Ok(Transformed::no(part)) };
            self.literals.push(literal);
            Ok(Transformed::yes(Arguments::parameter(
                self.literals.len() - 1,
                part.to_field(&none)?.1,
            )))
        })?;
        let Some(constant) = Expression::constant(&over_literals.data) else {
            self.literals.truncate(known);
            return Ok(Transformed::no(expr));
        };
        self.constants.push(constant);
        let parameter = Arguments::parameter(self.constants.len() - 1, expr.to_field(&none)?.1);
        Ok(Transformed::new(parameter, true, TreeNodeRecursion::Jump))
    }
}

/// Returns the hole whose sample an expression is, and the type that it has there.
fn sample(expr: &Expr, values: &[(String, String)]) -> Option<(usize, DataType)> {
    let value = expr.as_literal().filter(|value| !value.is_null())?;
    let data_type = value.data_type();
    let is_own =
        |(sample, _): &(String, String)| literal(sample, &data_type).as_ref() == Some(value);
    values.iter().position(is_own).map(|hole| (hole, data_type))
}

/// Reads a value as a type, if that is exact.
fn literal(text: &str, data_type: &DataType) -> Option<ScalarValue> {
    let cast = || ScalarValue::from(text).cast_to(data_type).ok();
    match data_type {
        DataType::Int32 => text.parse().ok().map(|value| ScalarValue::Int32(Some(value))),
        DataType::Int64 => text.parse().ok().map(|value| ScalarValue::Int64(Some(value))),
        DataType::Utf8 => Some(ScalarValue::Utf8(Some(text.to_owned()))),
        DataType::Utf8View => Some(ScalarValue::Utf8View(Some(text.to_owned()))),
        DataType::Decimal128(_, scale) => {
            let digits = text.split_once('.').map_or(0, |(_, it)| it.trim_end_matches('0').len());
            (digits <= usize::try_from(*scale).ok()?).then(cast)?
        }
        DataType::Date32 if text.len() == "2026-01-31".len() && text.contains('-') => cast(),
        _ => None,
    }
}
