//! Validates JSON (RFC 8259), and finds where its values end.
//!
//! The `skip` functions take the position at which something starts. They return the position after
//! it, or `None` if it is invalid.

/// The maximum nesting of arrays and objects. Flink has the same limit.
pub const DEPTH_MAX: usize = 1000;

/// The kind of a JSON value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    /// Returns the kind of a valid value.
    pub fn of(value: &str) -> Self {
        match value.as_bytes().first() {
            Some(b'"') => Self::String,
            Some(b'[') => Self::Array,
            Some(b'{') => Self::Object,
            Some(b't' | b'f') => Self::Boolean,
            Some(b'n') | None => Self::Null,
            Some(_) => Self::Number,
        }
    }

    pub fn is_scalar(self) -> bool {
        !matches!(self, Self::Array | Self::Object)
    }
}

/// Returns the value of a document without the whitespace around it, or `None` if it is invalid.
pub fn validated(document: &str) -> Option<&str> {
    let bytes = document.as_bytes();
    let start = skip_space(bytes, 0);
    let end = skip_value(bytes, start, 0)?;
    document.get(start..end).filter(|_| skip_space(bytes, end) == bytes.len())
}

/// Iterates over the elements of a valid array.
pub fn elements(array: &str) -> impl Iterator<Item = &str> {
    let (bytes, mut at) = (array.as_bytes(), 0);
    std::iter::from_fn(move || {
        let start = skip_space(bytes, at + 1);
        let end = skip_value(bytes, start, 0)?;
        at = skip_space(bytes, end);
        array.get(start..end)
    })
}

/// Iterates over the members of a valid object. The keys have their quotes and escapes.
pub fn members(object: &str) -> impl Iterator<Item = (&str, &str)> {
    // A colon separates values just as a comma does.
    let mut parts = elements(object);
    std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
}

#[inline]
pub fn skip_space(bytes: &[u8], mut at: usize) -> usize {
    while let Some(b' ' | b'\t' | b'\n' | b'\r') = bytes.get(at) {
        at += 1;
    }
    at
}

/// Skips a value that is inside `depth` arrays and objects.
#[expect(clippy::inline_always, reason = "a call per scalar value is a fifth of the scan")]
#[inline(always)]
pub fn skip_value(bytes: &[u8], at: usize, depth: usize) -> Option<usize> {
    let word = |word: &[u8]| bytes[at..].starts_with(word).then_some(at + word.len());
    match bytes.get(at)? {
        b'"' => skip_string(bytes, at).map(|(end, _)| end),
        b'{' | b'[' => skip_nested(bytes, at, depth),
        b't' => word(b"true"),
        b'f' => word(b"false"),
        b'n' => word(b"null"),
        _ => skip_number(bytes, at),
    }
}

fn skip_nested(bytes: &[u8], at: usize, depth: usize) -> Option<usize> {
    if bytes[at] == b'{' {
        skip_list(bytes, at, b'}', depth, |at| {
            skip_value(bytes, skip_key(bytes, at)?.value, depth + 1)
        })
    } else {
        skip_list(bytes, at, b']', depth, |at| skip_value(bytes, at, depth + 1))
    }
}

/// Skips an opening bracket, items that are separated by commas, and the bracket `close`.
#[inline]
pub fn skip_list(
    bytes: &[u8],
    at: usize,
    close: u8,
    depth: usize,
    mut skip_item: impl FnMut(usize) -> Option<usize>,
) -> Option<usize> {
    if depth >= DEPTH_MAX {
        return None;
    }
    let mut at = skip_space(bytes, at + 1);
    if *bytes.get(at)? == close {
        return Some(at + 1);
    }
    loop {
        at = skip_item(at)?;
        if *bytes.get(at)? != b',' {
            at = skip_space(bytes, at);
            if *bytes.get(at)? != b',' {
                return (bytes[at] == close).then_some(at + 1);
            }
        }
        at = skip_space(bytes, at + 1);
    }
}

/// The key of a member.
pub(super) struct Key {
    /// The position after its closing quote.
    pub(super) end: usize,
    pub(super) has_escapes: bool,
    /// The position of the member's value.
    pub(super) value: usize,
}

/// Skips a key and its colon.
#[expect(clippy::inline_always, reason = "as for `skip_value`")]
#[inline(always)]
pub(super) fn skip_key(bytes: &[u8], at: usize) -> Option<Key> {
    if *bytes.get(at)? != b'"' {
        return None;
    }
    let (end, has_escapes) = skip_string(bytes, at)?;
    let colon = if *bytes.get(end)? == b':' { end } else { skip_space(bytes, end) };
    let value = skip_space(bytes, colon + 1);
    (*bytes.get(colon)? == b':').then_some(Key { end, has_escapes, value })
}

/// Skips a string. Also returns whether it has escapes.
#[expect(clippy::inline_always, reason = "as for `skip_value`")]
#[inline(always)]
fn skip_string(bytes: &[u8], at: usize) -> Option<(usize, bool)> {
    let end = next_special(bytes, at + 1)?;
    if bytes[end] == b'"' {
        return Some((end + 1, false));
    }
    skip_escaped(bytes, end).map(|end| (end, true))
}

/// Skips the rest of a string, from its first escape on.
#[cold]
fn skip_escaped(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += match &bytes[at..] {
            [b'"', ..] => return Some(at + 1),
            [b'\\', b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't', ..] => 2,
            [b'\\', b'u', rest @ ..] if rest.get(..4)?.iter().all(u8::is_ascii_hexdigit) => 6,
            _ => return None,
        };
        at = next_special(bytes, at)?;
    }
}

/// Finds the next quote, backslash or control character. It tests eight bytes at a time.
#[inline(always)]
pub(super) fn next_special(bytes: &[u8], mut at: usize) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    while let Some(word) = bytes.get(at..at + 8) {
        let word = u64::from_le_bytes(word.try_into().ok()?);
        // Flipping bit 1 makes the quote the next value after the control characters. A
        // subtraction sets the high bit of the first byte that is below its subtrahend.
        let low = (word ^ (ONES * 2)).wrapping_sub(ONES * 0x21);
        let backslashes = (word ^ (ONES * u64::from(b'\\'))).wrapping_sub(ONES);
        let found = (low | backslashes) & !word & (ONES << 7);
        if found != 0 {
            return Some(at + found.trailing_zeros() as usize / 8);
        }
        at += 8;
    }
    let is_special = |byte: &u8| matches!(byte, b'"' | b'\\' | 0..0x20);
    Some(at + bytes.get(at..)?.iter().position(is_special)?)
}

#[inline]
fn skip_number(bytes: &[u8], mut at: usize) -> Option<usize> {
    at += usize::from(bytes[at] == b'-');
    at = if *bytes.get(at)? == b'0' { at + 1 } else { skip_digits(bytes, at)? };
    if bytes.get(at) == Some(&b'.') {
        at = skip_digits(bytes, at + 1)?;
    }
    if let Some(b'e' | b'E') = bytes.get(at) {
        let sign = usize::from(matches!(bytes.get(at + 1), Some(b'+' | b'-')));
        at = skip_digits(bytes, at + 1 + sign)?;
    }
    Some(at)
}

/// Skips one or more digits.
#[inline]
fn skip_digits(bytes: &[u8], start: usize) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut at = start;
    while let Some(word) = bytes.get(at..at + 8) {
        let values = u64::from_le_bytes(word.try_into().ok()?) ^ (ONES * u64::from(b'0'));
        // The addition sets the high bit of the first byte that is above 9.
        let others = (values.wrapping_add(ONES * 0x76) | values) & (ONES << 7);
        if others != 0 {
            at += others.trailing_zeros() as usize / 8;
            return (at > start).then_some(at);
        }
        at += 8;
    }
    while bytes.get(at).is_some_and(u8::is_ascii_digit) {
        at += 1;
    }
    (at > start).then_some(at)
}
