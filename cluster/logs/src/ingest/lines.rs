//! Cuts the bytes of another service's file into lines.

use crate::record::cut;

/// Bytes of a line; the rest of a longer one is left out.
const LINE_BYTES_MAX: usize = 1 << 20;

/// The beginning of a line whose end has not come.
#[derive(Debug, Default)]
pub struct LineBuffer {
    line: Vec<u8>,
    /// Its bytes that are left out.
    more_bytes: usize,
    /// The NUL bytes before it. A program that writes on at its old offset in a truncated file leaves them.
    hole_bytes: usize,
}

impl LineBuffer {
    /// Takes bytes, and hands on each line that ends in them. What is not UTF-8 is replaced.
    pub fn push(&mut self, bytes: &[u8], mut take: impl FnMut(&str)) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let hole = piece.iter().take_while(|byte| self.line.is_empty() && **byte == 0).count();
            self.hole_bytes += hole;
            let piece = &piece[hole..];
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            let (kept, more) = text.split_at(text.len().min(LINE_BYTES_MAX - self.line.len()));
            self.line.extend(kept);
            self.more_bytes += more.len();
            if text.len() < piece.len() {
                let mut line = String::from_utf8_lossy(&self.line);
                if self.more_bytes > 0 {
                    cut(line.to_mut(), 0, std::mem::take(&mut self.more_bytes));
                }
                take(line.trim_end_matches('\r'));
                self.line.clear();
                self.hole_bytes = 0;
            }
        }
    }

    /// Returns how much waits for the end of its line.
    pub fn waiting_bytes(&self) -> usize {
        self.hole_bytes + self.line.len() + self.more_bytes
    }

    /// Tells whether a line has begun and not ended.
    pub fn has_text(&self) -> bool {
        !self.line.is_empty()
    }
}
