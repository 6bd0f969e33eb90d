//! The character sets that every Java platform has.

/// A character set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Charset {
    Utf8,
    Ascii,
    Latin1,
    /// Big-endian unless a byte order mark says otherwise. It is written with a mark.
    Utf16,
    Utf16Be,
    Utf16Le,
}

impl Charset {
    /// The names, for messages.
    pub(super) const NAMES: &str = "UTF-8, US-ASCII, ISO-8859-1, UTF-16, UTF-16BE or UTF-16LE";

    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
            "utf8" => Self::Utf8,
            "usascii" | "ascii" => Self::Ascii,
            "iso88591" | "latin1" => Self::Latin1,
            "utf16" => Self::Utf16,
            "utf16be" => Self::Utf16Be,
            "utf16le" => Self::Utf16Le,
            _ => return None,
        })
    }

    /// Returns the string in `bytes`, or `None` if they are invalid. It may be stored in `buffer`.
    pub(super) fn decode<'a>(self, bytes: &'a [u8], buffer: &'a mut String) -> Option<&'a str> {
        buffer.clear();
        let (bytes, unit): (_, fn([u8; 2]) -> u16) = match (self, bytes) {
            (Self::Utf8, _) => return str::from_utf8(bytes).ok(),
            (Self::Ascii, _) => return str::from_utf8(bytes).ok().filter(|text| text.is_ascii()),
            (Self::Latin1, _) => {
                buffer.extend(bytes.iter().copied().map(char::from));
                return Some(buffer);
            }
            (Self::Utf16, [0xff, 0xfe, rest @ ..]) | (Self::Utf16Le, rest) => {
                (rest, u16::from_le_bytes)
            }
            (Self::Utf16, [0xfe, 0xff, rest @ ..] | rest) | (Self::Utf16Be, rest) => {
                (rest, u16::from_be_bytes)
            }
        };
        let (pairs, []) = bytes.as_chunks() else { return None };
        for character in char::decode_utf16(pairs.iter().copied().map(unit)) {
            buffer.push(character.ok()?);
        }
        Some(buffer)
    }

    /// Appends a string.
    ///
    /// # Errors
    /// The first character that the set lacks.
    pub(super) fn encode(self, text: &str, out: &mut Vec<u8>) -> Result<(), char> {
        match self {
            Self::Utf8 => out.extend_from_slice(text.as_bytes()),
            Self::Ascii | Self::Latin1 => {
                for character in text.chars() {
                    let byte = u8::try_from(character).ok();
                    out.push(
                        byte.filter(|it| self == Self::Latin1 || it.is_ascii()).ok_or(character)?,
                    );
                }
            }
            Self::Utf16 | Self::Utf16Be => {
                if self == Self::Utf16 && !text.is_empty() {
                    out.extend([0xfe, 0xff]);
                }
                out.extend(text.encode_utf16().flat_map(u16::to_be_bytes));
            }
            Self::Utf16Le => out.extend(text.encode_utf16().flat_map(u16::to_le_bytes)),
        }
        Ok(())
    }
}
