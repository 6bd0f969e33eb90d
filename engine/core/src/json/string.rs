//! Quoting and unquoting of JSON strings.

use std::cmp::Ordering;
use std::fmt::Write;

use super::scan::next_special;

/// Returns the content of a valid JSON string. If it has escapes, it is decoded into `buffer`.
pub fn unquoted<'a>(string: &'a str, buffer: &'a mut String) -> &'a str {
    let content = content(string);
    if next_special(content.as_bytes(), 0).is_none() {
        return content;
    }
    buffer.clear();
    let mut rest = content;
    while let Some(at) = next_special(rest.as_bytes(), 0) {
        let Some((character, after)) = first_character(&rest[at..]) else { break };
        buffer.push_str(&rest[..at]);
        buffer.push(character);
        rest = after;
    }
    buffer.push_str(rest);
    buffer
}

fn content(string: &str) -> &str {
    string.get(1..string.len().saturating_sub(1)).unwrap_or_default()
}

/// Iterates over the characters of a valid JSON string. An unpaired surrogate is a question mark,
/// as in Java.
pub(super) fn characters(string: &str) -> impl Iterator<Item = char> {
    let mut rest = content(string);
    std::iter::from_fn(move || {
        let (character, after) = first_character(rest)?;
        rest = after;
        Some(character)
    })
}

/// Decodes the character or the escape that begins a text. Also returns the text after it.
#[inline]
fn first_character(text: &str) -> Option<(char, &str)> {
    let mut rest = text.chars();
    let character = match rest.next()? {
        '\\' => match rest.next()? {
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => return unicode_escape(rest.as_str()),
            other => other,
        },
        other => other,
    };
    Some((character, rest.as_str()))
}

/// Decodes what follows `\u`. Returns the character and the text after it.
fn unicode_escape(text: &str) -> Option<(char, &str)> {
    fn unit(text: &str) -> Option<(u16, &str)> {
        let (digits, rest) = text.split_at_checked(4)?;
        Some((u16::from_str_radix(digits, 16).ok()?, rest))
    }
    let (first, rest) = unit(text)?;
    if let Some(character) = char::from_u32(first.into()) {
        return Some((character, rest));
    }
    let pair = rest
        .strip_prefix("\\u")
        .and_then(unit)
        .and_then(|(second, rest)| Some((char::decode_utf16([first, second]).next()?.ok()?, rest)));
    Some(pair.unwrap_or(('?', rest)))
}

/// Returns whether a valid JSON string has the content `text`.
pub(super) fn has_content(string: &str, text: &str) -> bool {
    characters(string).eq(text.chars())
}

/// Compares the contents of two valid JSON strings in the order in which Flink writes keys, which
/// is that of their UTF-16 code units.
pub(super) fn compare(left: &str, right: &str) -> Ordering {
    // Surrogates sort before the characters from U+E000 on.
    let rank = |character: char| (matches!(character, '\u{e000}'..='\u{ffff}'), character);
    characters(left).map(rank).cmp(characters(right).map(rank))
}

/// Appends text as a JSON string, with only the escapes that JSON requires.
pub fn quote(mut text: &str, out: &mut String) {
    out.push('"');
    while let Some(at) = next_special(text.as_bytes(), 0) {
        out.push_str(&text[..at]);
        push_escaped(text.as_bytes()[at].into(), out);
        text = &text[at + 1..];
    }
    out.push_str(text);
    out.push('"');
}

/// Appends a valid JSON string as [`quote`] would write its content.
pub(super) fn requote(string: &str, out: &mut String) {
    if !string.contains('\\') {
        return out.push_str(string);
    }
    out.push('"');
    characters(string).for_each(|character| push_escaped(character, out));
    out.push('"');
}

/// Appends a character, escaped if JSON requires it.
pub fn push_escaped(character: char, out: &mut String) {
    match character {
        '"' => out.push_str("\\\""),
        '\\' => out.push_str("\\\\"),
        '\u{8}' => out.push_str("\\b"),
        '\u{c}' => out.push_str("\\f"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        '\0'..' ' => {
            let _ = write!(out, "\\u{:04X}", u32::from(character));
        }
        other => out.push(other),
    }
}
