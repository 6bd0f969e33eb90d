//! The mapping between PostgreSQL's types and ours.

mod altered;
mod column;
mod decode;
mod encode;
mod infer;
mod mirrored;

use arrow::datatypes::{DataType, Schema};
use rainstorm_core::connector::TableLayout;
use rainstorm_core::option::{OptionError, OptionResult, OptionSubject};
use rainstorm_core::wording::type_sql;
use tokio_postgres::types::Type;

pub(crate) use self::altered::AlteredValues;
pub(crate) use self::decode::RowDecoder;
pub(crate) use self::encode::{TextEncoder, write_element};
pub(crate) use self::infer::{infer, wide_numeric};
pub(crate) use self::mirrored::{Form, MirrorDecoder};

/// A family of PostgreSQL's types with one text format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    Boolean,
    Integer,
    Numeric,
    Float,
    /// `text` and `varchar`.
    Text,
    Uuid,
    Bytes,
    Date,
    Time,
    Timestamp,
    Other,
}

/// The type of a column on the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RemoteType {
    /// That of the elements, if it is an array.
    family: Family,
    is_array: bool,
}

impl Family {
    pub(crate) fn of(oid: u32) -> Self {
        match Type::from_oid(oid).as_ref().map_or("", Type::name) {
            "bool" => Self::Boolean,
            "int2" | "int4" | "int8" => Self::Integer,
            "numeric" => Self::Numeric,
            "float4" | "float8" => Self::Float,
            "text" | "varchar" => Self::Text,
            "uuid" => Self::Uuid,
            "bytea" => Self::Bytes,
            "date" => Self::Date,
            "time" => Self::Time,
            "timestamp" | "timestamptz" => Self::Timestamp,
            _ => Self::Other,
        }
    }

    fn can_be_read_as(self, declared: &DataType) -> bool {
        match declared {
            DataType::Utf8View => true,
            DataType::Boolean => self == Self::Boolean,
            DataType::Float32 | DataType::Float64 => {
                matches!(self, Self::Float | Self::Numeric | Self::Integer)
            }
            DataType::Binary => self == Self::Bytes,
            DataType::Date32 => self == Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => self == Self::Time,
            DataType::Timestamp(..) => self == Self::Timestamp,
            _ => matches!(self, Self::Integer | Self::Numeric),
        }
    }
}

impl RemoteType {
    pub(crate) fn of(oid: u32, is_array: bool) -> Self {
        Self { family: Family::of(oid), is_array }
    }

    /// Returns the family of the whole value.
    pub(crate) fn family(self) -> Family {
        if self.is_array { Family::Other } else { self.family }
    }

    pub(crate) fn can_be_read_as(self, declared: &DataType) -> bool {
        match declared {
            DataType::List(item) => self.is_array && self.family.can_be_read_as(item.data_type()),
            scalar => self.family().can_be_read_as(scalar),
        }
    }
}

/// Checks that PostgreSQL has a type for each physical column.
pub(crate) fn check_columns(schema: &Schema) -> OptionResult<()> {
    use DataType::{
        Binary, Boolean, Date32, Decimal128, Float32, Float64, List, Time32, Time64, Timestamp,
        Utf8View,
    };
    for field in TableLayout::of(schema).physical.fields() {
        let scalar = match field.data_type() {
            List(item) => item.data_type(),
            scalar => scalar,
        };
        let is_time = matches!(scalar, Date32 | Time32(_) | Time64(_) | Timestamp(..));
        let is_number =
            scalar.is_signed_integer() || matches!(scalar, Float32 | Float64 | Decimal128(..));
        if !(is_time || is_number || matches!(scalar, Boolean | Binary | Utf8View)) {
            let message = format!(
                "column '{}' has type {}, which the PostgreSQL connectors do not support; declare it as STRING",
                field.name(),
                type_sql(field.data_type())
            );
            return Err(OptionError::new(OptionSubject::Column(field.name().clone()), message));
        }
    }
    Ok(())
}
