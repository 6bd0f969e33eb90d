//! ELEMENT, which returns the only element of an array, or NULL for an empty array.

use std::sync::Arc;

use arrow::array::{Array, AsArray, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::DataType;
use datafusion::common::{exec_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![Arc::new(ScalarUDF::from(Element(Signature::array(Volatility::Immutable))))]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Element(Signature);

impl ScalarUDFImpl for Element {
    fn name(&self) -> &'static str {
        "element"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [DataType::List(element)] = types else { return plan_err!("ELEMENT takes an array") };
        Ok(element.data_type().clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = args.args[0].to_array(args.number_rows)?;
        let arrays = arrays.as_list::<i32>();
        let place = |row| match arrays.is_valid(row).then(|| arrays.value_length(row)) {
            None | Some(0) => Ok(None),
            Some(1) => Ok(Some(arrays.value_offsets()[row] as u32)),
            Some(more) => {
                exec_err!("expected at most one value from an array or a subquery, found {more}")
            }
        };
        let places = (0..arrays.len()).map(place).collect::<Result<UInt32Array>>()?;
        Ok(ColumnarValue::Array(take(arrays.values(), &places, None)?))
    }
}
