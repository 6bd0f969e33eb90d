//! Compiled expressions, which may have the parameters of a cached plan.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, ScalarValue};
use datafusion::error::Result as DataFusionResult;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::physical_expr::{PhysicalExpr, create_physical_expr, expressions};
use rainstorm_binder::walk::is_subquery;
use rainstorm_core::batch::record_batch;
use rainstorm_core::memory::generated;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{Error, Result};
use rainstorm_functions::{is_current_time, with_current_time};

/// A deeper expression is left to the batch engine, whose threads have deep stacks.
const DEPTH_MAX: usize = 32;

/// The values of the parameters in one run of a plan, and the time of that run.
#[derive(Debug, Clone)]
pub struct Arguments {
    pub values: Vec<ScalarValue>,
    pub(crate) now: TimestampMs,
}

impl Arguments {
    /// Returns the arguments of a plan without parameters.
    pub fn at(now: TimestampMs) -> Self {
        Self { values: Vec::new(), now }
    }

    /// Returns the parameter with this position among the values.
    pub(crate) fn parameter(position: usize, field: FieldRef) -> Expr {
        Expr::Placeholder(Placeholder::new_with_field(position.to_string(), Some(field)))
    }

    /// Returns the value of an expression if that is a parameter.
    pub fn value_of(&self, expr: &Expr) -> Option<&ScalarValue> {
        self.values.get(position_of(expr)?.0)
    }
}

fn position_of(expr: &Expr) -> Option<(usize, &FieldRef)> {
    let Expr::Placeholder(parameter) = expr else { return None };
    parameter.id.parse().ok().zip(parameter.field.as_ref())
}

/// An expression over the columns of a batch.
#[derive(Debug, Clone)]
pub struct Expression(Form);

#[derive(Debug, Clone)]
enum Form {
    Column(usize),
    Parameter(usize),
    /// The columns from `width` on stand for the arguments at the positions in `parameters`.
    Compiled {
        expr: Arc<dyn PhysicalExpr>,
        width: usize,
        parameters: Vec<usize>,
    },
}

impl Expression {
    pub(crate) fn column(position: usize) -> Self {
        Self(Form::Column(position))
    }

    /// Returns `None` if only the batch engine can evaluate the expression.
    pub(crate) fn compile(expr: &Expr, schema: &DFSchema) -> Option<Self> {
        match expr {
            Expr::Alias(alias) => return Self::compile(&alias.expr, schema),
            Expr::Column(column) => return schema.maybe_index_of_column(column).map(Self::column),
            _ if let Some((position, _)) = position_of(expr) => {
                return Some(Self(Form::Parameter(position)));
            }
            _ => is_shallow(expr, DEPTH_MAX).then_some(())?,
        }
        // Such a function may block its thread.
        (!expr.exists(|part| Ok(rainstorm_parser::pg_schema::is_call(part))).ok()?).then_some(())?;
        let (mut parameters, mut fields) = (Vec::new(), Vec::new());
        let with_columns = expr.clone().transform_up(|part| {
            let Some((position, field)) = position_of(&part) else {
                return Ok(Transformed::no(part));
            };
            let name = format!("`parameter {}`", parameters.len());
            parameters.push(position);
            fields.push(Field::clone(field).with_name(&name));
            Ok(Transformed::yes(Expr::Column(Column::new_unqualified(name))))
        });
        let expr = with_columns.ok()?.data;
        let all = schema.join(&DFSchema::try_from(Schema::new(fields)).ok()?).ok()?;
        let (properties, planning) = (ExecutionProps::new(), PhysicalPlanningContext::default());
        let expr = create_physical_expr(&expr, &all, &properties, &planning).ok()?;
        Some(Self(Form::Compiled { expr, width: schema.fields().len(), parameters }))
    }

    /// Like [`compile`](Self::compile), for an expression that has one value in a whole statement.
    pub(crate) fn constant(expr: &Expr) -> Option<Self> {
        let varies = |part: &Expr| match part {
            Expr::ScalarFunction(call) if is_current_time(call.name()) => false,
            other => other.is_volatile_node(),
        };
        let compiled = Self::compile(expr, &DFSchema::empty())?;
        (!expr.exists(|part| Ok(varies(part))).ok()?).then_some(compiled)
    }

    /// Returns the value for each row.
    ///
    /// # Errors
    /// `Compute`.
    pub fn evaluate(&self, rows: &RecordBatch, arguments: &Arguments) -> Result<ArrayRef> {
        self.try_evaluate(rows, arguments).map_err(Error::of_query)
    }

    /// Returns the value of a constant, as an array of one element.
    ///
    /// # Errors
    /// `Compute`.
    pub fn value(&self, arguments: &Arguments) -> Result<ArrayRef> {
        if let Form::Parameter(position) = self.0 {
            return arguments.values[position].to_array().map_err(Error::of_query);
        }
        let row = record_batch(Arc::new(Schema::empty()), Vec::new(), 1);
        self.evaluate(&row.map_err(|error| Error::compute("compute a constant", error))?, arguments)
    }

    /// Like [`value`](Self::value), as a scalar.
    pub(crate) fn scalar(&self, arguments: &Arguments) -> Result<ScalarValue> {
        if let Form::Parameter(position) = self.0 {
            return Ok(arguments.values[position].clone());
        }
        ScalarValue::try_from_array(&self.value(arguments)?, 0).map_err(Error::of_query)
    }

    fn try_evaluate(
        &self,
        rows: &RecordBatch,
        arguments: &Arguments,
    ) -> DataFusionResult<ArrayRef> {
        let (mut expr, width, parameters) = match &self.0 {
            Form::Column(position) => return Ok(Arc::clone(rows.column(*position))),
            Form::Parameter(position) => {
                return arguments.values[*position].to_array_of_size(rows.num_rows());
            }
            Form::Compiled { expr, width, parameters } => (Arc::clone(expr), *width, parameters),
        };
        let bind = |part: Arc<dyn PhysicalExpr>| {
            let column = part.downcast_ref::<expressions::Column>();
            Ok(match column.and_then(|column| column.index().checked_sub(width)) {
                Some(number) => {
                    let value = arguments.values[parameters[number]].clone();
                    Transformed::yes(Arc::new(expressions::Literal::new(value)) as _)
                }
                None => Transformed::no(part),
            })
        };
        if !parameters.is_empty() {
            expr = expr.transform_up(bind)?.data;
        }
        let value = with_current_time(arguments.now, || generated::evaluate(&expr, rows))?;
        value.into_array(rows.num_rows())
    }
}

/// Returns whether an expression has at most this many levels, and no subquery.
pub fn is_shallow(expr: &Expr, levels: usize) -> bool {
    let visit = |part: &Expr| {
        Ok(if is_shallow(part, levels - 1) {
            TreeNodeRecursion::Continue
        } else {
            TreeNodeRecursion::Stop
        })
    };
    levels > 0
        && !is_subquery(expr)
        && expr.apply_children(visit).is_ok_and(|walked| walked == TreeNodeRecursion::Continue)
}

/// Returns the schema of rows between two steps. A plan's nullability is not exact enough to be checked.
pub(super) fn schema_of(plan: &DFSchema) -> SchemaRef {
    let fields = plan.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}
