//! Evaluates the expressions whose value is known before a query runs.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::Schema;
use datafusion::common::metadata::FieldMetadata;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{BinaryExpr, ColumnarValue, Expr, lit};
use datafusion::physical_expr::create_physical_expr;
use rainstorm_core::traverse::Traverse as _;

/// `1 + 2` => `3`. An expression that fails is kept, because no row may reach it.
pub(super) fn fold_constant(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    let is_constant = match expr {
        // They may have a value even if a part of them could not be folded.
        Expr::Case(_) | Expr::HigherOrderFunction(_) => {
            !expr.exists(|part| Ok(!is_determined(part)))?
        }
        _ => is_determined(expr) && has_literal_operands(expr)?,
    };
    Ok(is_constant.then(|| evaluate(expr, context).ok()).flatten())
}

/// `x + NULL` => `NULL`.
pub(super) fn propagate_null(expr: &Expr, context: &SimplifyContext) -> Result<Option<Expr>> {
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right })
            if op.returns_null_on_null() && (is_null(left) || is_null(right)) =>
        {
            null_like(expr, context).map(Some)
        }
        _ => Ok(None),
    }
}

/// Returns whether an expression is the literal NULL.
pub(super) fn is_null(expr: &Expr) -> bool {
    expr.as_literal().is_some_and(ScalarValue::is_null)
}

/// Returns the value of the literals TRUE and FALSE.
pub(super) fn truth(expr: &Expr) -> Option<bool> {
    match expr {
        Expr::Literal(ScalarValue::Boolean(value), _) => *value,
        _ => None,
    }
}

/// Returns the NULL of type BOOLEAN.
pub(super) fn unknown() -> Expr {
    lit(ScalarValue::Boolean(None))
}

/// Returns the NULL of an expression's type.
pub(super) fn null_like(expr: &Expr, context: &SimplifyContext) -> Result<Expr> {
    Ok(lit(ScalarValue::try_new_null(&context.get_data_type(expr)?)?))
}

/// Returns whether the operands of a node alone determine its value.
fn is_determined(node: &Expr) -> bool {
    match node {
        Expr::ScalarFunction(_) | Expr::HigherOrderFunction(_) => !node.is_volatile_node(),
        Expr::Literal(..)
        | Expr::Alias(_)
        | Expr::BinaryExpr(_)
        | Expr::Not(_)
        | Expr::Negative(_)
        | Expr::IsNull(_)
        | Expr::IsNotNull(_)
        | Expr::IsTrue(_)
        | Expr::IsNotTrue(_)
        | Expr::IsFalse(_)
        | Expr::IsNotFalse(_)
        | Expr::IsUnknown(_)
        | Expr::IsNotUnknown(_)
        | Expr::Between(_)
        | Expr::Like(_)
        | Expr::SimilarTo(_)
        | Expr::InList(_)
        | Expr::Case(_)
        | Expr::Cast(_)
        | Expr::TryCast(_)
        | Expr::Lambda(_)
        | Expr::LambdaVariable(_) => true,
        _ => false,
    }
}

fn has_literal_operands(node: &Expr) -> Result<bool> {
    let walked = node.apply_children(|operand| {
        Ok(match operand {
            Expr::Literal(..) => TreeNodeRecursion::Continue,
            _ => TreeNodeRecursion::Stop,
        })
    })?;
    Ok(walked == TreeNodeRecursion::Continue)
}

/// Returns the value of a constant as a literal, with the metadata of its field.
fn evaluate(expr: &Expr, context: &SimplifyContext) -> Result<Expr> {
    let mut properties = ExecutionProps::new();
    properties.config_options = Some(Arc::clone(context.config_options()));
    let planning = PhysicalPlanningContext::default();
    let physical = create_physical_expr(expr, &DFSchema::empty(), &properties, &planning)?;
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one_row)?;
    let value = match physical.evaluate(&row)? {
        ColumnarValue::Scalar(value) => value,
        array @ ColumnarValue::Array(_) => {
            ScalarValue::try_from_array(&array.into_array_of_size(1)?, 0)?
        }
    };
    let field = physical.return_field(row.schema_ref()).ok();
    let metadata = field.map(|field| FieldMetadata::from(field.metadata()));
    Ok(Expr::Literal(value, metadata.filter(|metadata| !metadata.is_empty())))
}
