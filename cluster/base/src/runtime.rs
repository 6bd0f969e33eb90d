//! A Tokio runtime that may be dropped from within another one.

use std::io;
use std::ops::Deref;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::environment;

/// A runtime with threads of its own. Dropping it stops its tasks without waiting.
///
/// In a simulation it is the current runtime, and its tasks outlive it.
#[derive(Debug)]
pub struct OwnRuntime {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl OwnRuntime {
    /// Starts the runtime that `builder` describes, with timers and I/O.
    ///
    /// # Errors
    /// If the threads cannot be started.
    pub fn start(builder: &mut Builder) -> io::Result<Self> {
        if environment::current().is_some() {
            return Ok(Self { runtime: None, handle: Handle::current() });
        }
        let runtime = builder.enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }
}

impl Deref for OwnRuntime {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for OwnRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
