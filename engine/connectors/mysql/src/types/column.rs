//! The type of a column on the server. Positions and subscriptions store it.

use serde::{Deserialize, Serialize};

use super::charset::Charset;
use crate::sql::Tokens;

/// The part of a type that decides how its values are decoded. Times have their fractional digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    /// An integer of this many bytes.
    Signed(u8),
    Unsigned(u8),
    Year,
    Bit(u8),
    Decimal(u8, u8),
    Float,
    Double,
    Date,
    Time(u8),
    DateTime(u8),
    Timestamp(u8),
    Char,
    Varchar,
    Text,
    Binary(u8),
    Varbinary,
    Blob,
    Enum,
    Set,
    Json,
    /// A geometry or a vector, which is read as the bytes that the server stores.
    Opaque,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ColumnType {
    pub(crate) kind: Kind,
    /// The maximum length of a string, the display width of an integer, or the digits of a float.
    pub(crate) length: u64,
    /// The members of an ENUM or a SET.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) labels: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) sql_type: ColumnType,
    pub(crate) charset: Charset,
    pub(crate) is_nullable: bool,
    pub(crate) is_auto_increment: bool,
}

impl ColumnType {
    /// Reads a type as the catalog or ALTER TABLE writes it. Returns `None` if it is unknown.
    pub(crate) fn parse(tokens: &mut Tokens<'_>) -> Option<Self> {
        let mut name = tokens.text()?.to_ascii_lowercase();
        tokens.skip("PRECISION");
        if tokens.skip("VARYING") {
            "varchar".clone_into(&mut name);
        }
        let mut arguments = Vec::new();
        if tokens.skip_symbol('(') {
            while !tokens.skip_symbol(')') {
                arguments.push(tokens.text()?);
                tokens.skip_symbol(',');
            }
        }
        if let "enum" | "set" = name.as_str() {
            let labels = arguments.iter().map(|label| label.trim_end_matches(' ').to_owned());
            let kind = if name == "enum" { Kind::Enum } else { Kind::Set };
            return Some(Self { kind, length: 0, labels: labels.collect() });
        }
        tokens.skip("SIGNED");
        let is_unsigned = tokens.skip_any(&["UNSIGNED", "ZEROFILL"]);
        let numbers: Vec<_> = arguments.iter().map(|it| it.parse().ok()).collect::<Option<_>>()?;
        let (kind, length) = kind_and_length(&name, &numbers, is_unsigned)?;
        Some(Self { kind, length, labels: Vec::new() })
    }

    /// Returns whether ALTER TABLE leaves every value as it is when it gives a column the `new` type.
    /// The log does not have the rows that it rewrites.
    pub(crate) fn is_kept_by(&self, new: &Self) -> bool {
        use Kind::{Blob, Char, Double, Enum, Float, Set, Text, Varbinary, Varchar};
        match (self.kind, new.kind) {
            (Char, Char | Varchar)
            | (Varchar, Varchar)
            | (Text, Text)
            | (Varbinary, Varbinary | Blob)
            | (Blob, Blob) => self.length <= new.length,
            // The length of a TEXT is in bytes.
            (Char | Varchar, Text) => self.length * 4 <= new.length,
            (Enum, Enum) => self.labels.iter().all(|label| new.labels.contains(label)),
            (Set, Set) => new.labels.starts_with(&self.labels),
            (Float, Float) | (Double, Double) => self.length == new.length,
            (old, new) => old == new,
        }
    }

    /// Returns whether `new` is another type of number that has all values of this one.
    pub(crate) fn is_widened_by(&self, new: &Self) -> bool {
        use Kind::{Decimal, Signed, Unsigned};
        match (self.kind, new.kind) {
            (Signed(old) | Unsigned(old), Signed(new)) | (Unsigned(old), Unsigned(new)) => {
                old < new
            }
            (Decimal(old, scale), Decimal(new, new_scale)) => old < new && scale == new_scale,
            _ => false,
        }
    }
}

fn kind_and_length(name: &str, numbers: &[u64], is_unsigned: bool) -> Option<(Kind, u64)> {
    let number = |index: usize, default| numbers.get(index).copied().unwrap_or(default);
    let small = |index, default| u8::try_from(number(index, default)).ok();
    let integer = |bytes| {
        (if is_unsigned { Kind::Unsigned(bytes) } else { Kind::Signed(bytes) }, number(0, 0))
    };
    let large = if name.ends_with("text") { Kind::Text } else { Kind::Blob };
    Some(match (name, numbers) {
        ("bool" | "boolean", _) => (Kind::Signed(1), 1),
        ("tinyint", _) => integer(1),
        ("smallint", _) => integer(2),
        ("mediumint", _) => integer(3),
        ("int" | "integer", _) => integer(4),
        ("bigint", _) => integer(8),
        ("year", _) => (Kind::Year, 0),
        ("bit", _) => (Kind::Bit(small(0, 1)?), 0),
        ("decimal" | "numeric" | "dec", _) => (Kind::Decimal(small(0, 10)?, small(1, 0)?), 0),
        ("float", [] | [..=24]) => (Kind::Float, 0),
        ("float", [digits, scale]) => (Kind::Float, digits * 100 + scale),
        ("double", [digits, scale]) => (Kind::Double, digits * 100 + scale),
        ("float" | "double", _) => (Kind::Double, 0),
        ("date", _) => (Kind::Date, 0),
        ("time", _) => (Kind::Time(small(0, 0)?), 0),
        ("datetime", _) => (Kind::DateTime(small(0, 0)?), 0),
        ("timestamp", _) => (Kind::Timestamp(small(0, 0)?), 0),
        ("char" | "character", _) => (Kind::Char, number(0, 1)),
        ("varchar", [length]) => (Kind::Varchar, *length),
        ("binary", _) => (Kind::Binary(small(0, 1)?), 0),
        ("varbinary", [length]) => (Kind::Varbinary, *length),
        ("tinytext" | "tinyblob", []) => (large, 0xff),
        ("text" | "blob", []) => (large, 0xffff),
        ("mediumtext" | "mediumblob", []) => (large, 0xff_ffff),
        ("longtext" | "longblob", []) => (large, 0xffff_ffff),
        ("json", _) => (Kind::Json, 0),
        ("geometry" | "geomcollection" | "geometrycollection" | "vector", _) => (Kind::Opaque, 0),
        ("point" | "linestring" | "polygon", _) => (Kind::Opaque, 0),
        ("multipoint" | "multilinestring" | "multipolygon", _) => (Kind::Opaque, 0),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{SqlMode, tokenize};

    fn parse(text: &str) -> ColumnType {
        ColumnType::parse(&mut Tokens(&tokenize(text, SqlMode::default()))).unwrap()
    }

    #[test]
    fn only_a_change_that_rewrites_no_value_keeps_a_type() {
        for (old, new, is_kept) in [
            ("int", "INTEGER(11) NOT NULL", true),
            ("int", "int unsigned", false),
            ("decimal(10,0)", "NUMERIC", true),
            ("decimal(10,2)", "decimal(12,1)", false),
            ("float", "float(7,2)", false),
            ("char(3)", "CHARACTER VARYING(3)", true),
            ("varchar(3)", "char(3)", false),
            ("varchar(9)", "varchar(8)", false),
            ("varchar(255)", "tinytext", false),
            ("varchar(255)", "text", true),
            ("binary(3)", "binary(4)", false),
            ("datetime(3)", "datetime", false),
            ("enum('a','it''s')", r"ENUM('it\'s', 'b', 'a')", true),
            ("enum('a','b')", "enum('a','B')", false),
            ("set('a','b')", "set('b','a')", false),
        ] {
            assert_eq!(parse(old).is_kept_by(&parse(new)), is_kept, "{old} to {new}");
        }
    }

    #[test]
    fn a_wider_number_has_every_old_value() {
        assert!(parse("int unsigned").is_widened_by(&parse("bigint")));
        assert!(!parse("int").is_widened_by(&parse("bigint unsigned")));
    }
}
