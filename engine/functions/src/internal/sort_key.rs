//! Orders rows and arrays.
//!
//! DataFusion's functions compare such values as scalars, which skips nested NULLs and fails for
//! doubly nested types. Bytes in Arrow's row format sort as ORDER BY does.
//! See <https://github.com/apache/datafusion/issues/24937>
//! and <https://github.com/apache/datafusion/pull/24948>.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, UInt32Array, make_comparator};
use arrow::compute::{SortOptions, take};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, SortField};
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Accumulator, ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit,
};
pub use rainstorm_core::wording::function_names::SORT_KEY;

/// `first_in_order(array, descending)` returns the least or greatest non-NULL element.
pub const FIRST_IN_ORDER: &str = "first_in_order";

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let of = |count| Signature::any(count, Volatility::Immutable);
    vec![Arc::new(SortKey(of(3)).into()), Arc::new(FirstInOrder(of(2)).into())]
}

/// Encodes a row or an array as bytes that sort in its ascending order, with NULL first.
#[must_use]
pub fn sort_key(value: Expr) -> Expr {
    let function = ScalarUDF::from(SortKey(Signature::any(3, Volatility::Immutable)));
    function.call(vec![value, lit(false), lit(true)])
}

fn is_set(flag: &ColumnarValue) -> bool {
    matches!(flag, ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SortKey(Signature);

impl ScalarUDFImpl for SortKey {
    fn name(&self) -> &'static str {
        SORT_KEY
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _types: &[DataType]) -> Result<DataType> {
        Ok(DataType::Binary)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args[0].to_array(args.number_rows)?;
        let order = SortOptions::new(is_set(&args.args[1]), is_set(&args.args[2]));
        let field = SortField::new_with_options(values.data_type().clone(), order);
        let keys = RowConverter::new(vec![field])?.convert_columns(&[values])?;
        Ok(ColumnarValue::Array(Arc::new(keys.try_into_binary()?)))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct FirstInOrder(Signature);

impl ScalarUDFImpl for FirstInOrder {
    fn name(&self) -> &'static str {
        FIRST_IN_ORDER
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [DataType::List(element), _] = types else {
            return internal_err!("an array is expected");
        };
        Ok(element.data_type().clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = args.args[0].to_array(args.number_rows)?;
        let (_, offsets, elements, _) = arrays.as_list::<i32>().clone().into_parts();
        // The order of MIN and MAX, in which a nested NULL sorts first.
        let descending = is_set(&args.args[1]);
        let compare =
            make_comparator(&elements, &elements, SortOptions::new(descending, !descending))?;
        let first = |(row, ends): (usize, &[i32])| {
            let all = (ends[0] as usize..ends[1] as usize).filter(|at| elements.is_valid(*at));
            let first = all.min_by(|one, other| compare(*one, *other));
            first.filter(|_| arrays.is_valid(row)).map(|at| at as u32)
        };
        let firsts: UInt32Array = offsets.windows(2).enumerate().map(first).collect();
        Ok(ColumnarValue::Array(take(&elements, &firsts, None)?))
    }
}

/// MIN or MAX of rows or arrays, computed on their sort keys. Its state is the value itself.
#[derive(Debug)]
pub(crate) struct ByKeys {
    of_keys: Box<dyn Accumulator>,
    converter: RowConverter,
    kind: DataType,
}

impl ByKeys {
    /// Wraps an accumulator over `Binary` sort keys, for values of the given type.
    pub(crate) fn new(of_keys: Box<dyn Accumulator>, kind: &DataType) -> Result<Self> {
        let converter = RowConverter::new(vec![SortField::new(kind.clone())])?;
        Ok(Self { of_keys, converter, kind: kind.clone() })
    }

    fn keys(&self, values: &[ArrayRef]) -> Result<[ArrayRef; 1]> {
        let keys = self.converter.convert_columns(values)?.try_into_binary()?;
        let (offsets, bytes, _) = keys.into_parts();
        Ok([Arc::new(BinaryArray::try_new(offsets, bytes, values[0].nulls().cloned())?)])
    }
}

impl Accumulator for ByKeys {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.of_keys.update_batch(&self.keys(values)?)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.of_keys.retract_batch(&self.keys(values)?)
    }

    fn supports_retract_batch(&self) -> bool {
        self.of_keys.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let ScalarValue::Binary(Some(key)) = self.of_keys.evaluate()? else {
            return ScalarValue::try_from(&self.kind);
        };
        let value = self.converter.convert_rows([self.converter.parser().parse(&key)])?;
        ScalarValue::try_from_array(&value[0], 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }

    fn size(&self) -> usize {
        self.of_keys.size() + self.converter.size()
    }
}
