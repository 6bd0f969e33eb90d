//! `bucket_of`, which divides the rows of a large ranking.

use std::sync::Arc;

use arrow::array::Int32Array;
use arrow::datatypes::DataType;
use datafusion::common::{DataFusionError, ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use rainstorm_core::hash::{hash_columns, key_group};

/// `bucket_of(count, value, …)` returns a number below `count`, from the key hash of the values.
pub(crate) const BUCKET_OF: &str = "bucket_of";

pub(crate) fn function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(BucketOf(Signature::variadic_any(Volatility::Immutable))))
}

/// Returns the bucket of some values, out of `count`.
#[must_use]
pub fn bucket_of(count: u16, values: impl IntoIterator<Item = Expr>) -> Expr {
    function().call([lit(i32::from(count))].into_iter().chain(values).collect())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct BucketOf(Signature);

impl ScalarUDFImpl for BucketOf {
    fn name(&self) -> &'static str {
        BUCKET_OF
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _types: &[DataType]) -> Result<DataType> {
        Ok(DataType::Int32)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [ColumnarValue::Scalar(ScalarValue::Int32(Some(count))), values @ ..] = &args.args[..]
        else {
            return internal_err!("{BUCKET_OF} takes a constant count");
        };
        let values = values.iter().map(|value| value.to_array(args.number_rows));
        let mut hashes = Vec::new();
        hash_columns(&values.collect::<Result<Vec<_>>>()?, &mut hashes)
            .map_err(|error| DataFusionError::External(error.into()))?;
        let buckets = hashes.into_iter().map(|hash| i32::from(key_group(hash, *count as u16)));
        Ok(ColumnarValue::Array(Arc::new(Int32Array::from_iter_values(buckets))))
    }
}
