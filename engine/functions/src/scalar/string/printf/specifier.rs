//! Parses a specifier of Java's `Formatter`: `%[index$][flags][width][.precision]conversion`.

use datafusion::common::exec_err;
use datafusion::error::Result;

#[derive(Debug, Clone, Copy)]
pub(super) struct Specifier<'a> {
    /// The number of the argument, from 1, if it is explicit.
    pub(super) index: Option<usize>,
    flags: &'a str,
    pub(super) width: usize,
    pub(super) precision: Option<usize>,
    /// The conversion in lower case.
    pub(super) conversion: char,
    pub(super) is_upper: bool,
}

/// Splits a string after its leading characters of a kind.
fn leading(text: &str, is_of_kind: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|it| !is_of_kind(it)).unwrap_or(text.len()))
}

fn leading_digits(text: &str) -> (&str, &str) {
    leading(text, |it| it.is_ascii_digit())
}

fn number(digits: &str) -> Option<usize> {
    digits.parse::<i32>().ok().map(|number| number as usize)
}

impl<'a> Specifier<'a> {
    /// Parses what follows a `%`, and also returns the rest. Returns `None` if it is invalid.
    ///
    /// # Errors
    /// The conversion is one of Java's that is not supported.
    pub(super) fn parse(text: &'a str) -> Result<Option<(Self, &'a str)>> {
        let Some((specifier, rest)) = Self::split(text) else { return Ok(None) };
        if let conversion @ ('a' | 'h' | 't') = specifier.conversion {
            return exec_err!("the conversion %{conversion} of PRINTF is not supported");
        }
        Ok(specifier.is_valid().then_some((specifier, rest)))
    }

    fn split(text: &'a str) -> Option<(Self, &'a str)> {
        let (digits, after) = leading_digits(text);
        let (index, rest) = match after.strip_prefix('$') {
            Some(rest) => (Some(number(digits)?), rest),
            None => (None, text),
        };
        let (flags, rest) = leading(rest, |it| "-#+ 0,(<".contains(it));
        let (width, rest) = leading_digits(rest);
        let width = if width.is_empty() { 0 } else { number(width)? };
        let (precision, rest) = match rest.strip_prefix('.').map(leading_digits) {
            Some((digits, rest)) => (Some(number(digits)?), rest),
            None => (None, rest),
        };
        let mut rest = rest.chars();
        let written = rest.next()?;
        let is_upper = "ABCEGHSTX".contains(written);
        let conversion = if is_upper { written.to_ascii_lowercase() } else { written };
        Some((Self { index, flags, width, precision, conversion, is_upper }, rest.as_str()))
    }

    pub(super) fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn is_valid(&self) -> bool {
        let (allowed, has_precision) = match self.conversion {
            's' | 'b' => ("-<", true),
            'c' => ("-<", false),
            'd' => ("-+ 0,(<", false),
            'o' | 'x' => ("-#0<", false),
            'e' => ("-#+ 0(<", true),
            'f' => ("-#+ 0,(<", true),
            'g' => ("-+ 0,(<", true),
            '%' => ("-", false),
            'n' if self.width == 0 => ("", false),
            _ => return false,
        };
        let is_allowed = |flag| allowed.contains(flag) && self.flags.matches(flag).count() == 1;
        let paddings = usize::from(self.has('-')) + usize::from(self.has('0'));
        self.flags.chars().all(is_allowed)
            && paddings <= usize::from(self.width > 0)
            && !(self.has('+') && self.has(' '))
            && (has_precision || self.precision.is_none())
    }
}
