//! Derives the type of scalar values from their text.
//!
//! A value gets a type other than STRING only if that type keeps it: `007`, `+49` and an integer
//! beyond 64 bits are strings.

use std::sync::LazyLock;

use arrow::datatypes::{DataType, TimeUnit};
use regex::Regex;

use super::parse_value;

/// The number of significant digits that identify a DOUBLE.
const DOUBLE_DIGITS: usize = 17;
/// A DOUBLE holds every integer with this many digits.
const EXACT_DIGITS: usize = 15;

const DATE_LENGTH: usize = "2000-01-01".len();

/// A date, perhaps with a time and an offset.
static DATE_TIME: LazyLock<Regex> = LazyLock::new(|| {
    let pattern =
        r"(?-u)^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:[0-5]\d(\.\d{1,9})?)?(Z| ?[+-]\d\d(:?\d\d)?)?)?$";
    Regex::new(pattern).expect("the pattern is valid")
});
/// A time of day. The type TIME has milliseconds.
static TIME: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?-u)^([01]\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d{1,3}0{0,6})?)?$";
    Regex::new(pattern).expect("the pattern is valid")
});

/// The narrowest type that holds some values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// There is no value.
    Null,
    Boolean,
    Integer,
    /// An integer that a DOUBLE would round.
    LongInteger,
    Double,
    /// NaN or infinity, which are numbers only among other numbers.
    NotFinite,
    Date,
    Time,
    Timestamp {
        has_nanos: bool,
        has_offset: bool,
    },
    Text,
}

impl Kind {
    /// Returns the kind of a CSV field or a partition value. `point` is the decimal separator.
    pub fn of_field(field: &str, point: char) -> Self {
        let text = field.trim();
        if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") {
            return Self::Boolean;
        }
        if ["nan", "inf", "-inf"].contains(&text) {
            return Self::NotFinite;
        }
        Self::of_number(text, point).unwrap_or_else(|| Self::of_string(text))
    }

    /// Returns the kind of a JSON string, which is never taken for a finite number or a boolean.
    pub fn of_string(text: &str) -> Self {
        if ["NaN", "Infinity", "-Infinity"].contains(&text) {
            return Self::NotFinite;
        }
        match text.as_bytes() {
            [_, _, b':', ..] if TIME.is_match(text) => Self::Time,
            [_, _, _, _, b'-', ..] if DATE_TIME.is_match(text) => Self::of_date_time(text),
            _ => Self::Text,
        }
    }

    /// Returns the kind of a text that matches [`DATE_TIME`].
    fn of_date_time(text: &str) -> Self {
        let (kind, clock) = Self::of_date_time_form(text);
        let (date, time) = text.split_at(DATE_LENGTH);
        let has_nanos = matches!(kind, Self::Timestamp { has_nanos: true, .. });
        let unit = if has_nanos { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
        let is_valid = |text| parse_value(&DataType::Timestamp(unit, None), Some(text)).is_some();
        let with_seconds = (clock.len() == "T00:00".len())
            .then(|| format!("{date}{clock}:00{}", &time[clock.len()..]));
        if is_valid(with_seconds.as_deref().unwrap_or(text)) { kind } else { Self::Text }
    }

    /// Returns the kind that a text which matches [`DATE_TIME`] has if it is valid, and the part
    /// between its date and its offset.
    fn of_date_time_form(text: &str) -> (Self, &str) {
        let time = &text[DATE_LENGTH..];
        let zone = time.bytes().position(|byte| matches!(byte, b'Z' | b'+' | b'-'));
        let clock = time[..zone.unwrap_or(time.len())].trim_ascii_end();
        let has_nanos = clock.bytes().skip("T00:00:00.000000".len()).any(|digit| digit != b'0');
        let timestamp = Self::Timestamp { has_nanos, has_offset: zone.is_some() };
        (if time.is_empty() { Self::Date } else { timestamp }, clock)
    }

    /// Returns the kind of an inferred column, if its type has a parser that accepts values of
    /// other kinds.
    pub fn of_column(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Int64 => Self::Integer,
            DataType::Float64 => Self::Double,
            DataType::Date32 => Self::Date,
            DataType::Time32(_) => Self::Time,
            DataType::Timestamp(unit @ (TimeUnit::Microsecond | TimeUnit::Nanosecond), zone) => {
                let has_nanos = *unit == TimeUnit::Nanosecond;
                Self::Timestamp { has_nanos, has_offset: zone.is_some() }
            }
            _ => return None,
        })
    }

    /// Returns whether a column of this kind keeps a value, provided that its parser accepts it.
    /// `point` is the decimal separator.
    pub fn keeps(self, text: &str, point: char) -> bool {
        self.has_usual_form(text.as_bytes(), point) || self.keeps_any_form(text.trim(), point)
    }

    /// The fast path of [`keeps`](Self::keeps). It leaves the digits of a date to the parser.
    fn has_usual_form(self, text: &[u8], point: char) -> bool {
        match (self, text) {
            (Self::Integer, _) => fraction_of(text, point).is_some_and(<[u8]>::is_empty),
            (Self::Double, _) => text.len() <= EXACT_DIGITS && fraction_of(text, point).is_some(),
            (Self::Date, [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, b'0'..=b'9']) => true,
            (
                Self::Timestamp { has_offset, .. },
                [_, _, _, _, b'-', _, _, b'-', _, _, _, time @ ..],
            ) => {
                let clock = if has_offset { time.strip_suffix(b"Z") } else { Some(time) };
                let Some([_, _, b':', _, _, b':', b'0'..=b'5', _, rest @ ..]) = clock else {
                    return false;
                };
                rest.len() <= ".000000".len()
                    && rest.iter().all(|it| matches!(it, b'.' | b'0'..=b'9'))
            }
            _ => false,
        }
    }

    fn keeps_any_form(self, text: &str, point: char) -> bool {
        match self {
            Self::Integer | Self::LongInteger => fraction_of(text.as_bytes(), point)
                .is_some_and(|fraction| fraction.iter().all(|digit| *digit == b'0')),
            Self::Date | Self::Timestamp { .. } => {
                DATE_TIME.is_match(text) && self.merge(Self::of_date_time_form(text).0) == self
            }
            _ => self.merge(Self::of_field(text, point)) == self,
        }
    }

    /// Returns the kind of a number, or `None` if the text is not one.
    pub fn of_number(text: &str, point: char) -> Option<Self> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, Some(exponent.parse::<i32>().ok()?)),
            None => (unsigned, None),
        };
        let (whole, fraction) = mantissa.split_once(point).unwrap_or((mantissa, ""));
        let digits = || whole.bytes().chain(fraction.bytes());
        if digits().next().is_none()
            || !digits().all(|byte| byte.is_ascii_digit())
            || mantissa.ends_with(point)
        {
            return None;
        }
        if whole.len() > 1 && whole.starts_with('0') {
            return Some(Self::Text);
        }
        if fraction.is_empty() && exponent.is_none() {
            return Some(match text.parse::<i64>() {
                Ok(value) if value.unsigned_abs() <= 1 << 53 => Self::Integer,
                Ok(_) => Self::LongInteger,
                Err(_) => Self::Text,
            });
        }
        let count = digits().skip_while(|digit| *digit == b'0').count();
        let is_short = whole.len() <= EXACT_DIGITS && count <= DOUBLE_DIGITS;
        let is_kept = (is_short && exponent.is_none_or(|it| it.unsigned_abs() < 280))
            || survives_as_double(&text.replace(point, "."), &format!("{whole}{fraction}"));
        Some(if is_kept { Self::Double } else { Self::Text })
    }

    /// Returns the narrowest kind that holds the values of both.
    pub fn merge(self, other: Self) -> Self {
        use Kind::{Date, Double, Integer, LongInteger, NotFinite, Null, Text, Timestamp};
        match (self, other) {
            _ if self == other => self,
            (Null, kind) | (kind, Null) => kind,
            (Integer | LongInteger, Integer | LongInteger) => LongInteger,
            (Integer | Double | NotFinite, Integer | Double | NotFinite) => Double,
            (Date, kind @ Timestamp { has_offset: false, .. })
            | (kind @ Timestamp { has_offset: false, .. }, Date) => kind,
            (Timestamp { has_offset, .. }, Timestamp { has_offset: other, .. })
                if has_offset == other =>
            {
                Timestamp { has_nanos: true, has_offset }
            }
            _ => Text,
        }
    }

    /// Returns whether a column of this kind is not a STRING.
    pub fn is_typed(self) -> bool {
        !matches!(self, Self::Null | Self::NotFinite | Self::Text)
    }

    /// Returns the SQL type. Timestamps have at least microseconds, so that such values outside the
    /// sample fit too.
    pub fn sql(self) -> &'static str {
        match self {
            Self::Null | Self::NotFinite | Self::Text => "STRING",
            Self::Boolean => "BOOLEAN",
            Self::Integer | Self::LongInteger => "BIGINT",
            Self::Double => "DOUBLE",
            Self::Date => "DATE",
            Self::Time => "TIME",
            Self::Timestamp { has_nanos: false, has_offset: false } => "TIMESTAMP(6)",
            Self::Timestamp { has_nanos: true, has_offset: false } => "TIMESTAMP(9)",
            Self::Timestamp { has_nanos: false, has_offset: true } => "TIMESTAMP_LTZ(6)",
            Self::Timestamp { has_nanos: true, has_offset: true } => "TIMESTAMP_LTZ(9)",
        }
    }
}

/// Returns the digits after the point, if a number has no plus, leading zeros or exponent.
fn fraction_of(number: &[u8], point: char) -> Option<&[u8]> {
    let digits = number.strip_prefix(b"-").unwrap_or(number);
    match digits.split_at(digits.iter().take_while(|it| it.is_ascii_digit()).count()) {
        ([] | [b'0', _, ..], _) => None,
        (_, []) => Some(&[]),
        (_, [first, fraction @ ..]) => {
            let has_digits = !fraction.is_empty() && fraction.iter().all(u8::is_ascii_digit);
            (char::from(*first) == point && has_digits).then_some(fraction)
        }
    }
}

/// Returns whether the nearest DOUBLE of a number is printed with the number's `digits` again.
fn survives_as_double(text: &str, digits: &str) -> bool {
    let Ok(value) = text.parse::<f64>() else { return false };
    let digits = digits.trim_matches('0');
    let has_digits = |printed: String| {
        let mantissa = printed.split('e').next().unwrap_or_default();
        mantissa.replace(['.', '-'], "").trim_matches('0') == digits
    };
    // The decimal expansion of a DOUBLE has fewer digits than this.
    let precision = digits.len().saturating_sub(1).min(800);
    has_digits(format!("{value:e}")) || has_digits(format!("{value:.precision$e}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_keeps_all_its_values() {
        let cases: &[(&[&str], &str)] = &[
            (&["1", " -2 ", "9223372036854775807"], "BIGINT"),
            (&["1", "007"], "STRING"),
            (&["+49"], "STRING"),
            (&["1,234"], "STRING"),
            (&["9223372036854775808"], "STRING"),
            (&["1", ".5", "1e3", "NaN", "0.30000000000000004"], "DOUBLE"),
            (&["1.000000000000000056e-01", "2.50000000000000000000"], "DOUBLE"),
            (&["0.5", "9007199254740993"], "STRING"),
            (&["12345678901234567.89"], "STRING"),
            (&["1e999"], "STRING"),
            (&["1e-999"], "STRING"),
            (&["NaN"], "STRING"),
            (&["true", "FALSE"], "BOOLEAN"),
            (&["2024-02-29"], "DATE"),
            (&["2023-02-29"], "STRING"),
            (&["12:30", "23:59:59.123"], "TIME"),
            (&["12:30:00.123456"], "STRING"),
            (&["2024-01-01", "2024-01-01 12:30", "2024-01-01T12:30:00.5"], "TIMESTAMP(6)"),
            (&["2024-01-01T12:30Z", "2024-01-01 12:30:00.123456789+02:00"], "TIMESTAMP_LTZ(9)"),
            (&["2024-01-01 12:30:00", "2024-01-01 12:30:00Z"], "STRING"),
        ];
        for (fields, expected) in cases {
            let kinds = fields.iter().map(|field| Kind::of_field(field, '.'));
            assert_eq!(kinds.fold(Kind::Null, Kind::merge).sql(), *expected, "{fields:?}");
        }
    }
}
