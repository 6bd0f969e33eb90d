//! `assign`, the cast of an inserted value to the type of its column.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Decimal128Array};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, Float32Type, Float64Type};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;
use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use rainstorm_core::Error;
use rainstorm_core::condition::Condition;
pub use rainstorm_core::wording::function_names::{ASSIGN, ASSIGN_V4};
use rainstorm_core::wording::{reason, type_sql};

use super::cast::parsing::decimal;
use super::floor_cast::floor_cast;
use crate::nested::map_leaves;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let named = |name| {
        let signature = Signature::any(4, Volatility::Immutable);
        Arc::new(ScalarUDF::from(Assign { name, signature }))
    };
    vec![named(ASSIGN), named(ASSIGN_V4)]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Assign {
    name: &'static str,
    signature: Signature,
}

impl ScalarUDFImpl for Assign {
    fn name(&self) -> &'static str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [_, to, ..] = types else { return internal_err!("{ASSIGN} takes four arguments") };
        Ok(to.clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let [from, to, ..] = args.arg_fields else {
            return internal_err!("{ASSIGN} takes four arguments");
        };
        Ok(Arc::new(Field::new(ASSIGN, to.data_type().clone(), from.is_nullable())))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [value, _, table, column] = args.args.as_slice() else {
            return internal_err!("{ASSIGN} takes four arguments");
        };
        let values = value.to_array(args.number_rows)?;
        let to = args.return_field.data_type();
        let assigned =
            if self.name == ASSIGN_V4 { assign_digits(&values, to) } else { assign(&values, to) };
        match assigned {
            Ok(assigned) => Ok(ColumnarValue::Array(assigned)),
            Err(error) => {
                let (table, column) = (text(table)?, text(column)?);
                let reason = reason(&error);
                let message = format!("insert into table '{table}': column '{column}': {reason}");
                Err(Error::Unassignable { message, condition: Condition::of(&error) }.into())
            }
        }
    }
}

fn text(argument: &ColumnarValue) -> Result<String> {
    match argument {
        ColumnarValue::Scalar(text) => Ok(text.to_string()),
        ColumnarValue::Array(_) => internal_err!("{ASSIGN} takes names that are constant"),
    }
}

/// Like [`assign`], but a float becomes the decimal of its shortest digits. Arrow multiplies it by a
/// power of ten, which makes 1.005 less than a half above 1.00.
fn assign_digits(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    let of_leaves = |values: &ArrayRef, to: &DataType| match to {
        DataType::Decimal128(precision, scale) if values.data_type().is_floating() => {
            let texts = cast(values, &DataType::Utf8View)?;
            let texts = texts.as_string_view().iter();
            let numbers: Decimal128Array =
                texts.map(|text| decimal(text?, *precision, *scale)).collect();
            complete(values, Arc::new(numbers.with_data_type(to.clone()))).map_err(ArrowError::from)
        }
        _ => floor_cast(values, to),
    };
    Ok(map_leaves(values, to, &of_leaves)?)
}

/// Casts values, or reports the one that does not fit.
fn assign(values: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    if !to.is_numeric() {
        return Ok(floor_cast(values, to)?);
    }
    complete(values, cast_with_options(values, to, &CastOptions::default())?)
}

/// Returns the numbers that values were cast to, or reports the first value that was lost.
fn complete(values: &ArrayRef, cast: ArrayRef) -> Result<ArrayRef> {
    let lost = if cast.null_count() > values.logical_null_count() {
        (0..values.len()).find(|row| cast.is_null(*row) && values.is_valid(*row))
    } else {
        became_infinite(values, &cast)
    };
    let Some(row) = lost else { return Ok(cast) };
    let value = array_value_to_string(values, row).unwrap_or_default();
    let value =
        if value == "inf" || value == "-inf" { value.replace("inf", "Infinity") } else { value };
    Err(Condition::OutOfRange.error(format!("{value} does not fit {}", type_sql(cast.data_type()))))
}

/// Finds a DOUBLE that is too large for a FLOAT.
fn became_infinite(values: &ArrayRef, cast: &ArrayRef) -> Option<usize> {
    let values = values.as_primitive_opt::<Float64Type>()?.values();
    let cast = cast.as_primitive_opt::<Float32Type>()?.values();
    values.iter().zip(cast).position(|(value, cast)| cast.is_infinite() && value.is_finite())
}

#[cfg(test)]
mod tests {
    use arrow::array::{Float64Array, Int64Array};
    use arrow::datatypes::Int32Type;

    use super::*;

    fn check(values: impl Array + 'static, to: &DataType, expected: Result<&[&str], &str>) {
        let values: ArrayRef = Arc::new(values);
        let found = assign(&values, to).map(|assigned| {
            assert_eq!(assigned.data_type(), to);
            let value = |row| array_value_to_string(&assigned, row).expect("a value");
            (0..assigned.len()).map(value).collect::<Vec<_>>()
        });
        let expected = expected
            .map(|values| values.iter().map(ToString::to_string).collect::<Vec<_>>())
            .map_err(ToOwned::to_owned);
        assert_eq!(found.map_err(|error| reason(&error)), expected);
    }

    fn decimals(values: Vec<i128>, precision: u8, scale: i8) -> Decimal128Array {
        Decimal128Array::from(values).with_precision_and_scale(precision, scale).expect("decimals")
    }

    #[test]
    fn fractions_are_cut_where_whole_numbers_are_taken() {
        let doubles = || Float64Array::from(vec![Some(2.9), Some(-2.9), None, Some(0.5)]);
        check(doubles(), &DataType::Int64, Ok(&["2", "-2", "", "0"]));
        check(decimals(vec![299, -299], 5, 2), &DataType::Int32, Ok(&["2", "-2"]));
        check(decimals(vec![295, -294], 5, 2), &DataType::Decimal128(5, 1), Ok(&["3.0", "-2.9"]));
        check(Float64Array::from(vec![1.25]), &DataType::Decimal128(5, 1), Ok(&["1.3"]));
    }

    #[test]
    fn what_does_not_fit_is_an_error() {
        let long = Int64Array::from(vec![Some(1), None, Some(3_000_000_000)]);
        check(long.clone(), &DataType::Int32, Err("3000000000 does not fit INT"));
        check(long, &DataType::Decimal128(5, 2), Err("3000000000 does not fit DECIMAL(5, 2)"));
        let not = Float64Array::from(vec![1.0, f64::NAN]);
        check(not, &DataType::Int64, Err("NaN does not fit BIGINT"));
        let not = Float64Array::from(vec![f64::INFINITY]);
        check(not, &DataType::Int64, Err("Infinity does not fit BIGINT"));
        let not = Float64Array::from(vec![1e19]);
        assert!(assign(&(Arc::new(not) as ArrayRef), &DataType::Int64).is_err());
        check(
            decimals(vec![99_999], 5, 1),
            &DataType::Decimal128(5, 2),
            Err("9999.9 does not fit DECIMAL(5, 2)"),
        );
        let large = Float64Array::from(vec![1.0, 1e300]);
        assert!(assign(&(Arc::new(large) as ArrayRef), &DataType::Float32).is_err());
    }

    #[test]
    fn numbers_in_arrays_are_assigned_too() {
        let list = |item| DataType::List(Arc::new(Field::new("item", item, true)));
        let lists = arrow::array::ListArray::from_iter_primitive::<Int32Type, _, _>([Some([
            Some(1),
            Some(300),
        ])]);
        check(lists.clone(), &list(DataType::Int64), Ok(&["[1, 300]"]));
        check(lists, &list(DataType::Int8), Err("cannot cast 300 to TINYINT"));
    }
}
