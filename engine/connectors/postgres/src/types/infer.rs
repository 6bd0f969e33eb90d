//! Chooses the types of a shared source's columns.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, TimeUnit};
use rainstorm_core::sql_type::PLAIN_NUMERIC;
use rainstorm_core::time::instant_type;
use tokio_postgres::types::Type;

use super::Family;

/// Returns the type for values, or lists of them, that have this oid and modifier. It is the `kept`
/// type if that changes no value without an error.
pub(crate) fn infer(scalar: (u32, i32), is_list: bool, kept: Option<&DataType>) -> DataType {
    match (kept, is_list) {
        (Some(DataType::Utf8View), _) => DataType::Utf8View,
        (Some(DataType::List(item)), true) => {
            let data_type = infer(scalar, false, Some(item.data_type()));
            DataType::List(Arc::new(item.as_ref().clone().with_data_type(data_type)))
        }
        (_, true) => DataType::new_list(of_scalar(scalar), true),
        (Some(kept), false) if can_keep(kept, scalar) => kept.clone(),
        (_, false) => of_scalar(scalar),
    }
}

fn can_keep(kept: &DataType, scalar: (u32, i32)) -> bool {
    match (kept, of_scalar(scalar)) {
        (DataType::Timestamp(kept_unit, kept_zone), DataType::Timestamp(unit, zone)) => {
            *kept_unit >= unit && *kept_zone == zone
        }
        _ => {
            (kept.is_signed_integer() || matches!(kept, DataType::Decimal128(..)))
                && matches!(Family::of(scalar.0), Family::Integer | Family::Numeric)
        }
    }
}

fn of_scalar((oid, modifier): (u32, i32)) -> DataType {
    let unit =
        if (0..=3).contains(&modifier) { TimeUnit::Millisecond } else { TimeUnit::Microsecond };
    match Type::from_oid(oid).as_ref().map_or("", Type::name) {
        "bool" => DataType::Boolean,
        "int2" => DataType::Int16,
        "int4" => DataType::Int32,
        "int8" => DataType::Int64,
        "numeric" if modifier < 0 => PLAIN_NUMERIC,
        "numeric" => of_numeric(modifier),
        "float4" => DataType::Float32,
        "float8" => DataType::Float64,
        "bytea" => DataType::Binary,
        "date" => DataType::Date32,
        "time" => DataType::Time32(TimeUnit::Millisecond),
        "timestamp" => DataType::Timestamp(unit, None),
        "timestamptz" => instant_type(unit),
        _ => DataType::Utf8View,
    }
}

/// Returns the digits and the places of a `numeric`. From version 15 on, the scale has 11 bits with a
/// sign, and may exceed the precision.
fn digits_of(modifier: i32) -> (i32, i32) {
    let (precision, scale) = ((modifier - 4) >> 16, (((modifier - 4) & 0x7ff) ^ 0x400) - 0x400);
    ((precision - scale).max(0) + scale.max(0), scale.max(0))
}

/// Returns the native type of a `numeric` that has more digits than a DECIMAL.
pub(crate) fn wide_numeric(modifier: i32) -> DataType {
    DataType::Decimal128(DECIMAL128_MAX_PRECISION, digits_of(modifier).1.min(18) as i8)
}

fn of_numeric(modifier: i32) -> DataType {
    let (digits, scale) = digits_of(modifier);
    if digits > DECIMAL128_MAX_PRECISION.into() {
        return DataType::Utf8View;
    }
    DataType::Decimal128(digits as u8, scale as i8)
}

#[cfg(test)]
mod tests {
    use rainstorm_core::wording::type_sql;

    use super::*;

    fn numeric(precision: i32, scale: i32) -> (u32, i32) {
        (Type::NUMERIC.oid(), (precision << 16 | scale & 0x7ff) + 4)
    }

    #[test]
    fn a_type_holds_all_digits_of_its_column() {
        for (scalar, expected) in [
            (numeric(10, 2), "DECIMAL(10, 2)"),
            (numeric(3, -2), "DECIMAL(5, 0)"),
            (numeric(3, 5), "DECIMAL(5, 5)"),
            (numeric(39, 0), "STRING"),
            ((Type::NUMERIC.oid(), -1), "DECIMAL(38, 18)"),
            ((Type::TIMESTAMP.oid(), 0), "TIMESTAMP(3)"),
            ((Type::TIMESTAMPTZ.oid(), -1), "TIMESTAMP_LTZ(6)"),
            ((Type::INTERVAL.oid(), -1), "STRING"),
        ] {
            assert_eq!(type_sql(&infer(scalar, false, None)), expected);
        }
    }

    #[test]
    fn a_type_is_kept_only_if_it_changes_no_value_silently() {
        let (bigint, timestamp) = ((Type::INT8.oid(), -1), Type::TIMESTAMP.oid());
        let unit = |unit| DataType::Timestamp(unit, None);
        for (scalar, is_list, kept, is_kept) in [
            (bigint, false, DataType::Int32, true),
            (bigint, true, DataType::Utf8View, true),
            (bigint, true, DataType::new_list(DataType::Int32, true), true),
            (bigint, true, DataType::Int64, false),
            (bigint, false, DataType::Float64, false),
            (numeric(50, 4), false, DataType::Decimal128(10, 2), true),
            ((Type::FLOAT8.oid(), -1), false, DataType::Float32, false),
            ((timestamp, 3), false, unit(TimeUnit::Microsecond), true),
            ((timestamp, 6), false, unit(TimeUnit::Millisecond), false),
            ((timestamp, 6), false, instant_type(TimeUnit::Microsecond), false),
        ] {
            assert_eq!(infer(scalar, is_list, Some(&kept)) == kept, is_kept, "{kept}");
        }
    }
}
