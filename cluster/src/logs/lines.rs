//! Cuts the bytes of another service's file into lines.

/// Bytes of a line; the rest of a longer one is left out.
const LINE_BYTES_MAX: usize = 1 << 20;

/// The beginning of a line whose end has not come.
#[derive(Debug, Default)]
pub(crate) struct LineBuffer {
    line: Vec<u8>,
    /// Whether what follows belongs to a line that is too long.
    is_long: bool,
}

impl LineBuffer {
    /// Takes bytes, and hands on each line that ends in them. What is not UTF-8 is replaced.
    pub(crate) fn push(&mut self, bytes: &[u8], mut take: impl FnMut(&str)) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let ends = piece.ends_with(b"\n");
            if !self.is_long {
                self.line.extend(piece);
            }
            let is_long = self.line.len() > LINE_BYTES_MAX;
            if (ends && !self.is_long) || is_long {
                take(String::from_utf8_lossy(&self.line).trim_end_matches(['\n', '\r']));
                self.line.clear();
            }
            self.is_long = (self.is_long || is_long) && !ends;
        }
    }

    /// Returns how much waits for the end of its line.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.line.len()
    }
}
