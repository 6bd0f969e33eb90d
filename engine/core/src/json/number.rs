//! Rewrites the text of JSON numbers. No digit is lost, because nothing is converted to binary.

use std::fmt::Write;
use std::iter::repeat_n;

/// The largest exponent that [`write_plain`] expands. No exact type has as many digits.
const EXPONENT_MAX: i64 = 400;

/// The parts of a valid number.
struct Number<'a> {
    is_negative: bool,
    whole: &'a str,
    fraction: &'a str,
    exponent: i64,
}

impl<'a> Number<'a> {
    /// Splits a number. Returns `None` if its exponent does not fit 32 bits.
    fn new(text: &'a str) -> Option<Self> {
        let magnitude = text.trim_start_matches('-');
        let (digits, exponent) = magnitude.split_once(['e', 'E']).unwrap_or((magnitude, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let exponent = exponent.parse::<i32>().ok()?.into();
        Some(Self { is_negative: text.starts_with('-'), whole, fraction, exponent })
    }

    /// Returns the digits without leading zeros. Zero has one digit.
    fn digits(&self) -> impl Iterator<Item = char> + Clone {
        let all = self.whole.chars().chain(self.fraction.chars());
        let zeros = all.clone().take_while(|digit| *digit == '0').count();
        all.skip(zeros.min((self.whole.len() + self.fraction.len()).saturating_sub(1)))
    }

    /// Returns the number of digits after the point. It is negative if zeros are to be appended.
    fn scale(&self) -> i64 {
        self.fraction.len() as i64 - self.exponent
    }

    fn write_sign(&self, out: &mut String) {
        if self.is_negative && self.digits().next() != Some('0') {
            out.push('-');
        }
    }

    fn write_plain(&self, out: &mut String) {
        self.write_sign(out);
        let before_point = self.digits().count() as i64 - self.scale();
        if before_point <= 0 {
            out.push_str("0.");
            out.extend(repeat_n('0', before_point.unsigned_abs() as usize).chain(self.digits()));
            return;
        }
        out.extend(self.digits().chain(std::iter::repeat('0')).take(before_point as usize));
        if self.scale() > 0 {
            out.push('.');
            out.extend(self.digits().skip(before_point as usize));
        }
    }
}

/// Returns whether [`write_normalized`] would certainly leave a valid number as it is.
pub fn is_normalized(number: &str) -> bool {
    !number.bytes().any(|byte| matches!(byte, b'e' | b'E'))
        && !number.starts_with("-0")
        && !number.starts_with("0.000000")
}

/// Appends a valid number as Flink shows it, which is as Java's `BigDecimal` does: `1e3` is `1E+3`,
/// `1.25e-2` is `0.0125`, and trailing zeros are kept.
pub fn write_normalized(text: &str, out: &mut String) {
    let Some(number) = Some(text).filter(|text| !is_normalized(text)).and_then(Number::new) else {
        return out.push_str(text);
    };
    let count = number.digits().count() as i64;
    let exponent = count - 1 - number.scale();
    if number.scale() >= 0 && exponent >= -6 {
        return number.write_plain(out);
    }
    number.write_sign(out);
    out.extend(number.digits().take(1).chain((count > 1).then_some('.')));
    out.extend(number.digits().skip(1));
    let _ = write!(out, "E{exponent:+}");
}

/// Appends a valid number without an exponent, unless that is huge.
pub fn write_plain(text: &str, out: &mut String) {
    match Number::new(text).filter(|number| number.exponent.abs() <= EXPONENT_MAX) {
        Some(number) => number.write_plain(out),
        None => out.push_str(text),
    }
}
