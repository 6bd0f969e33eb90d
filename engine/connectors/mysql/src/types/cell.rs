//! One value of the server.

use std::borrow::Cow;

use arrow::datatypes::i256;
use mysql_async::Value;
use rainstorm_core::time::calendar::{civil_from_days, days_from_civil, days_of_month};

use super::charset::Charset;
use super::column::{Column, Kind};

pub(super) const DAY_MICROS: i64 = 86_400_000_000;

/// A date and a time of day. The date may be zero or invalid. A TIMESTAMP is in UTC.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Civil {
    pub(crate) year: u32,
    pub(crate) month: u32,
    pub(crate) day: u32,
    pub(crate) micros_of_day: i64,
}

impl Civil {
    /// Converts a TIMESTAMP, of which the value 0 is the zero date.
    pub(crate) fn of_instant(micros: i64) -> Self {
        if micros == 0 {
            return Self::default();
        }
        let (year, month, day) = civil_from_days(micros / DAY_MICROS);
        Self { year: year as u32, month, day, micros_of_day: micros % DAY_MICROS }
    }

    pub(super) fn is_zero(self) -> bool {
        self.month == 0 || self.day == 0
    }

    /// Returns the days since 1970, unless the month has no such day.
    pub(super) fn days(self) -> Option<i64> {
        let exists = i64::from(self.day) <= days_of_month(self.year.into(), self.month.into());
        exists.then(|| days_from_civil(self.year.into(), self.month, self.day))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Cell<'a> {
    Null,
    Integer(i128),
    /// The digits without the point, and the scale.
    Decimal(i256, u8),
    /// A DOUBLE, or exactly a FLOAT.
    Float(f64),
    Civil(Civil),
    /// A TIME in microseconds.
    Time(i64),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
}

impl<'a> Cell<'a> {
    /// Decodes a string. Invalid text stays bytes, which fit no STRING column.
    pub(crate) fn of_string(bytes: &'a [u8], charset: Charset) -> Self {
        charset.decode(bytes).map_or(Self::Bytes(bytes.into()), Self::Text)
    }

    /// Decodes a value in the result of a prepared statement.
    pub(crate) fn of_result(value: &'a Value, column: &Column) -> Option<Self> {
        let micros = |hours: u32, minutes: u8, seconds: u8, micros: u32| {
            let seconds = (i64::from(hours) * 60 + i64::from(minutes)) * 60 + i64::from(seconds);
            seconds * 1_000_000 + i64::from(micros)
        };
        Some(match *value {
            Value::NULL => Self::Null,
            Value::Int(number) => Self::Integer(number.into()),
            Value::UInt(number) => Self::Integer(number.into()),
            Value::Float(number) => Self::Float(number.into()),
            Value::Double(number) => Self::Float(number),
            Value::Date(year, month, day, hour, minute, second, fraction) => Self::Civil(Civil {
                year: year.into(),
                month: month.into(),
                day: day.into(),
                micros_of_day: micros(hour.into(), minute, second, fraction),
            }),
            Value::Time(is_negative, days, hours, minutes, seconds, fraction) => {
                let length = micros(days * 24 + u32::from(hours), minutes, seconds, fraction);
                Self::Time(if is_negative { -length } else { length })
            }
            Value::Bytes(ref bytes) => match column.sql_type.kind {
                Kind::Decimal(_, scale) => Self::Decimal(unscaled(bytes, scale)?, scale),
                Kind::Bit(_) => Self::Integer(bytes.iter().fold(0, |n, b| n << 8 | i128::from(*b))),
                Kind::Json => Self::of_string(bytes, Charset::Utf8),
                _ => Self::of_string(bytes, column.charset),
            },
        })
    }

    /// Returns MySQL's text of the value. Bytes are in hexadecimal.
    pub(crate) fn text(&self, kind: Kind) -> Cow<'_, str> {
        let digits = match kind {
            Kind::Time(digits) | Kind::DateTime(digits) | Kind::Timestamp(digits) => digits,
            _ => 0,
        };
        Cow::Owned(match self {
            Self::Null => return "NULL".into(),
            Self::Text(text) => return Cow::Borrowed(text),
            Self::Bytes(bytes) => hex::encode(bytes),
            Self::Integer(number) => number.to_string(),
            Self::Float(number) => number.to_string(),
            Self::Decimal(unscaled, 0) => unscaled.to_string(),
            Self::Decimal(unscaled, scale) => {
                let (sign, scale) =
                    (if unscaled.is_negative() { "-" } else { "" }, *scale as usize);
                let all = format!("{:0>1$}", unscaled.wrapping_abs().to_string(), scale + 1);
                let (whole, fraction) = all.split_at(all.len() - scale);
                format!("{sign}{whole}.{fraction}")
            }
            Self::Time(micros) => time_text(*micros, digits),
            Self::Civil(Civil { year, month, day, .. }) if kind == Kind::Date => {
                format!("{year:04}-{month:02}-{day:02}")
            }
            Self::Civil(Civil { year, month, day, micros_of_day }) => {
                format!("{year:04}-{month:02}-{day:02} {}", time_text(*micros_of_day, digits))
            }
        })
    }
}

/// Reads a decimal that has exactly `scale` digits after its point.
fn unscaled(text: &[u8], scale: u8) -> Option<i256> {
    if text.iter().skip_while(|byte| **byte != b'.').skip(1).count() != usize::from(scale) {
        return None;
    }
    let mut digits = text.iter().filter(|byte| byte.is_ascii_digit());
    let number = digits.try_fold(i256::ZERO, |number, digit| {
        number.wrapping_mul(i256::from_i128(10)).checked_add(i256::from_i128((digit - b'0').into()))
    })?;
    Some(if text.starts_with(b"-") { -number } else { number })
}

fn time_text(micros: i64, digits: u8) -> String {
    let (sign, seconds) = (if micros < 0 { "-" } else { "" }, micros.abs() / 1_000_000);
    let (hours, minutes, seconds) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    let mut text =
        format!("{sign}{hours:02}:{minutes:02}:{seconds:02}.{:06}", micros.abs() % 1_000_000);
    text.truncate(text.len() - if digits == 0 { 7 } else { 6_usize.saturating_sub(digits.into()) });
    text
}
