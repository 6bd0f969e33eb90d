//! Handles SIGINT (Ctrl-C) and SIGTERM. The first signal stops the current operation cleanly, and
//! the second exits at once.

use std::io::IsTerminal as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::time::{Clock as _, SystemClock};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use super::error::{CliError, Result};
use super::terminal;

/// SIGTERMs that arrive within this time count as one.
const SIGTERM_DEBOUNCE: Duration = Duration::from_millis(100);
/// The longest time for which [`Interrupt::delay_exit`] holds back a second Ctrl-C.
const EXIT_DELAY: Duration = Duration::from_secs(2);
/// How often the prompt checks that it still has its terminal.
const HANGUP_INTERVAL: Duration = Duration::from_secs(1);

/// Exits as SIGHUP would, once the terminal has closed. That signal may be ignored or never sent, and
/// crossterm then reads the end of input in a loop.
pub(crate) async fn exit_on_hangup() {
    while std::io::stdin().is_terminal() {
        SystemClock.sleep(HANGUP_INTERVAL).await;
    }
    std::process::exit(129);
}

/// Counts interrupts and delivers them to operations. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Interrupt {
    presses: watch::Sender<u64>,
    /// Interrupts since the current operation began.
    current: Arc<AtomicU32>,
    /// Whether the process survives a second Ctrl-C.
    is_interactive: Arc<AtomicBool>,
    /// Whether SIGTERM has arrived.
    ended: Arc<AtomicBool>,
    /// The number of interrupts that operations have observed.
    observed: Arc<AtomicU64>,
    /// Has a receiver for each [`Self::delay_exit`] that is in force.
    exit_delays: watch::Sender<()>,
}

impl Interrupt {
    /// Starts listening, on the current runtime.
    ///
    /// # Errors
    /// If a signal handler cannot be installed.
    pub(crate) fn listen() -> Result<Self> {
        let failed = |error| CliError::io("cannot listen for Ctrl-C", error);
        let mut interrupts = signal(SignalKind::interrupt()).map_err(failed)?;
        let mut terminations = signal(SignalKind::terminate()).map_err(failed)?;
        let interrupt = Self {
            presses: watch::Sender::new(0),
            current: Arc::new(AtomicU32::new(0)),
            is_interactive: Arc::new(AtomicBool::new(false)),
            ended: Arc::new(AtomicBool::new(false)),
            observed: Arc::default(),
            exit_delays: watch::Sender::new(()),
        };
        let pressed = interrupt.clone();
        rainstorm_base::spawn(async move {
            loop {
                tokio::select! {
                    _ = interrupts.recv() => {
                        if pressed.current.load(Ordering::Relaxed) > 0 {
                            let delays_ended = pressed.exit_delays.closed();
                            let _ = tokio::time::timeout(EXIT_DELAY, delays_ended).await;
                        }
                        pressed.press();
                    }
                    _ = terminations.recv() => {
                        pressed.ended.store(true, Ordering::Relaxed);
                        pressed.count(false);
                        // `timeout` signals both the process and its group, which is one request.
                        SystemClock.sleep(SIGTERM_DEBOUNCE).await;
                        let _ = terminations.recv().now_or_never();
                    }
                }
            }
        });
        Ok(interrupt)
    }

    /// Creates an instance that does not listen for signals.
    #[cfg(test)]
    pub(crate) fn without_signals() -> Self {
        let (current, is_interactive, ended) = (Arc::default(), Arc::default(), Arc::default());
        let (presses, exit_delays) = (watch::Sender::new(0), watch::Sender::new(()));
        Self { presses, current, is_interactive, ended, observed: Arc::default(), exit_delays }
    }

    /// Registers a Ctrl-C that the terminal delivered as a key instead of a signal.
    pub(crate) fn press(&self) {
        self.count(self.is_interactive.load(Ordering::Relaxed));
    }

    fn count(&self, may_stay: bool) {
        if self.current.fetch_add(1, Ordering::Relaxed) > 0 && !may_stay {
            // What was acknowledged is on disk, so nothing is lost.
            terminal::restore();
            std::process::exit(130);
        }
        self.presses.send_modify(|presses| *presses += 1);
    }

    /// Briefly holds back a second SIGINT until the returned value is dropped, so that the first
    /// one can print its output. `timeout -s INT` sends two signals at once.
    pub(crate) fn delay_exit(&self) -> watch::Receiver<()> {
        self.exit_delays.subscribe()
    }

    /// Sets whether repeated Ctrl-C returns to the prompt instead of exiting.
    pub(crate) fn set_interactive(&self, has_prompt: bool) {
        self.is_interactive.store(has_prompt, Ordering::Relaxed);
    }

    /// Returns a flag that SIGTERM sets, for a prompt that is blocked on the keyboard.
    pub(crate) fn ended(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.ended)
    }

    /// Begins an operation. At the prompt, earlier interrupts do not affect it. Otherwise, it
    /// receives those that no operation has observed yet.
    pub(crate) fn begin(&self) -> Operation {
        self.current.store(0, Ordering::Relaxed);
        let before = if self.is_interactive.load(Ordering::Relaxed) {
            *self.presses.borrow()
        } else {
            self.observed.load(Ordering::Relaxed)
        };
        Operation {
            before,
            presses: self.presses.subscribe(),
            observed: Arc::clone(&self.observed),
        }
    }
}

/// Work that the user can interrupt.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    presses: watch::Receiver<u64>,
    /// The interrupt count when the operation began.
    before: u64,
    observed: Arc<AtomicU64>,
}

impl Operation {
    /// Waits for the first interrupt. Later calls return at once.
    pub(crate) async fn interrupted(&mut self) {
        self.pressed(1).await;
    }

    /// Waits for the second interrupt, with which the user stops waiting for a clean stop.
    pub(crate) async fn interrupted_again(&mut self) {
        self.pressed(2).await;
    }

    async fn pressed(&mut self, times: u64) {
        let enough = self.before + times;
        let pressed = self.presses.wait_for(|presses| *presses >= enough).await;
        match pressed.map(|presses| *presses) {
            Ok(presses) => drop(self.observed.fetch_max(presses, Ordering::Relaxed)),
            // The listener ends with the runtime.
            Err(_) => std::future::pending::<()>().await,
        }
    }

    /// Runs `work`, and drops it at the first interrupt.
    ///
    /// # Errors
    /// `Interrupted`, or the error of `work`.
    pub(crate) async fn or_interrupted<T>(
        &mut self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        tokio::select! {
            result = work => result,
            () = self.interrupted() => Err(CliError::Interrupted),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_prompt_no_press_is_lost() {
        let interrupt = Interrupt::without_signals();
        interrupt.press();
        assert!(interrupt.begin().interrupted().now_or_never().is_some());
        assert!(interrupt.begin().interrupted().now_or_never().is_none(), "it was heard");
    }

    #[test]
    fn an_operation_counts_the_presses_since_it_began() {
        let interrupt = Interrupt::without_signals();
        interrupt.set_interactive(true);
        interrupt.press();
        let mut operation = interrupt.begin();
        assert!(operation.interrupted().now_or_never().is_none());
        interrupt.press();
        for _ in 0..2 {
            assert!(operation.interrupted().now_or_never().is_some());
        }
        assert!(operation.interrupted_again().now_or_never().is_none());
        interrupt.press();
        assert!(operation.interrupted_again().now_or_never().is_some());
    }
}
