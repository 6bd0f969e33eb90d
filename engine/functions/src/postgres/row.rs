//! Defines functions that compute one row at a time.

use std::fmt;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Date32Array, Decimal128Array,
    Float64Array, Int64Array, IntervalMonthDayNanoArray, ListBuilder, StringViewArray,
    StringViewBuilder, TimestampMicrosecondArray,
};
use arrow::datatypes::{
    DataType, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit,
    TimeUnit, TimestampMicrosecondType,
};
use datafusion::common::{DataFusionError, Result, exec_datafusion_err, exec_err, plan_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use rainstorm_core::condition::Condition;
use rainstorm_core::time::{INSTANT_ZONE, Zone, instant_type};

use crate::MAX_LENGTH;
use crate::udf::identified_by;

/// The type of an argument.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Takes {
    Text,
    Texts,
    Bytes,
    Bool,
    Int,
    Float,
    Local,
    Instant,
    Interval,
    /// Any type, which the function examines.
    Any,
}

impl Takes {
    fn data_type(self, found: &DataType) -> DataType {
        match self {
            Self::Text => DataType::Utf8View,
            Self::Texts => DataType::new_list(DataType::Utf8View, true),
            Self::Bytes => DataType::Binary,
            Self::Bool => DataType::Boolean,
            Self::Int => DataType::Int64,
            Self::Float => DataType::Float64,
            Self::Local => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Instant => instant_type(TimeUnit::Microsecond),
            Self::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Self::Any => found.clone(),
        }
    }
}

/// The arguments of one row. Each accessor needs the type that the function has declared.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub(crate) columns: &'a [ArrayRef],
    pub(crate) index: usize,
}

impl<'a> Row<'a> {
    pub(crate) fn is_null(self, argument: usize) -> bool {
        let column = &self.columns[argument];
        column.is_null(self.index) || column.data_type().is_null()
    }

    pub(crate) fn text(self, argument: usize) -> &'a str {
        self.columns[argument].as_string_view().value(self.index)
    }

    pub(crate) fn optional_text(self, argument: usize) -> Option<&'a str> {
        (!self.is_null(argument)).then(|| self.text(argument))
    }

    pub(crate) fn texts(self, argument: usize) -> Vec<Option<&'a str>> {
        let lists = self.columns[argument].as_list::<i32>();
        let (texts, offsets) = (lists.values().as_string_view(), lists.value_offsets());
        let elements = offsets[self.index] as usize..offsets[self.index + 1] as usize;
        elements.map(|element| texts.is_valid(element).then(|| texts.value(element))).collect()
    }

    pub(crate) fn bytes(self, argument: usize) -> &'a [u8] {
        self.columns[argument].as_binary::<i32>().value(self.index)
    }

    pub(crate) fn bool(self, argument: usize) -> bool {
        self.columns[argument].as_boolean().value(self.index)
    }

    pub(crate) fn int(self, argument: usize) -> i64 {
        self.columns[argument].as_primitive::<Int64Type>().value(self.index)
    }

    pub(crate) fn float(self, argument: usize) -> f64 {
        self.columns[argument].as_primitive::<Float64Type>().value(self.index)
    }

    /// Returns a local time or an instant, in microseconds since 1970.
    pub(crate) fn micros(self, argument: usize) -> i64 {
        self.columns[argument].as_primitive::<TimestampMicrosecondType>().value(self.index)
    }

    pub(crate) fn interval(self, argument: usize) -> IntervalMonthDayNano {
        self.columns[argument].as_primitive::<IntervalMonthDayNanoType>().value(self.index)
    }

    pub(crate) fn zone(self, argument: usize) -> Result<Zone> {
        self.text(argument).parse().map_err(|error| exec_datafusion_err!("{error}"))
    }
}

/// Days since 1970.
pub(crate) struct Date(pub(crate) i32);
/// A local time in microseconds since 1970.
pub(crate) struct Local(pub(crate) i64);
/// An instant in microseconds since 1970.
pub(crate) struct Instant(pub(crate) i64);
/// A bare `numeric`, in units of its last place.
pub(crate) struct Numeric(pub(crate) i128);

impl Numeric {
    pub(crate) const PRECISION: u8 = 38;
    pub(crate) const SCALE: i8 = 18;
}

/// The result of a row.
pub(crate) trait Output: Sized + 'static {
    fn column(values: Vec<Option<Self>>) -> ArrayRef;

    /// Returns its size, if that can exceed the limit for a value.
    fn size(&self) -> usize {
        0
    }
}

macro_rules! output {
    ($output:ty, |$values:ident| $column:expr $(, $size:expr)?) => {
        impl Output for $output {
            fn column($values: Vec<Option<Self>>) -> ArrayRef {
                Arc::new($column)
            }
            $(fn size(&self) -> usize {
                $size(self)
            })?
        }
    };
}

output!(bool, |values| BooleanArray::from(values));
output!(i64, |values| Int64Array::from(values));
output!(f64, |values| Float64Array::from(values));
output!(IntervalMonthDayNano, |values| IntervalMonthDayNanoArray::from(values));
output!(String, |values| StringViewArray::from(values), String::len);
output!(Vec<u8>, |values| BinaryArray::from_iter(values), Vec::len);
output!(Date, |values| values.into_iter().map(|it| Some(it?.0)).collect::<Date32Array>());
output!(Local, |values| timestamps(values.into_iter().map(|it| Some(it?.0))));
output!(Instant, |values| {
    timestamps(values.into_iter().map(|it| Some(it?.0))).with_timezone(INSTANT_ZONE)
});
output!(Numeric, |values| {
    let numbers: Decimal128Array = values.into_iter().map(|it| Some(it?.0)).collect();
    numbers.with_data_type(DataType::Decimal128(Numeric::PRECISION, Numeric::SCALE))
});
output!(Vec<Option<String>>, |values| {
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    lists.extend(values);
    lists.finish()
});
output!(Vec<Vec<Option<String>>>, |values| {
    let mut lists = ListBuilder::new(ListBuilder::new(StringViewBuilder::new()));
    lists.extend(values.into_iter().map(|rows| rows.map(|rows| rows.into_iter().map(Some))));
    lists.finish()
});

fn timestamps(values: impl Iterator<Item = Option<i64>>) -> TimestampMicrosecondArray {
    values.collect()
}

/// Computes the result of a row. `None` is NULL.
pub(crate) type Body<R> = fn(Row<'_>) -> Result<Option<R>>;

/// Defines a function that returns NULL if any argument is NULL.
pub(crate) fn strict<R: Output>(
    name: &'static str,
    takes: &'static [Takes],
    body: Body<R>,
) -> Arc<ScalarUDF> {
    with_nulls(name, takes, takes.len(), body)
}

/// Defines a function that returns NULL if one of its first `required` arguments is NULL.
pub(crate) fn with_nulls<R: Output>(
    name: &'static str,
    takes: &'static [Takes],
    required: usize,
    body: Body<R>,
) -> Arc<ScalarUDF> {
    let compute = move |columns: &[ArrayRef], rows: usize| {
        let result = |index| {
            let row = Row { columns, index };
            if (0..required).any(|argument| row.is_null(argument)) {
                return Ok(None);
            }
            let result = body(row)?;
            check_size(result.as_ref().map_or(0, R::size)).map(|()| result)
        };
        (0..rows).map(result).collect::<Result<_>>().map(R::column)
    };
    let (signature, compute) = (Signature::user_defined(Volatility::Immutable), Box::new(compute));
    let returns = R::column(Vec::new()).data_type().clone();
    Arc::new(RowFunction { name, signature, takes, returns, compute }.into())
}

/// Checks the size of a value in bytes, which may still grow.
pub(crate) fn check_size(bytes: usize) -> Result<()> {
    if bytes <= MAX_LENGTH as usize {
        return Ok(());
    }
    exec_err!("a function would produce a value of {bytes} bytes; the limit is {MAX_LENGTH}")
}

/// Returns the error for a text that is no value of a type.
pub(crate) fn invalid_input(type_name: &str, text: &str) -> DataFusionError {
    Condition::InvalidText.error(invalid_syntax(type_name, text))
}

/// Returns the error for a text that is no date, time or interval.
pub(crate) fn invalid_time(type_name: &str, text: &str) -> DataFusionError {
    Condition::InvalidTime.error(invalid_syntax(type_name, text))
}

fn invalid_syntax(type_name: &str, text: &str) -> String {
    format!("invalid input syntax for type {type_name}: '{text:.100}'")
}

pub(crate) fn out_of_range(type_name: &str) -> DataFusionError {
    Condition::OutOfRange.error(format!("the value is out of range for type {type_name}"))
}

pub(crate) fn time_out_of_range(type_name: &str) -> DataFusionError {
    Condition::TimeOutOfRange.error(format!("the value is out of range for type {type_name}"))
}

type Compute = Box<dyn Fn(&[ArrayRef], usize) -> Result<ArrayRef> + Send + Sync>;

struct RowFunction {
    name: &'static str,
    signature: Signature,
    takes: &'static [Takes],
    returns: DataType,
    compute: Compute,
}

identified_by!(RowFunction, name);

impl fmt::Debug for RowFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl ScalarUDFImpl for RowFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, found: &[DataType]) -> Result<Vec<DataType>> {
        if found.len() != self.takes.len() {
            return plan_err!("{} does not take these arguments", self.name);
        }
        Ok(self.takes.iter().zip(found).map(|(takes, found)| takes.data_type(found)).collect())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returns.clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        // The optimizer may have replaced a cast with a literal of a similar type.
        let column = |(value, takes): (&ColumnarValue, &Takes)| {
            let values = value.to_array(args.number_rows)?;
            Ok(arrow::compute::cast(&values, &takes.data_type(values.data_type()))?)
        };
        let columns = args.args.iter().zip(self.takes).map(column).collect::<Result<Vec<_>>>()?;
        (self.compute)(&columns, args.number_rows).map(ColumnarValue::Array)
    }
}
