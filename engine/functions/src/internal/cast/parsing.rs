//! Parses booleans and numbers as Flink's casts from STRING do.

use std::str::FromStr;

use arrow::datatypes::{Decimal128Type, DecimalType};

/// Parses `true`, `t`, `yes`, `y`, `1` and their opposites, in any case.
pub(super) fn boolean(text: &str) -> Option<bool> {
    let is_in = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_in(["true", "t", "yes", "y", "1"]) {
        return Some(true);
    }
    is_in(["false", "f", "no", "n", "0"]).then_some(false)
}

/// Parses an integer. A fraction is dropped.
pub(super) fn integer(text: &str) -> Option<i64> {
    let text = text.trim_matches(' ');
    let Some((whole, fraction)) = text.split_once('.') else { return text.parse().ok() };
    if !fraction.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    if ["", "+", "-"].contains(&whole) { Some(0) } else { whole.parse().ok() }
}

/// Parses a float as Java does: it may end in `d` or `f`, and the only words are `NaN` and
/// `Infinity`.
pub(super) fn float<F: FromStr>(text: &str) -> Option<F> {
    let text = text.trim_matches(|character| character <= ' ');
    if ["NaN", "Infinity"].contains(&text.strip_prefix(['+', '-']).unwrap_or(text)) {
        return text.parse().ok();
    }
    let text = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    text.ends_with(|last: char| last.is_ascii_digit() || last == '.').then(|| text.parse().ok())?
}

/// Parses a decimal with an optional exponent, and rounds it half away from zero. Returns `None` if
/// it is malformed or does not fit.
pub(crate) fn decimal(text: &str, precision: u8, scale: i8) -> Option<i128> {
    let text = text.trim_ascii();
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (unsigned, 0),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // The number of digits, from the next one on, that precede the rounding position.
    let mut kept = whole.len() as i64 + i64::from(exponent) + i64::from(scale);
    let mut number = 0_i128;
    for digit in whole.chars().chain(fraction.chars()) {
        let digit = i128::from(digit.to_digit(10)?);
        match kept {
            1.. => number = number.checked_mul(10)?.checked_add(digit)?,
            0 => number = number.checked_add(i128::from(digit >= 5))?,
            _ => {}
        }
        kept -= 1;
    }
    if kept > 0 && number != 0 {
        number = number.checked_mul(10_i128.checked_pow(u32::try_from(kept).ok()?)?)?;
    }
    let number = if text.starts_with('-') { -number } else { number };
    Decimal128Type::is_valid_decimal_precision(number, precision).then_some(number)
}
