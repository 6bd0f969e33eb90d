//! The types that PostgreSQL's rules distinguish. They are known before binding.

use std::fmt;

use arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use rainstorm_catalog::Column;
use rainstorm_core::postgres::label::{Label, LabelledType};
use rainstorm_core::time::instant_type;
use rainstorm_parser::parse::type_from_text;

/// The Arrow type of a bare `numeric`.
const BARE: DataType = DataType::Decimal128(38, 18);

/// The type of an expression, without its length or precision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Kind {
    /// A string literal, NULL or a parameter, which takes its type from its context.
    Untyped,
    Boolean,
    SmallInt,
    Int,
    BigInt,
    /// A decimal that is shown with all its places.
    Decimal,
    /// A bare `numeric`, or a decimal that is computed from one. It is shown without trailing zeros.
    Numeric,
    Real,
    Double,
    Text,
    Varchar,
    Bytes,
    Date,
    Time,
    Timestamp,
    Instant,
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
    /// An enum type, with its exact name.
    Enum(std::sync::Arc<str>),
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

/// Each kind with its name in PostgreSQL's SQL, and with that in its catalog.
const NAMES: [(Kind, &str, &str); 27] = [
    (Kind::Oid, "oid", "oid"),
    (Kind::Named("regclass"), "regclass", "regclass"),
    (Kind::Named("regtype"), "regtype", "regtype"),
    (Kind::Named("regproc"), "regproc", "regproc"),
    (Kind::Named("regnamespace"), "regnamespace", "regnamespace"),
    (Kind::Named("regrole"), "regrole", "regrole"),
    (Kind::Name, "name", "name"),
    (Kind::Char, "\"char\"", "\"char\""),
    (Kind::Boolean, "boolean", "bool"),
    (Kind::SmallInt, "smallint", "int2"),
    (Kind::Int, "integer", "int4"),
    (Kind::BigInt, "bigint", "int8"),
    (Kind::Numeric, "numeric", "numeric"),
    (Kind::Decimal, "numeric", "numeric"),
    (Kind::Real, "real", "float4"),
    (Kind::Double, "double precision", "float8"),
    (Kind::Text, "text", "text"),
    (Kind::Varchar, "character varying", "varchar"),
    (Kind::Bytes, "bytea", "bytea"),
    (Kind::Date, "date", "date"),
    (Kind::Time, "time without time zone", "time"),
    (Kind::Timestamp, "timestamp without time zone", "timestamp"),
    (Kind::Instant, "timestamp with time zone", "timestamptz"),
    (Kind::Interval, "interval", "interval"),
    (Kind::Uuid, "uuid", "uuid"),
    (Kind::Json, "json", "json"),
    (Kind::Jsonb, "jsonb", "jsonb"),
];

/// The numbers, each of which is converted implicitly to the later ones.
const NUMBERS: [Kind; 7] = [
    Kind::SmallInt,
    Kind::Int,
    Kind::BigInt,
    Kind::Decimal,
    Kind::Numeric,
    Kind::Real,
    Kind::Double,
];

impl Kind {
    pub(super) fn of_arrow(data_type: &DataType) -> Self {
        match data_type {
            DataType::Boolean => Self::Boolean,
            DataType::Int8 | DataType::Int16 => Self::SmallInt,
            DataType::Int32 => Self::Int,
            DataType::Int64 => Self::BigInt,
            bare if *bare == BARE => Self::Numeric,
            DataType::Decimal128(..) => Self::Decimal,
            DataType::Float32 => Self::Real,
            DataType::Float64 => Self::Double,
            DataType::Utf8 | DataType::Utf8View => Self::Text,
            DataType::Binary => Self::Bytes,
            DataType::Date32 => Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => Self::Time,
            DataType::Timestamp(_, None) => Self::Timestamp,
            DataType::Timestamp(_, Some(_)) => Self::Instant,
            DataType::Interval(_) | DataType::Duration(_) => Self::Interval,
            DataType::List(element) => Self::of_arrow(element.data_type()).array(),
            _ => Self::Other,
        }
    }

    /// Returns the kind of a column, which its Arrow type alone may not tell.
    pub(super) fn of_column(declared: &str, data_type: &DataType) -> Self {
        match Self::of_arrow(data_type) {
            // Only the tables of the catalog declare their types in lower case.
            _ if declared.starts_with(|first: char| !first.is_ascii_uppercase()) => {
                Self::named(declared)
            }
            kind if *kind.leaf() == Self::Text && declared != "STRING" => Self::named(declared),
            kind => kind,
        }
    }

    /// Returns the kind of a type in SQL.
    pub(super) fn named(sql: &str) -> Self {
        if let Some(element) = element_sql(sql) {
            return Self::named(element).array();
        }
        let (lower, name) = (sql.to_ascii_lowercase(), sql.split('(').next().unwrap_or(sql));
        let known = NAMES.iter().find(|(_, long, short)| *long == lower || *short == lower);
        match (known, name.to_ascii_lowercase().as_str()) {
            (Some((kind, ..)), _) => kind.clone(),
            (None, "varchar" | "char" | "character" | "character varying") => Self::Varchar,
            (None, "timestamptz") => Self::Instant,
            (None, vector @ ("int2vector" | "oidvector")) => Self::Vector {
                element: Box::new(Self::named(vector.trim_end_matches("vector"))),
                is_cast: false,
            },
            _ => type_from_text(sql).map_or(Self::Other, |data_type| Self::of_arrow(&data_type)),
        }
    }

    /// Returns the Arrow type to which its values are cast unless a statement gives the precision.
    pub(super) fn arrow(&self) -> DataType {
        match self {
            Self::Boolean => DataType::Boolean,
            Self::SmallInt => DataType::Int16,
            Self::Int => DataType::Int32,
            Self::BigInt | Self::Oid | Self::Named(_) => DataType::Int64,
            Self::Decimal | Self::Numeric => BARE,
            Self::Real => DataType::Float32,
            Self::Double => DataType::Float64,
            Self::Untyped
            | Self::Text
            | Self::Varchar
            | Self::Name
            | Self::Char
            | Self::Enum(_)
            | Self::Uuid
            | Self::Json
            | Self::Jsonb => DataType::Utf8View,
            Self::Bytes => DataType::Binary,
            Self::Date => DataType::Date32,
            Self::Time => DataType::Time32(TimeUnit::Millisecond),
            Self::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Instant => instant_type(TimeUnit::Microsecond),
            Self::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Self::Array(element) | Self::Vector { element, .. } => {
                DataType::new_list(element.arrow(), true)
            }
            Self::Record(_) | Self::Other => DataType::Null,
        }
    }

    pub(super) fn array(self) -> Self {
        Self::Array(Box::new(self))
    }

    pub(super) fn element(&self) -> Option<&Self> {
        if let Self::Array(element) | Self::Vector { element, .. } = self {
            Some(element)
        } else {
            None
        }
    }

    /// Returns the kind itself, or that of the innermost elements of an array.
    pub(super) fn leaf(&self) -> &Self {
        self.element().map_or(self, Self::leaf)
    }

    /// Returns the kind that a value has once it has no context left.
    pub(super) fn settled(self) -> Self {
        if self == Self::Untyped { Self::Text } else { self }
    }

    pub(super) fn is_integer(&self) -> bool {
        matches!(self, Self::SmallInt | Self::Int | Self::BigInt) || self.is_oid()
    }

    pub(super) fn is_oid(&self) -> bool {
        matches!(self, Self::Oid | Self::Named(_))
    }

    pub(super) fn is_enum(&self) -> bool {
        matches!(self, Self::Enum(_))
    }

    pub(super) fn is_decimal(&self) -> bool {
        matches!(self, Self::Decimal | Self::Numeric)
    }

    pub(super) fn is_float(&self) -> bool {
        matches!(self, Self::Real | Self::Double)
    }

    pub(super) fn is_number(&self) -> bool {
        NUMBERS.contains(self) || self.is_oid()
    }

    pub(super) fn is_text(&self) -> bool {
        matches!(self, Self::Text | Self::Varchar | Self::Name | Self::Char | Self::Enum(_))
    }

    pub(super) fn is_json(&self) -> bool {
        matches!(self, Self::Json | Self::Jsonb)
    }

    /// Returns whether it is stored as strings, but follows PostgreSQL's rules in every dialect.
    pub(super) fn is_logical(&self) -> bool {
        self.leaf().is_json() || *self.leaf() == Self::Uuid
    }

    /// Returns whether PostgreSQL has one type for both kinds, or treats them alike.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            _ if let Some((own, other)) = self.element().zip(other.element()) => own.is_like(other),
            _ if self.is_oid() => other.is_oid(),
            _ if self.is_decimal() => other.is_decimal(),
            _ if self.is_text() => other.is_text(),
            _ => self == other,
        }
    }

    /// Returns whether it is converted to another kind without a cast. Unlike in PostgreSQL, a
    /// string may hold a JSON document or a UUID.
    pub(super) fn widens_to(&self, to: &Self) -> bool {
        let rank = |kind: &Self| {
            NUMBERS
                .iter()
                .position(|number| number == kind || kind.is_oid() && *number == Self::BigInt)
        };
        match (self, to) {
            _ if let Some((own, to)) = self.element().zip(to.element()) => own.widens_to(to),
            (_, Self::Named("regclass")) if self.is_text() => true,
            _ if self.is_number() => rank(self) <= rank(to) || self.is_like(to),
            (Self::Date, Self::Timestamp | Self::Instant)
            | (Self::Timestamp, Self::Instant)
            | (Self::Untyped | Self::Other, _) => true,
            _ => self.is_like(to) || (self.is_text() && to.is_logical() && to.element().is_none()),
        }
    }

    /// Returns the kind to which the branches of a CASE or the like are converted.
    pub(super) fn common<'a>(kinds: impl IntoIterator<Item = &'a Self>) -> Self {
        kinds.into_iter().fold(Self::Untyped, |common, kind| match (&common, kind) {
            (Self::Other, _) | (_, Self::Other) => Self::Other,
            (_, Self::Untyped) => common,
            (Self::Array(one), Self::Array(other)) => Self::common([&**one, other]).array(),
            (Self::Numeric, Self::Decimal)
            | (Self::Text, Self::Varchar | Self::Name | Self::Char)
            | (Self::Oid, Self::Named(_))
            | (Self::Enum(_), Self::Text | Self::Varchar) => common,
            _ if common.widens_to(kind) && !(common.is_text() && kind.is_logical()) => kind.clone(),
            _ if kind.widens_to(&common) && !(kind.is_text() && common.is_logical()) => common,
            _ if common.arrow() == kind.arrow() => Self::Text,
            _ => Self::Other,
        })
    }

    /// Returns the name of its elements in PostgreSQL's catalog.
    pub(super) fn short_name(&self) -> Option<&'static str> {
        NAMES.iter().find(|(kind, ..)| kind == self.leaf()).map(|(.., short)| *short)
    }

    pub(super) fn labelled(&self) -> Option<LabelledType> {
        match self.element().unwrap_or(self) {
            Self::Uuid => Some(LabelledType::Uuid),
            Self::Json => Some(LabelledType::Json),
            Self::Jsonb => Some(LabelledType::Jsonb),
            Self::Varchar => Some(LabelledType::Varchar),
            Self::Numeric => Some(LabelledType::Numeric),
            Self::Oid => Some(LabelledType::Oid),
            Self::Name => Some(LabelledType::Name),
            Self::Char => Some(LabelledType::Char),
            _ => None,
        }
    }
}

/// Returns the field of a column, with a label if it is declared as UUID, JSON or JSONB.
pub fn labelled_field(column: &Column) -> Field {
    let kind = Kind::of_column(&column.declared, &column.data_type);
    let element = kind.labelled().filter(|_| kind.is_logical());
    Label { element, ..Label::default() }.attach(&column.field())
}

/// Returns the type of the elements of an array type in SQL.
pub(super) fn element_sql(sql: &str) -> Option<&str> {
    sql.strip_suffix("[]").or_else(|| sql.strip_prefix("ARRAY<")?.strip_suffix('>'))
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Array(element) | Self::Vector { element, .. } => write!(f, "{element}[]"),
            Self::Enum(name) => f.write_str(name),
            Self::Record(_) => f.write_str("record"),
            _ => f.write_str(
                NAMES.iter().find(|(kind, ..)| kind == self).map_or("unknown", |it| it.1),
            ),
        }
    }
}
