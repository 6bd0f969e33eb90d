//! Writes the values of a column in text or in binary.

use std::fmt::{self, Write as _};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray as _, RecordBatch, StringViewArray};
use arrow::buffer::NullBuffer;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, FieldRef, Float32Type, Float64Type, Int64Type,
    IntervalMonthDayNanoType, Time64MicrosecondType, TimeUnit,
};
use bytes::{BufMut as _, BytesMut};
use rainstorm_core::postgres::array;
use rainstorm_core::postgres::number::{without_trailing_zeros, write_float};
use rainstorm_core::time::Zone;
use rainstorm_formats::json_text;
use rainstorm_functions::{intervals_in_days, shown_in_zone};
use rainstorm_planner::prepared::ValueType;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;

use super::super::wire::with_length;
use super::time::{self, DAY, EPOCH_DAYS, SECOND};
use super::{JSONB, JSONB_VERSION, Type, UUID, numeric};

/// Writes the value of a row that is not NULL.
type Writer = Box<dyn Fn(usize, &mut BytesMut) + Send + Sync>;

/// The settings of a session that decide the texts of values.
#[derive(Clone, Copy)]
pub(crate) struct Style {
    pub(crate) zone: Zone,
    pub(crate) has_iso_intervals: bool,
}

/// The values of one column of a batch. Whatever can fail does so when it is created, so that a row
/// is never sent in part.
pub(crate) struct Encoder {
    nulls: Option<NullBuffer>,
    writer: Writer,
}

impl Encoder {
    pub(crate) fn new(values: &ArrayRef, of: Type, is_binary: bool, style: Style) -> Result<Self> {
        let zone = style.zone;
        let writer = match of.element.kind {
            _ if of.is_array => arrays(values, of, is_binary, style)?,
            _ if values.data_type().is_nested() => strings(json(values, zone)?),
            _ if of.element == UUID && is_binary => uuids(values)?,
            _ if of.element == JSONB && is_binary => {
                let text = strings(as_strings(values)?);
                Box::new(move |row, out: &mut BytesMut| {
                    out.put_u8(JSONB_VERSION);
                    text(row, out);
                })
            }
            _ if of.padded_length > 0 => padded(as_strings(values)?, of.padded_length),
            ValueType::Boolean => booleans(values, is_binary)?,
            ValueType::SmallInt | ValueType::Int | ValueType::BigInt => {
                let size = of.element.size as usize;
                let write_binary = move |it, out: &mut BytesMut| out.put_int(it, size);
                either::<Int64Type>(values, is_binary, write_binary, |it, out| write!(out, "{it}"))?
            }
            ValueType::Float => {
                either::<Float32Type>(values, is_binary, |it, out| out.put_f32(it), write_float)?
            }
            ValueType::Double => {
                either::<Float64Type>(values, is_binary, |it, out| out.put_f64(it), write_float)?
            }
            ValueType::Decimal => decimals(values, of.is_trimmed, is_binary)?,
            ValueType::String | ValueType::Unknown => strings(as_strings(values)?),
            ValueType::Bytes => bytes(values, is_binary)?,
            ValueType::Date => dates(values, is_binary)?,
            ValueType::Time => {
                let write_text = |it, out: &mut BytesMut| time::write_time(out, it);
                either::<Time64MicrosecondType>(
                    values,
                    is_binary,
                    |it, out| out.put_i64(it),
                    write_text,
                )?
            }
            ValueType::Timestamp => timestamps(values, is_binary, None)?,
            ValueType::Instant => timestamps(values, is_binary, Some(zone))?,
            ValueType::Interval => intervals(values, is_binary, style)?,
        };
        Ok(Self { nulls: values.logical_nulls(), writer })
    }

    fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// Writes a value, or returns `false` if it is NULL.
    pub(crate) fn write(&self, row: usize, out: &mut BytesMut) -> bool {
        let is_value = !self.is_null(row);
        if is_value {
            (self.writer)(row, out);
        }
        is_value
    }

    /// Writes a value after its length, which is -1 for NULL.
    pub(crate) fn write_field(&self, row: usize, out: &mut BytesMut) {
        if self.is_null(row) {
            out.put_i32(-1);
        } else {
            with_length(out, 0, |out| (self.writer)(row, out));
        }
    }
}

fn cast(values: &dyn Array, to: &DataType) -> Result<ArrayRef> {
    Ok(cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

fn as_strings(values: &dyn Array) -> Result<StringViewArray> {
    Ok(cast(values, &DataType::Utf8View)?.as_string_view().clone())
}

/// Returns a writer of the values as `T`, in one of two forms.
fn either<T: ArrowPrimitiveType>(
    values: &dyn Array,
    is_binary: bool,
    binary: impl Fn(T::Native, &mut BytesMut) + Send + Sync + 'static,
    text: impl Fn(T::Native, &mut BytesMut) -> fmt::Result + Send + Sync + 'static,
) -> Result<Writer> {
    let values = cast(values, &T::DATA_TYPE)?.as_primitive::<T>().values().clone();
    if is_binary {
        return Ok(Box::new(move |row, out| binary(values[row], out)));
    }
    Ok(Box::new(move |row, out| {
        // The buffer grows, and the range of dates has been checked.
        let _ = text(values[row], out);
    }))
}

fn strings(values: StringViewArray) -> Writer {
    Box::new(move |row, out| out.put_slice(values.value(row).as_bytes()))
}

fn padded(values: StringViewArray, length: usize) -> Writer {
    Box::new(move |row, out| {
        out.put_slice(values.value(row).as_bytes());
        out.put_bytes(b' ', length.saturating_sub(values.value(row).chars().count()));
    })
}

fn booleans(values: &ArrayRef, is_binary: bool) -> Result<Writer> {
    let values = cast(values, &DataType::Boolean)?.as_boolean().clone();
    let forms = if is_binary { [0, 1] } else { *b"ft" };
    Ok(Box::new(move |row, out| out.put_u8(forms[usize::from(values.value(row))])))
}

fn decimals(values: &ArrayRef, is_trimmed: bool, is_binary: bool) -> Result<Writer> {
    let values = as_strings(values)?;
    Ok(Box::new(move |row, out| {
        let digits = values.value(row);
        let digits = if is_trimmed { without_trailing_zeros(digits) } else { digits };
        if is_binary { numeric::encode(digits, out) } else { out.put_slice(digits.as_bytes()) }
    }))
}

fn uuids(values: &ArrayRef) -> Result<Writer> {
    let bytes = |text: &str| {
        hex::decode(text.replace('-', "")).ok().filter(|bytes| bytes.len() == 16).ok_or_else(|| {
            StatementError::new(
                sql_state::INVALID_TEXT,
                format!("'{text:.100}' is not a valid UUID"),
            )
        })
    };
    let values = as_strings(values)?;
    let values =
        values.iter().map(|text| text.map_or(Ok(Vec::new()), bytes)).collect::<Result<Vec<_>>>()?;
    Ok(Box::new(move |row, out| out.put_slice(&values[row])))
}

fn bytes(values: &ArrayRef, is_binary: bool) -> Result<Writer> {
    let values = cast(values, &DataType::LargeBinary)?.as_binary::<i64>().clone();
    Ok(Box::new(move |row, out| {
        if is_binary {
            out.put_slice(values.value(row));
        } else {
            out.put_slice(b"\\x");
            out.put_slice(hex::encode(values.value(row)).as_bytes());
        }
    }))
}

fn out_of_range() -> StatementError {
    StatementError::new(
        sql_state::DATA_EXCEPTION,
        "a date or timestamp of the result is out of range",
    )
}

fn dates(values: &ArrayRef, is_binary: bool) -> Result<Writer> {
    let values = cast(values, &DataType::Date32)?;
    let mut days = values.as_primitive::<Date32Type>().iter().flatten();
    if !days.all(|days| time::is_in_range(days.into())) {
        return Err(out_of_range());
    }
    let write_text = |days: i32, out: &mut BytesMut| time::write_date(out, days.into(), |_| Ok(()));
    either::<Date32Type>(&values, is_binary, |days, out| out.put_i32(days - EPOCH_DAYS), write_text)
}

/// Nanoseconds are rounded down, because the protocol has only microseconds.
fn timestamps(values: &ArrayRef, is_binary: bool, zone: Option<Zone>) -> Result<Writer> {
    let (factor, divisor) = match values.data_type() {
        DataType::Dictionary(_, of) => return timestamps(&cast(values, of)?, is_binary, zone),
        DataType::Timestamp(TimeUnit::Second, _) => (SECOND, 1),
        DataType::Timestamp(TimeUnit::Millisecond, _) => (1000, 1),
        DataType::Timestamp(TimeUnit::Nanosecond, _) => (1, 1000),
        _ => (1, 1),
    };
    let counts = cast(values, &DataType::Int64)?;
    let micros = counts.as_primitive::<Int64Type>().try_unary::<_, Int64Type, _>(|count| {
        let micros = count.div_euclid(divisor).checked_mul(factor);
        micros.filter(|micros| time::is_in_range(micros / DAY)).ok_or_else(out_of_range)
    })?;
    either::<Int64Type>(
        &micros,
        is_binary,
        |micros, out| out.put_i64(micros - i64::from(EPOCH_DAYS) * DAY),
        move |micros, out| {
            let offset = zone.map(|zone| zone.offset_at(micros.div_euclid(SECOND)));
            time::write_timestamp(out, micros, offset)
        },
    )
}

fn intervals(values: &ArrayRef, is_binary: bool, style: Style) -> Result<Writer> {
    let write =
        if style.has_iso_intervals { time::write_iso_interval } else { time::write_interval };
    let is_duration = matches!(values.data_type(), DataType::Duration(_));
    let values = if is_duration { intervals_in_days(values) } else { Ok(Arc::clone(values)) };
    let values =
        values.map_err(|error| rainstorm_core::Error::compute("convert an interval", error))?;
    either::<IntervalMonthDayNanoType>(
        &values,
        is_binary,
        |it, out| {
            out.put_i64(it.nanoseconds / 1000);
            out.put_i32(it.days);
            out.put_i32(it.months);
        },
        move |it, out| write(out, it.months, it.days, it.nanoseconds / 1000),
    )
}

/// Converts nested values to the JSON that the command line prints.
fn json(values: &ArrayRef, zone: Zone) -> Result<StringViewArray> {
    let rows = RecordBatch::try_from_iter([("", Arc::clone(values))])?;
    let rows = shown_in_zone(&rows, zone)?;
    let values = rows.column(0);
    let values = cast(values, &with_string_keys(values.data_type()))?;
    let lines = json_text(&RecordBatch::try_from_iter([("", values)])?)?;
    let lines = String::from_utf8_lossy(&lines);
    Ok(lines.lines().map(|line| line.strip_prefix("{\"\":")?.strip_suffix('}')).collect())
}

/// Gives all maps in a type the only keys that JSON has.
fn with_string_keys(data_type: &DataType) -> DataType {
    let typed = |field: &FieldRef, to| Arc::new(field.as_ref().clone().with_data_type(to));
    let inside = |field: &FieldRef| typed(field, with_string_keys(field.data_type()));
    match data_type {
        DataType::List(element) => DataType::List(inside(element)),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(inside).collect()),
        DataType::Map(entries, is_sorted) => {
            let DataType::Struct(pair) = entries.data_type() else { return data_type.clone() };
            let pair = vec![typed(&pair[0], DataType::Utf8), inside(&pair[1])];
            DataType::Map(typed(entries, DataType::Struct(pair.into())), *is_sorted)
        }
        _ => data_type.clone(),
    }
}

fn arrays(values: &ArrayRef, of: Type, is_binary: bool, style: Style) -> Result<Writer> {
    let values = match values.data_type() {
        DataType::LargeList(field) | DataType::FixedSizeList(field, _) => {
            cast(values, &DataType::List(Arc::clone(field)))?
        }
        _ => Arc::clone(values),
    };
    let lists = values
        .as_list_opt::<i32>()
        .ok_or_else(|| StatementError::unsupported("this array type"))?;
    let offsets = lists.offsets().clone();
    // A slice of a batch shares the elements of the whole batch.
    let (first, last) = (offsets[0] as usize, offsets[lists.len()] as usize);
    let elements = lists.values().slice(first, last - first);
    let elements = Encoder::new(&elements, Type { is_array: false, ..of }, is_binary, style)?;
    Ok(Box::new(move |row, out| {
        let range = offsets[row] as usize - first..offsets[row + 1] as usize - first;
        if !is_binary {
            return write_array_text(&elements, range, out);
        }
        out.put_i32(i32::from(!range.is_empty()));
        out.put_i32(i32::from(range.clone().any(|index| elements.is_null(index))));
        out.put_u32(of.element.oid);
        if !range.is_empty() {
            // The length and the first index of the only dimension.
            out.put_i32(range.len() as i32);
            out.put_i32(1);
        }
        for index in range {
            elements.write_field(index, out);
        }
    }))
}

fn write_array_text(elements: &Encoder, range: std::ops::Range<usize>, out: &mut BytesMut) {
    out.put_u8(b'{');
    for index in range.clone() {
        if index > range.start {
            out.put_u8(b',');
        }
        let start = out.len();
        if !elements.write(index, out) {
            out.put_slice(b"NULL");
            continue;
        }
        if let Some(quoted) = str::from_utf8(&out[start..]).ok().and_then(array::quoted) {
            out.truncate(start);
            out.put_slice(quoted.as_bytes());
        }
    }
    out.put_u8(b'}');
}
