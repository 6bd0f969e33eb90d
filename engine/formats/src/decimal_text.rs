//! Formats decimals as Flink does unless it is asked for plain numbers.

use std::fmt::Write;

use arrow::array::{Decimal128Array, StringViewArray, StringViewBuilder};

/// Formats decimals without trailing zeros. As in Java's `BigDecimal`, a multiple of ten and a
/// number below 0.000001 get an exponent.
pub(super) fn scientific_texts(numbers: &Decimal128Array) -> StringViewArray {
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(numbers.len()), String::new());
    for number in numbers {
        text.clear();
        if let Some(number) = number {
            write_scientific(number, numbers.scale().into(), &mut text);
        }
        texts.append_option(number.map(|_| &text));
    }
    texts.finish()
}

fn write_scientific(number: i128, scale: i32, text: &mut String) {
    let mut buffer = itoa::Buffer::new();
    let all = buffer.format(number.unsigned_abs());
    let digits = all.trim_end_matches('0');
    if number < 0 {
        text.push('-');
    }
    // The number of digits before the point.
    let whole = all.len() as i32 - scale;
    let (head, tail, exponent) = match usize::try_from(whole) {
        _ if number == 0 => ("0", "", 0),
        Ok(whole @ 1..) if whole <= digits.len() => (&digits[..whole], &digits[whole..], 0),
        _ if (-5..=0).contains(&whole) => {
            text.push_str(&"0.00000"[..2 + whole.unsigned_abs() as usize]);
            (digits, "", 0)
        }
        _ => (&digits[..1], &digits[1..], whole - 1),
    };
    text.extend([head, if tail.is_empty() { "" } else { "." }, tail]);
    if exponent != 0 {
        // Writing to a string cannot fail.
        let _ = write!(text, "E{exponent:+}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_written_as_java_writes_them() {
        let cases = [
            (0, 2, "0"),
            (150, 2, "1.5"),
            (-1200, 2, "-12"),
            (12000, 2, "1.2E+2"),
            (10, 0, "1E+1"),
            (5, 1, "0.5"),
            (-12, 7, "-0.0000012"),
            (27, 9, "2.7E-8"),
            (1, 7, "1E-7"),
        ];
        for (number, scale, expected) in cases {
            let mut text = String::new();
            write_scientific(number, scale, &mut text);
            assert_eq!(text, expected);
        }
    }
}
