//! PostgreSQL's built-in types, from `types.txt`, with their names and modifiers.

use std::sync::LazyLock;

use arrow::datatypes::{DataType, TimeUnit};
use rainstorm_core::time::instant_type;

pub const DEFAULT_COLLATION: i64 = 100;
pub const TEXT: i64 = 25;
const BPCHAR: i64 = 1042;
const VARCHAR: i64 = 1043;
const NUMERIC: i64 = 1700;
/// What a modifier adds to a length or a precision.
const HEADER: i64 = 4;

/// The input, output, receive and send functions of a type, with their ids.
pub type Functions = [(i64, &'static str); 4];
pub const OF_ARRAYS: Functions =
    [(750, "array_in"), (751, "array_out"), (2400, "array_recv"), (2401, "array_send")];
pub const OF_ENUMS: Functions =
    [(3506, "enum_in"), (3507, "enum_out"), (3532, "enum_recv"), (3533, "enum_send")];

/// A type that is not an array.
pub struct BuiltIn {
    pub oid: i64,
    pub array_oid: i64,
    pub name: &'static str,
    pub size: i64,
    pub category: &'static str,
    pub functions: Functions,
    /// Its name in SQL.
    pub sql: &'static str,
}

pub static ALL: LazyLock<Vec<BuiltIn>> = LazyLock::new(|| {
    let lines = include_str!("types.txt").lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| BuiltIn::parse(line).expect("tests read each type")).collect()
});

impl BuiltIn {
    fn parse(line: &'static str) -> Option<Self> {
        let parts: Vec<_> = line.splitn(10, ' ').collect();
        let [oid, array_oid, name, size, category, ref functions @ .., sql] = parts[..] else {
            return None;
        };
        let function = |text: &&'static str| {
            text.split_once(':').and_then(|(oid, name)| Some((oid.parse().ok()?, name)))
        };
        let functions =
            functions.iter().map(function).collect::<Option<Vec<_>>>()?.try_into().ok()?;
        Some(Self {
            oid: oid.parse().ok()?,
            array_oid: array_oid.parse().ok()?,
            name,
            size: size.parse().ok()?,
            category,
            functions,
            sql,
        })
    }

    pub fn collation(&self) -> i64 {
        if self.category == "S" { DEFAULT_COLLATION } else { 0 }
    }

    /// Returns how PostgreSQL would store its values.
    pub fn storage(&self) -> &'static str {
        match (self.oid, self.size) {
            (NUMERIC, _) => "m",
            (_, -1) => "x",
            _ => "p",
        }
    }
}

/// Returns the functions of all types.
pub fn functions() -> impl Iterator<Item = (i64, &'static str)> {
    let all = ALL.iter().flat_map(|of| of.functions).chain(OF_ARRAYS).chain(OF_ENUMS);
    all.filter(|(oid, _)| *oid != 0)
}

/// A type with its modifier, which is -1 if it has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Type {
    pub oid: i64,
    pub modifier: i64,
}

impl Type {
    pub fn plain(oid: i64) -> Self {
        Self { oid, modifier: -1 }
    }

    /// Returns the built-in type that it is, or that its elements are, and whether it is an array.
    pub fn built_in(self) -> Option<(&'static BuiltIn, bool)> {
        let found = ALL
            .iter()
            .find(|of| of.oid == self.oid || (of.array_oid == self.oid && self.oid != 0))?;
        Some((found, found.oid != self.oid))
    }

    /// Parses a built-in type in PostgreSQL's SQL.
    pub fn parse(sql: &str) -> Option<Self> {
        let sql = sql.trim().to_ascii_lowercase();
        let sql = sql.strip_prefix("pg_catalog.").unwrap_or(&sql);
        if let Some(element) = sql
            .strip_suffix("[]")
            .or_else(|| sql.strip_suffix(" array"))
            .or_else(|| sql.strip_prefix('_'))
        {
            let element = Self::parse(element)?;
            return Some(Self { oid: element.built_in()?.0.array_oid, ..element });
        }
        let (head, rest) = sql.split_once('(').unwrap_or((sql, ")"));
        let (numbers, tail) = rest.split_once(')')?;
        let numbers = numbers
            .split_terminator(',')
            .map(|number| number.trim().parse::<u32>().ok().map(i64::from));
        let numbers = numbers.collect::<Option<Vec<_>>>()?;
        let words =
            head.split_whitespace().chain(tail.split_whitespace()).collect::<Vec<_>>().join(" ");
        let name = match words.as_str() {
            "int" | "serial" | "serial4" => "int4",
            "bigserial" | "serial8" => "int8",
            "smallserial" | "serial2" => "int2",
            "decimal" | "dec" => "numeric",
            "float" if numbers.first().is_some_and(|bits| *bits <= 24) => "float4",
            "float" => "float8",
            "char" => "bpchar",
            "char varying" => "varchar",
            other => other,
        };
        let found = ALL.iter().find(|of| of.sql == name || of.name == name.trim_matches('"'))?;
        let modifier = match (found.oid, &numbers[..]) {
            (BPCHAR, []) if words != "bpchar" => 1 + HEADER,
            (BPCHAR | VARCHAR, [length]) => length + HEADER,
            (NUMERIC, [precision]) => (precision << 16) + HEADER,
            (NUMERIC, [precision, scale]) => (precision << 16 | scale) + HEADER,
            (_, [digits]) if found.category == "D" => *digits.min(&6),
            _ => -1,
        };
        Some(Self { oid: found.oid, modifier })
    }

    /// Returns the type that holds the values of a column. Rows, maps and arrays of nested values are JSON.
    pub fn of_stored(declared: &str, data_type: &DataType) -> Self {
        let sql = match data_type {
            DataType::List(element) if !element.data_type().is_nested() => {
                let declared = declared.trim_start_matches("ARRAY<").trim_end_matches('>');
                let element = Self::of_stored(declared, element.data_type());
                return Self {
                    oid: element.built_in().map_or(TEXT, |(of, _)| of.array_oid),
                    ..element
                };
            }
            nested if nested.is_nested() => "json",
            DataType::Boolean => "bool",
            DataType::Int8 | DataType::Int16 | DataType::UInt8 => "int2",
            DataType::Int32 | DataType::UInt16 => "int4",
            DataType::Int64 | DataType::UInt32 | DataType::UInt64 => "int8",
            DataType::Float32 => "float4",
            DataType::Float64 => "float8",
            DataType::Decimal128(precision, scale) => &format!("numeric({precision}, {scale})"),
            DataType::Decimal256(..) => "numeric",
            DataType::Binary | DataType::BinaryView | DataType::LargeBinary => "bytea",
            DataType::Date32 => "date",
            DataType::Time32(_) | DataType::Time64(_) => "time",
            DataType::Timestamp(_, zone) => {
                let digits =
                    declared.split_once('(').map(|(_, rest)| rest).filter(|rest| *rest < "6");
                let digits = digits.map(|rest| format!("({rest}")).unwrap_or_default();
                &format!("timestamp{}{digits}", if zone.is_some() { "tz" } else { "" })
            }
            DataType::Interval(_) | DataType::Duration(_) => "interval",
            _ => declared,
        };
        Self::parse(sql).unwrap_or(Self::plain(TEXT))
    }

    /// Returns the name of a built-in type in SQL.
    pub fn sql(self) -> Option<String> {
        let (of, is_array) = self.built_in()?;
        let size = match (self.length(), self.precision()) {
            _ if self.modifier < 0 => String::new(),
            (Some(length), _) => format!("({length})"),
            (_, Some((precision, _, Some(scale)))) if of.oid == NUMERIC => {
                format!("({precision},{scale})")
            }
            _ if of.category == "D" => format!("({})", self.modifier),
            _ => String::new(),
        };
        let name = match of.sql.split_once(" with") {
            Some((name, zone)) => format!("{name}{size} with{zone}"),
            None => format!("{}{size}", of.sql),
        };
        Some(if is_array { name + "[]" } else { name })
    }

    /// Returns the most characters of a string.
    pub fn length(self) -> Option<i64> {
        let has_length = [BPCHAR, VARCHAR].contains(&self.built_in()?.0.oid) && self.modifier >= 0;
        has_length.then_some(self.modifier - HEADER)
    }

    /// Returns the precision of a number, its radix and its scale.
    pub fn precision(self) -> Option<(i64, i64, Option<i64>)> {
        let of = self.built_in()?.0;
        Some(match of.name {
            "int2" | "int4" | "int8" => (of.size * 8, 2, Some(0)),
            "float4" => (24, 2, None),
            "float8" => (53, 2, None),
            "numeric" if self.modifier >= 0 => {
                ((self.modifier - HEADER) >> 16, 10, Some((self.modifier - HEADER) & 0xffff))
            }
            _ => return None,
        })
    }

    /// Returns the digits of the seconds of a time.
    pub fn datetime_precision(self) -> Option<i64> {
        match self.built_in()?.0 {
            BuiltIn { name: "date", .. } => Some(0),
            BuiltIn { category: "D" | "T", .. } => {
                Some(if self.modifier < 0 { 6 } else { self.modifier })
            }
            _ => None,
        }
    }
}

/// Returns the Arrow type of a type in the catalog's tables and functions.
pub fn arrow_type(name: &str) -> DataType {
    if let Some(element) = name.strip_suffix("[]").or_else(|| name.strip_suffix("vector")) {
        return DataType::new_list(arrow_type(element), true);
    }
    match name {
        "bool" => DataType::Boolean,
        "int2" => DataType::Int16,
        "int4" => DataType::Int32,
        "float4" => DataType::Float32,
        "float8" => DataType::Float64,
        "bytea" => DataType::Binary,
        "timestamptz" => instant_type(TimeUnit::Microsecond),
        _ if ["int8", "oid"].contains(&name) || name.starts_with("reg") => DataType::Int64,
        _ => DataType::Utf8View,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_printed_as_postgresql_prints_them() {
        let cases = [
            ("VARCHAR (40)", "character varying(40)"),
            ("char", "character(1)"),
            ("decimal(10, 2)", "numeric(10,2)"),
            ("numeric(5)", "numeric(5,0)"),
            ("timestamptz(3)", "timestamp(3) with time zone"),
            ("timestamp(6) without time zone", "timestamp(6) without time zone"),
            ("varchar(3)[]", "character varying(3)[]"),
            ("float(10)", "real"),
            ("bigserial", "bigint"),
            ("\"char\"", "\"char\""),
        ];
        for (written, printed) in cases {
            assert_eq!(Type::parse(written).and_then(Type::sql).as_deref(), Some(printed));
        }
        assert_eq!(Type::parse("mood"), None);
    }
}
