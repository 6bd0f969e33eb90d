//! Background threads that stop when their handle is dropped.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// A background thread. Dropping this asks the thread to finish its work, and joins it.
#[derive(Debug)]
pub(crate) struct Background {
    should_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    /// Starts a thread. `work` must poll the stop flag, and may park between polls.
    ///
    /// # Errors
    /// If none can be started.
    pub(crate) fn start(
        name: &str,
        work: impl FnOnce(&AtomicBool) + Send + 'static,
    ) -> io::Result<Self> {
        let should_stop = Arc::new(AtomicBool::new(false));
        let is_told = Arc::clone(&should_stop);
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || work(&is_told))?;
        Ok(Self { should_stop, thread: Some(thread) })
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            // The panic hook has already logged any panic.
            let _ = thread.join();
        }
    }
}
