//! Makes untrusted text safe to show on a terminal.
//!
//! A control character in a value, a column name or a file name could move the cursor, rewrite
//! the screen or set the clipboard. All output for people goes through this module, which replaces
//! such characters by visible escapes.
//!
//! ```
//! use rainstorm_core::escape;
//!
//! assert_eq!(escape::text("a\x1b[31m\nb"), "a\\u{1b}[31m\nb");
//! assert_eq!(escape::line("a\nb"), "a\\nb");
//! ```

use std::borrow::Cow;
use std::fmt::Write as _;

/// Returns whether a character is a C0 or C1 control, DEL, or a bidirectional embedding, override
/// or isolate. Joiners and direction marks are part of ordinary text.
#[must_use]
pub fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes all control characters, so that the string stays on one line.
#[must_use]
pub fn line(text: &str) -> Cow<'_, str> {
    escape_if(text, is_control)
}

/// Escapes control characters except line feeds and tabs.
#[must_use]
pub fn text(text: &str) -> Cow<'_, str> {
    escape_if(text, |character| is_control(character) && !matches!(character, '\n' | '\t'))
}

fn escape_if(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_escaped(character) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

/// Escapes bytes that are meant for a program but go to a terminal: CSV, JSON or a file's content.
///
/// Line feeds, CR LF and tabs stay. Other controls are written as `\u001b`, which keeps JSON valid,
/// and bytes that are not UTF-8 as `\x9b`.
#[must_use]
pub fn bytes(bytes: &[u8]) -> String {
    let mut escaped = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let mut characters = chunk.valid().chars().peekable();
        while let Some(character) = characters.next() {
            let ends_line = character == '\r' && characters.peek() == Some(&'\n');
            if is_control(character) && !ends_line && !matches!(character, '\n' | '\t') {
                // Writing into a string does not fail.
                let _ = write!(escaped, "\\u{:04x}", u32::from(character));
            } else {
                escaped.push(character);
            }
        }
        for byte in chunk.invalid() {
            let _ = write!(escaped, "\\x{byte:02x}");
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_and_bidirectional_overrides_become_visible() {
        let hostile = "\0\x07\x1b[2J\r\x7f\u{9b}\u{202e}\u{2066}";
        assert_eq!(text(hostile), r"\u{0}\u{7}\u{1b}[2J\r\u{7f}\u{9b}\u{202e}\u{2066}");
        assert_eq!((&*text("a\tb\n"), &*line("a\tb\n")), ("a\tb\n", r"a\tb\n"));
    }

    #[test]
    fn ordinary_text_is_unchanged() {
        let ordinary = "ü 雨 👩\u{200d}👧 שלום\u{200f} 'a' \"b\" \\n";
        assert_eq!(line(ordinary), ordinary);
        assert_eq!(bytes(ordinary.as_bytes()), ordinary);
    }

    #[test]
    fn bytes_keep_their_line_ends_and_json_its_syntax() {
        assert_eq!(bytes(b"a\r\nb\rc\t\x9b\n"), "a\r\nb\\u000dc\t\\x9b\n");
        assert_eq!(bytes("{\"a\":\"\u{9b}\u{202e}\"}".as_bytes()), r#"{"a":"\u009b\u202e"}"#);
    }
}
