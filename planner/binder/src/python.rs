//! Calls of Python functions in logical plans. Lowering turns each into an operator.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use rainstorm_core::python::PythonFunction;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

/// Stands for a Python function. It is volatile even if the function is deterministic, so that no rule
/// evaluates, copies or moves its calls.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct PythonCall {
    pub function: Arc<PythonFunction>,
    parameters: Vec<DataType>,
    pub result: DataType,
    signature: Signature,
}

impl PythonCall {
    pub(crate) fn function(
        function: &Arc<PythonFunction>,
        parameters: Vec<DataType>,
        result: DataType,
    ) -> Arc<ScalarUDF> {
        let new = if parameters.is_empty() { Signature::nullary } else { Signature::user_defined };
        let (function, signature) = (Arc::clone(function), new(Volatility::Volatile));
        Arc::new(Self { function, parameters, result, signature }.into())
    }

    /// Returns the function that an expression calls, and its arguments.
    pub fn of(expr: &Expr) -> Option<(&Self, &[Expr])> {
        let Expr::ScalarFunction(call) = expr else { return None };
        Some((call.func.inner().downcast_ref()?, &call.args))
    }

    /// Returns the error for a call that no operator makes.
    pub fn misplaced(&self) -> DataFusionError {
        let message =
            format!("a call of the Python function '{}' is not supported here", self.function.name);
        let help = "call it in the SELECT list or the WHERE of a query, or of a subquery in FROM";
        fail(unsupported(Span::empty(), message).with_help(help))
    }
}

impl ScalarUDFImpl for PythonCall {
    fn name(&self) -> &str {
        &self.function.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, _arguments: &[DataType]) -> Result<Vec<DataType>> {
        Ok(self.parameters.clone())
    }

    fn return_type(&self, _arguments: &[DataType]) -> Result<DataType> {
        Ok(self.result.clone())
    }

    fn invoke_with_args(&self, _arguments: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Err(self.misplaced())
    }
}

/// Returns the first call of a Python function in an expression.
pub fn first_call(expr: &Expr) -> Option<&PythonCall> {
    let mut found = None;
    let _ = expr.apply(|part| {
        found = PythonCall::of(part).map(|(call, _)| call);
        Ok(if found.is_some() { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    found
}

/// Returns the Python functions that a plan calls, with repeats.
pub fn called_functions(plan: &LogicalPlan) -> Result<Vec<Arc<PythonFunction>>> {
    let mut functions = Vec::new();
    plan.walk_with_subqueries(|node| {
        node.walk_expressions(|expr| {
            expr.apply(|part| {
                functions.extend(PythonCall::of(part).map(|(call, _)| Arc::clone(&call.function)));
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    Ok(functions)
}
