//! The SQL types that stand for the interpreter's types in one case.
//!
//! Each choice keeps the equality and order of values, so the interpreter needs no knowledge of it,
//! and every operator is tested with decimals, nested keys and instants.

use super::random::Random;
use super::value::{Type, Value};

/// Zones, each with its offset in minutes around the start of 2024. The windows of the generator
/// divide each offset, so they have the same rows in every zone.
const ZONES: [(&str, i64); 4] =
    [("UTC", 0), ("Europe/Berlin", 60), ("Asia/Kathmandu", 345), ("America/St_Johns", -210)];

/// The type that holds a string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Nesting {
    #[default]
    None,
    Array,
    Row,
}

/// The default is DOUBLE, STRING and TIMESTAMP.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Types {
    /// Whether fractions are DECIMAL.
    decimal: bool,
    nesting: Nesting,
    /// The session time zone and its offset, if event time is `TIMESTAMP_LTZ`.
    zone: Option<(&'static str, i64)>,
}

impl Types {
    pub(crate) fn random(random: &mut Random) -> Self {
        Self {
            decimal: random.percent(70),
            nesting: *random.pick(&[Nesting::None, Nesting::Array, Nesting::Row]),
            zone: random.percent(70).then(|| *random.pick(&ZONES)),
        }
    }

    pub(crate) fn settings(self) -> String {
        let set = |(zone, _)| format!("SET 'table.local-time-zone' = '{zone}';\n");
        self.zone.map_or_default(set)
    }

    pub(crate) fn timestamp(self) -> &'static str {
        if self.zone.is_some() { "TIMESTAMP_LTZ" } else { "TIMESTAMP" }
    }

    /// Returns how far local time is ahead of UTC, in microseconds.
    pub(crate) fn offset_micros(self) -> i64 {
        self.zone.map_or(0, |(_, minutes)| minutes * 60_000_000)
    }

    pub(crate) fn name(self, of: Type) -> &'static str {
        match (of, self.nesting) {
            (Type::Int, _) => "BIGINT",
            (Type::Float, _) if self.decimal => "DECIMAL(12, 3)",
            (Type::Float, _) => "DOUBLE",
            (Type::Text, Nesting::None) => "STRING",
            (Type::Text, Nesting::Array) => "ARRAY<STRING>",
            (Type::Text, Nesting::Row) => "ROW<x STRING>",
            (Type::Bool, _) => "BOOLEAN",
            (Type::Time, _) => "TIMESTAMP(6)",
        }
    }

    /// Prints a literal. A time is printed as local time, which converts to an instant implicitly.
    pub(crate) fn literal(self, value: &Value, of: Type) -> String {
        match (value, self.nesting) {
            (Value::Null, _) => format!("CAST(NULL AS {})", self.name(of)),
            (Value::Float(number), _) => format!("CAST({number:.1} AS {})", self.name(of)),
            (Value::Text(text), Nesting::None) => format!("'{text}'"),
            (Value::Text(text), Nesting::Array) => format!("ARRAY['{text}']"),
            (Value::Text(text), Nesting::Row) => format!("CAST(ROW('{text}') AS ROW<x STRING>)"),
            (Value::Time(micros), _) => {
                format!("TIMESTAMP '{}'", Value::Time(micros + self.offset_micros()))
            }
            _ => value.to_string(),
        }
    }

    pub(crate) fn json(self, value: &Value) -> String {
        match (value, self.nesting) {
            (Value::Text(text), Nesting::Array) => format!("[\"{text}\"]"),
            (Value::Text(text), Nesting::Row) => format!("{{\"x\": \"{text}\"}}"),
            (Value::Time(_), _) if self.zone.is_some() => format!("\"{value}Z\""),
            _ => value.json(),
        }
    }
}
