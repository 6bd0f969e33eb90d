//! Formats the magnitude of a number as Java does: from its shortest decimal digits, rounded half
//! up. Rust's formatter would round the exact binary value.

use std::fmt::{Arguments, Write as _};

/// The number `0.d₁d₂… × 10^point`. It is reused from one value to the next.
#[derive(Default)]
pub(super) struct Digits {
    /// ASCII digits without leading zeros. Zero has none.
    ascii: Vec<u8>,
    point: isize,
    text: String,
}

impl Digits {
    /// Loads a number that formats as `123` or `1.23`, optionally followed by an exponent `e-4`.
    pub(super) fn load(&mut self, number: Arguments<'_>) -> &mut Self {
        self.text.clear();
        // Writing to a string does not fail.
        let _ = self.text.write_fmt(number);
        let (mantissa, exponent) = self.text.split_once('e').unwrap_or((&self.text, "0"));
        let fraction = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len());
        self.ascii.clear();
        self.ascii.extend(mantissa.bytes().filter(u8::is_ascii_digit).skip_while(|it| *it == b'0'));
        let shift = exponent.parse::<isize>().unwrap_or(0) - fraction as isize;
        self.point = if self.ascii.is_empty() { 1 } else { self.ascii.len() as isize + shift };
        self
    }

    fn at(&self, index: isize) -> char {
        let digit = usize::try_from(index).ok().and_then(|index| self.ascii.get(index));
        digit.map_or('0', |digit| char::from(*digit))
    }

    fn round(&mut self, kept: isize) {
        let carries = self.at(kept) >= '5';
        self.ascii.truncate(usize::try_from(kept).unwrap_or(0));
        if !carries {
            return;
        }
        while self.ascii.pop_if(|digit| *digit == b'9').is_some() {}
        if let Some(last) = self.ascii.last_mut() {
            *last += 1;
        } else {
            self.ascii.push(b'1');
            self.point += 1;
        }
    }

    /// Writes `1234.50`, or `1,234.50` if `groups`.
    pub(super) fn fixed(&mut self, places: isize, groups: bool, out: &mut String) {
        self.round(self.point + places);
        for index in (self.point - 1).min(0)..self.point {
            let remaining = self.point - 1 - index;
            out.push(self.at(index));
            out.extend((groups && remaining > 0 && remaining % 3 == 0).then_some(','));
        }
        self.fraction(self.point, places, out);
    }

    fn fraction(&self, first: isize, places: isize, out: &mut String) {
        out.extend((places > 0).then_some('.'));
        out.extend((first..first + places).map(|index| self.at(index)));
    }

    /// Writes `1.23e+03`.
    pub(super) fn scientific(&mut self, places: isize, out: &mut String) {
        self.round(places + 1);
        out.push(self.at(0));
        self.fraction(1, places, out);
        let _ = write!(out, "e{:+03}", self.point - 1);
    }

    /// Writes a number of significant digits, with an exponent if the number is large or small.
    pub(super) fn general(&mut self, significant: isize, groups: bool, out: &mut String) {
        self.round(significant);
        if (-3..=significant).contains(&self.point) {
            self.fixed(significant - self.point, groups, out);
        } else {
            self.scientific(significant - 1, out);
        }
    }

    /// Writes all digits, as `Double.toString` does.
    pub(super) fn shortest(&mut self, out: &mut String) {
        let count = self.ascii.len() as isize;
        if (-2..=7).contains(&self.point) {
            return self.fixed((count - self.point).max(1), false, out);
        }
        out.push(self.at(0));
        self.fraction(1, (count - 1).max(1), out);
        let _ = write!(out, "E{}", self.point - 1);
    }
}
