//! PostgreSQL's built-in types, from `postgres_types.txt`, with their names and modifiers.

use std::sync::LazyLock;

use arrow::datatypes::{DataType, TimeUnit};
use rainstorm_core::sql_type::{Length, MICROTIME, SqlType, map_arrow_leaf, stored_digits};
use rainstorm_core::time::instant_type;
use serde::{Deserialize, Serialize};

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
    let lines = include_str!("postgres_types.txt").lines().filter(|line| !line.starts_with('#'));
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

/// A type with its modifier, which is -1 if it has none. A built-in type is stored as its SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Type {
    pub oid: i64,
    pub modifier: i64,
}

impl TryFrom<String> for Type {
    type Error = String;

    fn try_from(sql: String) -> Result<Self, String> {
        Self::parse(&sql).ok_or_else(|| format!("unknown type '{sql}'"))
    }
}

impl From<Type> for String {
    fn from(of: Type) -> Self {
        of.sql().unwrap_or_default()
    }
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
    pub fn of_stored(sql_type: &SqlType, data_type: &DataType) -> Self {
        let name = match (data_type, sql_type) {
            (DataType::List(item), _) if !item.data_type().is_nested() => {
                let element = Self::of_stored(sql_type.leaf(), item.data_type());
                let oid = element.built_in().map_or(TEXT, |(of, _)| of.array_oid);
                return Self { oid, ..element };
            }
            (nested, _) if nested.is_nested() => "json",
            (DataType::UInt8, _) => "int2",
            (DataType::UInt16, _) => "int4",
            (DataType::UInt32 | DataType::UInt64, _) => "int8",
            (DataType::Decimal256(..), _) => "numeric",
            (DataType::BinaryView | DataType::LargeBinary, _) => "bytea",
            (_, SqlType::Varchar(Length::Fixed(_))) => "bpchar",
            _ => sql_type.short_name().unwrap_or("text").trim_matches('"'),
        };
        let oid = ALL.iter().find(|of| of.name == name).map_or(TEXT, |of| of.oid);
        let modifier = match data_type {
            DataType::Decimal128(precision, scale) => {
                Some((i64::from(*precision) << 16 | i64::from(*scale)) + HEADER)
            }
            DataType::Timestamp(..) => {
                let digits = sql_type.digits().or_else(|| stored_digits(data_type));
                digits.filter(|digits| *digits < 6).map(i64::from)
            }
            _ if sql_type.is_text() => sql_type.length().map(|length| length as i64 + HEADER),
            _ => sql_type.digits().map(i64::from),
        };
        Self { oid, modifier: modifier.unwrap_or(-1) }
    }

    /// Like [`of_stored`](Self::of_stored), for values about which only their Arrow type is known.
    pub fn of_arrow(data_type: &DataType) -> Self {
        Self::of_stored(&SqlType::of_arrow(data_type), data_type)
    }

    /// Gives a column that is declared with this type what only the dialect `postgres` keeps of it.
    pub fn refine(self, sql_type: &mut SqlType, data_type: &mut DataType) {
        let length = self.length().map(i64::cast_unsigned);
        let leaf = match self.built_in().map(|(of, _)| of.name) {
            Some("bpchar") => SqlType::Bpchar(length),
            Some("varchar") => SqlType::Varchar(length.map_or(Length::Any, Length::Max)),
            Some("time") => {
                *data_type = map_arrow_leaf(data_type, &|_| MICROTIME);
                SqlType::with_digits(&MICROTIME, self.modifier.try_into().ok())
            }
            _ => return,
        };
        *sql_type = std::mem::take(sql_type).map_leaf(|_| leaf);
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

/// Returns the SQL type of a type in the catalog's tables.
pub fn sql_type(name: &str) -> SqlType {
    match name.strip_suffix("[]") {
        Some(element) => sql_type(element).array(),
        None => SqlType::named(name).unwrap_or_default(),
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
