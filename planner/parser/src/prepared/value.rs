//! The values of parameters, and their literals.
//!
//! A value reaches the SQL either quoted, or after it has been parsed as a number or a boolean. So
//! no value can change the structure of its statement.

use rainstorm_core::postgres::number::plain_decimal;
pub use rainstorm_functions::values::parse_boolean;
use sqlparser::keywords::Keyword;

use crate::types::text_sql;

/// The type of a parameter, or of the elements of an array.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    /// No type is known. The value is a string literal, which its context may convert.
    Unknown,
    /// BOOLEAN.
    Boolean,
    /// SMALLINT.
    SmallInt,
    /// INT.
    Int,
    /// BIGINT.
    BigInt,
    /// FLOAT.
    Float,
    /// DOUBLE.
    Double,
    /// DECIMAL, with as many digits as the value has.
    Decimal,
    /// STRING.
    String,
    /// BYTES, in hexadecimal digits.
    Bytes,
    /// DATE.
    Date,
    /// TIME.
    Time,
    /// TIMESTAMP.
    Timestamp,
    /// TIMESTAMP_LTZ.
    Instant,
    /// An interval, such as `1 day 2 hours`.
    Interval,
}

/// The value of a parameter, as text. `None` is NULL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    /// A single value.
    Scalar(ValueType, Option<String>),
    /// An array of one dimension.
    Array(ValueType, Option<Vec<Option<String>>>),
}

impl Value {
    /// Returns the SQL of the value, or the reason why it is invalid.
    pub(super) fn literal(&self) -> Result<String, String> {
        match self {
            Self::Scalar(kind, text) => kind.literal(text.as_deref()),
            // CAST does not take this type.
            Self::Array(ValueType::Interval, None) => {
                Ok("CASE WHEN FALSE THEN ARRAY[INTERVAL '0 days'] END".to_owned())
            }
            Self::Array(ValueType::Interval, Some(elements)) if elements.is_empty() => {
                Ok("ARRAY_SLICE(ARRAY[INTERVAL '0 days'], 2, 1)".to_owned())
            }
            Self::Array(kind, None) => Ok(format!("CAST(NULL AS ARRAY<{}>)", kind.name())),
            Self::Array(kind, Some(elements)) if elements.is_empty() => {
                Ok(format!("CAST(ARRAY[] AS ARRAY<{}>)", kind.name()))
            }
            Self::Array(kind, Some(elements)) => {
                let elements = elements.iter().map(|it| kind.literal(it.as_deref()));
                Ok(format!("ARRAY[{}]", elements.collect::<Result<Vec<_>, _>>()?.join(", ")))
            }
        }
    }

    /// Returns the SQL of the value after LIMIT or OFFSET, where a stream takes no expression. NULL
    /// omits the clause.
    pub(super) fn row_count(&self, clause: Keyword) -> Result<String, String> {
        let count = match (self, clause) {
            (Self::Scalar(_, None), Keyword::LIMIT) => return Ok("ALL".to_owned()),
            (Self::Scalar(_, None), Keyword::OFFSET) => Some(0),
            (Self::Scalar(_, Some(text)), _) => text.trim().parse::<u64>().ok(),
            _ => None,
        };
        count.map(|count| count.to_string()).ok_or_else(|| "expected a number of rows".to_owned())
    }
}

impl ValueType {
    /// Finds one of these types by its name in SQL.
    pub(super) fn named(name: &str, types: &[Self]) -> Option<Self> {
        types.iter().copied().find(|kind| kind.name().eq_ignore_ascii_case(name))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::SmallInt => "SMALLINT",
            Self::Int => "INT",
            Self::BigInt => "BIGINT",
            Self::Float => "FLOAT",
            Self::Double => "DOUBLE",
            Self::Decimal => "DECIMAL",
            Self::Unknown | Self::String => "STRING",
            Self::Bytes => "BYTES",
            Self::Date => "DATE",
            Self::Time => "TIME",
            Self::Timestamp => "TIMESTAMP",
            Self::Instant => "TIMESTAMP_LTZ",
            Self::Interval => "INTERVAL",
        }
    }

    fn literal(self, text: Option<&str>) -> Result<String, String> {
        let name = self.name();
        let Some(text) = text else {
            return Ok(match self {
                Self::Unknown => "NULL".to_owned(),
                // CAST does not take this type.
                Self::Interval => "CASE WHEN FALSE THEN INTERVAL '0 days' END".to_owned(),
                // Without the digits, the statement would get a warning.
                Self::Decimal => "CAST(NULL AS DECIMAL(10, 0))".to_owned(),
                _ => format!("CAST(NULL AS {name})"),
            });
        };
        let literal = match self {
            Self::Unknown | Self::String => Some(text_sql(text)),
            Self::Boolean => parse_boolean(text.trim()).map(|value| value.to_string()),
            Self::SmallInt | Self::Int | Self::BigInt => {
                text.trim().parse::<i64>().ok().map(|value| format!("CAST({value} AS {name})"))
            }
            Self::Float | Self::Double => {
                let is_number = text.trim().parse::<f64>().is_ok();
                // FLOAT has 64 bits in PostgreSQL's dialect.
                let name = if self == Self::Float { "REAL" } else { name };
                is_number.then(|| format!("CAST({} AS {name})", text_sql(text.trim())))
            }
            Self::Decimal => decimal(text.trim()),
            Self::Bytes => {
                let is_hex = text.bytes().all(|digit| digit.is_ascii_hexdigit());
                (is_hex && text.len().is_multiple_of(2)).then(|| format!("X'{text}'"))
            }
            Self::Date | Self::Time | Self::Timestamp | Self::Instant | Self::Interval => {
                Some(format!("{name} {}", text_sql(text)))
            }
        };
        literal.ok_or_else(|| format!("expected a {name}"))
    }
}

/// Returns a cast to the narrowest DECIMAL that holds a number. Without the cast, `5` would be an
/// INT and `5e0` a DOUBLE.
fn decimal(text: &str) -> Option<String> {
    let digits = plain_decimal(text)?;
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    let scale = fraction.len();
    let precision = (whole.trim_start_matches(['-', '0']).len() + scale).max(1);
    Some(format!("CAST('{digits}' AS DECIMAL({precision}, {scale}))"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_keeps_all_its_digits() {
        for (text, number, digits) in [
            ("5", "5", "1, 0"),
            ("-001.50", "-1.50", "3, 2"),
            ("0", "0", "1, 0"),
            (".005", "0.005", "3, 3"),
            ("1.5E+3", "1500", "4, 0"),
            ("15e-4", "0.0015", "4, 4"),
        ] {
            assert_eq!(decimal(text).unwrap(), format!("CAST('{number}' AS DECIMAL({digits}))"));
        }
        for text in ["", "NaN", "1e", "--1", "1.2.3", "1e999999"] {
            assert_eq!(decimal(text), None, "{text}");
        }
    }

    #[test]
    fn sql_in_a_value_is_quoted_or_refused() {
        use ValueType::*;
        let text = Some("1') OR ('1");
        for kind in [Boolean, SmallInt, Int, BigInt, Float, Double, Decimal, Bytes] {
            assert_eq!(kind.literal(text).unwrap_err(), format!("expected a {}", kind.name()));
        }
        for kind in [Unknown, String, Date, Time, Timestamp, Instant, Interval] {
            assert!(kind.literal(text).unwrap().ends_with("'1'') OR (''1'"));
        }
    }
}
