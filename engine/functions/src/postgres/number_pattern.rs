//! `to_char` and `to_number` with the patterns for numbers.

use std::sync::Arc;

use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::ScalarUDF;
use rainstorm_core::postgres::number::plain_decimal;

use super::numbers::numeric;
use super::row::Takes::Text;
use super::row::{invalid_input, strict};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_format_number", &[Text, Text], |row| {
            let number = plain_decimal(row.text(0));
            let number = number.ok_or_else(|| invalid_input("numeric", row.text(0)))?;
            Ok(Some(Pattern::parse(row.text(1))?.format(&number)))
        }),
        strict("postgres_parse_number", &[Text, Text], |row| {
            numeric(&Pattern::parse(row.text(1))?.read(row.text(0))).map(Some)
        }),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// `9`, which is blank instead of a leading zero.
    Digit,
    /// `0`.
    Zero,
    Point,
    Group,
    /// `S`: plus or minus.
    Sign,
    /// `MI`: a minus or a blank.
    Minus,
    Literal(char),
}

struct Pattern {
    parts: Vec<Part>,
    /// `FM`: no padding, and no trailing zeros for `9`.
    is_compact: bool,
}

impl Pattern {
    fn parse(text: &str) -> Result<Self> {
        let (mut parts, mut is_compact, mut rest) = (Vec::new(), false, text);
        while let Some(first) = rest.chars().next() {
            let word = rest.get(..2).unwrap_or_default().to_ascii_uppercase();
            let mut length = first.len_utf8();
            match (word.as_str(), first.to_ascii_uppercase()) {
                ("FM", _) => (is_compact, length) = (true, 2),
                ("MI", _) => {
                    parts.push(Part::Minus);
                    length = 2;
                }
                ("PR" | "PL" | "SG" | "RN" | "TH" | "EE", _) | (_, 'V' | 'L' | 'B' | 'C') => {
                    return exec_err!("'{rest}' in a pattern for numbers is not supported");
                }
                (_, '"') => {
                    let quoted = rest[1..].split('"').next().unwrap_or_default();
                    parts.extend(quoted.chars().map(Part::Literal));
                    length = rest.len().min(quoted.len() + 2);
                }
                (_, '9') => parts.push(Part::Digit),
                (_, '0') => parts.push(Part::Zero),
                (_, '.' | 'D') => parts.push(Part::Point),
                (_, ',' | 'G') => parts.push(Part::Group),
                (_, 'S') => parts.push(Part::Sign),
                _ => parts.push(Part::Literal(first)),
            }
            rest = &rest[length..];
        }
        if parts.iter().filter(|part| **part == Part::Point).count() > 1 {
            return exec_err!("the pattern '{text}' has several decimal points");
        }
        Ok(Self { parts, is_compact })
    }

    fn format(&self, number: &str) -> String {
        let digits = |parts: &[Part]| -> Vec<Part> {
            parts.iter().copied().filter(|part| matches!(part, Part::Digit | Part::Zero)).collect()
        };
        let point = self.parts.iter().position(|part| *part == Part::Point);
        let (before, after) = self.parts.split_at(point.unwrap_or(self.parts.len()));
        let (before, after) = (digits(before), digits(after));
        let (whole, fraction) = round(number.trim_start_matches('-'), after.len());
        let is_negative =
            number.starts_with('-') && format!("{whole}{fraction}").contains(|it| it != '0');
        let forced =
            before.iter().position(|part| *part == Part::Zero).map_or(0, |at| before.len() - at);
        let kept = after.iter().rposition(|part| *part == Part::Zero).map_or(0, |at| at + 1);
        let places = if self.is_compact {
            fraction.trim_end_matches('0').len().max(kept)
        } else {
            after.len()
        };
        let width = forced.max(usize::from(places == 0 && !before.is_empty()));
        let (whole, fraction) = if whole.len() > before.len() {
            ("#".repeat(before.len()), "#".repeat(after.len()))
        } else {
            (format!("{whole:0>width$}"), fraction[..places].to_owned())
        };
        let padding = before.len() - whole.len();
        self.write(padding, &mut whole.chars().chain(fraction.chars()), is_negative)
    }

    /// Fills the pattern with digits, after `padding` unused places.
    fn write(
        &self,
        mut padding: usize,
        digits: &mut dyn Iterator<Item = char>,
        is_negative: bool,
    ) -> String {
        let blank = if self.is_compact { "" } else { " " };
        let (minus, sign) = if is_negative { ("-", "-") } else { (blank, "+") };
        let has_sign = self.parts.iter().any(|part| matches!(part, Part::Sign | Part::Minus));
        // This sign stands directly before the number.
        let mut leading = if has_sign { "" } else { minus };
        let (mut text, mut has_begun) = (String::new(), false);
        for part in &self.parts {
            match part {
                Part::Digit | Part::Zero if padding > 0 => {
                    padding -= 1;
                    text.push_str(blank);
                }
                Part::Digit | Part::Zero | Part::Point => {
                    text.push_str(std::mem::take(&mut leading));
                    text.extend(if *part == Part::Point { Some('.') } else { digits.next() });
                    has_begun = true;
                }
                Part::Group => text.push_str(if has_begun { "," } else { blank }),
                Part::Sign if has_begun => text.push_str(sign),
                Part::Sign => leading = sign,
                Part::Minus => text.push_str(minus),
                Part::Literal(character) => text.push(*character),
            }
        }
        text
    }

    /// Returns the number in a text. Each part of the pattern takes at most one character.
    fn read(&self, text: &str) -> String {
        let mut characters = text.chars().filter(|it| !" +-".contains(*it)).peekable();
        let mut number = String::from(if text.contains('-') { "-" } else { "" });
        for part in &self.parts {
            match part {
                Part::Digit | Part::Zero => {
                    characters.next_if(|next| !next.is_ascii_digit() && *next != '.');
                    number.extend(characters.next_if(char::is_ascii_digit));
                }
                Part::Point => number.extend(characters.next_if_eq(&'.')),
                _ => drop(characters.next_if(|next| !next.is_ascii_digit() && *next != '.')),
            }
        }
        number
    }
}

/// Rounds digits half up. Returns those before the point without leading zeros, and those after it.
fn round(number: &str, places: usize) -> (String, String) {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let mut digits = format!("0{whole}{fraction:0<width$.width$}", width = places + 1).into_bytes();
    if digits.pop() >= Some(b'5') {
        let carried = digits.iter().rposition(|digit| *digit != b'9').unwrap_or(0);
        digits[carried] += 1;
        digits[carried + 1..].fill(b'0');
    }
    let digits = String::from_utf8_lossy(&digits);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    (whole.trim_start_matches('0').to_owned(), fraction.to_owned())
}
