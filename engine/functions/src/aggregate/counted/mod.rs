//! COLLECT, MODE, PERCENTILE and PERCENTILE_DISC, which are read from the number of times that each
//! value occurs.

mod accumulator;

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

use self::accumulator::{Counts, Reading};
use super::percentile::constant_of;

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    let of = |kind, aliases| {
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(AggregateUDF::from(Counted { kind, aliases, signature }))
    };
    vec![
        of(Kind::Collect, vec![]),
        of(Kind::Mode, vec![]),
        of(Kind::Interpolated, vec![]),
        of(Kind::Discrete, vec!["quantile_disc".to_owned()]),
    ]
}

/// Returns whether a function is one of these. Those that accept WITHIN GROUP take its direction as
/// an optional last argument, which is true for descending order.
#[must_use]
pub fn is_counted(function: &AggregateUDF) -> bool {
    function.inner().is::<Counted>()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    /// `collect(value)`
    Collect,
    /// `mode(value [, descending])`
    Mode,
    /// `percentile(number, fractions [, frequency])`
    Interpolated,
    /// `percentile_disc(value, fractions [, descending])`
    Discrete,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Counted {
    kind: Kind,
    aliases: Vec<String>,
    signature: Signature,
}

impl Counted {
    fn coerced(&self, types: &[DataType]) -> Option<Vec<DataType>> {
        use DataType::{Boolean, Float64, Int64};
        let (value, rest) = types.split_first()?;
        // The bytes of intervals do not sort by length.
        let is_ordered = !matches!(value, DataType::Interval(_) | DataType::Map(..));
        let own = if value.is_null() { DataType::Int32 } else { value.clone() };
        Some(match (self.kind, rest) {
            (Kind::Collect, []) if !matches!(value, DataType::Map(..)) => vec![own],
            (Kind::Mode, []) if is_ordered => vec![own],
            (Kind::Mode, [Boolean]) if is_ordered => vec![own, Boolean],
            (Kind::Discrete, [at]) if is_ordered => vec![own, fractions_type(at)?],
            (Kind::Discrete, [at, Boolean]) if is_ordered => {
                vec![own, fractions_type(at)?, Boolean]
            }
            (Kind::Interpolated, [at]) if own.is_numeric() => vec![Float64, fractions_type(at)?],
            (Kind::Interpolated, [at, frequency]) if own.is_numeric() && frequency.is_integer() => {
                vec![Float64, fractions_type(at)?, Int64]
            }
            _ => return None,
        })
    }

    /// Reads the constant fraction, or the constant array of fractions.
    fn fractions(&self, args: &AccumulatorArgs) -> Result<Vec<f64>> {
        let name = self.name().to_uppercase();
        let fractions = match constant_of(&args.exprs[1])? {
            Some(ScalarValue::List(list)) => {
                ScalarValue::convert_array_to_scalar_vec(list.as_ref())?.pop().flatten()
            }
            other => other.map(|fraction| vec![fraction]),
        };
        let Some(fractions) = fractions else {
            return plan_err!("{name} takes a constant fraction");
        };
        let checked = |fraction| match fraction {
            ScalarValue::Float64(Some(fraction)) if (0.0..=1.0).contains(&fraction) => Ok(fraction),
            other => plan_err!("{name} takes a fraction from 0 to 1, not {other}"),
        };
        fractions.into_iter().map(checked).collect()
    }

    fn is_descending(&self, args: &AccumulatorArgs, index: usize) -> Result<bool> {
        match args.exprs.get(index).map(constant_of).transpose()? {
            None => Ok(false),
            Some(Some(ScalarValue::Boolean(Some(descending)))) => Ok(descending),
            Some(_) => plan_err!("{} does not take these arguments", self.name().to_uppercase()),
        }
    }
}

fn fractions_type(fractions: &DataType) -> Option<DataType> {
    match fractions {
        DataType::List(item) if item.data_type().is_numeric() => {
            Some(DataType::new_list(DataType::Float64, true))
        }
        fraction => fraction.is_numeric().then_some(DataType::Float64),
    }
}

impl AggregateUDFImpl for Counted {
    fn name(&self) -> &'static str {
        match self.kind {
            Kind::Collect => "collect",
            Kind::Mode => "mode",
            Kind::Interpolated => "percentile",
            Kind::Discrete => "percentile_disc",
        }
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let coerced = self.coerced(types);
        coerced.map_or_else(|| plan_err!("{} does not take these arguments", self.name()), Ok)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let value = self.coerce_types(types)?.swap_remove(0);
        Ok(match (self.kind, types.get(1)) {
            (Kind::Collect, _) => {
                let pair =
                    [Field::new("key", value, false), Field::new("value", DataType::Int32, true)];
                DataType::Map(Arc::new(Field::new_struct("entries", pair.to_vec(), false)), false)
            }
            (_, Some(DataType::List(_))) => DataType::new_list(value, true),
            _ => value,
        })
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let list = |part: &str, item: &DataType| {
            let list = DataType::new_list(item.clone(), true);
            Arc::new(Field::new(format!("{}[{part}]", args.name), list, true))
        };
        Ok(vec![list("values", args.input_fields[0].data_type()), list("counts", &DataType::Int64)])
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let (reading, descending) = match self.kind {
            Kind::Collect => (Reading::All, false),
            Kind::Mode => (Reading::MostFrequent, self.is_descending(&args, 1)?),
            Kind::Interpolated if args.is_distinct && args.exprs.len() > 2 => {
                return plan_err!("PERCENTILE(DISTINCT …) with a frequency is not supported");
            }
            Kind::Interpolated => (Reading::Interpolated(self.fractions(&args)?), false),
            Kind::Discrete => {
                (Reading::Discrete(self.fractions(&args)?), self.is_descending(&args, 2)?)
            }
        };
        let (value, result) = (args.expr_fields[0].data_type(), args.return_field.data_type());
        Ok(Box::new(Counts::new(reading, value, result, descending, args.is_distinct)?))
    }

    fn default_value(&self, data_type: &DataType) -> Result<ScalarValue> {
        match self.kind {
            Kind::Collect => accumulator::empty_map(data_type),
            _ => ScalarValue::try_from(data_type),
        }
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    fn supports_within_group_clause(&self) -> bool {
        matches!(self.kind, Kind::Mode | Kind::Discrete)
    }
}
