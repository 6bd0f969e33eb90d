//! Reads the bare words `NaN` and `Infinity`, which Python and other writers add to JSON.

use crate::json::edit::Edited;
use rainstorm_core::json::scan::validated;

/// Puts the words in quotes, which is how Flink writes these numbers.
pub(super) fn quote_not_finite(objects: &[&[u8]]) -> Edited {
    Edited::of(objects, |_, text, editor| {
        if memchr::memchr2(b'N', b'I', text.as_bytes()).is_none() {
            return;
        }
        let (bytes, mut at, mut is_in_string) = (text.as_bytes(), 0, false);
        while let Some(byte) = bytes.get(at) {
            at += match byte {
                b'\\' if is_in_string => 2,
                b'"' => {
                    is_in_string = !is_in_string;
                    1
                }
                b'N' | b'I' | b'-' | b'+' if !is_in_string => {
                    word_at(&text[at..]).map_or(1, |word| {
                        editor.replace(word, &["\"", word, "\""]);
                        word.len()
                    })
                }
                _ => 1,
            };
        }
    })
}

/// Returns the word that begins `text`, if it is a value.
fn word_at(text: &str) -> Option<&str> {
    let words = ["NaN", "Infinity", "-Infinity", "+Infinity"];
    let (word, rest) = text.split_at(words.iter().find(|word| text.starts_with(**word))?.len());
    rest.trim_ascii_start().starts_with([',', '}', ']']).then_some(word)
}

/// Returns a text with these words in quotes, if it is then a valid object.
pub(super) fn as_object(text: &[u8]) -> Option<String> {
    let quoted = quote_not_finite(&[text]);
    let value = validated(std::str::from_utf8(quoted.objects().first()?).ok()?)?;
    value.starts_with('{').then(|| value.to_owned())
}
