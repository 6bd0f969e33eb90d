//! Exact PERCENTILE_CONT and MEDIAN, with linear interpolation between neighboring values.

mod accumulator;
mod sorted_values;

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::functions_aggregate::median::median_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, Signature, Volatility,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::collect_columns;

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    let signature = || Signature::user_defined(Volatility::Immutable);
    let names = vec!["expr".to_owned(), "percentile".to_owned()];
    let percentile = Percentile {
        signature: signature().with_parameter_names(names).unwrap_or_else(|_| signature()),
        aliases: vec!["quantile_cont".to_owned()],
    };
    let median = Median { signature: signature() };
    vec![Arc::new(AggregateUDF::from(percentile)), Arc::new(AggregateUDF::from(median))]
}

/// `PERCENTILE_CONT(fraction) WITHIN GROUP (ORDER BY number)`. The result is always a DOUBLE.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Percentile {
    signature: Signature,
    aliases: Vec<String>,
}

impl AggregateUDFImpl for Percentile {
    fn name(&self) -> &'static str {
        "percentile_cont"
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        if types.len() == 2 && types.iter().all(is_number) {
            return Ok(vec![DataType::Float64; 2]);
        }
        plan_err!("PERCENTILE_CONT takes a number and a fraction")
    }

    fn return_type(&self, _types: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        Ok(state_of_numbers(&args))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let fraction = fraction_of(&args.exprs[1])?;
        let descending = args.order_bys.first().is_some_and(|order| order.options.descending);
        let fraction = if descending { fraction.turned() } else { fraction };
        Ok(accumulator::of_doubles(fraction, args.is_distinct))
    }

    fn supports_within_group_clause(&self) -> bool {
        true
    }
}

/// `MEDIAN(number)`: a DECIMAL for decimal input, otherwise a DOUBLE.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Median {
    signature: Signature,
}

impl AggregateUDFImpl for Median {
    fn name(&self) -> &'static str {
        "median"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        Ok(match types {
            [decimal @ DataType::Decimal128(..)] => vec![decimal.clone()],
            [number] if is_number(number) => vec![DataType::Float64],
            _ => return plan_err!("MEDIAN takes a number"),
        })
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(halved(&types[0]))
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        if args.input_fields[0].data_type().is_decimal() {
            let input_fields = &[halved_field(&args.input_fields[0])];
            return median_udaf().state_fields(StateFieldsArgs { input_fields, ..args });
        }
        Ok(state_of_numbers(&args))
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let argument = args.expr_fields[0].data_type();
        Ok(if argument.is_decimal() {
            accumulator::of_decimals(halved(argument), args.is_distinct)
        } else {
            accumulator::of_doubles(Fraction::HALF, args.is_distinct)
        })
    }
}

/// Adds a digit to a decimal type, so that it can hold the midpoint of two values.
fn halved(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Decimal128(precision @ 0..38, scale) => {
            DataType::Decimal128(precision + 1, scale + 1)
        }
        other => other.clone(),
    }
}

fn halved_field(field: &FieldRef) -> FieldRef {
    Arc::new(Field::clone(field).with_data_type(halved(field.data_type())))
}

fn is_number(data_type: &DataType) -> bool {
    data_type.is_numeric() || data_type.is_null()
}

fn state_of_numbers(args: &StateFieldsArgs) -> Vec<FieldRef> {
    let list = DataType::List(Arc::new(Field::new_list_field(DataType::Float64, true)));
    vec![Arc::new(Field::new(format!("{}[values]", args.name), list, true))]
}

/// Returns the value of an argument, if it is a constant.
pub(super) fn constant_of(expr: &Arc<dyn PhysicalExpr>) -> Result<Option<ScalarValue>> {
    if !collect_columns(expr).is_empty() {
        return Ok(None);
    }
    Ok(match expr.evaluate(&RecordBatch::new_empty(Arc::new(Schema::empty())))? {
        ColumnarValue::Scalar(value) => Some(value),
        ColumnarValue::Array(_) => None,
    })
}

/// Reads the fraction, which is the same for all rows.
fn fraction_of(expr: &Arc<dyn PhysicalExpr>) -> Result<Fraction> {
    let Some(value) = constant_of(expr)? else {
        return plan_err!("PERCENTILE_CONT takes a constant fraction");
    };
    match value {
        ScalarValue::Float64(Some(fraction)) if (0.0..=1.0).contains(&fraction) => {
            Ok(Fraction::new(fraction))
        }
        value => plan_err!("PERCENTILE_CONT takes a fraction from 0 to 1, not {value}"),
    }
}

/// A fraction as the exact decimal that the user wrote: 0.9 is nine tenths, which no DOUBLE
/// represents.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Fraction {
    numerator: i128,
    denominator: i128,
}

/// Further digits are ignored: only a DOUBLE near 0 has them.
const MAX_DIGITS: usize = 18;

impl Fraction {
    const HALF: Self = Self { numerator: 1, denominator: 2 };

    pub(super) fn new(value: f64) -> Self {
        let text = format!("{value}");
        let (whole, digits) = text.split_once('.').unwrap_or((&text, ""));
        let digits = digits.get(..MAX_DIGITS).unwrap_or(digits);
        let denominator = 10_i128.pow(digits.len() as u32);
        let number = |text: &str| text.parse::<i128>().unwrap_or_default();
        Self { numerator: number(whole) * denominator + number(digits), denominator }
    }

    /// Returns this fraction of a count, rounded up.
    pub(super) fn rounded_up(self, count: i128) -> i128 {
        (count * self.numerator + self.denominator - 1) / self.denominator
    }

    fn turned(self) -> Self {
        Self { numerator: self.denominator - self.numerator, ..self }
    }
}
