//! Moves the conditions of MATCH_RECOGNIZE into its node, once the analyzer has typed them.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use rainstorm_binder::stream::{Recognize, node_of, plan_of, unaliased};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::types::type_sql;
use rainstorm_parser::visit::Rewrite;
use sqlparser::tokenizer::Span;

use super::{Simplify, simplified};

/// Replaces the projection that [binding](rainstorm_binder::bind) has put on each such node.
///
/// # Errors
/// If a condition is no predicate.
pub(super) fn absorb_conditions(plan: LogicalPlan, simplify: Simplify) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_up(|plan| {
        let LogicalPlan::Projection(select) = &plan else { return Ok(Transformed::no(plan)) };
        let Some(node) = node_of::<Recognize>(&select.input).filter(|it| it.conditions.is_none())
        else {
            return Ok(Transformed::no(plan));
        };
        let condition = |variable: &String| {
            let place =
                select.schema.index_of_column_by_name(None, &Recognize::condition_name(variable));
            let refuse = |problem: String| {
                let message = format!("the definition of variable '{variable}' {problem}");
                Err(fail(SqlError::at(SqlErrorCode::Type, Span::empty(), message)))
            };
            let Some(expr) = place.map(|place| unaliased(&select.expr[place]).clone()) else {
                return refuse("must be deterministic, as all in DEFINE".to_owned());
            };
            match expr.get_type(&node.columns)? {
                DataType::Boolean | DataType::Null => {
                    let condition = expr.cast_to(&DataType::Boolean, &node.columns)?;
                    simplified(condition, &node.columns, simplify)
                }
                other => refuse(format!("is a {}, not a BOOLEAN", type_sql(&other))),
            }
        };
        let conditions =
            node.rule.variables.iter().map(condition).collect::<Result<Vec<Expr>>>()?;
        let (by, rule) = ((node.keys.clone(), node.order_by.clone()), Arc::clone(&node.rule));
        let node =
            Recognize::try_new(node.input.clone(), by, node.values.clone(), rule, Some(conditions));
        Ok(Transformed::yes(plan_of(node?)))
    })?;
    Ok(rewritten.data)
}
