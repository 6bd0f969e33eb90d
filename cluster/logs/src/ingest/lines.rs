//! Splits the bytes of a log file into lines.

use crate::record::cut;

/// The longest line. The rest of a longer one is dropped.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Buffers an incomplete line until its end arrives.
#[derive(Debug, Default)]
pub struct LineBuffer {
    line: Vec<u8>,
    /// The number of bytes dropped from it.
    more_bytes: usize,
    /// The NUL bytes before it. A program that keeps writing at its old offset in a truncated file
    /// leaves them.
    hole_bytes: usize,
}

impl LineBuffer {
    /// Adds bytes, and calls `take` with each line that they complete. Invalid UTF-8 is replaced.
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

    /// Returns the number of bytes received since the last complete line.
    pub fn waiting_bytes(&self) -> usize {
        self.hole_bytes + self.line.len() + self.more_bytes
    }

    /// Returns whether there is an incomplete line.
    pub fn has_text(&self) -> bool {
        !self.line.is_empty()
    }
}
