//! The backslash escapes of PostgreSQL, in `E'…'` strings and in the text format of COPY.

/// Replaces `\n` and its like, `\101` and `\x41`. Any other character after a backslash stands for
/// itself. Returns `None` if the text ends in a backslash, or if the result is not UTF-8.
#[must_use]
pub fn unescape(mut text: &[u8]) -> Option<String> {
    let mut plain = Vec::with_capacity(text.len());
    while let Some(&byte) = text.split_off_first() {
        if byte != b'\\' {
            plain.push(byte);
        } else if let Some(octal) = number(&mut text, 8, 3) {
            plain.push(octal);
        } else {
            plain.push(match *text.split_off_first()? {
                b'b' => 0x08,
                b'f' => 0x0c,
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'v' => 0x0b,
                b'x' => number(&mut text, 16, 2).unwrap_or(b'x'),
                other => other,
            });
        }
    }
    String::from_utf8(plain).ok()
}

/// Returns the value of `E'text'`. The tokenizer knows no escapes, so it would have ended the string
/// at `\'`; that is refused, and so is `\u`.
pub(super) fn escaped_string(text: &str) -> Option<String> {
    let without_pairs = text.replace("\\\\", "  ");
    let is_refused = ["\\'", "\\u", "\\U"].iter().any(|escape| without_pairs.contains(escape));
    unescape(text.as_bytes()).filter(|_| !is_refused)
}

/// Consumes at most `digits_max` digits, if there are any.
fn number(text: &mut &[u8], radix: u32, digits_max: usize) -> Option<u8> {
    let digits = text.iter().take(digits_max).map_while(|byte| char::from(*byte).to_digit(radix));
    let (count, value) = digits.fold((0, 0), |(count, sum), it| (count + 1, sum * radix + it));
    *text = &text[count..];
    (count > 0).then_some(value as u8)
}
