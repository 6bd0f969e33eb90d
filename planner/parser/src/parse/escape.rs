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

/// Returns the value of `E'text'`, which may also have `\uXXXX` and `\UXXXXXXXX`. Returns `None` if an
/// escape is invalid.
pub(super) fn escaped_string(text: &str) -> Option<String> {
    let mut value = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = unicode_escape(rest) {
        value.push_str(&unescape(&rest.as_bytes()[..start])?);
        rest = &rest[start..];
        let first = code_point(&mut rest)?;
        let surrogate_pair = || {
            let pair = [u16::try_from(first).ok()?, u16::try_from(code_point(&mut rest)?).ok()?];
            char::decode_utf16(pair).next()?.ok()
        };
        value.push(char::from_u32(first).or_else(surrogate_pair)?);
    }
    Some(value + &unescape(rest.as_bytes())?)
}

/// Returns the offset of the first `\u` or `\U` whose backslash is not itself escaped.
fn unicode_escape(text: &str) -> Option<usize> {
    let mut bytes = text.bytes().enumerate();
    loop {
        let (offset, _) = bytes.find(|(_, byte)| *byte == b'\\')?;
        if matches!(bytes.next()?, (_, b'u' | b'U')) {
            return Some(offset);
        }
    }
}

/// Consumes `\uXXXX` or `\UXXXXXXXX`.
fn code_point(text: &mut &str) -> Option<u32> {
    let length = match text.get(..2)? {
        "\\u" => 4,
        "\\U" => 8,
        _ => return None,
    };
    let (digits, rest) = text[2..].split_at_checked(length)?;
    *text = rest;
    digits.chars().try_fold(0, |sum, digit| Some(sum * 16 + digit.to_digit(16)?))
}

/// Consumes at most `digits_max` digits, if there are any.
fn number(text: &mut &[u8], radix: u32, digits_max: usize) -> Option<u8> {
    let digits = text.iter().take(digits_max).map_while(|byte| char::from(*byte).to_digit(radix));
    let (count, value) = digits.fold((0, 0), |(count, sum), it| (count + 1, sum * radix + it));
    *text = &text[count..];
    (count > 0).then_some(value as u8)
}
