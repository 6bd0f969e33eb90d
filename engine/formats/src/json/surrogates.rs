//! Decodes the surrogate pairs that Arrow's reader gets wrong.
//!
//! In `char_from_surrogate_pair`, arrow-json 59 adds the offset 0x10000 with a bitwise or. That
//! moves the characters of every even plane, such as the CJK ideographs from U+20000 on.

use std::borrow::Cow;

use memchr::memchr;

/// The length of `\ud840\udc00`.
const PAIR_LENGTH: usize = 12;

/// Replaces the escapes of those characters with their UTF-8.
pub(super) fn with_even_planes_unescaped(object: &[u8]) -> Cow<'_, [u8]> {
    let (mut out, mut copied, mut at) = (Vec::new(), 0, 0);
    while let Some(distance) = object.get(at..).and_then(|rest| memchr(b'\\', rest)) {
        at += distance;
        if let Some(character) = pair(&object[at..]).filter(|it| u32::from(*it) & 0x1_0000 == 0) {
            out.extend_from_slice(&object[copied..at]);
            out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            copied = at + PAIR_LENGTH;
        }
        at = copied.max(at + 2);
    }
    if copied == 0 {
        return Cow::Borrowed(object);
    }
    out.extend_from_slice(&object[copied..]);
    Cow::Owned(out)
}

/// Decodes the surrogate pair that begins a text.
fn pair(text: &[u8]) -> Option<char> {
    let high = escaped_unit(text).filter(|unit| (0xd800..0xdc00).contains(unit))?;
    char::decode_utf16([high, escaped_unit(&text[PAIR_LENGTH / 2..])?]).next()?.ok()
}

/// Decodes the `\u` escape that begins a text into a UTF-16 code unit.
pub(super) fn escaped_unit(text: &[u8]) -> Option<u16> {
    let digits = text.strip_prefix(b"\\u")?.get(..4)?;
    digits.iter().try_fold(0, |unit, it| Some(unit << 4 | char::from(*it).to_digit(16)? as u16))
}
