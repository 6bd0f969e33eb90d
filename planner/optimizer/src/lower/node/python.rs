//! Lowers each call of a Python function to an operator that appends its result.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, DFSchemaRef};
use datafusion::error::Result;
use datafusion::logical_expr::{BinaryExpr, Case, Expr, Operator, ident, lit, when};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::python::{PythonCall, first_call};
use rainstorm_binder::stream::Derived;
use rainstorm_core::graph::{ChangelogMode, OperatorSpec, PythonCallSpec};
use rainstorm_core::traverse::Traverse as _;

use super::materialize::keys_of_rows;
use crate::lower::Lowering;
use crate::lower::flow::schema_of;
use crate::lower::relation::{Relation, Slot};

/// A call, whose arguments may be the results of earlier ones.
struct Call {
    expr: Expr,
    /// It is made for the rows that pass all of these. Each may fail on a row that an earlier one rejects.
    conditions: Vec<Expr>,
    column: String,
}

/// Replaces calls with columns.
struct Extraction<'a> {
    input: &'a DFSchema,
    calls: Vec<Call>,
}

impl Extraction<'_> {
    /// Rewrites an expression that is evaluated under some conditions.
    fn take(&mut self, expr: Expr, conditions: &[Expr]) -> Result<Expr> {
        if first_call(&expr).is_none() {
            return Ok(expr);
        }
        let mut narrower = conditions.to_vec();
        Ok(match expr {
            Expr::Case(case) => Expr::Case(self.take_of_case(case, narrower)?),
            Expr::BinaryExpr(BinaryExpr {
                left,
                op: op @ (Operator::And | Operator::Or),
                right,
            }) => {
                let left = self.take(*left, conditions)?;
                narrow(
                    &mut narrower,
                    if op == Operator::And {
                        left.clone().is_not_false()
                    } else {
                        left.clone().is_not_true()
                    },
                );
                Expr::BinaryExpr(BinaryExpr::new(
                    left.into(),
                    op,
                    self.take(*right, &narrower)?.into(),
                ))
            }
            Expr::ScalarFunction(mut call) if call.name() == "coalesce" => {
                for argument in &mut call.args {
                    *argument = self.take(std::mem::take(argument), &narrower)?;
                    narrow(&mut narrower, argument.clone().is_null());
                }
                Expr::ScalarFunction(call)
            }
            other => {
                let expr =
                    other.map_children(|it| self.take(it, conditions).map(Transformed::yes))?.data;
                if PythonCall::of(&expr).is_some() { self.column_of(expr, narrower) } else { expr }
            }
        })
    }

    fn take_of_case(&mut self, mut case: Case, mut conditions: Vec<Expr>) -> Result<Case> {
        case.expr = case.expr.map(|it| self.take(*it, &conditions).map(Box::new)).transpose()?;
        for (test, result) in &mut case.when_then_expr {
            **test = self.take(std::mem::take(test), &conditions)?;
            let matches =
                case.expr.clone().map_or((**test).clone(), |it| (*it).eq((**test).clone()));
            let mut chosen = conditions.clone();
            narrow(&mut chosen, matches.clone());
            **result = self.take(std::mem::take(result), &chosen)?;
            narrow(&mut conditions, matches.is_not_true());
        }
        case.else_expr =
            case.else_expr.map(|it| self.take(*it, &conditions).map(Box::new)).transpose()?;
        Ok(case)
    }

    /// Returns the column of an equal call that is made for these rows too, or else adds the call.
    fn column_of(&mut self, expr: Expr, conditions: Vec<Expr>) -> Expr {
        let known =
            self.calls.iter().find(|it| it.expr == expr && conditions.starts_with(&it.conditions));
        if let Some(known) = known {
            return ident(&known.column);
        }
        let column = internal_name(format!("call {}", self.calls.len() + 1), &[self.input]);
        self.calls.push(Call { expr, conditions, column: column.clone() });
        ident(column)
    }
}

/// Adds a condition, unless it could have another value when it is evaluated again.
fn narrow(conditions: &mut Vec<Expr>, condition: Expr) {
    conditions.extend(Some(condition).filter(|it| !it.is_volatile()));
}

impl Lowering<'_> {
    /// Lowers the input of some expressions, and replaces their calls of Python functions with further
    /// columns. Also returns the resulting schema.
    pub(super) fn with_python_calls(
        &mut self,
        exprs: &mut [Expr],
        below: &Derived<'_>,
    ) -> Result<(Relation, DFSchemaRef)> {
        let (mut input, mut schema) = (self.lower(below)?, DFSchemaRef::clone(below.plan.schema()));
        let mut extraction = Extraction { input: below.plan.schema(), calls: Vec::new() };
        for expr in exprs {
            *expr = extraction.take(std::mem::take(expr), &[])?;
        }
        for call in &extraction.calls {
            let Some((function, arguments)) = PythonCall::of(&call.expr) else { continue };
            let nested =
                |inner, condition: &Expr| when(condition.clone(), inner).otherwise(lit(false));
            let condition = match call.conditions.split_last() {
                Some((last, earlier)) => Some(earlier.iter().rev().try_fold(last.clone(), nested)?),
                None => None,
            };
            input =
                self.python_call(input, (function, arguments), condition.as_ref(), &schema, below)?;
            let result = Schema::new(vec![Field::new(&call.column, function.result.clone(), true)]);
            schema = Arc::new(schema.join(&DFSchema::try_from(result)?)?);
        }
        Ok((input, schema))
    }

    /// Appends the result of one call to the columns of a relation.
    fn python_call(
        &mut self,
        mut input: Relation,
        (PythonCall { function, result, .. }, arguments): (&PythonCall, &[Expr]),
        condition: Option<&Expr>,
        schema: &DFSchema,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let repeats = function.is_deterministic && !arguments.iter().any(Expr::is_volatile);
        let is_kept = !repeats && below.properties.changes == ChangelogMode::Retract;
        for expr in arguments.iter().chain(condition) {
            if input.reads_pending(expr, schema)? {
                input = input.assign_windows(&mut self.flow)?;
            }
        }
        if is_kept {
            input = input.compact(&mut self.flow, &[])?.0;
        }
        let spec = OperatorSpec::PythonCall(PythonCallSpec {
            function: Arc::clone(function),
            arguments: arguments
                .iter()
                .map(|it| input.expr(&self.flow, it, schema))
                .collect::<Result<_>>()?,
            condition: condition.map(|it| input.condition(&self.flow, it, schema)).transpose()?,
            repeats,
        });
        let mut fields = input.schema(&self.flow)?.fields().to_vec();
        let mut first = fields.len();
        fields.push(Arc::new(Field::new(format!("{}()", function.name), result.clone(), true)));
        fields.extend(
            function
                .dead_letter_table()
                .map(|_| Arc::new(Field::new("has returned", DataType::Boolean, true))),
        );
        let (output, added) = (
            schema_of(fields),
            first..first + 1 + usize::from(function.dead_letter_table().is_some()),
        );
        let column =
            |index: usize, name: &str| Arc::new(Column::new(name, index)) as Arc<dyn PhysicalExpr>;
        for node in &mut input.nodes {
            *node = self.flow.chain(*node, spec.clone(), Arc::clone(&output), Some);
        }
        if is_kept {
            let keys = keys_of_rows(&input, below, first);
            let values =
                added.clone().map(|index| column(index, output.field(index).name())).collect();
            input = self.materialize(input, &keys, values, ChangelogMode::Retract)?.0;
            input.columns.truncate(schema.fields().len());
            first = added.end;
        }
        input.columns.push(Slot::Node(first));
        for node in input.nodes.iter_mut().filter(|_| added.len() > 1) {
            let schema = Arc::clone(self.flow.schema(*node));
            let has_returned =
                OperatorSpec::Filter(column(first + 1, schema.field(first + 1).name()));
            *node = self.flow.chain(*node, has_returned, schema, Some);
        }
        Ok(input)
    }
}
