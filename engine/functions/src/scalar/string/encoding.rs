//! TO_BASE64, FROM_BASE64, and ENCODE and DECODE with a character set.

use std::sync::Arc;

use arrow::array::{ArrayRef, BinaryBuilder};
use arrow::datatypes::DataType;
use base64::engine::general_purpose::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use super::TEXT;
use super::output::strings;
use crate::overrides::size_limit::SizeCheck;
use crate::udf::{Bytes, Check, SimpleUdf, Strings};

/// The function for ENCODE with a character set.
pub const ENCODE_CHARSET: &str = "encode_charset";
/// The function for DECODE with a character set.
pub const DECODE_CHARSET: &str = "decode_charset";

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use DataType::Binary;
    let either: &[&[DataType]] = &[&[TEXT], &[Binary]];
    let check: Check = |name, _| Charset::named(name).map(drop);
    vec![
        SimpleUdf::strict("to_base64", either, |_| TEXT, to_base64).udf(),
        SimpleUdf::strict("from_base64", either, |_| TEXT, from_base64).udf(),
        SimpleUdf::strict(ENCODE_CHARSET, &[&[TEXT, TEXT]], |_| Binary, encode)
            .checking(1, check)
            .udf(),
        SimpleUdf::strict(DECODE_CHARSET, &[&[Binary, TEXT]], |_| TEXT, decode)
            .checking(1, check)
            .udf(),
    ]
}

fn to_base64(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = Bytes::new(args, 0)?;
    let read = |row| values.get(row);
    strings("to_base64", args.number_rows, read, |bytes, out| {
        STANDARD.encode_string(bytes, out.text());
        Ok(true)
    })
}

/// Decodes as Java does: padding is optional, and unused bits are ignored.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

fn from_base64(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    const SHOWN_BYTES: usize = 60;
    let (values, mut bytes) = (Bytes::new(args, 0)?, Vec::new());
    let read = |row| values.get(row);
    strings("from_base64", args.number_rows, read, |encoded, out| {
        bytes.clear();
        if LENIENT.decode_vec(encoded, &mut bytes).is_err() {
            let shown = String::from_utf8_lossy(&encoded[..encoded.len().min(SHOWN_BYTES)]);
            return exec_err!("FROM_BASE64 cannot decode '{shown}'");
        }
        out.text().push_str(&String::from_utf8_lossy(&bytes));
        Ok(true)
    })
}

#[derive(Debug, Clone, Copy)]
enum Charset {
    Ascii,
    Latin1,
    Utf8,
    /// Big-endian, unless a byte order mark says otherwise.
    Utf16,
    Utf16Be,
    Utf16Le,
}

const CHARSETS: &[(&str, Charset)] = &[
    ("UTF-8", Charset::Utf8),
    ("UTF8", Charset::Utf8),
    ("US-ASCII", Charset::Ascii),
    ("ASCII", Charset::Ascii),
    ("ISO-8859-1", Charset::Latin1),
    ("LATIN1", Charset::Latin1),
    ("UTF-16", Charset::Utf16),
    ("UTF-16BE", Charset::Utf16Be),
    ("UTF-16LE", Charset::Utf16Le),
];

/// Returns whether ENCODE and DECODE know a character set.
#[must_use]
pub fn is_charset(name: &str) -> bool {
    Charset::named(name).is_ok()
}

impl Charset {
    fn named(name: &str) -> Result<Self> {
        let found = CHARSETS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        let Some((_, charset)) = found else {
            return exec_err!(
                "the character set '{name}' is not supported; use UTF-8, UTF-16, UTF-16BE, \
                 UTF-16LE, ISO-8859-1 or US-ASCII"
            );
        };
        Ok(*charset)
    }

    /// Writes `?` for a character that the set lacks.
    fn encode(self, text: &str, out: &mut Vec<u8>) {
        let byte = |last: char| move |it: char| if it <= last { it as u8 } else { b'?' };
        match self {
            Self::Ascii => out.extend(text.chars().map(byte('\u{7f}'))),
            Self::Latin1 => out.extend(text.chars().map(byte('\u{ff}'))),
            Self::Utf8 => out.extend(text.as_bytes()),
            Self::Utf16 if text.is_empty() => {}
            Self::Utf16 => {
                out.extend([0xfe, 0xff]);
                Self::Utf16Be.encode(text, out);
            }
            Self::Utf16Be => out.extend(text.encode_utf16().flat_map(u16::to_be_bytes)),
            Self::Utf16Le => out.extend(text.encode_utf16().flat_map(u16::to_le_bytes)),
        }
    }

    /// Writes U+FFFD for invalid bytes.
    fn decode(self, bytes: &[u8], out: &mut String) {
        const INVALID: char = char::REPLACEMENT_CHARACTER;
        let ascii = |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { INVALID };
        let (bytes, unit): (_, fn([u8; 2]) -> u16) = match (self, bytes) {
            (Self::Ascii, _) => return out.extend(bytes.iter().map(ascii)),
            (Self::Latin1, _) => return out.extend(bytes.iter().copied().map(char::from)),
            (Self::Utf8, _) => return out.push_str(&String::from_utf8_lossy(bytes)),
            (Self::Utf16, [0xff, 0xfe, rest @ ..]) | (Self::Utf16Le, rest) => {
                (rest, u16::from_le_bytes)
            }
            (Self::Utf16, [0xfe, 0xff, rest @ ..]) | (Self::Utf16 | Self::Utf16Be, rest) => {
                (rest, u16::from_be_bytes)
            }
        };
        let (pairs, odd) = bytes.as_chunks::<2>();
        let characters = char::decode_utf16(pairs.iter().copied().map(unit));
        out.extend(characters.map(|character| character.unwrap_or(INVALID)));
        out.extend(odd.iter().map(|_| INVALID));
    }
}

fn encode(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, charsets) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let (mut column, mut bytes) = (BinaryBuilder::new(), Vec::new());
    let mut sizes = SizeCheck::new("encode");
    for row in 0..args.number_rows {
        let Some((text, charset)) = texts.get(row).zip(charsets.get(row)) else {
            column.append_null();
            continue;
        };
        bytes.clear();
        Charset::named(charset)?.encode(text, &mut bytes);
        sizes.add(bytes.len())?;
        column.append_value(&bytes);
    }
    Ok(Arc::new(column.finish()))
}

fn decode(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (values, charsets) = (Bytes::new(args, 0)?, Strings::new(args, 1)?);
    let read = |row| values.get(row).zip(charsets.get(row));
    strings("decode", args.number_rows, read, |(bytes, charset), out| {
        Charset::named(charset)?.decode(bytes, out.text());
        Ok(true)
    })
}
