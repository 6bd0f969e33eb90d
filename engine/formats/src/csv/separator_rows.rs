//! Drops the rows of only delimiters that spreadsheets leave at the end of a file.

use std::collections::VecDeque;

use bytes::Bytes;
use memchr::memchr2;

use crate::CsvStyle;

/// The most bytes that are held back. A longer run of such rows is data.
const HELD_BYTES_MAX: usize = 64 << 20;

/// Holds back rows of only delimiters and blanks until other content follows them. All other bytes
/// keep their offsets.
pub struct SeparatorRows {
    delimiter: u8,
    escape: Option<u8>,
    state: State,
    held: Vec<Bytes>,
    held_bytes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// In a line that has content.
    Content,
    /// After the last line that has content.
    Holding,
    /// After an escape character or too many rows. Nothing is held until content follows.
    Passing,
}

impl SeparatorRows {
    /// Starts at the beginning of a record.
    pub fn new(style: &CsvStyle) -> Self {
        let CsvStyle { delimiter, escape, .. } = *style;
        Self { delimiter, escape, state: State::Holding, held: Vec::new(), held_bytes: 0 }
    }

    /// Consumes a block, and appends to `output` what is known not to be dropped.
    pub fn push(&mut self, mut block: Bytes, output: &mut VecDeque<Bytes>) {
        let is_content = |byte: &u8| *byte != self.delimiter && !b" \t\r\n".contains(byte);
        let last = block.iter().rposition(is_content);
        if let Some(last) = last {
            let is_escape = Some(block[last]) == self.escape;
            self.release(if is_escape { State::Passing } else { State::Content }, output);
        } else if self.held_bytes > HELD_BYTES_MAX {
            self.release(State::Passing, output);
        }
        let from = last.unwrap_or(0);
        let passed = match (self.state, memchr2(b'\n', b'\r', &block[from..])) {
            (State::Holding, _) => 0,
            (State::Content, Some(end)) => {
                self.state = State::Holding;
                from + end + if block[from + end..].starts_with(b"\r\n") { 2 } else { 1 }
            }
            (State::Content | State::Passing, _) => block.len(),
        };
        if passed < block.len() {
            self.held_bytes += block.len() - passed;
            self.held.push(block.split_off(passed));
        }
        output.extend((passed > 0).then_some(block));
    }

    fn release(&mut self, state: State, output: &mut VecDeque<Bytes>) {
        output.extend(self.held.drain(..));
        (self.state, self.held_bytes) = (state, 0);
    }

    /// Drops the rows that are held at the end of the file, and counts those with a delimiter.
    pub fn finish(self) -> u64 {
        let (mut rows, mut is_counted) = (0, false);
        for &byte in self.held.iter().flatten() {
            if byte == self.delimiter && !is_counted {
                (rows, is_counted) = (rows + 1, true);
            }
            is_counted &= !matches!(byte, b'\n' | b'\r');
        }
        rows
    }

    /// Returns the size of the rows that are held.
    pub fn memory_bytes(&self) -> usize {
        self.held_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::STYLE;

    #[test]
    fn only_the_last_rows_are_dropped_whatever_the_blocks() {
        let text = b",\n1,\n,\n,2\n3,\n,\n\n , \n,";
        for size in 1..=text.len() {
            let (mut rows, mut output) = (SeparatorRows::new(STYLE), VecDeque::new());
            for block in text.chunks(size) {
                rows.push(Bytes::copy_from_slice(block), &mut output);
            }
            assert_eq!(Vec::from(output).concat(), b",\n1,\n,\n,2\n3,\n", "{size}");
            assert_eq!(rows.finish(), 3, "{size}");
        }
    }
}
