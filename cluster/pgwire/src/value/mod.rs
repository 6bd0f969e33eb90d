//! The types of PostgreSQL that values have on the wire, in text or in binary.

mod decode;
mod encode;
mod numeric;

use std::fmt;

use arrow::datatypes::{DataType, Field};
use rainstorm_core::postgres::label::Label;
use rainstorm_core::postgres::time;
use rainstorm_core::sql_type::SqlType;
use rainstorm_planner::prepared::{Value, ValueType};
use rainstorm_sql_service::service::error::{Result, StatementError};

pub(super) use self::decode::{binary_text, decode};
pub(super) use self::encode::{Encoder, Style};
use super::wire::violation;

/// A type that is not an array.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Scalar {
    name: &'static str,
    oid: u32,
    array_oid: u32,
    /// The size of a value in bytes, or -1 if it varies.
    size: i16,
    kind: ValueType,
}

const fn scalar(name: &'static str, oids: [u32; 2], size: i16, kind: ValueType) -> Scalar {
    Scalar { name, oid: oids[0], array_oid: oids[1], size, kind }
}

const BOOL: Scalar = scalar("boolean", [16, 1000], 1, ValueType::Boolean);
const INT2: Scalar = scalar("smallint", [21, 1005], 2, ValueType::SmallInt);
const INT4: Scalar = scalar("integer", [23, 1007], 4, ValueType::Int);
const INT8: Scalar = scalar("bigint", [20, 1016], 8, ValueType::BigInt);
const OID: Scalar = scalar("oid", [26, 1028], 4, ValueType::BigInt);
const FLOAT4: Scalar = scalar("real", [700, 1021], 4, ValueType::Float);
const FLOAT8: Scalar = scalar("double precision", [701, 1022], 8, ValueType::Double);
const NUMERIC: Scalar = scalar("numeric", [1700, 1231], -1, ValueType::Decimal);
const TEXT: Scalar = scalar("text", [25, 1009], -1, ValueType::String);
const JSON: Scalar = scalar("json", [114, 199], -1, ValueType::String);
const JSONB: Scalar = scalar("jsonb", [3802, 3807], -1, ValueType::String);
const UUID: Scalar = scalar("uuid", [2950, 2951], 16, ValueType::String);
const VARCHAR: Scalar = scalar("varchar", [1043, 1015], -1, ValueType::String);
const BPCHAR: Scalar = scalar("char", [1042, 1014], -1, ValueType::String);
const NAME: Scalar = scalar("name", [19, 1003], -1, ValueType::String);
const BYTEA: Scalar = scalar("bytea", [17, 1001], -1, ValueType::Bytes);
const DATE: Scalar = scalar("date", [1082, 1182], 4, ValueType::Date);
const TIME: Scalar = scalar("time", [1083, 1183], 8, ValueType::Time);
const TIMESTAMP: Scalar = scalar("timestamp", [1114, 1115], 8, ValueType::Timestamp);
const TIMESTAMPTZ: Scalar = scalar("timestamptz", [1184, 1185], 8, ValueType::Instant);
const INTERVAL: Scalar = scalar("interval", [1186, 1187], 16, ValueType::Interval);

/// The byte before the text in the binary form of `jsonb`.
const JSONB_VERSION: u8 = 1;

/// The types that a parameter may have.
const SCALARS: [Scalar; 21] = [
    BOOL,
    INT2,
    INT4,
    INT8,
    OID,
    FLOAT4,
    FLOAT8,
    NUMERIC,
    TEXT,
    JSON,
    BYTEA,
    DATE,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    INTERVAL,
    JSONB,
    UUID,
    VARCHAR,
    BPCHAR,
    NAME,
];
/// The ids with which a client leaves the type of a parameter open.
const OPEN_OIDS: [u32; 2] = [0, 705];

/// The type of a column or a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Type {
    element: Scalar,
    is_array: bool,
    /// Whether a decimal is sent without trailing zeros.
    is_trimmed: bool,
    /// The length to which a `char(n)` is padded.
    padded_length: usize,
}

impl Type {
    /// The type of a parameter that nothing determines. Clients see it as text.
    pub(super) const UNKNOWN: Self = Self::new(Scalar { kind: ValueType::Unknown, ..TEXT });

    const fn new(element: Scalar) -> Self {
        Self { element, is_array: false, is_trimmed: false, padded_length: 0 }
    }

    pub(super) fn of_oid(oid: u32) -> Result<Self> {
        if OPEN_OIDS.contains(&oid) {
            return Ok(Self::UNKNOWN);
        }
        let element = SCALARS.into_iter().find(|it| it.oid == oid || it.array_oid == oid);
        let element = element.ok_or_else(|| {
            StatementError::unsupported(&format!("a parameter of the type with id {oid}"))
                .with_hint("send it as a string")
        })?;
        Ok(Self { is_array: element.array_oid == oid, ..Self::new(element) })
    }

    /// Returns the type that holds values of an Arrow type. Rows, maps and arrays of nested values
    /// are JSON.
    pub(super) fn of_arrow(data_type: &DataType) -> Self {
        use DataType as Arrow;
        let element = match data_type {
            Arrow::Boolean => BOOL,
            Arrow::Int8 | Arrow::Int16 | Arrow::UInt8 => INT2,
            Arrow::Int32 | Arrow::UInt16 => INT4,
            Arrow::Int64 | Arrow::UInt32 | Arrow::UInt64 => INT8,
            Arrow::Float16 | Arrow::Float32 => FLOAT4,
            Arrow::Float64 => FLOAT8,
            Arrow::Decimal32(..) | Arrow::Decimal64(..) => NUMERIC,
            Arrow::Decimal128(..) | Arrow::Decimal256(..) => NUMERIC,
            Arrow::Binary | Arrow::LargeBinary | Arrow::BinaryView | Arrow::FixedSizeBinary(_) => {
                BYTEA
            }
            Arrow::Date32 | Arrow::Date64 => DATE,
            Arrow::Time32(_) | Arrow::Time64(_) => TIME,
            Arrow::Timestamp(_, None) => TIMESTAMP,
            Arrow::Timestamp(_, Some(_)) => TIMESTAMPTZ,
            Arrow::Interval(_) | Arrow::Duration(_) => INTERVAL,
            Arrow::Dictionary(_, values) => return Self::of_arrow(values),
            Arrow::List(of) | Arrow::LargeList(of) | Arrow::FixedSizeList(of, _)
                if !of.data_type().is_nested() =>
            {
                return Self { is_array: true, ..Self::of_arrow(of.data_type()) };
            }
            nested if nested.is_nested() => JSON,
            _ => TEXT,
        };
        Self::new(element)
    }

    /// Returns the type of a column of a result.
    pub(super) fn of_field(field: &Field) -> Self {
        let plain = Self::of_arrow(field.data_type());
        let element = match (plain.element, Label::of(field).element()) {
            (NUMERIC, Some(SqlType::Numeric)) => return Self { is_trimmed: true, ..plain },
            (INT8, Some(SqlType::Oid)) => OID,
            (TEXT, Some(SqlType::Name)) => NAME,
            (TEXT, Some(SqlType::Uuid)) => UUID,
            (TEXT, Some(SqlType::Json)) => JSON,
            (TEXT, Some(SqlType::Jsonb)) => JSONB,
            (TEXT, Some(SqlType::Varchar(_))) => VARCHAR,
            (TEXT, Some(SqlType::Bpchar(length))) => {
                return Self {
                    element: BPCHAR,
                    padded_length: length.unwrap_or(0) as usize,
                    ..plain
                };
            }
            (element, _) => element,
        };
        Self { element, ..plain }
    }

    pub(super) fn oid(self) -> u32 {
        if self.is_array { self.element.array_oid } else { self.element.oid }
    }

    pub(super) fn size(self) -> i16 {
        if self.is_array { -1 } else { self.element.size }
    }

    /// Returns the modifier with which a client learns the precision and scale of a decimal, or a length.
    pub(super) fn modifier(self, field: &Field) -> i32 {
        const HEADER_BYTES: i32 = 4;
        match *field.data_type() {
            _ if let Some(length) = Label::of(field).element().and_then(SqlType::length) => {
                i32::try_from(length).map_or(-1, |length| length.saturating_add(HEADER_BYTES))
            }
            _ if let Some(digits) = Label::of(field).element().and_then(SqlType::digits) => {
                digits as i32
            }
            DataType::Decimal128(precision, scale @ 0..) if !self.is_trimmed => {
                (i32::from(precision) << 16 | i32::from(scale)) + HEADER_BYTES
            }
            _ => -1,
        }
    }

    /// Returns a value that most statements accept.
    pub(super) fn sample(self) -> Value {
        let kind = self.element.kind;
        let text = match kind {
            _ if self.element == UUID => "00000000-0000-0000-0000-000000000001",
            _ if [JSON, JSONB].contains(&self.element) => "{}",
            // It is also a unit for functions such as DATE_TRUNC.
            ValueType::Unknown | ValueType::String => "second",
            ValueType::Bytes => "01",
            ValueType::Date => "2000-01-01",
            ValueType::Time => "00:00:01",
            ValueType::Timestamp | ValueType::Instant => "2000-01-01 00:00:00.000001",
            ValueType::Interval => "1 day",
            _ => "1",
        };
        let text = Some(text.to_owned());
        if self.is_array { Value::Array(kind, Some(vec![text])) } else { Value::Scalar(kind, text) }
    }

    pub(super) fn null(self) -> Value {
        let kind = self.element.kind;
        if self.is_array { Value::Array(kind, None) } else { Value::Scalar(kind, None) }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.element.name, if self.is_array { "[]" } else { "" })
    }
}

/// Returns whether one of `count` values is binary. There is no format code, one for all values, or
/// one for each.
pub(super) fn is_binary(codes: &[i16], index: usize, count: usize) -> Result<bool> {
    let code = match codes {
        [] => 0,
        [code] => *code,
        codes if codes.len() == count => codes[index],
        codes => return Err(violation(format!("{} format codes for {count} values", codes.len()))),
    };
    if matches!(code, 0 | 1) {
        Ok(code == 1)
    } else {
        Err(violation(format!("invalid format code {code}")))
    }
}

/// Returns the name that a client sees for a column.
pub(super) fn shown_name(field: &Field) -> String {
    Label::of(field).name.unwrap_or_else(|| field.name().clone())
}
