//! The types that a column can be read as, and the conversions. None changes a value, except that a
//! zero date is NULL.

use std::borrow::Cow;

use arrow::datatypes::{DataType, TimeUnit, i256};
use rainstorm_core::time::text::per_second;
use rainstorm_core::time::{instant_type, is_instant};

use super::cell::{Cell, DAY_MICROS};
use super::column::{ColumnType, Kind};

/// Returns whether any column can be read as this type.
pub(crate) fn is_supported(data_type: &DataType) -> bool {
    let kinds =
        [Kind::Signed(1), Kind::Float, Kind::Date, Kind::Time(0), Kind::Timestamp(0), Kind::Blob];
    kinds.iter().any(|kind| kind.can_be_read_as(data_type))
}

impl ColumnType {
    /// Returns the type that a mirrored column has.
    pub(crate) fn data_type(&self, tinyint_is_boolean: bool) -> DataType {
        let unit = |digits| if digits <= 3 { TimeUnit::Millisecond } else { TimeUnit::Microsecond };
        match self.kind {
            Kind::Signed(1) if self.length == 1 && tinyint_is_boolean => DataType::Boolean,
            Kind::Bit(1) => DataType::Boolean,
            Kind::Signed(1) => DataType::Int8,
            Kind::Signed(2) | Kind::Unsigned(1) => DataType::Int16,
            Kind::Signed(3 | 4) | Kind::Unsigned(2 | 3) | Kind::Year => DataType::Int32,
            Kind::Signed(_) | Kind::Unsigned(4) => DataType::Int64,
            Kind::Unsigned(_) => DataType::Decimal128(20, 0),
            Kind::Decimal(digits @ ..=38, scale) => DataType::Decimal128(digits, scale as i8),
            Kind::Float => DataType::Float32,
            Kind::Double => DataType::Float64,
            Kind::Date => DataType::Date32,
            Kind::Time(..=3) => DataType::Time32(TimeUnit::Millisecond),
            Kind::DateTime(digits) => DataType::Timestamp(unit(digits), None),
            Kind::Timestamp(digits) => instant_type(unit(digits)),
            Kind::Bit(_) | Kind::Binary(_) | Kind::Varbinary | Kind::Blob | Kind::Opaque => {
                DataType::Binary
            }
            Kind::Decimal(..) | Kind::Time(_) | Kind::Enum | Kind::Set | Kind::Json => {
                DataType::Utf8View
            }
            Kind::Char | Kind::Varchar | Kind::Text => DataType::Utf8View,
        }
    }
}

impl Kind {
    /// Returns whether values are converted to this type. Some of them may not fit.
    pub(crate) fn can_be_read_as(self, data_type: &DataType) -> bool {
        use Kind::{Binary, Bit, Blob, Opaque, Signed, Unsigned, Varbinary, Year};
        let is_integer = matches!(self, Signed(_) | Unsigned(_) | Year | Bit(_));
        let is_float = matches!(self, Self::Float | Self::Double);
        match data_type {
            DataType::Boolean => is_integer,
            DataType::Int8 | DataType::Int16 | DataType::Int32 | DataType::Int64 => {
                is_integer || matches!(self, Self::Decimal(..))
            }
            DataType::Decimal128(..) => is_integer || matches!(self, Self::Decimal(..)),
            DataType::Float32 | DataType::Float64 => is_float,
            DataType::Date32 => self == Self::Date,
            DataType::Time32(TimeUnit::Millisecond) => matches!(self, Self::Time(_)),
            DataType::Timestamp(..) if is_instant(data_type) => matches!(self, Self::Timestamp(_)),
            DataType::Timestamp(..) => {
                matches!(self, Self::Date | Self::DateTime(_) | Self::Timestamp(_))
            }
            DataType::Binary => matches!(self, Bit(_) | Binary(_) | Varbinary | Blob | Opaque),
            DataType::Utf8View => !is_float && self != Opaque,
            _ => false,
        }
    }
}

/// A value as an Arrow array has it.
#[derive(Debug, PartialEq)]
pub(super) enum Converted<'a> {
    Null,
    /// The bits of a value with a fixed width, or a Boolean.
    Bits(i128),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
}

/// Converts a value to a type that its kind can be read as, unless it does not fit.
pub(super) fn convert<'a>(cell: &'a Cell<'_>, kind: Kind, to: &DataType) -> Option<Converted<'a>> {
    Some(match (cell, to) {
        (Cell::Null, _) => Converted::Null,
        (Cell::Bytes(bytes), DataType::Binary) => Converted::Bytes(Cow::Borrowed(bytes)),
        (Cell::Bytes(_), _) if matches!(kind, Kind::Char | Kind::Varchar | Kind::Text) => {
            return None;
        }
        (Cell::Bytes(bytes), _) => Converted::Text(std::str::from_utf8(bytes).ok()?.into()),
        (_, DataType::Utf8View) => Converted::Text(cell.text(kind)),
        (Cell::Integer(bits), DataType::Binary) => {
            let Kind::Bit(count) = kind else { return None };
            Converted::Bytes(
                bits.to_be_bytes()[16 - usize::from(count.div_ceil(8))..].to_vec().into(),
            )
        }
        (Cell::Civil(civil), _) if civil.is_zero() => Converted::Null,
        _ => Converted::Bits(bits(cell, to)?),
    })
}

fn bits(cell: &Cell<'_>, to: &DataType) -> Option<i128> {
    let in_unit = |micros: i128, unit: &TimeUnit| {
        let scaled = micros * i128::from(per_second(*unit));
        i64::try_from(scaled / 1_000_000).ok().filter(|_| scaled % 1_000_000 == 0).map(i128::from)
    };
    match (cell, to) {
        (Cell::Integer(number), _) => exact_number(i256::from_i128(*number), 0, to),
        (Cell::Decimal(unscaled, scale), _) => exact_number(*unscaled, *scale, to),
        (Cell::Float(number), DataType::Float64) => Some(number.to_bits().into()),
        (Cell::Float(number), DataType::Float32) => {
            let narrow = *number as f32;
            (f64::from(narrow).to_bits() == number.to_bits()).then(|| narrow.to_bits().into())
        }
        (Cell::Civil(civil), DataType::Date32) => civil.days().map(i128::from),
        (Cell::Civil(civil), DataType::Timestamp(unit, _)) => {
            in_unit((civil.days()? * DAY_MICROS + civil.micros_of_day).into(), unit)
        }
        (Cell::Time(micros @ 0..DAY_MICROS), DataType::Time32(unit)) => {
            in_unit((*micros).into(), unit)
        }
        _ => None,
    }
}

fn exact_number(unscaled: i256, scale: u8, to: &DataType) -> Option<i128> {
    let power = |exponent: u8| i256::from_i128(10).checked_pow(exponent.into());
    let wanted =
        if let DataType::Decimal128(_, scale) = to { u8::try_from(*scale).ok()? } else { 0 };
    let rescaled = match wanted.checked_sub(scale) {
        Some(0) => unscaled,
        Some(more) => unscaled.checked_mul(power(more)?)?,
        None => {
            let divisor = power(scale - wanted)?;
            (unscaled % divisor == i256::ZERO).then(|| unscaled / divisor)?
        }
    };
    let number = rescaled.to_i128()?;
    let fits = match to {
        DataType::Boolean => matches!(number, 0 | 1),
        DataType::Int8 => i8::try_from(number).is_ok(),
        DataType::Int16 => i16::try_from(number).is_ok(),
        DataType::Int32 => i32::try_from(number).is_ok(),
        DataType::Int64 => i64::try_from(number).is_ok(),
        DataType::Decimal128(digits, _) => number.unsigned_abs() < 10_u128.pow((*digits).into()),
        _ => false,
    };
    fits.then_some(number)
}

#[cfg(test)]
mod tests {
    use super::super::Civil;
    use super::*;

    fn date(year: u32, month: u32, day: u32) -> Cell<'static> {
        Cell::Civil(Civil { year, month, day, micros_of_day: 0 })
    }

    #[test]
    fn a_value_is_converted_exactly_or_not_at_all() {
        let decimal = |unscaled| Cell::Decimal(i256::from_i128(unscaled), 2);
        let time = DataType::Time32(TimeUnit::Millisecond);
        for (cell, to, expected) in [
            (Cell::Integer(2), DataType::Boolean, None),
            (Cell::Integer(128), DataType::Int8, None),
            (Cell::Integer(-99), DataType::Decimal128(3, 1), Some(-990)),
            (Cell::Integer(100), DataType::Decimal128(3, 1), None),
            (decimal(-150), DataType::Decimal128(5, 1), Some(-15)),
            (decimal(155), DataType::Decimal128(5, 1), None),
            (Cell::Float(0.1), DataType::Float32, None),
            (Cell::Time(1000), time.clone(), Some(1)),
            (Cell::Time(1001), time.clone(), None),
            (Cell::Time(-1000), time.clone(), None),
            (Cell::Time(DAY_MICROS), time, None),
            (date(1970, 1, 2), DataType::Date32, Some(1)),
            (date(2023, 2, 29), DataType::Date32, None),
            (date(9999, 1, 1), DataType::Timestamp(TimeUnit::Nanosecond, None), None),
        ] {
            assert_eq!(bits(&cell, &to), expected, "{cell:?} as {to}");
        }
    }

    #[test]
    fn a_zero_date_is_null_unless_it_is_read_as_text() {
        let zero = date(2024, 0, 0);
        assert_eq!(convert(&zero, Kind::Date, &DataType::Date32), Some(Converted::Null));
        let text = Converted::Text("2024-00-00".into());
        assert_eq!(convert(&zero, Kind::Date, &DataType::Utf8View), Some(text));
    }
}
