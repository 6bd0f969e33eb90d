//! The SQL type of a column or an expression.
//!
//! An Arrow type says how values are stored. A [`SqlType`] says what they mean: how they are parsed,
//! assigned, compared and printed. `rainstorm_functions::values` implements that on arrays.
//!
//! - `conversion`: the implicit conversions between types
//! - `spelling`: their names in SQL, in PostgreSQL's catalog and in stored definitions

mod conversion;
mod spelling;

use std::sync::Arc;

use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};

use crate::time::instant_type;

/// The Arrow type of a `numeric` without a precision.
pub const PLAIN_NUMERIC: DataType = DataType::Decimal128(38, 18);
/// The Arrow type of PostgreSQL's `time`. `TIME` of the other dialects has milliseconds.
pub const MICROTIME: DataType = DataType::Time64(TimeUnit::Microsecond);

/// A SQL type with its modifiers. The precision and the scale of a decimal are in its Arrow type.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum SqlType {
    /// A string literal, NULL or a parameter, which takes its type from its context.
    Untyped,
    Boolean,
    SmallInt,
    Int,
    BigInt,
    /// A decimal that is shown with all its places.
    Decimal,
    /// A decimal that was cast to a plain `numeric`. It is shown with its own places, but a column that
    /// is made from it takes any.
    Unconstrained,
    /// A plain `numeric`, or a decimal that is computed from one. It is shown without trailing zeros.
    Numeric,
    Real,
    Double,
    Text,
    /// A string with a limit. With a fixed length it is a `CHAR(n)` that is never padded.
    Varchar(Length),
    /// PostgreSQL's `char(n)`. With a length, its values are kept without trailing spaces, so their bytes
    /// compare correctly, and they are padded when they are shown. Without one, they keep their spaces.
    Bpchar(Option<u64>),
    Bytes(Length),
    Date,
    /// A time of day, with its fractional digits if its Arrow type has more. Timestamps and instants are alike.
    Time(Option<u32>),
    Timestamp(Option<u32>),
    Instant(Option<u32>),
    Interval,
    Uuid,
    Json,
    Jsonb,
    /// The id of an object in the catalog.
    Oid,
    /// Such an id that is shown as a name, with the name of its type, such as `regclass`.
    Named(&'static str),
    Name,
    /// PostgreSQL's `"char"`.
    Char,
    /// An enum. Its values are stored as their labels.
    Enum(Arc<EnumType>),
    Array(Box<Self>),
    /// An array of `pg_index` or `pg_proc`, whose subscripts start at 0. Unless it has been cast to an array,
    /// it is shown with spaces between its elements.
    Vector {
        element: Box<Self>,
        is_cast: bool,
    },
    /// A row that the expression itself constructs.
    Record(Vec<Self>),
    /// A type that PostgreSQL lacks, or that only binding knows.
    #[default]
    Other,
}

/// The declared length of strings or bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    Any,
    Max(u64),
    Fixed(u64),
}

/// The identity of an enum.
#[derive(Debug, PartialEq, Eq)]
pub struct EnumType {
    /// The exact name in the catalog, or in the database of a source.
    pub name: String,
    /// The labels in their order, if the type belongs to a source. The catalog has those of its own types.
    pub labels: Option<Vec<String>>,
}

impl SqlType {
    /// Returns the type of values about which only their Arrow type is known.
    pub fn of_arrow(data_type: &DataType) -> Self {
        match data_type {
            DataType::Boolean => Self::Boolean,
            DataType::Int8 | DataType::Int16 => Self::SmallInt,
            DataType::Int32 => Self::Int,
            DataType::Int64 => Self::BigInt,
            plain if *plain == PLAIN_NUMERIC => Self::Numeric,
            DataType::Decimal128(..) => Self::Decimal,
            DataType::Float32 => Self::Real,
            DataType::Float64 => Self::Double,
            DataType::Utf8 | DataType::Utf8View => Self::Text,
            DataType::Binary => Self::Bytes(Length::Any),
            DataType::Date32 => Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => Self::Time(None),
            DataType::Timestamp(_, None) => Self::Timestamp(None),
            DataType::Timestamp(_, Some(_)) => Self::Instant(None),
            DataType::Interval(_) | DataType::Duration(_) => Self::Interval,
            DataType::List(element) => Self::of_arrow(element.data_type()).array(),
            _ => Self::Other,
        }
    }

    /// Returns the enum of the catalog that has exactly this name.
    pub fn of_enum(name: &str) -> Self {
        Self::Enum(Arc::new(EnumType { name: name.to_owned(), labels: None }))
    }

    /// Returns the type of times, or of arrays of them, that have at most this many fractional digits.
    pub fn with_digits(data_type: &DataType, digits: Option<u32>) -> Self {
        let fewer = digits.filter(|digits| Some(*digits) < stored_digits(data_type));
        Self::of_arrow(data_type).map_leaf(|leaf| match leaf {
            Self::Time(_) => Self::Time(fewer),
            Self::Timestamp(_) => Self::Timestamp(fewer),
            Self::Instant(_) => Self::Instant(fewer),
            other => other,
        })
    }

    /// Returns the Arrow type to which its values are cast unless a statement gives the precision.
    pub fn arrow(&self) -> DataType {
        match self {
            Self::Boolean => DataType::Boolean,
            Self::SmallInt => DataType::Int16,
            Self::Int => DataType::Int32,
            Self::BigInt | Self::Oid | Self::Named(_) => DataType::Int64,
            Self::Decimal | Self::Unconstrained | Self::Numeric => PLAIN_NUMERIC,
            Self::Real => DataType::Float32,
            Self::Double => DataType::Float64,
            Self::Untyped
            | Self::Text
            | Self::Varchar(_)
            | Self::Bpchar(_)
            | Self::Name
            | Self::Char
            | Self::Enum(_)
            | Self::Uuid
            | Self::Json
            | Self::Jsonb => DataType::Utf8View,
            Self::Bytes(_) => DataType::Binary,
            Self::Date => DataType::Date32,
            Self::Time(_) => DataType::Time32(TimeUnit::Millisecond),
            Self::Timestamp(_) => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Instant(_) => instant_type(TimeUnit::Microsecond),
            Self::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Self::Array(element) | Self::Vector { element, .. } => {
                DataType::new_list(element.arrow(), true)
            }
            Self::Record(_) | Self::Other => DataType::Null,
        }
    }

    pub fn array(self) -> Self {
        Self::Array(Box::new(self))
    }

    pub fn element(&self) -> Option<&Self> {
        if let Self::Array(element) | Self::Vector { element, .. } = self {
            Some(element)
        } else {
            None
        }
    }

    /// Returns the type itself, or that of the innermost elements of an array.
    pub fn leaf(&self) -> &Self {
        self.element().map_or(self, Self::leaf)
    }

    /// Changes the type, or that of the innermost elements of an array.
    pub fn map_leaf(self, change: impl FnOnce(Self) -> Self) -> Self {
        match self {
            Self::Array(element) => element.map_leaf(change).array(),
            leaf => change(leaf),
        }
    }

    /// Removes the modifiers that only limit its values. The length of a `char(n)` also decides how they
    /// are shown, so it stays.
    pub fn without_limits(self) -> Self {
        self.map_leaf(|leaf| match leaf {
            Self::Varchar(_) => Self::Varchar(Length::Any),
            Self::Bytes(_) => Self::Bytes(Length::Any),
            Self::Time(_) => Self::Time(None),
            Self::Timestamp(_) => Self::Timestamp(None),
            Self::Instant(_) => Self::Instant(None),
            other => other,
        })
    }

    /// Removes all modifiers.
    pub fn without_modifiers(self) -> Self {
        let plain = |leaf| if let Self::Bpchar(_) = leaf { Self::Bpchar(None) } else { leaf };
        self.without_limits().map_leaf(plain)
    }

    /// Returns the type that a value has once it has no context left.
    pub fn settled(self) -> Self {
        if self == Self::Untyped { Self::Text } else { self }
    }

    /// Returns the declared length of strings or bytes.
    pub fn length(&self) -> Option<u64> {
        match self {
            Self::Varchar(Length::Max(length) | Length::Fixed(length))
            | Self::Bytes(Length::Max(length) | Length::Fixed(length))
            | Self::Bpchar(Some(length)) => Some(*length),
            _ => None,
        }
    }

    /// Returns the declared fractional digits of a time, if its Arrow type has more.
    pub fn digits(&self) -> Option<u32> {
        match self {
            Self::Time(digits) | Self::Timestamp(digits) | Self::Instant(digits) => *digits,
            _ => None,
        }
    }

    /// Returns the resolution of a timestamp in nanoseconds, if it is coarser than that of its Arrow type.
    pub fn coarser_unit(&self) -> Option<u64> {
        self.digits().filter(|_| self.is_timestamp()).map(|digits| 10_u64.pow(9 - digits))
    }

    pub fn is_integer(&self) -> bool {
        matches!(self, Self::SmallInt | Self::Int | Self::BigInt) || self.is_oid()
    }

    pub fn is_oid(&self) -> bool {
        matches!(self, Self::Oid | Self::Named(_))
    }

    pub fn is_enum(&self) -> bool {
        matches!(self, Self::Enum(_))
    }

    pub fn is_decimal(&self) -> bool {
        matches!(self, Self::Decimal | Self::Unconstrained | Self::Numeric)
    }

    pub fn is_float(&self) -> bool {
        matches!(self, Self::Real | Self::Double)
    }

    pub fn is_number(&self) -> bool {
        self.is_integer() || self.is_decimal() || self.is_float()
    }

    pub fn is_text(&self) -> bool {
        matches!(
            self,
            Self::Text
                | Self::Varchar(_)
                | Self::Bpchar(_)
                | Self::Name
                | Self::Char
                | Self::Enum(_)
        )
    }

    /// Returns whether it is a timestamp with or without a time zone.
    pub fn is_timestamp(&self) -> bool {
        matches!(self, Self::Timestamp(_) | Self::Instant(_))
    }

    pub fn is_json(&self) -> bool {
        matches!(self, Self::Json | Self::Jsonb)
    }

    /// Returns whether it is stored as strings, but follows PostgreSQL's rules in every dialect.
    pub fn is_logical(&self) -> bool {
        self.leaf().is_json() || *self.leaf() == Self::Uuid
    }
}

/// Returns the fractional digits that an Arrow type of times, or of arrays of them, can store.
pub fn stored_digits(data_type: &DataType) -> Option<u32> {
    match data_type {
        DataType::List(element) => stored_digits(element.data_type()),
        DataType::Time32(unit) | DataType::Time64(unit) | DataType::Timestamp(unit, _) => {
            Some(crate::time::text::per_second(*unit).ilog10())
        }
        _ => None,
    }
}

/// Changes an Arrow type, or that of the innermost elements of an array.
pub fn map_arrow_leaf(data_type: &DataType, change: &dyn Fn(&DataType) -> DataType) -> DataType {
    let DataType::List(element) = data_type else { return change(data_type) };
    let changed = map_arrow_leaf(element.data_type(), change);
    DataType::List(Arc::new(element.as_ref().clone().with_data_type(changed)))
}
