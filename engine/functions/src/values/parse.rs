//! Reads the values of a column from their texts, in PostgreSQL's spellings.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{
    ArrayData, ArrayRef, BinaryBuilder, BooleanBuilder, ListArray, NullBufferBuilder,
    StringViewBuilder, make_array,
};
use arrow::buffer::{MutableBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, FieldRef, TimeUnit};
use rainstorm_core::postgres::array;
use rainstorm_core::postgres::uuid::canonical_uuid;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::sql_type::{MICROTIME, SqlType, map_arrow_leaf};

use super::dates;
use crate::internal::cast::parsing::decimal;
use crate::postgres::json::canonical_json;
use crate::postgres::parse_interval;

/// Collects values. Times keep at least microseconds, and strings their whole length, so that
/// [`assign`](super::assign) can apply the modifiers of the column.
pub struct TextColumn {
    /// The type of the values, or of their elements.
    leaf: SqlType,
    data_type: DataType,
    semantics: Semantics,
    builder: Builder,
}

enum Builder {
    Booleans(BooleanBuilder),
    Strings(StringViewBuilder),
    Bytes(BinaryBuilder),
    /// The bytes of values with a fixed width.
    Fixed {
        values: MutableBuffer,
        width: usize,
        nulls: NullBufferBuilder,
    },
    Lists {
        elements: Box<Self>,
        lengths: Vec<usize>,
        nulls: NullBufferBuilder,
    },
}

enum Parsed<'a> {
    Null,
    Boolean(bool),
    String(Cow<'a, str>),
    Bytes(Vec<u8>),
    /// The bits of a value with a fixed width.
    Fixed(i128),
    List(Vec<Parsed<'static>>),
}

impl TextColumn {
    /// Returns `None` for rows, maps and arrays of nested values, whose texts are JSON.
    pub fn new(sql_type: &SqlType, data_type: &DataType, semantics: Semantics) -> Option<Self> {
        let data_type = Self::parsed_type(data_type);
        let builder = match &data_type {
            DataType::List(item) => Builder::Lists {
                elements: Box::new(Builder::new(item.data_type())?),
                lengths: Vec::new(),
                nulls: NullBufferBuilder::new(0),
            },
            scalar => Builder::new(scalar)?,
        };
        Some(Self { leaf: sql_type.leaf().clone(), data_type, semantics, builder })
    }

    /// Returns the Arrow type in which the values for a column of this type are collected.
    pub fn parsed_type(data_type: &DataType) -> DataType {
        map_arrow_leaf(data_type, &|leaf| match leaf {
            DataType::Time32(_) => MICROTIME,
            DataType::Timestamp(unit, zone) => {
                DataType::Timestamp((*unit).max(TimeUnit::Microsecond), zone.clone())
            }
            other => other.clone(),
        })
    }

    /// Adds a value or NULL. Returns `None`, and adds nothing, if the text is invalid.
    pub fn push(&mut self, text: Option<&str>) -> Option<()> {
        let parsed = text.map_or(Some(Parsed::Null), |text| self.value(text))?;
        self.builder.append(parsed);
        Some(())
    }

    /// Returns whether [`push`](Self::push) takes a text.
    pub fn takes(&self, text: &str) -> bool {
        self.value(text).is_some()
    }

    /// Like [`push`](Self::push), for an array whose elements are already apart.
    pub fn push_elements(&mut self, texts: &[Option<String>]) -> Option<()> {
        let DataType::List(item) = &self.data_type else { return None };
        let parsed = self.list(texts, item)?;
        self.builder.append(parsed);
        Some(())
    }

    /// Takes the values that have been added.
    pub fn finish(&mut self) -> ArrayRef {
        self.builder.finish(&self.data_type)
    }

    fn value<'a>(&self, text: &'a str) -> Option<Parsed<'a>> {
        match &self.data_type {
            DataType::List(item) => self.list(&array::parse(text)?, item),
            scalar => self.scalar(text, scalar),
        }
    }

    fn list(&self, texts: &[Option<String>], item: &FieldRef) -> Option<Parsed<'static>> {
        let element = |text: &Option<String>| {
            let Some(text) = text else { return item.is_nullable().then_some(Parsed::Null) };
            Some(self.scalar(text, item.data_type())?.into_owned())
        };
        texts.iter().map(element).collect::<Option<_>>().map(Parsed::List)
    }

    fn scalar<'a>(&self, text: &'a str, data_type: &DataType) -> Option<Parsed<'a>> {
        Some(match (data_type, &self.leaf) {
            (DataType::Utf8View, SqlType::Uuid) => Parsed::String(canonical_uuid(text)?.into()),
            (DataType::Utf8View, SqlType::Json | SqlType::Jsonb) => {
                Parsed::String(canonical_json(text, self.leaf == SqlType::Jsonb)?)
            }
            (DataType::Utf8View, _) => Parsed::String(text.into()),
            (DataType::Boolean, _) => Parsed::Boolean(parse_boolean(text.trim())?),
            (DataType::Binary, _) => Parsed::Bytes(parse_bytes(text)?),
            _ => Parsed::Fixed(self.bits(text.trim_ascii(), data_type)?),
        })
    }

    fn bits(&self, text: &str, data_type: &DataType) -> Option<i128> {
        Some(match data_type {
            DataType::Int8 => text.parse::<i8>().ok()?.into(),
            DataType::Int16 => text.parse::<i16>().ok()?.into(),
            DataType::Int32 => text.parse::<i32>().ok()?.into(),
            DataType::Int64 => text.parse::<i64>().ok()?.into(),
            DataType::Float32 => float::<f32>(text)?.to_bits().into(),
            DataType::Float64 => float::<f64>(text)?.to_bits().into(),
            DataType::Decimal128(precision, scale) => decimal(text, *precision, *scale)?,
            DataType::Date32 => dates::parse(text)?.days.into(),
            DataType::Time64(TimeUnit::Microsecond) => dates::time_of_day(text)?.into(),
            DataType::Timestamp(unit, zone) => self.timestamp(text, *unit, zone.is_some())?.into(),
            DataType::Interval(_) => {
                let parts = parse_interval(text)?;
                i128::from(parts.nanoseconds) << 64
                    | i128::from(parts.days.cast_unsigned()) << 32
                    | i128::from(parts.months.cast_unsigned())
            }
            _ => return None,
        })
    }

    /// Only PostgreSQL's dialect rounds the digits beyond microseconds.
    fn timestamp(&self, text: &str, unit: TimeUnit, is_instant: bool) -> Option<i64> {
        let has_nanos = unit == TimeUnit::Nanosecond;
        let rounds = self.semantics.dialect == Dialect::Postgres && !has_nanos;
        let (text, nanos) = if rounds { (text.into(), 0) } else { dates::split_nanos(text) };
        let written = dates::parse(&text)?;
        let micros =
            if is_instant { written.instant(self.semantics.zone) } else { written.local() };
        if has_nanos { micros.checked_mul(1000)?.checked_add(nanos) } else { Some(micros) }
    }
}

impl Parsed<'_> {
    fn into_owned(self) -> Parsed<'static> {
        match self {
            Self::Null => Parsed::Null,
            Self::Boolean(value) => Parsed::Boolean(value),
            Self::String(text) => Parsed::String(text.into_owned().into()),
            Self::Bytes(bytes) => Parsed::Bytes(bytes),
            Self::Fixed(bits) => Parsed::Fixed(bits),
            Self::List(elements) => Parsed::List(elements),
        }
    }
}

impl Builder {
    fn new(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Boolean => Self::Booleans(BooleanBuilder::with_capacity(0)),
            DataType::Utf8View => Self::Strings(StringViewBuilder::with_capacity(0)),
            DataType::Binary => Self::Bytes(BinaryBuilder::with_capacity(0, 0)),
            other => Self::Fixed {
                values: MutableBuffer::new(0),
                width: other.primitive_width()?,
                nulls: NullBufferBuilder::new(0),
            },
        })
    }

    fn append(&mut self, value: Parsed<'_>) {
        match (self, value) {
            (Self::Booleans(values), Parsed::Boolean(value)) => values.append_value(value),
            (Self::Booleans(values), _) => values.append_null(),
            (Self::Strings(values), Parsed::String(text)) => values.append_value(text),
            (Self::Strings(values), _) => values.append_null(),
            (Self::Bytes(values), Parsed::Bytes(bytes)) => values.append_value(bytes),
            (Self::Bytes(values), _) => values.append_null(),
            (Self::Fixed { values, width, nulls }, value) => {
                let bits = if let Parsed::Fixed(bits) = value { Some(bits) } else { None };
                values.extend_from_slice(&bits.unwrap_or(0).to_le_bytes()[..*width]);
                nulls.append(bits.is_some());
            }
            (Self::Lists { elements, lengths, nulls }, value) => {
                let list = if let Parsed::List(list) = value { Some(list) } else { None };
                nulls.append(list.is_some());
                lengths.push(list.as_ref().map_or(0, Vec::len));
                list.into_iter().flatten().for_each(|element| elements.append(element));
            }
        }
    }

    fn finish(&mut self, data_type: &DataType) -> ArrayRef {
        match (self, data_type) {
            (Self::Booleans(values), _) => Arc::new(values.finish()),
            // A new builder starts with small blocks again.
            (Self::Strings(values), _) => {
                Arc::new(std::mem::replace(values, StringViewBuilder::with_capacity(0)).finish())
            }
            (Self::Bytes(values), _) => Arc::new(values.finish()),
            (Self::Lists { elements, lengths, nulls }, DataType::List(item)) => {
                let offsets = OffsetBuffer::from_lengths(std::mem::take(lengths));
                let elements = elements.finish(item.data_type());
                Arc::new(ListArray::new(Arc::clone(item), offsets, elements, nulls.finish()))
            }
            (Self::Fixed { values, nulls, .. }, _) => {
                let data = ArrayData::builder(data_type.clone()).len(nulls.len());
                let data = data.add_buffer(std::mem::take(values).into()).nulls(nulls.finish());
                make_array(
                    data.align_buffers(true).build().expect("each value has its type's width"),
                )
            }
            (Self::Lists { .. }, _) => unreachable!("only arrays have this builder"),
        }
    }
}

/// Parses the words that PostgreSQL takes for a boolean.
#[must_use]
pub fn parse_boolean(text: &str) -> Option<bool> {
    let is_in = |words: [&str; 6]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_in(["t", "true", "y", "yes", "on", "1"]) {
        return Some(true);
    }
    is_in(["f", "false", "n", "no", "off", "0"]).then_some(false)
}

/// Parses a `bytea` in the hex format, or as text without escapes.
fn parse_bytes(text: &str) -> Option<Vec<u8>> {
    match text.strip_prefix("\\x") {
        Some(digits) => hex::decode(digits).ok(),
        None => (!text.contains('\\')).then(|| text.into()),
    }
}

/// Parses a float, unless its digits are too large for its type.
fn float<F: std::str::FromStr + Copy + Into<f64>>(text: &str) -> Option<F> {
    let value: F = text.parse().ok()?;
    (value.into().is_finite() || !text.contains(char::is_numeric)).then_some(value)
}

#[cfg(test)]
mod tests {
    use arrow::util::display::array_value_to_string;

    use super::*;

    fn parsed(sql_type: &SqlType, text: &str) -> Option<String> {
        let semantics = Semantics { dialect: Dialect::Postgres, ..Semantics::default() };
        let mut column = TextColumn::new(sql_type, &sql_type.arrow(), semantics)?;
        column.push(None)?;
        let pushed = column.push(Some(text));
        let values = column.finish();
        assert_eq!((values.null_count(), values.len()), (1, 1 + usize::from(pushed.is_some())));
        pushed.map(|()| array_value_to_string(&values, 1).unwrap())
    }

    #[test]
    fn a_text_is_a_value_of_its_type_or_adds_nothing() {
        let timestamp = SqlType::Timestamp(None);
        let cases = [
            (SqlType::SmallInt, " +7 ", Some("7")),
            (SqlType::SmallInt, "32768", None),
            (SqlType::Int, "1.5", None),
            (SqlType::Real, "1e39", None),
            (SqlType::Real, "-Infinity", Some("-inf")),
            (SqlType::Numeric, "1e-18", Some("0.000000000000000001")),
            (SqlType::Boolean, "Yes", Some("true")),
            (SqlType::Date, "January 8, 1999", Some("1999-01-08")),
            (SqlType::Date, "2026-02-30", None),
            (SqlType::Time(None), "04:05:06.789123 PM", Some("16:05:06.789123")),
            (timestamp.clone(), "2026-01-31 12:00:00+02", Some("2026-01-31T12:00:00")),
            (timestamp, "1969-12-31 23:59:59.9999996", Some("1970-01-01T00:00:00")),
            (SqlType::Interval, "1 mon -2 days", Some("1 mons -2 days")),
            (SqlType::Jsonb, r#"{"b":1,"a":1e1}"#, Some(r#"{"a": 10, "b": 1}"#)),
            (SqlType::Json, "{", None),
            (SqlType::Int.array(), "{1,NULL}", Some("[1, ]")),
            (SqlType::Int.array(), "{1,x}", None),
            (SqlType::Text.array(), "{ a\u{a0} ,\u{3000}}", Some("[a\u{a0}, \u{3000}]")),
            (SqlType::Time(None), "040506", Some("04:05:06")),
            (SqlType::Uuid.array(), "{not one}", None),
        ];
        for (sql_type, text, expected) in cases {
            assert_eq!(parsed(&sql_type, text).as_deref(), expected, "{text} as {sql_type}");
        }
    }
}
