//! Numbers as text.

use std::fmt::{self, Display, LowerExp, Write};

/// Writes the shortest digits that identify a `real` or a `double precision`.
pub fn write_float<F: Into<f64> + Copy + Display + LowerExp>(
    value: F,
    out: &mut impl Write,
) -> fmt::Result {
    let plain_max = if size_of::<F>() == size_of::<f32>() { 1e6 } else { 1e15 };
    match value.into() {
        f64::INFINITY => out.write_str("Infinity"),
        f64::NEG_INFINITY => out.write_str("-Infinity"),
        wide if wide == 0.0 || wide.is_nan() || (1e-4..plain_max).contains(&wide.abs()) => {
            write!(out, "{value}")
        }
        _ => {
            let text = format!("{value:e}");
            let (digits, exponent) = text.split_once('e').ok_or(fmt::Error)?;
            let exponent: i32 = exponent.parse().map_err(|_| fmt::Error)?;
            // The nearest `real` to 0.0001 is below it.
            if exponent == -4 {
                write!(out, "{value}")
            } else {
                write!(out, "{digits}e{exponent:+03}")
            }
        }
    }
}

/// Removes the zeros at the end of a fraction.
#[must_use]
pub fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

/// Writes a number without an exponent, and with as many places as it was written with.
///
/// Returns `None` if it is malformed, or if its exponent would make it unreasonably long.
#[must_use]
pub fn plain_decimal(text: &str) -> Option<String> {
    const EXPONENT_MAX: u32 = 400;
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent = exponent.parse::<i32>().ok().filter(|it| it.unsigned_abs() <= EXPONENT_MAX)?;
    let unsigned = number.strip_prefix(['-', '+']).unwrap_or(number);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let scale = fraction.len() as i64 - i64::from(exponent);
    let (zeros, scale) = ((-scale).max(0) as usize, scale.max(0) as usize);
    let digits = digits + &"0".repeat(zeros);
    let digits = digits.trim_start_matches('0');
    let sign = if number.starts_with('-') && !digits.is_empty() { "-" } else { "" };
    let digits = "0".repeat((scale + 1).saturating_sub(digits.len())) + digits;
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    Some(format!("{sign}{whole}{}{fraction}", if scale == 0 { "" } else { "." }))
}
