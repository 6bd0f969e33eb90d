//! The character encodings of text files.

use encoding_rs::{Decoder, DecoderResult, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use super::transform::Transform;

/// What to add to a message about invalid UTF-8 in a file.
pub const ENCODING_HINT: &str =
    "if the file is in Latin-1 or Windows-1252, set 'encoding' = 'windows-1252'";

/// A character encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Encoding(&'static encoding_rs::Encoding);

impl Encoding {
    /// How many bytes at the beginning of a file decide its encoding.
    pub const SAMPLE_BYTES: usize = 1024;

    /// Looks up a label of the WHATWG Encoding Standard, in which Latin-1 means Windows-1252.
    pub fn named(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case("latin-1") {
            return Some(Self(WINDOWS_1252));
        }
        encoding_rs::Encoding::for_label_no_replacement(name.as_bytes()).map(Self)
    }

    /// Recognizes UTF-16 at the beginning of a file. Anything else is taken for UTF-8.
    pub fn detect(head: &[u8]) -> Self {
        if let Some((encoding, _)) = encoding_rs::Encoding::for_bom(head) {
            return Self(encoding);
        }
        let sample = &head[..head.len().min(Self::SAMPLE_BYTES)];
        let little = latin_units(sample, u16::from_le_bytes);
        let big = latin_units(sample, u16::from_be_bytes);
        Self(match little.cmp(&big) {
            std::cmp::Ordering::Greater => UTF_16LE,
            std::cmp::Ordering::Less => UTF_16BE,
            std::cmp::Ordering::Equal => UTF_8,
        })
    }

    /// Returns the encoding of a file that is declared to have this one. A byte order mark takes
    /// precedence, and the content decides the byte order of UTF-16.
    pub fn of_file(self, head: &[u8]) -> Self {
        let found = Self::detect(head);
        let has_mark = encoding_rs::Encoding::for_bom(head).is_some();
        if has_mark || (self.is_utf_16() && found.is_utf_16()) { found } else { self }
    }

    /// Returns whether this is Windows-1252, and a file begins with UTF-8 beyond ASCII.
    pub fn garbles_utf_8(self, head: &[u8]) -> bool {
        // The head may end within a character.
        let length = match str::from_utf8(head) {
            Err(error) if error.error_len().is_some() => return false,
            Err(error) => error.valid_up_to(),
            Ok(text) => text.len(),
        };
        self.0 == WINDOWS_1252 && !head[..length].is_ascii()
    }

    pub fn name(self) -> &'static str {
        self.0.name()
    }

    pub fn is_utf_8(self) -> bool {
        self.0 == UTF_8
    }

    fn is_utf_16(self) -> bool {
        self.0 == UTF_16LE || self.0 == UTF_16BE
    }

    /// Returns the conversion to UTF-8 without a byte order mark, or `None` for UTF-8.
    pub fn decoder(self) -> Option<Box<dyn Transform>> {
        if self.is_utf_8() {
            return None;
        }
        Some(Box::new(ToUtf8 { decoder: self.0.new_decoder_with_bom_removal(), lines: 0 }))
    }
}

/// Returns how many characters of a sample are below U+0100 if it is read as UTF-16, or 0 if it is
/// more likely UTF-8 with a few NUL characters.
fn latin_units(sample: &[u8], unit: fn([u8; 2]) -> u16) -> usize {
    let units = || sample.as_chunks::<2>().0.iter().map(|pair| unit(*pair));
    let count = units().count();
    let breaks = units().filter(|unit| matches!(unit, 0x0a | 0x0d)).count();
    let latin = units().filter(|unit| matches!(unit, 0x09 | 0x20..=0xff)).count();
    let is_utf_8 = std::str::from_utf8(sample).err().is_none_or(|it| it.error_len().is_none());
    let is_plausible = if breaks > 0 {
        !is_utf_8 || latin * 4 >= count
    } else {
        // A line feed that is no character of its own ends a line of single bytes.
        count >= 2 && latin * 2 > count && !sample.contains(&b'\n')
    };
    if is_plausible && units().all(|unit| unit != 0) { latin + breaks } else { 0 }
}

struct ToUtf8 {
    decoder: Decoder,
    /// The number of line feeds so far.
    lines: usize,
}

impl ToUtf8 {
    fn decode(&mut self, input: &[u8], output: &mut Vec<u8>, last: bool) -> Result<(), String> {
        let begin = output.len();
        let room = self.decoder.max_utf8_buffer_length_without_replacement(input.len());
        output.resize(begin + room.unwrap_or_default(), 0);
        let (result, _, written) =
            self.decoder.decode_to_utf8_without_replacement(input, &mut output[begin..], last);
        output.truncate(begin + written);
        self.lines += memchr::memchr_iter(b'\n', &output[begin..]).count();
        if result == DecoderResult::InputEmpty {
            return Ok(());
        }
        Err(format!(
            "line {} is not valid {}; if the file has another encoding, set 'encoding'",
            self.lines + 1,
            self.decoder.encoding().name()
        ))
    }
}

impl Transform for ToUtf8 {
    fn push(&mut self, input: &[u8], output: &mut Vec<u8>) -> Result<(), String> {
        self.decode(input, output, false)
    }

    fn finish(&mut self, output: &mut Vec<u8>) -> Result<(), String> {
        self.decode(&[], output, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf_16_is_recognized_with_and_without_a_mark() {
        for text in ["\u{feff}上", "a,b", "a,b\r\n1,2\r\n", "名前,都市\n太郎,東京\n"] {
            assert_eq!(Encoding::detect(&utf_16(text, u16::to_le_bytes)).name(), "UTF-16LE");
            assert_eq!(Encoding::detect(&utf_16(text, u16::to_be_bytes)).name(), "UTF-16BE");
        }
    }

    #[test]
    fn nul_characters_do_not_make_a_file_utf_16() {
        for text in ["", "a\0", "a\0b,1\n", "ab\0\ncd\0\n", "a\0b\0\n", "\0\0\0\0a\n"] {
            assert!(Encoding::detect(text.as_bytes()).is_utf_8(), "{text:?}");
        }
    }

    #[test]
    fn characters_may_span_blocks_but_must_be_complete() {
        let mut decoder = Encoding::named("utf-16").unwrap().decoder().unwrap();
        let mut output = Vec::new();
        for byte in utf_16("\u{feff}é😀\n", u16::to_le_bytes) {
            decoder.push(&[byte], &mut output).unwrap();
        }
        assert_eq!(output, "é😀\n".as_bytes());
        decoder.push(b"x", &mut output).unwrap();
        let error = decoder.finish(&mut output).unwrap_err();
        assert!(error.starts_with("line 2 is not valid UTF-16LE"), "{error}");
    }
}
