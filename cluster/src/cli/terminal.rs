//! Terminal modes for the prompt.
//!
//! While a statement runs, echo and line buffering are off. Otherwise the terminal would draw typed
//! keys over the results, and would drop input beyond its line buffer. All keys, including Ctrl-C,
//! go to [`input_buffer`](super::input_buffer) instead.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use rainstorm_base::sync::lock;
use rustix::stdio::stdin;
use rustix::termios::{
    InputModes, LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr,
};

/// The modes to restore on exit.
static ORIGINAL_MODES: Mutex<Option<Termios>> = Mutex::new(None);
/// Whether a child process is using the terminal.
static USED_BY_CHILD: AtomicBool = AtomicBool::new(false);

/// A guard that turns off echo, line buffering and signal keys until it is dropped.
#[derive(Debug)]
pub(crate) struct RawModeGuard;

impl RawModeGuard {
    /// Switches the modes. Does nothing if standard input is not a terminal.
    pub(crate) fn begin() -> Self {
        if let Ok(modes) = tcgetattr(stdin()) {
            set(&raw(modes.clone()));
            *lock(&ORIGINAL_MODES) = Some(modes);
        }
        Self
    }
}

impl Drop for RawModeGuard {
    fn drop(&mut self) {
        restore();
        *lock(&ORIGINAL_MODES) = None;
    }
}

/// A guard that restores the original modes for a child process, such as a pager or an editor,
/// until it is dropped.
#[derive(Debug)]
pub(crate) struct ChildTerminalGuard;

impl ChildTerminalGuard {
    pub(crate) fn begin() -> Self {
        USED_BY_CHILD.store(true, Ordering::Relaxed);
        restore();
        Self
    }
}

impl Drop for ChildTerminalGuard {
    fn drop(&mut self) {
        if let Some(modes) = original_modes() {
            set(&raw(modes));
        }
        USED_BY_CHILD.store(false, Ordering::Relaxed);
    }
}

/// Returns whether a child process is using the terminal, in which case keys must not be read.
pub(crate) fn is_used_by_child() -> bool {
    USED_BY_CHILD.load(Ordering::Relaxed)
}

/// Restores the original modes. Idempotent.
pub(crate) fn restore() {
    if let Some(modes) = original_modes() {
        set(&modes);
    }
}

fn original_modes() -> Option<Termios> {
    lock(&ORIGINAL_MODES).clone()
}

fn raw(mut modes: Termios) -> Termios {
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
