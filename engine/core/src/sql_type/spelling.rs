//! The names of types: in SQL, in PostgreSQL's catalog, and in stored definitions.

use std::fmt;

use arrow::datatypes::DataType;

use super::{Length, MICROTIME, SqlType};
use crate::wording::type_sql;

/// Each type without modifiers, with its name in PostgreSQL's SQL and that in its catalog.
const NAMES: [(SqlType, &str, &str); 30] = [
    (SqlType::Oid, "oid", "oid"),
    (SqlType::Named("regclass"), "regclass", "regclass"),
    (SqlType::Named("regtype"), "regtype", "regtype"),
    (SqlType::Named("regproc"), "regproc", "regproc"),
    (SqlType::Named("regprocedure"), "regprocedure", "regprocedure"),
    (SqlType::Named("regnamespace"), "regnamespace", "regnamespace"),
    (SqlType::Named("regrole"), "regrole", "regrole"),
    (SqlType::Name, "name", "name"),
    (SqlType::Char, "\"char\"", "\"char\""),
    (SqlType::Boolean, "boolean", "bool"),
    (SqlType::SmallInt, "smallint", "int2"),
    (SqlType::Int, "integer", "int4"),
    (SqlType::BigInt, "bigint", "int8"),
    (SqlType::Numeric, "numeric", "numeric"),
    (SqlType::Unconstrained, "numeric", "numeric"),
    (SqlType::Decimal, "numeric", "numeric"),
    (SqlType::Real, "real", "float4"),
    (SqlType::Double, "double precision", "float8"),
    (SqlType::Text, "text", "text"),
    (SqlType::Varchar(Length::Any), "character varying", "varchar"),
    (SqlType::Bpchar(None), "character", "bpchar"),
    (SqlType::Bytes(Length::Any), "bytea", "bytea"),
    (SqlType::Date, "date", "date"),
    (SqlType::Time(None), "time without time zone", "time"),
    (SqlType::Timestamp(None), "timestamp without time zone", "timestamp"),
    (SqlType::Instant(None), "timestamp with time zone", "timestamptz"),
    (SqlType::Interval, "interval", "interval"),
    (SqlType::Uuid, "uuid", "uuid"),
    (SqlType::Json, "json", "json"),
    (SqlType::Jsonb, "jsonb", "jsonb"),
];

impl SqlType {
    /// Finds a type without modifiers by one of its names in PostgreSQL, in lower case.
    pub fn named(name: &str) -> Option<Self> {
        if let Some(element) = name.strip_suffix("vector") {
            let element = [Self::SmallInt, Self::Oid]
                .into_iter()
                .find(|known| known.short_name() == Some(element))?;
            return Some(Self::Vector { element: Box::new(element), is_cast: false });
        }
        let mut known = NAMES.into_iter();
        known.find(|(_, long, short)| *long == name || *short == name).map(|(found, ..)| found)
    }

    /// Returns the name of the type, or of its elements, in PostgreSQL's catalog.
    pub fn short_name(&self) -> Option<&'static str> {
        let plain = self.leaf().clone().without_modifiers();
        NAMES.iter().find(|(known, ..)| *known == plain).map(|(.., short)| *short)
    }

    /// Returns the type of a column with this Arrow type as DESCRIBE and messages show it.
    pub fn sql(&self, data_type: &DataType) -> String {
        match self {
            _ if self.is_logical() => {
                type_sql(data_type).replace("STRING", &self.leaf().to_string().to_uppercase())
            }
            Self::Varchar(Length::Max(length)) => format!("VARCHAR({length})"),
            Self::Varchar(Length::Fixed(length)) | Self::Bpchar(Some(length)) => {
                format!("CHAR({length})")
            }
            Self::Bytes(Length::Max(length)) => format!("VARBINARY({length})"),
            Self::Bytes(Length::Fixed(length)) => format!("BINARY({length})"),
            Self::Timestamp(Some(digits)) => format!("TIMESTAMP({digits})"),
            Self::Instant(Some(digits)) => format!("TIMESTAMP_LTZ({digits})"),
            _ => type_sql(data_type),
        }
    }

    /// Returns the SQL that declares exactly this column type in every dialect. Definitions store it.
    /// An enum is a `STRING` here, because its name is stored apart.
    pub fn exact_sql(&self, data_type: &DataType) -> String {
        match (self, data_type) {
            (Self::Array(element), DataType::List(item)) if item.is_nullable() => {
                let exact = element.exact_sql(item.data_type());
                let is_plain = self.is_logical() || exact == type_sql(item.data_type());
                if is_plain { self.sql(data_type) } else { exact + "[]" }
            }
            (Self::Varchar(Length::Any), _) => "CHARACTER VARYING".to_owned(),
            (Self::Bpchar(None), _) => "BPCHAR".to_owned(),
            (Self::Bpchar(Some(length)), _) => format!("BPCHAR({length})"),
            (Self::Time(digits), &MICROTIME) => format!("MICROTIME({})", digits.unwrap_or(6)),
            _ => self.sql(data_type),
        }
    }

    /// Reads the result of [`exact_sql`](Self::exact_sql), where a stored definition is loaded.
    pub fn of_exact_sql(sql: &str, data_type: &DataType) -> Self {
        if let DataType::List(item) = data_type {
            let element = sql.strip_suffix("[]").or_else(|| {
                let inner = sql.strip_prefix("ARRAY<")?.strip_suffix('>')?;
                Some(inner.trim_end_matches(" NOT NULL"))
            });
            return Self::of_exact_sql(element.unwrap_or_default(), item.data_type()).array();
        }
        let (name, size) = sql.strip_suffix(')').and_then(|sql| sql.split_once('(')).unzip();
        match (name.unwrap_or(sql), size.and_then(|size| size.parse::<u64>().ok())) {
            ("UUID", _) => Self::Uuid,
            ("JSON", _) => Self::Json,
            ("JSONB", _) => Self::Jsonb,
            ("CHARACTER VARYING", _) => Self::Varchar(Length::Any),
            ("VARCHAR", Some(length)) => Self::Varchar(Length::Max(length)),
            ("CHAR", Some(length)) => Self::Varchar(Length::Fixed(length)),
            ("BPCHAR", length) => Self::Bpchar(length),
            ("VARBINARY", Some(length)) => Self::Bytes(Length::Max(length)),
            ("BINARY", Some(length)) => Self::Bytes(Length::Fixed(length)),
            (_, digits) => Self::with_digits(data_type, digits.map(|digits| digits as u32)),
        }
    }
}

/// Writes the name in PostgreSQL's SQL, without modifiers.
impl fmt::Display for SqlType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Array(element) | Self::Vector { element, .. } => write!(f, "{element}[]"),
            Self::Enum(of) => f.write_str(&of.name),
            Self::Record(_) => f.write_str("record"),
            _ => {
                let plain = self.clone().without_modifiers();
                let found = NAMES.iter().find(|(known, ..)| *known == plain);
                f.write_str(found.map_or("unknown", |(_, long, _)| long))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::TimeUnit;

    use super::*;

    #[test]
    fn a_column_type_survives_its_exact_sql() {
        let text = DataType::Utf8View;
        let millis = DataType::Timestamp(TimeUnit::Millisecond, None);
        let list = |element: &DataType| DataType::new_list(element.clone(), true);
        let cases = [
            (SqlType::Text, text.clone(), "STRING", "STRING"),
            (SqlType::Varchar(Length::Any), text.clone(), "STRING", "CHARACTER VARYING"),
            (SqlType::Varchar(Length::Fixed(4)), text.clone(), "CHAR(4)", "CHAR(4)"),
            (SqlType::Bpchar(Some(4)), text.clone(), "CHAR(4)", "BPCHAR(4)"),
            (
                SqlType::Varchar(Length::Max(4)).array(),
                list(&text),
                "ARRAY<STRING>",
                "VARCHAR(4)[]",
            ),
            (SqlType::Uuid.array(), list(&text), "ARRAY<UUID>", "ARRAY<UUID>"),
            (SqlType::Time(None), MICROTIME, "TIME", "MICROTIME(6)"),
            (SqlType::Time(Some(0)), MICROTIME, "TIME", "MICROTIME(0)"),
            (SqlType::Timestamp(None), millis.clone(), "TIMESTAMP(3)", "TIMESTAMP(3)"),
            (SqlType::Timestamp(Some(1)), millis, "TIMESTAMP(1)", "TIMESTAMP(1)"),
        ];
        for (sql_type, data_type, shown, exact) in cases {
            assert_eq!(sql_type.sql(&data_type), shown);
            assert_eq!(sql_type.exact_sql(&data_type), exact);
            assert_eq!(SqlType::of_exact_sql(exact, &data_type), sql_type);
        }
    }
}
