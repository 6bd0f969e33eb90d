//! The interpreter's values and rows.

use std::cmp::Ordering;
use std::fmt::{Display, Formatter};

/// Midnight of 2024-01-01 in milliseconds: where event time and the clock begin.
pub(crate) const START_MS: i64 = 1_704_067_200_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Int,
    Float,
    Text,
    Bool,
    /// Times in microseconds, whatever the column's precision.
    Time,
}

#[derive(Debug, Clone)]
pub(crate) enum Value {
    Null,
    Int(i64),
    Float(f64),
    Text(String),
    Bool(bool),
    Time(i64),
    /// A `TIMESTAMP_LTZ` that the engine emitted. The interpreter has only times in UTC.
    Instant(i64),
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.order(other).is_eq()
    }
}

impl Value {
    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Compares as SQL does: unknown where either is NULL.
    pub(crate) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Null, _) | (_, Self::Null) => None,
            _ => Some(self.order(other)),
        }
    }

    /// Orders values of one type, NULL first.
    pub(crate) fn order(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Null, Self::Null) => Ordering::Equal,
            (Self::Null, _) => Ordering::Less,
            (_, Self::Null) => Ordering::Greater,
            (Self::Int(a), Self::Int(b)) | (Self::Time(a), Self::Time(b)) => a.cmp(b),
            (Self::Text(a), Self::Text(b)) => a.cmp(b),
            (Self::Bool(a), Self::Bool(b)) => a.cmp(b),
            (a, b) => a.number().total_cmp(&b.number()),
        }
    }

    /// Returns a number as a float, with one zero and one NaN; zero for what is none.
    pub(crate) fn number(&self) -> f64 {
        match self {
            Self::Int(number) => *number as f64,
            Self::Float(number) if number.is_nan() => f64::NAN,
            Self::Float(number) => *number + 0.0,
            _ => 0.0,
        }
    }

    /// Returns a time in milliseconds, rounded down.
    pub(crate) fn ms(&self) -> Option<i64> {
        match self {
            Self::Time(micros) => Some(micros.div_euclid(1000)),
            _ => None,
        }
    }

    pub(crate) fn json(&self) -> String {
        match self {
            Self::Null => "null".to_owned(),
            Self::Text(_) | Self::Time(_) => format!("\"{self}\""),
            Self::Float(number) if !number.is_finite() => format!("\"{number}\""),
            Self::Float(number) => format!("{number:.1}"),
            _ => self.to_string(),
        }
    }
}

/// Times are written as on the first of January 2024 and the days around it.
impl Display for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Int(number) => write!(f, "{number}"),
            // Rounding does not touch these digits, and no fraction of small numbers ends just behind them.
            Self::Float(_) => write!(f, "{:.6}", self.number() + 1.234e-8),
            Self::Text(text) => f.write_str(text),
            Self::Bool(truth) => f.write_str(if *truth { "TRUE" } else { "FALSE" }),
            Self::Time(micros) | Self::Instant(micros) => {
                let day = if *micros < START_MS * 1000 { "2023-12-31" } else { "2024-01-01" };
                let rest = micros.rem_euclid(86_400_000_000);
                let (seconds, fraction) = (rest / 1_000_000, rest % 1_000_000);
                let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
                write!(f, "{day} {hours:02}:{minutes:02}:{:02}.{fraction:06}", seconds % 60)
            }
        }
    }
}
