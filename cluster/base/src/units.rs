//! Parsers for durations and sizes, as Flink writes them. Settings, connector options and flags
//! all use these.

use std::time::Duration;

/// Parses an integer with a unit, such as `30 s` or `10min`. Without a unit it is milliseconds.
///
/// Returns `None` for a malformed string, and for more than `u64::MAX` milliseconds.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = number_and_unit(text)?;
    let millis_per_unit: u64 = match unit.as_str() {
        "ns" | "nano" | "nanos" | "nanosecond" | "nanoseconds" => {
            return Some(Duration::from_nanos(number));
        }
        "µs" | "us" | "micro" | "micros" | "microsecond" | "microseconds" => {
            return Some(Duration::from_micros(number));
        }
        "" | "ms" | "milli" | "millis" | "millisecond" | "milliseconds" => 1,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000,
        "h" | "hour" | "hours" => 3_600_000,
        "d" | "day" | "days" => 86_400_000,
        _ => return None,
    };
    number.checked_mul(millis_per_unit).map(Duration::from_millis)
}

/// Parses an integer with a unit, such as `512 mb`, into bytes. Units are powers of 1024.
///
/// Returns `None` for a malformed string, and for more than `u64::MAX` bytes.
pub fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = number_and_unit(text)?;
    let shift = match unit.as_str() {
        "" | "b" | "bytes" => 0,
        "k" | "kb" | "kib" | "kibibytes" => 10,
        "m" | "mb" | "mib" | "mebibytes" => 20,
        "g" | "gb" | "gib" | "gibibytes" => 30,
        "t" | "tb" | "tib" | "tebibytes" => 40,
        _ => return None,
    };
    number.checked_mul(1 << shift)
}

fn number_and_unit(text: &str) -> Option<(u64, String)> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let number = text[..digits].parse().ok()?;
    Some((number, text[digits..].trim().to_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_default_to_milliseconds() {
        assert_eq!(parse_duration("250"), Some(Duration::from_millis(250)));
        assert_eq!(parse_duration(" 10MIN "), Some(Duration::from_mins(10)));
        assert_eq!(parse_duration("5 us"), Some(Duration::from_micros(5)));
        assert_eq!(parse_duration("999999 d"), Some(Duration::from_hours(999_999 * 24)));
    }

    #[test]
    fn sizes_are_powers_of_1024() {
        assert_eq!(parse_size("7"), Some(7));
        assert_eq!(parse_size("2 GiB"), Some(2 << 30));
    }

    #[test]
    fn malformed_and_overflowing_values_are_refused() {
        for text in ["", "m", "-1 m", "1.5 m", "3 weeks", "18446744073709551615 m"] {
            assert_eq!((parse_duration(text), parse_size(text)), (None, None), "{text}");
        }
    }
}
