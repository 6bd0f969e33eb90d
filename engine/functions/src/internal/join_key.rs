//! `join_key`, which marks a key of a join that keeps its unmatched rows.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
pub use rainstorm_core::wording::function_names::JOIN_KEY;

pub(crate) fn function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(JoinKey { signature: Signature::any(2, Volatility::Immutable) }))
}

/// Marks a key. A view that skips the errors of a row gives that row the key `substitute`.
#[must_use]
pub fn join_key(value: Expr, substitute: ScalarValue) -> Expr {
    function().call(vec![value, lit(substitute)])
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct JoinKey {
    signature: Signature,
}

fn first<T>(arguments: impl IntoIterator<Item = T>) -> Result<T> {
    arguments.into_iter().next().map_or_else(|| internal_err!("{JOIN_KEY} takes arguments"), Ok)
}

impl ScalarUDFImpl for JoinKey {
    fn name(&self) -> &'static str {
        JOIN_KEY
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        Ok(first(args)?.schema_name().to_string())
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        first(types).cloned()
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        first(args.args)
    }
}
