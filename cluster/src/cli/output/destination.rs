//! The destination of results: standard output, a pager or a file.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rainstorm_core::escape;

use super::stdout::write_stdout;
use super::terminal_width;
use crate::cli::stderr::write_stderr;
use crate::cli::terminal::ChildTerminalGuard;

/// The destination of a sequence of results.
#[derive(Debug, Default)]
pub(crate) struct Destination {
    file: Option<(PathBuf, File)>,
    pages: Option<Paging>,
}

impl Destination {
    /// Redirects later results to a file, which is truncated, or to standard output if `path` is
    /// `None`.
    ///
    /// # Errors
    /// If the file cannot be created. The destination is then unchanged.
    pub(crate) fn redirect(&mut self, path: Option<&Path>) -> io::Result<()> {
        self.file = match path {
            Some(path) => Some((path.to_path_buf(), File::create(path)?)),
            None => None,
        };
        Ok(())
    }

    /// Returns the maximum line width, if there is one.
    pub(crate) fn width(&self) -> Option<usize> {
        if self.file.is_some() { None } else { terminal_width() }
    }

    /// Returns whether results go to a terminal.
    pub(crate) fn is_terminal(&self) -> bool {
        self.file.is_none() && io::stdout().is_terminal()
    }

    /// Writes past the pager, which would hold the text until a screen is full.
    ///
    /// # Errors
    /// Those of `write`.
    pub(crate) fn unpaged(
        &mut self,
        write: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<()> {
        let pages = self.pages.take();
        let written = write(self);
        self.pages = pages;
        written
    }

    /// Begins a result. Only a result that `ends` can be paged.
    pub(crate) fn begin(&mut self, ends: bool) {
        self.pages = if ends && self.file.is_none() { Paging::of_terminal() } else { None };
    }

    /// Returns whether the user has quit the pager.
    pub(crate) fn pager_was_quit(&self) -> bool {
        self.pages.as_ref().is_some_and(|pages| pages.left)
    }

    /// Ends the result.
    ///
    /// # Errors
    /// If writing fails.
    pub(crate) fn end(&mut self) -> io::Result<()> {
        match self.pages.take() {
            Some(pages) => pages.end(),
            None => Ok(()),
        }
    }

    /// Discards the buffered text of a result that failed.
    pub(crate) fn abandon(&mut self) {
        self.pages = None;
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some((path, file)) = &mut self.file {
            let with_path = |error: io::Error| {
                io::Error::new(error.kind(), format!("cannot write {}: {error}", path.display()))
            };
            return file.write_all(bytes).map(|()| bytes.len()).map_err(with_path);
        }
        match &mut self.pages {
            Some(pages) => pages.write(escape::bytes(bytes).as_bytes()).map(|_| bytes.len()),
            None => write_stdout(bytes).map(|()| bytes.len()),
        }
    }

    /// Does nothing: standard output is flushed by each write, and files have no buffer.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Buffers text, and starts a pager once the text is longer than the screen.
#[derive(Debug)]
struct Paging {
    command: String,
    /// The screen's height, minus a line for the prompt.
    room: usize,
    held: Vec<u8>,
    pager: Option<Pager>,
    /// Whether the user quit the pager before the end of the result.
    left: bool,
}

/// A running pager. It has the terminal until it exits.
#[derive(Debug)]
struct Pager {
    child: Child,
    _terminal: ChildTerminalGuard,
}

impl Paging {
    fn of_terminal() -> Option<Self> {
        if !io::stdout().is_terminal() || !io::stdin().is_terminal() {
            return None;
        }
        let (_, height) = terminal_size::terminal_size_of(io::stdout())?;
        let room = usize::from(height.0).saturating_sub(1).max(1);
        let command = command(std::env::var("PAGER").ok(), has_less)?;
        Some(Self { command, room, held: Vec::new(), pager: None, left: false })
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.left {
            return Ok(bytes.len());
        }
        if self.pager.is_none() {
            self.held.extend(bytes);
            let lines = self.held.split(|byte| *byte == b'\n').count() - 1;
            if lines <= self.room {
                return Ok(bytes.len());
            }
            self.pager = Some(Pager::start(&self.command)?);
            let held = std::mem::take(&mut self.held);
            return self.write(&held).map(|_| bytes.len());
        }
        let stdin = self.pager.as_mut().and_then(|pager| pager.child.stdin.as_mut());
        match stdin.map_or(Ok(()), |stdin| stdin.write_all(bytes)) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.left = true,
            written => written?,
        }
        Ok(bytes.len())
    }

    fn end(mut self) -> io::Result<()> {
        if let Some(mut pager) = self.pager.take() {
            drop(pager.child.stdin.take());
            if pager.child.wait()?.code() == Some(NOT_FOUND) {
                write_stderr(
                    "note: pager not found; set PAGER to another program, or to '' for none\n",
                );
            }
            return Ok(());
        }
        write_stdout(&self.held)
    }
}

impl Drop for Pager {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        // It may be read for as long as the user likes.
        let _ = self.child.wait();
    }
}

/// A shell's exit status for "command not found".
const NOT_FOUND: i32 = 127;

impl Pager {
    fn start(command: &str) -> io::Result<Self> {
        let terminal = ChildTerminalGuard::begin();
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).stdin(Stdio::piped());
        if std::env::var_os("LESS").is_none() {
            // As git does: keep colours, do not switch screens, and exit if the text fits.
            shell.env("LESS", "FRX");
        }
        Ok(Self { child: shell.spawn()?, _terminal: terminal })
    }
}

/// Returns the pager's command line, if paging is enabled.
fn command(pager: Option<String>, has_less: impl Fn() -> bool) -> Option<String> {
    match pager {
        Some(pager) if pager.trim().is_empty() => None,
        Some(pager) => Some(pager),
        None => has_less().then(|| "less".to_owned()),
    }
}

fn has_less() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join("less").is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pager_is_the_one_that_was_asked_for_or_less() {
        let chosen = |pager: Option<&str>, less| command(pager.map(str::to_owned), || less);
        assert_eq!(chosen(None, true).as_deref(), Some("less"));
        assert_eq!(chosen(None, false), None);
        assert_eq!(chosen(Some(""), true), None);
        assert_eq!(chosen(Some("more -d"), false).as_deref(), Some("more -d"));
    }

    #[test]
    fn results_go_to_the_file_that_was_named_last() {
        let directory = tempfile::tempdir().unwrap();
        let (one, two) = (directory.path().join("one"), directory.path().join("two"));
        let mut out = Destination::default();
        for (path, text) in [(&one, "a"), (&two, "b")] {
            out.redirect(Some(path)).unwrap();
            out.begin(true);
            out.write_all(text.as_bytes()).unwrap();
            out.end().unwrap();
        }
        assert!(out.redirect(Some(&directory.path().join("no/such"))).is_err());
        out.write_all(b"c").unwrap();
        assert_eq!(std::fs::read(one).unwrap(), b"a");
        assert_eq!(std::fs::read(two).unwrap(), b"bc");
    }

    #[test]
    fn a_write_error_names_the_file() {
        let mut out = Destination::default();
        out.redirect(Some(Path::new("/dev/full"))).unwrap();
        let error = out.write_all(b"a").unwrap_err().to_string();
        assert!(error.starts_with("cannot write /dev/full: No space left on device"), "{error}");
    }
}
