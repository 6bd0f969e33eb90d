//! Converts values of any type to PostgreSQL's text and to JSON.
//!
//! The functions take the value, the session's zone, and the flags of a [`Style`].

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, StringViewArray, StructArray};
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowPrimitiveType, DataType, Date32Type, Field, Float32Type, Float64Type, Int64Type,
    IntervalMonthDayNanoType, Time64MicrosecondType, TimeUnit,
};
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::json::string::quote;
use rainstorm_core::postgres::number::{without_trailing_zeros, write_float};
use rainstorm_core::postgres::{array, time};
use rainstorm_core::sql_type::SqlType;
use rainstorm_core::time::Zone;

use crate::postgres::row::{Row, time_out_of_range};
use crate::udf::SimpleUdf;
use crate::{floor_cast, intervals_in_days};

const TEXT: DataType = DataType::Utf8View;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let takes = |found: &[DataType]| match found {
        [value, _, flags @ ..] if !flags.is_empty() => {
            Some([value.clone(), TEXT].into_iter().chain(flags.to_vec()).collect())
        }
        _ => None,
    };
    let text = |args: &ScalarFunctionArgs| convert(args, Style::texts);
    let json = |args: &ScalarFunctionArgs| convert(args, Style::json);
    vec![
        SimpleUdf::coercing("postgres_text", takes, |_| TEXT, text).udf(),
        SimpleUdf::coercing("postgres_to_json", takes, |_| TEXT, json).udf(),
        SimpleUdf::coercing("postgres_texts", takes, |_| DataType::new_list(TEXT, true), elements)
            .udf(),
    ]
}

#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Style {
    zone: Zone,
    trims_zeros: bool,
    /// Whether strings hold JSON already.
    holds_json: bool,
    has_iso_intervals: bool,
    /// Whether rows are written as `(1,a)` instead of JSON.
    has_records: bool,
}

impl Style {
    fn of(args: &ScalarFunctionArgs) -> Result<Self> {
        let columns = args.args[1..].iter().map(|argument| argument.to_array(1));
        let mut columns = columns.collect::<Result<Vec<_>>>()?;
        columns[0] = cast(&columns[0], &TEXT)?;
        let flag = |index: usize| {
            let flags = columns.get(index).and_then(|column| column.as_boolean_opt());
            flags.is_some_and(|flags| flags.true_count() > 0)
        };
        let row = Row { columns: &columns, index: 0 };
        let zone = if columns[0].is_empty() { Zone::UTC } else { row.zone(0)? };
        Ok(Self {
            zone,
            trims_zeros: flag(1),
            holds_json: flag(2),
            has_iso_intervals: flag(3),
            has_records: flag(4),
        })
    }

    fn texts(self, values: &ArrayRef) -> Result<StringViewArray> {
        Ok(match values.data_type() {
            DataType::Boolean => values
                .as_boolean()
                .iter()
                .map(|it| it.map(|it| if it { "t" } else { "f" }))
                .collect(),
            DataType::Float32 => written::<Float32Type>(values, write_float)?,
            DataType::Float64 => written::<Float64Type>(values, write_float)?,
            DataType::Decimal128(..) if self.trims_zeros => {
                let digits = cast(values, &TEXT)?;
                digits.as_string_view().iter().map(|it| it.map(without_trailing_zeros)).collect()
            }
            DataType::Binary => {
                let bytes = values.as_binary::<i32>().iter();
                bytes.map(|bytes| Some(format!("\\x{}", hex::encode(bytes?)))).collect()
            }
            DataType::Date32 => written::<Date32Type>(values, |days, out| {
                time::write_date(out, days.into(), |_| Ok(()))
            })?,
            DataType::Time32(_) | DataType::Time64(_) => {
                written::<Time64MicrosecondType>(values, |micros, out| {
                    time::write_time(out, micros)
                })?
            }
            DataType::Timestamp(_, zone) => {
                let micros =
                    floor_cast(values, &DataType::Timestamp(TimeUnit::Microsecond, zone.clone()))?;
                written::<Int64Type>(&micros, |micros, out| {
                    let offset = || self.zone.offset_at(micros.div_euclid(time::SECOND));
                    time::write_timestamp(out, micros, zone.is_some().then(offset))
                })?
            }
            DataType::Duration(_) => self.texts(&intervals_in_days(values)?)?,
            DataType::Interval(_) => written::<IntervalMonthDayNanoType>(values, |it, out| {
                let write = if self.has_iso_intervals {
                    time::write_iso_interval
                } else {
                    time::write_interval
                };
                write(out, it.months, it.days, it.nanoseconds / 1000)
            })?,
            DataType::List(element) if self.has_records || !element.data_type().is_nested() => {
                let lists = values.as_list::<i32>();
                let texts = self.texts(lists.values())?;
                let quoted = texts.iter().map(|text| {
                    text.map(|text| array::quoted(text).unwrap_or_else(|| text.to_owned()))
                });
                joined(lists, &quoted.collect(), ["{", "NULL", "}"])
            }
            DataType::Struct(_) if self.has_records => self.records(values.as_struct())?,
            nested if nested.is_nested() => self.json(values)?,
            _ => cast(values, &TEXT)?.as_string_view().clone(),
        })
    }

    fn records(self, rows: &StructArray) -> Result<StringViewArray> {
        let of_field = |values: &ArrayRef| {
            let trims_zeros = *SqlType::of_arrow(values.data_type()).leaf() == SqlType::Numeric;
            Self { trims_zeros, ..self }.texts(values)
        };
        let fields = rows.columns().iter().map(of_field).collect::<Result<Vec<_>>>()?;
        let record = |row: usize| {
            let text = |field: &StringViewArray| {
                if field.is_valid(row) { record_field(field.value(row)) } else { String::new() }
            };
            format!("({})", fields.iter().map(text).collect::<Vec<_>>().join(","))
        };
        Ok((0..rows.len()).map(|row| rows.is_valid(row).then(|| record(row))).collect())
    }

    fn json(self, values: &ArrayRef) -> Result<StringViewArray> {
        let change = |change: &dyn Fn(&str) -> String| -> Result<StringViewArray> {
            Ok(self.texts(values)?.iter().map(|text| text.map(change)).collect())
        };
        match values.data_type() {
            DataType::Boolean => Ok(cast(values, &TEXT)?.as_string_view().clone()),
            DataType::Timestamp(_, zone) => change(&|text| {
                let has_minutes = text.rfind(['+', '-']).is_some_and(|at| text[at..].contains(':'));
                let minutes = if zone.is_some() && !has_minutes { ":00" } else { "" };
                format!("\"{}{minutes}\"", text.replacen(' ', "T", 1))
            }),
            DataType::List(_) => {
                let lists = values.as_list::<i32>();
                Ok(joined(lists, &self.json(lists.values())?, ["[", "null", "]"]))
            }
            DataType::Struct(fields) => {
                let columns = values.as_struct().columns().iter().map(|column| self.json(column));
                let columns = columns.collect::<Result<Vec<_>>>()?;
                let object = |row| {
                    let members = fields.iter().zip(&columns).map(|(field, column)| {
                        let value = if column.is_valid(row) { column.value(row) } else { "null" };
                        format!("{}:{value}", json_string(field.name()))
                    });
                    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
                };
                Ok((0..values.len()).map(|row| values.is_valid(row).then(|| object(row))).collect())
            }
            nested if nested.is_nested() => exec_err!("converting a MAP is not supported here"),
            number if number.is_numeric() => change(&|text| {
                let is_finite = text.ends_with(|last: char| last.is_ascii_digit());
                if is_finite { text.to_owned() } else { json_string(text) }
            }),
            _ if self.holds_json => self.texts(values),
            _ => change(&json_string),
        }
    }
}

/// Returns a field of a row, in quotes if it needs them.
fn record_field(text: &str) -> String {
    let is_special = |character: char| array::is_space(character) || "(),\"\\".contains(character);
    if !text.is_empty() && !text.contains(is_special) {
        return text.to_owned();
    }
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\""))
}

pub(crate) fn json_string(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quote(text, &mut quoted);
    quoted
}

fn convert(
    args: &ScalarFunctionArgs,
    convert: fn(Style, &ArrayRef) -> Result<StringViewArray>,
) -> Result<ArrayRef> {
    Ok(Arc::new(convert(Style::of(args)?, &args.args[0].to_array(args.number_rows)?)?))
}

/// Converts each element of an array to text.
fn elements(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = args.args[0].to_array(args.number_rows)?;
    let Some(lists) = values.as_list_opt::<i32>() else {
        return Ok(cast(&values, args.return_type())?);
    };
    let texts = Arc::new(Style::of(args)?.texts(lists.values())?);
    let field = Arc::new(Field::new_list_field(TEXT, true));
    Ok(Arc::new(ListArray::new(field, lists.offsets().clone(), texts, lists.nulls().cloned())))
}

fn written<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    write: impl Fn(T::Native, &mut String) -> std::fmt::Result,
) -> Result<StringViewArray> {
    let values = cast(values, &T::DATA_TYPE)?;
    let text = |value| {
        let mut text = String::new();
        write(value, &mut text).map(|()| text).map_err(|_| time_out_of_range("date"))
    };
    values.as_primitive::<T>().iter().map(|value| value.map(text).transpose()).collect()
}

fn joined(
    lists: &ListArray,
    elements: &StringViewArray,
    [open, null, close]: [&str; 3],
) -> StringViewArray {
    let list = |(row, bounds): (usize, &[i32])| {
        let mut text = open.to_owned();
        for index in bounds[0] as usize..bounds[1] as usize {
            let separator = if index > bounds[0] as usize { "," } else { "" };
            let element = if elements.is_valid(index) { elements.value(index) } else { null };
            let _ = write!(text, "{separator}{element}");
        }
        lists.is_valid(row).then(|| text + close)
    };
    lists.value_offsets().windows(2).enumerate().map(list).collect()
}
