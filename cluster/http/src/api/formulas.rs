//! Escapes the cells of CSV that a spreadsheet would run as formulas, by a `'` before their text.

use std::borrow::Cow;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};

/// The characters with which a formula can begin.
const FORMULA_STARTS: &[u8] = b"=+-@\t\r";
/// The bytes of a cell that are held back to decide on it. A longer cell is no number.
const HELD_BYTES_MAX: usize = 128;
const BYTE_ORDER_MARK: &[u8] = b"\xEF\xBB\xBF";

/// Escapes a value that is known to be text.
pub(super) fn escaped(text: &str) -> Cow<'_, str> {
    if starts_formula(text.as_bytes()) { format!("'{text}").into() } else { text.into() }
}

fn starts_formula(text: &[u8]) -> bool {
    text.first().is_some_and(|first| FORMULA_STARTS.contains(first))
}

/// Escapes the cells of a file, and changes no other byte. A file has no types, so a cell is text
/// unless it looks like a number.
pub(super) struct FileEscaper {
    /// The bytes that end a cell outside quotes.
    separators: Vec<u8>,
    place: Place,
    /// The beginning of the current cell, or `None` once that has been written.
    held: Option<Vec<u8>>,
    is_first_cell: bool,
}

/// The place of the next byte in its cell.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Start,
    Unquoted,
    Quoted,
    AfterQuote,
}

impl FileEscaper {
    /// Takes the delimiters from the first line of the file's beginning. Returns `None` for a binary
    /// file, which includes UTF-16 and compressed text.
    pub(super) fn of_file(beginning: &[u8]) -> Option<Self> {
        let line = beginning.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let mut separators: Vec<_> =
            b",;\t|".iter().copied().filter(|it| line.contains(it)).collect();
        separators.extend(if separators.is_empty() { &b",\r\n"[..] } else { &b"\r\n"[..] });
        let held = Some(Vec::new());
        let escaper = Self { separators, place: Place::Start, held, is_first_cell: true };
        (!beginning.contains(&0)).then_some(escaper)
    }

    /// Escapes the chunks of the file.
    pub(super) fn escape<E>(
        mut self,
        chunks: impl Stream<Item = Result<Bytes, E>>,
    ) -> impl Stream<Item = Result<Vec<u8>, E>> {
        chunks.map(Some).chain(stream::once(async { None })).map(move |chunk| {
            let mut output = Vec::new();
            match chunk.transpose()? {
                Some(chunk) => chunk.iter().for_each(|byte| self.push(*byte, &mut output)),
                None => self.release(&mut output),
            }
            Ok(output)
        })
    }

    fn push(&mut self, byte: u8, output: &mut Vec<u8>) {
        self.place = match (self.place, byte) {
            (Place::Quoted, b'"') => Place::AfterQuote,
            (Place::Quoted, _) | (Place::Start | Place::AfterQuote, b'"') => Place::Quoted,
            _ if self.separators.contains(&byte) => Place::Start,
            _ => Place::Unquoted,
        };
        let Some(held) = self.held.as_mut().filter(|_| self.place != Place::Start) else {
            self.release(output);
            self.held = (self.place == Place::Start).then(Vec::new);
            return output.push(byte);
        };
        held.push(byte);
        if self.is_first_cell && held.as_slice() == BYTE_ORDER_MARK {
            output.append(held);
            self.place = Place::Start;
        } else if held.len() == HELD_BYTES_MAX {
            self.release(output);
        }
    }

    /// Writes the beginning of the current cell, if it is still held back.
    fn release(&mut self, output: &mut Vec<u8>) {
        let Some(mut held) = self.held.take() else { return };
        self.is_first_cell = false;
        let (quote, text) = match held.as_slice() {
            // A spreadsheet reads on after an empty pair of quotes.
            [b'"', b'"', rest @ ..] => (1, rest),
            [b'"', rest @ ..] => (1, rest.strip_suffix(b"\"").unwrap_or(rest)),
            text => (0, text),
        };
        if starts_formula(text) && (held.len() == HELD_BYTES_MAX || !is_number(text)) {
            held.insert(quote, b'\'');
        }
        output.append(&mut held);
    }
}

/// The decimal separator may be a point or a comma.
fn is_number(text: &[u8]) -> bool {
    String::from_utf8_lossy(text).replace(',', ".").parse::<f64>().is_ok_and(f64::is_finite)
}
