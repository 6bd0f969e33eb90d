//! Numbers the elements of an array, for UNNEST … WITH ORDINALITY.

use std::sync::Arc;

use arrow::array::{Array, AsArray, Int32Array, ListArray, StructArray};
use arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

/// The name of the function that turns an array into an array of rows with the fields `element` and
/// `ordinality` (from 1).
pub const WITH_ORDINALITY: &str = "with_ordinality";

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![Arc::new(ScalarUDF::from(Ordinality(Signature::array(Volatility::Immutable))))]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Ordinality(Signature);

fn fields(element: DataType) -> Fields {
    vec![Field::new("element", element, true), Field::new("ordinality", DataType::Int32, true)]
        .into()
}

fn item(element: DataType) -> FieldRef {
    Arc::new(Field::new_list_field(DataType::Struct(fields(element)), true))
}

impl ScalarUDFImpl for Ordinality {
    fn name(&self) -> &'static str {
        WITH_ORDINALITY
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [DataType::List(element)] = types else { return plan_err!("UNNEST takes an array") };
        Ok(DataType::List(item(element.data_type().clone())))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = args.args[0].to_array(args.number_rows)?;
        let (element, offsets, values, nulls) = arrays.as_list::<i32>().clone().into_parts();
        let mut places = vec![0; offsets[0] as usize];
        places.extend(offsets.lengths().flat_map(|length| 1..=length as i32));
        places.resize(values.len(), 0);
        let kind = element.data_type();
        let rows = StructArray::try_new(
            fields(kind.clone()),
            vec![values, Arc::new(Int32Array::from(places))],
            None,
        )?;
        Ok(ColumnarValue::Array(Arc::new(ListArray::try_new(
            item(kind.clone()),
            offsets,
            Arc::new(rows),
            nulls,
        )?)))
    }
}
