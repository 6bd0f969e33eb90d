//! Terminal modes for the prompt.
//!
//! While a statement runs, echo and line buffering are off. Otherwise the terminal would draw typed
//! keys over the results, and would drop input beyond its line buffer. All keys, including Ctrl-C,
//! go to [`input_buffer`](super::input_buffer) instead.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use rustix::stdio::stdin;
use rustix::termios::{
    InputModes, LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};

/// The modes to restore on exit.
static BEFORE: Mutex<Option<Termios>> = Mutex::new(None);
/// Whether a child process is using the terminal.
static LENT: AtomicBool = AtomicBool::new(false);

/// A guard that turns off echo, line buffering and signal keys until it is dropped.
#[derive(Debug)]
pub(crate) struct Quiet;

impl Quiet {
    /// Switches the modes. Does nothing if standard input is not a terminal.
    pub(crate) fn begin() -> Self {
        if let Ok(modes) = tcgetattr(stdin()) {
            set(&quiet(modes.clone()));
            *BEFORE.lock().unwrap_or_else(PoisonError::into_inner) = Some(modes);
        }
        Self
    }
}

impl Drop for Quiet {
    fn drop(&mut self) {
        restore();
        *BEFORE.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

/// A guard that restores the original modes for a child process, such as a pager or an editor,
/// until it is dropped.
#[derive(Debug)]
pub(crate) struct Lent;

impl Lent {
    pub(crate) fn begin() -> Self {
        LENT.store(true, Ordering::Relaxed);
        restore();
        Self
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some(modes) = before() {
            set(&quiet(modes));
        }
        LENT.store(false, Ordering::Relaxed);
    }
}

/// Returns whether a child process is using the terminal, in which case keys must not be read.
pub(crate) fn is_lent() -> bool {
    LENT.load(Ordering::Relaxed)
}

/// Restores the original modes. Idempotent.
pub(crate) fn restore() {
    if let Some(modes) = before() {
        set(&modes);
    }
}

fn before() -> Option<Termios> {
    BEFORE.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

fn quiet(mut modes: Termios) -> Termios {
    modes.local_modes -=
        LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG | LocalModes::IEXTEN;
    // Enter must stay a carriage return, which the line editor expects when it reads it later.
    modes.input_modes -= InputModes::ICRNL | InputModes::IXON;
    modes.special_codes[SpecialCodeIndex::VMIN] = 1;
    modes.special_codes[SpecialCodeIndex::VTIME] = 0;
    modes
}

fn set(modes: &Termios) {
    // This fails only if the terminal is gone.
    let _ = tcsetattr(stdin(), OptionalActions::Now, modes);
}
