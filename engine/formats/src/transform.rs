//! Rewrites the content of a text file before its records are decoded.

/// Rewrites a stream of bytes.
///
/// Read positions are offsets in the output, and a restored reader transforms the file again from
/// its beginning. The output must therefore depend neither on how the input is cut into blocks nor
/// on the release.
pub trait Transform: Send + Sync {
    /// Consumes the next input and appends to `output`. An error says why the file is malformed.
    fn push(&mut self, input: &[u8], output: &mut Vec<u8>) -> Result<(), String>;

    /// Signals the end of the input.
    fn finish(&mut self, output: &mut Vec<u8>) -> Result<(), String>;
}

/// Turns the carriage returns that end lines into line feeds.
#[derive(Debug, Default)]
pub struct CarriageReturns {
    after_return: bool,
}

impl CarriageReturns {
    /// How far after the first carriage return a line feed shows that it did not end a line.
    const WINDOW_BYTES: usize = 64 << 10;

    /// Returns whether the lines of a file end with a carriage return alone, or `None` if `head`
    /// is too short to tell. `ended` is true if no more input follows.
    pub fn end_lines_of(head: &[u8], ended: bool) -> Option<bool> {
        let Some(first) = memchr::memchr2(b'\n', b'\r', head) else {
            return ended.then_some(false);
        };
        let window = &head[first..head.len().min(first + Self::WINDOW_BYTES)];
        if memchr::memchr(b'\n', window).is_some() {
            return Some(false);
        }
        // The line feed after a final carriage return may not have been written yet.
        (ended || window.len() == Self::WINDOW_BYTES).then_some(window.len() > 1)
    }
}

impl Transform for CarriageReturns {
    fn push(&mut self, input: &[u8], output: &mut Vec<u8>) -> Result<(), String> {
        output.reserve(input.len());
        for &byte in input {
            let after_return = std::mem::replace(&mut self.after_return, byte == b'\r');
            match byte {
                b'\n' if after_return => {}
                b'\r' => output.push(b'\n'),
                other => output.push(other),
            }
        }
        Ok(())
    }

    fn finish(&mut self, _output: &mut Vec<u8>) -> Result<(), String> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn carriage_returns_end_lines_only_without_line_feeds() {
        assert_eq!(CarriageReturns::end_lines_of(b"a\rb\r", true), Some(true));
        assert_eq!(CarriageReturns::end_lines_of(b"a\rb\r", false), None);
        assert_eq!(CarriageReturns::end_lines_of(b"a\rb\n", false), Some(false));
        assert_eq!(CarriageReturns::end_lines_of(b"a\r", true), Some(false));
    }

    #[test]
    fn a_line_feed_in_the_next_block_belongs_to_its_carriage_return() {
        let (mut transform, mut output) = (CarriageReturns::default(), Vec::new());
        transform.push(b"a\rb\r", &mut output).unwrap();
        transform.push(b"\nc", &mut output).unwrap();
        assert_eq!(output, b"a\nb\nc");
    }
}
