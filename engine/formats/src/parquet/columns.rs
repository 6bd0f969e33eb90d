//! Maps the columns of a Parquet file to the requested columns and types.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, Int64Array, ListArray, MapArray, RecordBatch, StructArray,
};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, FieldRef, Fields, Int64Type, Schema, SchemaRef, TimeUnit};
use arrow::error::ArrowError;
use arrow::util::display::FormatOptions;
use parquet::basic::Type;
use parquet::schema::types::SchemaDescriptor;
use rainstorm_core::time::text::per_second;

use super::intervals::{self, INTERVAL};

/// Returns the schema to decode with. Strings are decoded directly as views, and INT96 timestamps
/// in `unit`.
pub(crate) fn as_read(schema: &Schema, file: &SchemaDescriptor, unit: TimeUnit) -> SchemaRef {
    let mut leaf = 0;
    Arc::new(Schema::new(fields_as_read(schema.fields(), file, unit, &mut leaf)))
}

fn fields_as_read(
    fields: &Fields,
    file: &SchemaDescriptor,
    unit: TimeUnit,
    leaf: &mut usize,
) -> Fields {
    fields.iter().map(|field| field_as_read(field, file, unit, leaf)).collect()
}

fn field_as_read(
    field: &FieldRef,
    file: &SchemaDescriptor,
    unit: TimeUnit,
    leaf: &mut usize,
) -> FieldRef {
    let mut part = |item: &FieldRef| field_as_read(item, file, unit, leaf);
    let data_type = match field.data_type() {
        DataType::List(item) => DataType::List(part(item)),
        DataType::LargeList(item) => DataType::LargeList(part(item)),
        DataType::FixedSizeList(item, size) => DataType::FixedSizeList(part(item), *size),
        DataType::Map(entries, sorted) => DataType::Map(part(entries), *sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(part).collect()),
        other => {
            let is_long =
                *leaf < file.num_columns() && file.column(*leaf).physical_type() == Type::INT96;
            *leaf += 1;
            match other {
                DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
                DataType::Timestamp(_, zone) if is_long => DataType::Timestamp(unit, zone.clone()),
                other => other.clone(),
            }
        }
    };
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}

/// Returns the unit in which to decode INT96 timestamps: the finest unit of the requested columns,
/// and at least milliseconds.
pub(crate) fn int96_unit(wanted: &Fields) -> TimeUnit {
    let units = wanted.iter().map(|field| match field.data_type() {
        DataType::Timestamp(unit, _) => *unit,
        DataType::Struct(fields) => int96_unit(fields),
        DataType::List(item) | DataType::Map(item, _) => {
            int96_unit(&Fields::from(vec![Arc::clone(item)]))
        }
        _ => TimeUnit::Millisecond,
    });
    units.fold(TimeUnit::Millisecond, |a, b| if per_second(b) > per_second(a) { b } else { a })
}

/// Returns whether any of these leaf columns is an INT96 timestamp.
pub(crate) fn has_int96(file: &SchemaDescriptor, leaves: &[usize]) -> bool {
    leaves.iter().any(|leaf| file.column(*leaf).physical_type() == Type::INT96)
}

/// Returns whether timestamps decoded in nanoseconds match those decoded in seconds. Nanoseconds
/// wrap around after 2262.
pub(crate) fn are_same_times(
    rows: &RecordBatch,
    seconds: &RecordBatch,
) -> Result<bool, ArrowError> {
    let wanted = seconds.schema_ref().fields();
    let rounded = adapt_fields(rows.columns(), rows.schema_ref().fields(), wanted)?;
    Ok(rounded.iter().zip(seconds.columns()).all(|(a, b)| a == b))
}

/// Returns whether a time of day in `unit` has a fraction of a millisecond, which TIME cuts off.
pub fn is_fine_time(time: i64, unit: TimeUnit) -> bool {
    time % (per_second(unit) / 1000).max(1) != 0
}

/// Returns the first wanted TIME column for which `rows` have a [finer](is_fine_time) value.
pub(crate) fn cut_off_time<'a>(rows: &RecordBatch, wanted: &'a Fields) -> Option<&'a FieldRef> {
    wanted.iter().filter(|field| matches!(field.data_type(), DataType::Time32(_))).find(|field| {
        let Some(column) = rows.column_by_name(field.name()) else { return false };
        let DataType::Time64(unit) = column.data_type() else { return false };
        cast(column, &DataType::Int64).is_ok_and(|times| {
            times.as_primitive::<Int64Type>().iter().flatten().any(|it| is_fine_time(it, *unit))
        })
    })
}

/// Returns the numbers of the leaves that hold the wanted fields.
pub(crate) fn wanted_leaves(found: &Fields, wanted: &Fields) -> Result<Vec<usize>, String> {
    let mut leaves = Vec::new();
    select_leaves(found, wanted, 0, &mut leaves)?;
    Ok(leaves)
}

fn select_leaves(
    found: &Fields,
    wanted: &Fields,
    mut next: usize,
    leaves: &mut Vec<usize>,
) -> Result<(), String> {
    if let Some(missing) = wanted.iter().find(|field| found.find(field.name()).is_none()) {
        let names = found.iter().map(|field| field.name().as_str()).collect::<Vec<_>>().join(", ");
        return Err(format!("there is no column '{}' among {names}", missing.name()));
    }
    for field in found {
        let count = count_leaves(field);
        if let Some((_, wanted)) = wanted.find(field.name()) {
            match (field.data_type(), wanted.data_type()) {
                (DataType::Struct(found), DataType::Struct(wanted)) => {
                    select_leaves(found, wanted, next, leaves)?;
                }
                _ => leaves.extend(next..next + count),
            }
        }
        next += count;
    }
    Ok(())
}

fn count_leaves(field: &FieldRef) -> usize {
    match field.data_type() {
        DataType::Struct(fields) => fields.iter().map(count_leaves).sum(),
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            count_leaves(item)
        }
        DataType::Map(entries, _) => count_leaves(entries),
        _ => 1,
    }
}

/// Selects columns by name and casts them to the requested types.
pub fn adapt_fields(
    columns: &[ArrayRef],
    found: &Fields,
    wanted: &Fields,
) -> Result<Vec<ArrayRef>, ArrowError> {
    let column = |field: &FieldRef| {
        let (index, _) = found.find(field.name()).ok_or_else(|| {
            ArrowError::SchemaError(format!("there is no column '{}'", field.name()))
        })?;
        adapt(&columns[index], field.data_type())
    };
    wanted.iter().map(column).collect()
}

/// Casts an array to the requested type.
pub fn adapt(array: &ArrayRef, wanted: &DataType) -> Result<ArrayRef, ArrowError> {
    const EXACT: CastOptions<'_> =
        CastOptions { safe: false, format_options: FormatOptions::new() };
    match (array.data_type(), wanted) {
        (found, wanted) if found == wanted => Ok(Arc::clone(array)),
        (DataType::Struct(found), DataType::Struct(wanted)) => {
            let rows = array.as_struct();
            let columns = adapt_fields(rows.columns(), found, wanted)?;
            let nulls = rows.nulls().cloned();
            let rows =
                StructArray::try_new_with_length(wanted.clone(), columns, nulls, rows.len())?;
            Ok(Arc::new(rows))
        }
        (DataType::Struct(_), &INTERVAL) => {
            let groups = adapt(array, &DataType::Struct(intervals::parts()))?;
            Ok(intervals::from_parts(groups.as_struct()))
        }
        (DataType::List(_), DataType::List(item)) => {
            let list = array.as_list::<i32>();
            let values = adapt(list.values(), item.data_type())?;
            let (offsets, nulls) = (list.offsets().clone(), list.nulls().cloned());
            Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?))
        }
        (DataType::Map(..), DataType::Map(entries, sorted)) => {
            let map = array.as_map();
            let values = adapt_entries(map.entries(), entries)?;
            let (offsets, nulls) = (map.offsets().clone(), map.nulls().cloned());
            let map = MapArray::try_new(Arc::clone(entries), offsets, values, nulls, *sorted)?;
            Ok(Arc::new(map))
        }
        (DataType::Timestamp(found, _), DataType::Timestamp(unit, _)) if found != unit => {
            adapt(&rescale(array, *found, *unit)?, wanted)
        }
        // A timestamp that is not adjusted to UTC is read as UTC, so the numbers stay the same.
        (DataType::Timestamp(..), DataType::Timestamp(..)) => {
            cast(&cast(array, &DataType::Int64)?, wanted)
        }
        _ => cast_with_options(array, wanted, &EXACT),
    }
}

/// Casts the entries of a map to the requested type, matching fields by position.
fn adapt_entries(entries: &StructArray, wanted: &FieldRef) -> Result<StructArray, ArrowError> {
    let DataType::Struct(fields) = wanted.data_type() else {
        return Err(ArrowError::SchemaError("map entries must be structs".to_owned()));
    };
    let column = |(column, field): (&ArrayRef, &FieldRef)| adapt(column, field.data_type());
    let columns = entries.columns().iter().zip(fields).map(column);
    let columns = columns.collect::<Result<Vec<_>, _>>()?;
    StructArray::try_new(fields.clone(), columns, entries.nulls().cloned())
}

/// Converts timestamps to another unit. A coarser unit rounds down, also before 1970.
fn rescale(times: &ArrayRef, from: TimeUnit, to: TimeUnit) -> Result<ArrayRef, ArrowError> {
    let zone = match times.data_type() {
        DataType::Timestamp(_, zone) => zone.clone(),
        _ => None,
    };
    let (from, per_second_to) = (per_second(from), per_second(to));
    let numbers = cast(times, &DataType::Int64)?;
    let numbers = numbers.as_primitive::<Int64Type>();
    let scaled: Int64Array = if from > per_second_to {
        let by = from / per_second_to;
        numbers.unary(|number| number.div_euclid(by))
    } else {
        let by = per_second_to / from;
        let out_of_range = || {
            let digits = per_second_to.ilog10();
            ArrowError::ComputeError(format!("timestamp out of range for TIMESTAMP({digits})"))
        };
        numbers.try_unary(|number| number.checked_mul(by).ok_or_else(out_of_range))?
    };
    cast(&scaled, &DataType::Timestamp(to, zone))
}

#[cfg(test)]
mod tests {
    use arrow::array::{
        TimestampMicrosecondArray, TimestampMillisecondArray, TimestampNanosecondArray,
        TimestampSecondArray,
    };

    use arrow::datatypes::Field;

    use super::*;

    #[test]
    fn times_are_rounded_down_between_all_units() {
        use TimeUnit as U;
        let nanos = 1_000_000_000;
        for (from, to) in [
            (U::Nanosecond, U::Microsecond),
            (U::Nanosecond, U::Millisecond),
            (U::Nanosecond, U::Second),
            (U::Microsecond, U::Millisecond),
            (U::Microsecond, U::Second),
            (U::Millisecond, U::Second),
            (U::Second, U::Nanosecond),
            (U::Millisecond, U::Microsecond),
        ] {
            let step = (nanos / per_second(to)).max(nanos / per_second(from));
            let times = [-3 * step - 1, -step - 1, -step, -1, 0, 1, step - 1, step];
            let array = |unit: TimeUnit| -> ArrayRef {
                let number = |time: &i64| time.div_euclid(nanos / per_second(unit));
                let numbers = Int64Array::from_iter_values(times.iter().map(number));
                cast(&numbers, &DataType::Timestamp(unit, None)).unwrap()
            };
            let expected = array(if per_second(from) > per_second(to) { to } else { from });
            let expected = adapt(&expected, &DataType::Timestamp(to, None)).unwrap();
            assert_eq!(*adapt(&array(from), expected.data_type()).unwrap(), *expected);
        }
    }

    #[test]
    fn times_within_values_are_rounded_too() {
        let micros: ArrayRef = Arc::new(TimestampMicrosecondArray::from(vec![-1, -1001]));
        let millis: ArrayRef = Arc::new(TimestampMillisecondArray::from(vec![-1, -2]));
        let item = |array: &ArrayRef| Arc::new(Field::new("item", array.data_type().clone(), true));
        let offsets = arrow::buffer::OffsetBuffer::from_lengths([2]);
        let list = |values: &ArrayRef| -> ArrayRef {
            let values = Arc::clone(values);
            Arc::new(ListArray::new(item(&values), offsets.clone(), values, None))
        };
        let row = |values: &ArrayRef| -> ArrayRef {
            Arc::new(StructArray::from(vec![(item(values), Arc::clone(values))]))
        };
        let (found, expected) = (list(&row(&micros)), list(&row(&millis)));
        assert_eq!(*adapt(&found, expected.data_type()).unwrap(), *expected);
    }

    #[test]
    fn a_time_that_does_not_fit_is_refused() {
        let seconds: ArrayRef = Arc::new(TimestampSecondArray::from(vec![253_402_300_799]));
        let wanted = TimestampNanosecondArray::from(vec![0]);
        let error = adapt(&seconds, wanted.data_type()).unwrap_err().to_string();
        assert!(error.ends_with("timestamp out of range for TIMESTAMP(9)"), "{error}");
    }
}
