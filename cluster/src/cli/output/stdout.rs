//! Standard output: exact bytes for a pipe or a file, escaped control characters for a terminal.

use std::io::{self, IsTerminal as _, Write as _};

use rainstorm_core::escape;

use crate::cli::error::CliError;

/// Empties a terminal's screen and moves the cursor to the top left.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Writes content that arrives in pieces, which may end within a character or a CR LF.
pub(crate) struct Stdout {
    is_terminal: bool,
    /// The end of the last piece, if the next piece decides how it is escaped.
    undecided: Vec<u8>,
}

impl Stdout {
    pub(crate) fn new() -> Self {
        Self { is_terminal: io::stdout().is_terminal(), undecided: Vec::new() }
    }

    /// Writes the next piece.
    ///
    /// # Errors
    /// As [`write_results`].
    pub(crate) fn write_piece(&mut self, piece: &[u8]) -> Result<(), CliError> {
        if !self.is_terminal {
            return write_results(piece);
        }
        self.undecided.extend(piece);
        let rest = self.undecided.split_off(decided_length(&self.undecided));
        write_results(&std::mem::replace(&mut self.undecided, rest))
    }

    /// Ends the content.
    ///
    /// # Errors
    /// As [`write_results`].
    pub(crate) fn finish(self) -> Result<(), CliError> {
        write_results(&self.undecided)
    }
}

/// Returns the length of `bytes` without a final CR or incomplete character.
fn decided_length(bytes: &[u8]) -> usize {
    let incomplete = bytes.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
    bytes.len() - incomplete - usize::from(bytes.ends_with(b"\r"))
}

/// Writes results to standard output. They are escaped only if it is a terminal.
///
/// # Errors
/// `OutputClosed` if the reader has closed it.
pub(crate) fn write_results(bytes: &[u8]) -> Result<(), CliError> {
    write_stdout(bytes).map_err(write_failed)
}

/// Writes text for people to standard output. It is always escaped, because a pipe often ends at a
/// terminal.
///
/// # Errors
/// As [`write_results`].
pub(crate) fn write_text(text: &str) -> Result<(), CliError> {
    write_exact(escape::text(text).as_bytes()).map_err(write_failed)
}

/// Writes text like [`write_text`], and clears a terminal's screen first.
///
/// # Errors
/// As [`write_results`].
pub(crate) fn write_screen(text: &str) -> Result<(), CliError> {
    let clear = if io::stdout().is_terminal() { CLEAR } else { "" };
    write_exact(format!("{clear}{}", escape::text(text)).as_bytes()).map_err(write_failed)
}

pub(super) fn write_stdout(bytes: &[u8]) -> io::Result<()> {
    if io::stdout().is_terminal() {
        write_exact(escape::bytes(bytes).as_bytes())
    } else {
        write_exact(bytes)
    }
}

pub(super) fn write_exact(bytes: &[u8]) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(bytes)?;
    stdout.flush()
}

pub(super) fn write_failed(error: io::Error) -> CliError {
    match error.kind() {
        io::ErrorKind::BrokenPipe => CliError::OutputClosed,
        _ => CliError::io("cannot write to standard output", error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_is_escaped_alike_wherever_a_piece_ends() {
        let content = "a\r\n雨\u{9b}\r".as_bytes();
        for end in 0..=content.len() {
            let (first, rest) = content.split_at(decided_length(&content[..end]));
            assert_eq!(escape::bytes(first) + &escape::bytes(rest), "a\r\n雨\\u009b\\u000d");
        }
    }
}
