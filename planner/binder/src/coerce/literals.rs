//! Types integer literals as INT if they fit, as Flink does. DataFusion types all of them as
//! BIGINT.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Values};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::visit::Rewrite;

use crate::stream::unaliased;

/// Narrows the integer literals of a bound plan.
///
/// # Errors
/// If the rows of VALUES have no common type.
pub fn narrow_integer_literals(plan: LogicalPlan) -> Result<LogicalPlan> {
    let typed = plan.rewrite_up(|node| match node {
        // Row counts must stay BIGINT literals.
        LogicalPlan::Limit(_) => Ok(Transformed::no(node)),
        LogicalPlan::Values(Values { schema, values }) => {
            let rebuilt = with_literals(values, &schema)?;
            let is_named_so = rebuilt.schema().field_names() == schema.field_names();
            Ok(Transformed::yes(if is_named_so {
                rebuilt
            } else {
                let names = schema.fields().iter().map(|field| field.name());
                let exprs = rebuilt.schema().columns().into_iter().zip(names);
                let exprs = exprs.map(|(column, name)| Expr::Column(column).alias(name));
                LogicalPlanBuilder::from(rebuilt).project(exprs)?.build()?
            }))
        }
        node => {
            let preserver = NamePreserver::new(&node);
            let named = |expr: Expr| {
                let name = preserver.save(&expr);
                Ok(narrow_literals(expr)?.update_data(|expr| name.restore(expr)))
            };
            let node = node.replace_expressions(|expr| match expr {
                // Each of its expressions is an output column.
                Expr::GroupingSet(_) => expr.map_children(named),
                expr => named(expr),
            })?;
            node.map_data(|node| with_groupings(node)?.recompute_schema())
        }
    })?;
    Ok(typed.data)
}

/// Replaces the arguments of GROUPING with the grouping keys that they match. A key whose type has
/// changed has an alias.
///
/// # Errors
/// If grouping sets are mixed with other keys, which binding rules out.
fn with_groupings(node: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::Aggregate(mut aggregate) = node else { return Ok(node) };
    let columns = grouping_set_to_exprlist(&aggregate.group_expr)?;
    let column = |argument: Expr| {
        let column = columns.iter().find(|column| *unaliased(column) == argument);
        column.map_or(argument, |column| (*column).clone())
    };
    for expr in &mut aggregate.aggr_expr {
        let replaced = std::mem::take(expr).rewrite_up(|part| match part {
            Expr::AggregateFunction(mut call) if call.func.name() == "grouping" => {
                call.params.args = call.params.args.into_iter().map(column).collect();
                Ok(Transformed::yes(Expr::AggregateFunction(call)))
            }
            part => Ok(Transformed::no(part)),
        })?;
        *expr = replaced.data;
    }
    Ok(LogicalPlan::Aggregate(aggregate))
}

/// Rebuilds the rows of VALUES with narrowed literals.
///
/// # Errors
/// If the rows have no common type.
fn with_literals(rows: Vec<Vec<Expr>>, schema: &DFSchema) -> Result<LogicalPlan> {
    let row = |row: Vec<Expr>| {
        let typed = row.into_iter().map(|expr| Ok(narrow_literals(expr)?.data));
        typed.collect::<Result<Vec<_>>>()
    };
    let rows = rows.into_iter().map(row).collect::<Result<Vec<_>>>()?;
    let types = || schema.fields().iter().map(|field| field.data_type());
    let written = |row: &Vec<Expr>| row.iter().zip(types()).map(written).collect();
    let rebuilt = LogicalPlanBuilder::values(rows.iter().map(written).collect());
    rebuilt.or_else(|_| LogicalPlanBuilder::values(rows))?.build()
}

/// Returns an item of VALUES as written. Binding has cast it to the type that its column had before
/// the literals were narrowed.
fn written((value, column): (&Expr, &DataType)) -> Expr {
    match value {
        // A NULL with an explicit type would be a cast, not a literal.
        Expr::Literal(value, metadata) if value.is_null() => {
            Expr::Literal(ScalarValue::Null, metadata.clone())
        }
        Expr::Cast(cast) if cast.field.data_type() == column => {
            let inner = cast.expr.get_type(&DFSchema::empty());
            let is_widened = |inner: DataType| inner.is_integer() && *column == DataType::Int64;
            // A cast of a literal to BIGINT is always explicit.
            let is_literal = matches!(&*cast.expr, Expr::Literal(..));
            let strip = !is_literal && inner.is_ok_and(is_widened);
            if strip { (*cast.expr).clone() } else { value.clone() }
        }
        value => value.clone(),
    }
}

fn narrow_literals(expr: Expr) -> Result<Transformed<Expr>> {
    expr.rewrite_up(|mut expr| {
        Ok(match &mut expr {
            // `NTH_VALUE` accepts only a BIGINT offset.
            Expr::AggregateFunction(call) if call.func.name() == "nth_value" => {
                for argument in call.params.args.iter_mut().skip(1) {
                    if let Expr::Literal(value, _) = argument {
                        *value = value.cast_to(&DataType::Int64)?;
                    }
                }
                Transformed::yes(expr)
            }
            Expr::Literal(ScalarValue::Int64(Some(value)), metadata) => {
                match i32::try_from(*value) {
                    Ok(value) => {
                        let value = ScalarValue::Int32(Some(value));
                        Transformed::yes(Expr::Literal(value, metadata.clone()))
                    }
                    Err(_) => Transformed::no(expr),
                }
            }
            _ => Transformed::no(expr),
        })
    })
}
