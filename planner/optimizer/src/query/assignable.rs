//! Says which Arrow types can be assigned to which, and whether values may be lost.

use arrow::compute::can_cast_types;
use arrow::datatypes::DataType;
use rainstorm_binder::check::types::same_shape;
use rainstorm_functions::renamed;
use rainstorm_parser::parse::INTERVAL;

pub(super) fn can_cast(from: &DataType, to: &DataType) -> bool {
    same_shape(from, to) && can_cast_types(&renamed(from, to), to)
}

/// Returns whether an assignment converts numbers, possibly nested ones, that may overflow.
pub(super) fn assigns(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (from, to) if from.is_numeric() && to.is_numeric() => true,
        (DataType::Struct(from), DataType::Struct(to)) if from.len() == to.len() => {
            let mut fields = from.iter().zip(to);
            fields.all(|(from, to)| {
                let (from, to) = (from.data_type(), to.data_type());
                assigns(from, to) || fits(from, to)
            })
        }
        (DataType::List(from), DataType::List(to))
        | (DataType::Map(from, _), DataType::Map(to, _)) => {
            assigns(from.data_type(), to.data_type())
        }
        _ => false,
    }
}

/// Returns whether every number of one type is within the range of another, allowing rounding.
pub(super) fn always_fits(from: &DataType, to: &DataType) -> bool {
    use DataType::{Decimal128, Decimal256, Float32, Float64};
    let whole_digits = |precision: u8, scale: i8| i16::from(precision) - i16::from(scale);
    match (from, to) {
        (from, Float64 | Float32) => from.is_numeric() && *from != Float64,
        (
            Decimal128(precision, scale) | Decimal256(precision, scale),
            Decimal128(to_precision, to_scale) | Decimal256(to_precision, to_scale),
        ) => {
            // Rounding may carry into another digit.
            let carry = i16::from(scale > to_scale);
            whole_digits(*precision, *scale) + carry <= whole_digits(*to_precision, *to_scale)
        }
        (from, to) if from.is_integer() && to.is_integer() => {
            from.is_signed_integer() && integer_bytes(from) <= integer_bytes(to)
        }
        (from, Decimal128(precision, scale)) if from.is_integer() => {
            whole_digits(*precision, *scale) >= 20
        }
        _ => false,
    }
}

/// Returns whether a type can be assigned to another without silently losing values.
pub(super) fn fits(from: &DataType, to: &DataType) -> bool {
    from == to || loses_nothing(from, to)
}

/// Returns whether a cast either preserves every value or fails with an error. Decimals and times
/// may be rounded, as in Flink.
fn loses_nothing(from: &DataType, to: &DataType) -> bool {
    use DataType::{
        Binary, BinaryView, Date32, Decimal128, Decimal256, Float32, Float64, LargeBinary,
        LargeUtf8, Null, Time32, Time64, Timestamp, Utf8, Utf8View,
    };
    match (from, to) {
        (Null, _) => true,
        (from, to) if from.is_integer() && to.is_integer() => {
            // Only DataFusion's counts are unsigned. A cast that overflows fails.
            integer_bytes(from) <= integer_bytes(to)
        }
        (from, Float64 | Decimal128(..) | Decimal256(..)) if from.is_integer() => true,
        (from, Float32) if from.is_integer() => true,
        (Float32, Float64) => true,
        (Decimal128(..) | Decimal256(..), Decimal128(..) | Decimal256(..) | Float64) => true,
        (Utf8 | LargeUtf8 | Utf8View, Utf8 | LargeUtf8 | Utf8View) => true,
        (Binary | LargeBinary | BinaryView, Binary | LargeBinary | BinaryView) => true,
        (Timestamp(..) | Date32, Timestamp(..)) => true,
        // All of these are TIME, whatever their unit.
        (Time32(_) | Time64(_), Time32(_) | Time64(_)) => true,
        (DataType::Interval(_) | DataType::Duration(_), &INTERVAL) => true,
        (DataType::Struct(from), DataType::Struct(to)) => {
            from.len() == to.len()
                && from.iter().zip(to).all(|(from, to)| fits(from.data_type(), to.data_type()))
        }
        (DataType::Map(from, _), DataType::Map(to, _)) => {
            let (DataType::Struct(from), DataType::Struct(to)) = (from.data_type(), to.data_type())
            else {
                return false;
            };
            from.iter().zip(to).all(|(from, to)| fits(from.data_type(), to.data_type()))
        }
        (DataType::List(from), DataType::List(to)) => fits(from.data_type(), to.data_type()),
        (DataType::Dictionary(_, from), to) => fits(from, to),
        _ => false,
    }
}

fn integer_bytes(data_type: &DataType) -> usize {
    data_type.primitive_width().unwrap_or(usize::MAX)
}
