//! The interface through which a simulation replaces the operating system.
//!
//! Code does not use it directly. It calls [`threads`](crate::threads), [`ids`](crate::ids),
//! [`SystemClock`](crate::time::SystemClock), [`OwnRuntime`](crate::runtime::OwnRuntime), the
//! dialling functions of `rainstorm-net` or `ProcessBudget::global` of `rainstorm-core`. On a thread
//! that has entered an environment, these use the environment, and run all background work as tasks
//! of the current runtime.

use std::any::Any;
use std::cell::Cell;
use std::io;
use std::task::{Context, Poll};

use tokio::io::DuplexStream;
use uuid::Uuid;

use crate::time::{self, Clock};

thread_local! {
    static CURRENT: Cell<Option<&'static dyn Environment>> = const { Cell::new(None) };
}

/// What a connection to another node carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// Calls of gRPC services.
    Grpc,
    /// The rows that workers exchange.
    Link,
}

/// The time, ids, threads, network and memory of a simulated cluster.
pub trait Environment: Sync {
    /// Returns the clock for code that has none injected.
    fn clock(&self) -> &dyn Clock;

    /// Returns an id that it has not returned before.
    fn unique_id(&self) -> Uuid;

    /// Runs synchronous work that may call [`wait`](Self::wait). The work takes turns with the
    /// tasks of the current runtime, and never runs at the same time as they do.
    fn start_thread(&'static self, stack_bytes: usize, work: Box<dyn FnOnce() + Send>);

    /// Suspends the calling work of [`start_thread`](Self::start_thread) until `poll` is ready.
    fn wait(&self, poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>);

    /// Opens a connection to the node at `HOST:PORT`.
    ///
    /// # Errors
    /// If the node cannot be reached.
    fn connect(&self, address: &str, protocol: Protocol) -> io::Result<DuplexStream>;

    /// Returns the cluster's `Arc<ProcessBudget>`, a type that this crate cannot name.
    fn memory_budget(&self) -> &dyn Any;
}

/// Makes the current thread use `environment` for the rest of its life.
pub fn enter(environment: &'static dyn Environment) {
    CURRENT.set(Some(environment));
    time::SIMULATED.set(Some(environment.clock()));
}

/// Returns the environment that the current thread has entered. There is none outside simulations.
#[must_use]
pub fn current() -> Option<&'static dyn Environment> {
    CURRENT.get()
}
