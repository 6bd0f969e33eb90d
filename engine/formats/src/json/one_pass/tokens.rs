//! Finds and parses the scalar values of an object, a word at a time.
//!
//! Like Arrow's reader, it allows control characters in strings, and does not check the form of a
//! number that is not read. A function takes the position at which a token starts. It returns the
//! position after the token, or `None` if Arrow's reader must decide.
#![expect(clippy::inline_always, reason = "a call costs as much as scanning a token")]

use memchr::{memchr, memchr2};

use crate::json::surrogates::escaped_unit;

const ONES: u64 = u64::from_le_bytes([1; 8]);

/// A DOUBLE holds every integer with this many digits.
const EXACT_DIGITS: usize = 15;

const POWERS_OF_TEN: [u64; 16] = {
    let (mut powers, mut index) = ([1; 16], 1);
    while index < powers.len() {
        powers[index] = 10 * powers[index - 1];
        index += 1;
    }
    powers
};

/// Returns the eight bytes at a position as a little-endian number. Bytes past the end are zero.
#[inline(always)]
pub(super) fn word(bytes: &[u8], at: usize) -> u64 {
    if let Some(word) = bytes.get(at..at + 8).and_then(<[u8]>::first_chunk) {
        return u64::from_le_bytes(*word);
    }
    match bytes.last_chunk() {
        Some(last) if at < bytes.len() => u64::from_le_bytes(*last) >> (8 * (at + 8 - bytes.len())),
        _ => short_word(bytes, at),
    }
}

#[cold]
fn short_word(bytes: &[u8], at: usize) -> u64 {
    bytes.iter().skip(at).rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
}

/// Skips the string whose opening quote is at `at`. Also returns whether it has escapes.
#[inline(always)]
pub(super) fn skip_string(bytes: &[u8], at: usize) -> Option<(usize, bool)> {
    let end = quote_or_backslash(bytes, at + 1)?;
    if *bytes.get(end)? == b'"' {
        return Some((end + 1, false));
    }
    Some((skip_escaped(bytes, end)?, true))
}

/// Skips the rest of a string, from its first escape on.
#[inline(never)]
fn skip_escaped(bytes: &[u8], mut at: usize) -> Option<usize> {
    while bytes[at] == b'\\' {
        at = quote_or_backslash(bytes, skip_escape(bytes, at)?)?;
    }
    Some(at + 1)
}

/// Skips an escape. A surrogate must be paired.
fn skip_escape(bytes: &[u8], at: usize) -> Option<usize> {
    let unit = |at: usize| escaped_unit(bytes.get(at..)?);
    if let b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' = bytes.get(at + 1)? {
        return Some(at + 2);
    }
    match unit(at)? {
        0xd800..0xdc00 => (0xdc00..0xe000).contains(&unit(at + 6)?).then_some(at + 12),
        0xdc00..0xe000 => None,
        _ => Some(at + 6),
    }
}

/// Returns whether a valid value has no unpaired surrogate.
pub(super) fn has_valid_escapes(value: &[u8]) -> bool {
    let mut at = 0;
    while let Some(distance) = memchr(b'\\', &value[at..]) {
        let Some(end) = skip_escape(value, at + distance) else { return false };
        at = end;
    }
    true
}

/// Tests 16 bytes first, because most strings are too short for `memchr2` to pay off.
#[inline(always)]
fn quote_or_backslash(bytes: &[u8], at: usize) -> Option<usize> {
    for offset in [0, 8] {
        let word = word(bytes, at + offset);
        // The subtraction sets the high bit of the first byte that is zero.
        let find = |byte: u8| (word ^ (ONES * u64::from(byte))).wrapping_sub(ONES);
        let found = (find(b'"') | find(b'\\')) & !word & (ONES << 7);
        if found != 0 {
            return Some(at + offset + found.trailing_zeros() as usize / 8);
        }
    }
    Some(at + 16 + memchr2(b'"', b'\\', bytes.get(at + 16..)?)?)
}

/// Skips the characters that a number may have.
#[inline(always)]
pub(super) fn skip_number(bytes: &[u8], mut at: usize) -> usize {
    loop {
        let count = digits(bytes, at).0;
        at += count;
        if !matches!(bytes.get(at), Some(b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E')) {
            return at;
        }
        at += 1;
    }
}

/// Returns the number and the value of the digits at a position, up to 16 of them.
#[inline(always)]
fn digits(bytes: &[u8], at: usize) -> (usize, u64) {
    let (count, value) = digits_of_word(word(bytes, at));
    if count < 8 {
        return (count, value);
    }
    let (more, rest) = digits_of_word(word(bytes, at + 8));
    (8 + more, value * POWERS_OF_TEN[more] + rest)
}

/// Returns the number and the value of the digits that begin a word.
#[inline(always)]
pub(super) fn digits_of_word(word: u64) -> (usize, u64) {
    let values = word ^ (ONES * u64::from(b'0'));
    // The addition sets the high bit of the first byte that is above 9.
    let others = (values.wrapping_add(ONES * 0x76) | values) & (ONES << 7);
    let count = others.trailing_zeros() / 8;
    // Each multiplication joins neighbours: to two digits, to four, and to eight.
    let padded = values.unbounded_shl(64 - 8 * count);
    let twos = (padded.wrapping_mul(10 << 8 | 1) >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = (twos.wrapping_mul(100 << 16 | 1) >> 16) & 0x0000_ffff_0000_ffff;
    (count as usize, fours.wrapping_mul(10_000 << 32 | 1) >> 32)
}

/// Parses a sign and digits. The caller rejects a fraction or an exponent, as it does anything
/// else that cannot follow a value.
#[inline(always)]
pub(super) fn integer(text: &str, at: usize) -> Option<(usize, i64)> {
    let is_negative = *text.as_bytes().get(at)? == b'-';
    let start = at + usize::from(is_negative);
    let (count, value) = digits(text.as_bytes(), start);
    if !(1..16).contains(&count) {
        return parsed(text, at);
    }
    Some((start + count, if is_negative { -(value as i64) } else { value as i64 }))
}

/// Parses a DOUBLE.
#[inline(always)]
pub(super) fn double(text: &str, at: usize) -> Option<(usize, f64)> {
    let bytes = text.as_bytes();
    let is_negative = *bytes.get(at)? == b'-';
    let start = at + usize::from(is_negative);
    let (count, whole) = digits(bytes, start);
    let has_point = bytes.get(start + count) == Some(&b'.');
    let (scale, fraction) = if has_point { digits(bytes, start + count + 1) } else { (0, 0) };
    let end = start + count + usize::from(has_point) + scale;
    if count == 0 || count + scale > EXACT_DIGITS || matches!(bytes.get(end), Some(b'e' | b'E')) {
        return parsed(text, at);
    }
    // Both operands are exact, so the quotient is correctly rounded (Clinger, 1990).
    let power = POWERS_OF_TEN[scale];
    let value = (whole * power + fraction) as i64 as f64 / power as i64 as f64;
    Some((end, if is_negative { -value } else { value }))
}

/// Parses a number of any form.
#[inline(never)]
fn parsed<T: std::str::FromStr>(text: &str, at: usize) -> Option<(usize, T)> {
    let end = skip_number(text.as_bytes(), at);
    Some((end, text.get(at..end)?.parse().ok()?))
}
