//! PRINTF, which formats as Java's `Formatter` does in the US locale.

mod digits;
mod specifier;

use std::fmt::Write as _;
use std::iter::repeat_n;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{
    DataType, Decimal128Type, FieldRef, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type,
    Int64Type,
};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use self::digits::Digits;
use self::specifier::Specifier;
use super::TEXT;
use super::flink::split_after;
use super::output::{Output, strings};
use crate::udf::{SimpleUdf, Strings};

pub(super) fn function() -> Arc<ScalarUDF> {
    SimpleUdf::coercing("printf", coerce, |_| TEXT, printf).checking(0, check).udf()
}

/// Numbers and booleans keep their types. Other simple values are formatted as strings.
fn coerce(types: &[DataType]) -> Option<Vec<DataType>> {
    use DataType::{Boolean, Decimal128, Float32, Float64, Int64};
    types.first().filter(|format| format.is_string() || format.is_null())?;
    let coerced = |data_type: &DataType| match data_type {
        Boolean | Float32 | Float64 | Decimal128(..) => data_type.clone(),
        _ if data_type.is_signed_integer() => data_type.clone(),
        _ if data_type.is_integer() => Int64,
        _ => TEXT,
    };
    (!types.iter().any(DataType::is_nested)).then(|| types.iter().map(coerced).collect())
}

/// Refuses unsupported conversions. An invalid format is no error: its result is NULL.
fn check(mut format: &str, _: &[FieldRef]) -> Result<()> {
    while let Some((_, after)) = format.split_once('%') {
        format = Specifier::parse(after)?.map_or("", |(_, rest)| rest);
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum Value<'a> {
    Null,
    String(&'a str),
    Boolean(bool),
    /// An integer, and the bits of its type.
    Integer(i64, u32),
    Float(f32),
    Double(f64),
    /// The digits and the scale.
    Decimal(i128, i8),
}

impl<'a> Value<'a> {
    fn of(column: &'a ArrayRef, row: usize) -> Self {
        match column.data_type() {
            _ if column.is_null(row) => Self::Null,
            DataType::Utf8View => Self::String(column.as_string_view().value(row)),
            DataType::Boolean => Self::Boolean(column.as_boolean().value(row)),
            DataType::Int8 => Self::Integer(column.as_primitive::<Int8Type>().value(row).into(), 8),
            DataType::Int16 => {
                Self::Integer(column.as_primitive::<Int16Type>().value(row).into(), 16)
            }
            DataType::Int32 => {
                Self::Integer(column.as_primitive::<Int32Type>().value(row).into(), 32)
            }
            DataType::Int64 => Self::Integer(column.as_primitive::<Int64Type>().value(row), 64),
            DataType::Float32 => Self::Float(column.as_primitive::<Float32Type>().value(row)),
            DataType::Float64 => Self::Double(column.as_primitive::<Float64Type>().value(row)),
            DataType::Decimal128(_, scale) => {
                Self::Decimal(column.as_primitive::<Decimal128Type>().value(row), *scale)
            }
            _ => Self::Null,
        }
    }
}

fn printf(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (rows, formats) = (args.number_rows, Strings::new(args, 0)?);
    let columns = args.args[1..].iter().map(|value| value.to_array(rows));
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let mut formatter = Formatter::default();
    let read = |row| Some((formats.get(row)?, row));
    strings("printf", rows, read, |(format, row), out| {
        let argument = |number: usize| Some(Value::of(columns.get(number.checked_sub(1)?)?, row));
        formatter.write(format, argument, out)
    })
}

/// What surrounds the digits of a number. Padding with zeros goes inside it.
type Affixes = (&'static str, &'static str);

/// Buffers that are reused for all values.
#[derive(Default)]
struct Formatter {
    body: String,
    digits: Digits,
}

impl Formatter {
    /// Returns false if the format is invalid or does not fit the arguments.
    fn write<'a>(
        &mut self,
        mut format: &str,
        argument: impl Fn(usize) -> Option<Value<'a>>,
        out: &mut Output,
    ) -> Result<bool> {
        let (mut used, mut previous) = (0, 0);
        while let Some((literal, after)) = format.split_once('%') {
            out.push(literal)?;
            let Some((specifier, rest)) = Specifier::parse(after)? else { return Ok(false) };
            format = rest;
            let value = match specifier.conversion {
                '%' => Some(Value::String("%")),
                'n' => Some(Value::String("\n")),
                _ if specifier.has('<') => argument(previous),
                _ => {
                    used += usize::from(specifier.index.is_none());
                    previous = specifier.index.unwrap_or(used);
                    argument(previous)
                }
            };
            let places = specifier.precision.filter(|_| "efg".contains(specifier.conversion));
            out.check_room(specifier.width.max(places.unwrap_or(0)))?;
            self.body.clear();
            let Some(affixes) = value.and_then(|value| self.convert(&specifier, value)) else {
                return Ok(false);
            };
            self.pad(&specifier, affixes, out)?;
        }
        out.push(format)?;
        Ok(true)
    }

    fn pad(&self, specifier: &Specifier<'_>, affixes: Affixes, out: &mut Output) -> Result<()> {
        let ((prefix, suffix), body) = (affixes, self.body.as_str());
        out.check_room(body.len())?;
        let padding =
            specifier.width.saturating_sub(prefix.len() + body.chars().count() + suffix.len());
        // NULL, NaN and Infinity are padded with spaces.
        let has_zeros =
            specifier.has('0') && body.chars().next().is_some_and(|it| it.is_ascii_hexdigit());
        let (before, inside, after) = match (specifier.has('-'), has_zeros) {
            (true, _) => (0, 0, padding),
            (false, true) => (0, padding, 0),
            (false, false) => (padding, 0, 0),
        };
        let padded = repeat_n(' ', before).chain(prefix.chars()).chain(repeat_n('0', inside));
        let padded = padded.chain(body.chars()).chain(suffix.chars()).chain(repeat_n(' ', after));
        if specifier.is_upper {
            out.text().extend(padded.flat_map(char::to_uppercase));
        } else {
            out.text().extend(padded);
        }
        Ok(())
    }

    /// Writes the body of a value. Returns `None` if the conversion does not take its type.
    fn convert(&mut self, specifier: &Specifier<'_>, value: Value<'_>) -> Option<Affixes> {
        match (specifier.conversion, value) {
            ('b', Value::Null | Value::Boolean(false)) => self.body.push_str("false"),
            ('b', _) => self.body.push_str("true"),
            ('s' | '%' | 'n', _) | (_, Value::Null) => self.plain(value),
            ('c', Value::Integer(code, ..=32)) => {
                self.body.push(char::from_u32(u32::try_from(code).ok()?)?);
            }
            ('d', Value::Integer(number, _)) => {
                let digits = self.digits.load(format_args!("{}", number.unsigned_abs()));
                digits.fixed(0, specifier.has(','), &mut self.body);
                return Some(sign(specifier, number < 0));
            }
            (radix @ ('o' | 'x'), Value::Integer(number, bits)) => {
                let unsigned = number as u64 & (u64::MAX >> (64 - bits));
                let (written, prefix) = match radix {
                    'o' => (write!(self.body, "{unsigned:o}"), "0"),
                    _ => (write!(self.body, "{unsigned:x}"), "0x"),
                };
                return written.ok().map(|()| (if specifier.has('#') { prefix } else { "" }, ""));
            }
            ('e' | 'f' | 'g', _) => return self.fractional(specifier, value),
            _ => return None,
        }
        if let Some(precision) = specifier.precision {
            self.body.truncate(split_after(&self.body, precision as i64).0.len());
        }
        Some(("", ""))
    }

    /// Writes a value as Java's `toString` does.
    fn plain(&mut self, value: Value<'_>) {
        let Self { body, digits } = self;
        let number = match value {
            Value::Null => return body.push_str("null"),
            Value::String(text) => return body.push_str(text),
            Value::Boolean(truth) => return body.push_str(if truth { "true" } else { "false" }),
            Value::Integer(number, _) => return body.push_str(itoa::Buffer::new().format(number)),
            Value::Decimal(number, scale) => {
                body.extend((number < 0).then_some('-'));
                return load_decimal(digits, number, scale).fixed(scale.max(0).into(), false, body);
            }
            Value::Float(number) => {
                digits.load(format_args!("{:e}", number.abs()));
                f64::from(number)
            }
            Value::Double(number) => {
                digits.load(format_args!("{:e}", number.abs()));
                number
            }
        };
        body.extend(is_negative(number).then_some('-'));
        match special_name(number) {
            Some(name) => body.push_str(name),
            None => digits.shortest(body),
        }
    }

    fn fractional(&mut self, specifier: &Specifier<'_>, value: Value<'_>) -> Option<Affixes> {
        let Self { body, digits } = self;
        let is_negative = match value {
            Value::Float(number) => {
                return self.fractional(specifier, Value::Double(number.into()));
            }
            Value::Double(number) => {
                if let Some(name) = special_name(number) {
                    body.push_str(name);
                    return Some(if number.is_nan() {
                        ("", "")
                    } else {
                        sign(specifier, number < 0.0)
                    });
                }
                digits.load(format_args!("{:e}", number.abs()));
                is_negative(number)
            }
            Value::Decimal(number, scale) => {
                load_decimal(digits, number, scale);
                number < 0
            }
            _ => return None,
        };
        let places = specifier.precision.unwrap_or(6) as isize;
        match specifier.conversion {
            'e' => digits.scientific(places, body),
            'f' => digits.fixed(places, specifier.has(','), body),
            _ => digits.general(places.max(1), specifier.has(','), body),
        }
        if specifier.has('#') && places == 0 {
            body.insert(body.find('e').unwrap_or(body.len()), '.');
        }
        Some(sign(specifier, is_negative))
    }
}

fn load_decimal(digits: &mut Digits, number: i128, scale: i8) -> &mut Digits {
    digits.load(format_args!("{}e{}", number.unsigned_abs(), -i16::from(scale)))
}

fn is_negative(number: f64) -> bool {
    number.is_sign_negative() && !number.is_nan()
}

fn special_name(number: f64) -> Option<&'static str> {
    (!number.is_finite()).then_some(if number.is_nan() { "NaN" } else { "Infinity" })
}

fn sign(specifier: &Specifier<'_>, is_negative: bool) -> Affixes {
    match is_negative {
        true if specifier.has('(') => ("(", ")"),
        true => ("-", ""),
        false if specifier.has('+') => ("+", ""),
        false if specifier.has(' ') => (" ", ""),
        false => ("", ""),
    }
}
