//! Threads that work until nobody needs them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

/// A thread that ends when this is dropped, once it has done what is left.
#[derive(Debug)]
pub(crate) struct Background {
    should_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    /// Starts a thread. It looks now and then whether it is over, and may be parked.
    ///
    /// # Errors
    /// Where none can be started.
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
            // A panic has been logged.
            let _ = thread.join();
        }
    }
}
