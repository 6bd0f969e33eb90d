//! Counts the copies that an expression makes of a large constant.
//!
//! `s || (SELECT …)` copies the subquery's value for each row. DataFusion also evaluates such
//! expressions inside its operators, as keys, filters and window arguments, where they cannot be
//! wrapped. So the constant itself is wrapped, in a function that charges one copy for each row.

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable as _, LogicalPlan, ReturnFieldArgs, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use rainstorm_core::memory::generated::{self, WIDE_LITERAL_BYTES};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};

/// Wraps the large literals and the scalar subqueries whose values may be copied for each row.
pub(super) fn counted(plan: LogicalPlan) -> Result<LogicalPlan> {
    let changed = plan.replace_up_with_subqueries(|node| {
        let mut has_any = false;
        node.walk_expressions(|expr| {
            has_any |= expr.exists(|part| Ok(may_be_wide(part)))?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        if !has_any {
            return Ok(Transformed::no(node));
        }
        let (names, input) = (NamePreserver::new(&node), merge_schema(&node.inputs()));
        node.replace_expressions(|expr| {
            let name = names.save(&expr);
            let changed = expr.transform_up(|part| of_expression(part, &input))?;
            Ok(changed.update_data(|expr| name.restore(expr)))
        })
    })?;
    Ok(changed.data)
}

fn of_expression(expr: Expr, input: &DFSchema) -> Result<Transformed<Expr>> {
    // Rows can share a string, but not an array.
    if subquery_type(&expr).is_some_and(DataType::is_nested) {
        return Ok(wrapped(expr));
    }
    let mut has_any = false;
    expr.apply_children(|part| {
        has_any |= may_be_wide(part);
        Ok(TreeNodeRecursion::Continue)
    })?;
    let builds = matches!(expr, Expr::ScalarFunction(_) | Expr::Case(_) | Expr::BinaryExpr(_));
    if !(has_any && builds && expr.get_type(input).is_ok_and(|it| generated::is_variable(&it))) {
        return Ok(Transformed::no(expr));
    }
    expr.map_children(|it| Ok(if may_be_wide(&it) { wrapped(it) } else { Transformed::no(it) }))
}

fn may_be_wide(expr: &Expr) -> bool {
    match expr {
        Expr::Literal(value, _) => value.size() > WIDE_LITERAL_BYTES,
        Expr::Cast(cast) => may_be_wide(&cast.expr),
        other => subquery_type(other).is_some_and(generated::is_variable),
    }
}

fn subquery_type(expr: &Expr) -> Option<&DataType> {
    let Expr::ScalarSubquery(query) = expr else { return None };
    Some(query.subquery.schema().fields().first()?.data_type())
}

fn wrapped(constant: Expr) -> Transformed<Expr> {
    let function = ScalarUDF::from(Counted(Signature::any(1, Volatility::Immutable)));
    Transformed::yes(function.call(vec![constant]))
}

/// Returns its argument.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Counted(Signature);

impl ScalarUDFImpl for Counted {
    /// An error message then shows the argument in parentheses.
    fn name(&self) -> &'static str {
        ""
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        Ok(args.arg_fields[0].clone())
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let constant = args.args.swap_remove(0);
        if let ColumnarValue::Scalar(value) = &constant {
            generated::charge(value.size().saturating_mul(args.number_rows))?;
        }
        Ok(constant)
    }
}
