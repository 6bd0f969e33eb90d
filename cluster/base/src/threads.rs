//! Keeps heavy work off the threads that serve Raft, gossip and RPC.

use std::hint::black_box;
use std::pin::{Pin, pin};
use std::sync::{Mutex, mpsc};
use std::time::{Duration, Instant};
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::environment;
use crate::sync::lock;

/// The stack size for threads that plan queries or walk plans, which are deep recursive trees. Only
/// the used part of a stack takes memory.
pub const PLAN_STACK_BYTES: usize = 256 << 20;

/// The stack size for threads that run statements. They copy, evaluate and drop expressions as deep as the
/// limits of SQL allow.
pub const STATEMENT_STACK_BYTES: usize = 64 << 20;

/// mimalloc reclaims a thread's memory that other threads have freed once per this many allocations
/// of more than 1 KiB.
const ALLOCATIONS_PER_COLLECTION: usize = 100;

/// Returns the number of cores that this process may use.
#[doc(hidden)]
pub fn cores() -> usize {
    static CORES: std::sync::OnceLock<usize> = std::sync::OnceLock::new();
    *CORES.get_or_init(|| std::thread::available_parallelism().map_or(1, std::num::NonZero::get))
}

/// Starts a task on the current runtime, like [`spawn_on`].
#[doc(hidden)]
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    spawn_on(&Handle::current(), task)
}

/// Starts a task. Its type is erased, so that Tokio's code is not compiled again for each caller.
#[doc(hidden)]
pub fn spawn_on<T: Send + 'static>(
    runtime: &Handle,
    task: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    runtime.spawn(Box::pin(task) as Pin<Box<dyn Future<Output = T> + Send>>)
}

/// Runs `work` on a blocking thread of `runtime`.
///
/// Such a thread makes a few large allocations, such as chunks, that other threads free. The
/// allocator would retain a hundred of them per thread, so this first makes it reclaim them, which
/// takes microseconds.
pub fn spawn_blocking<T: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    spawn_boxed_blocking(runtime, Box::new(work))
}

fn spawn_boxed_blocking<T: Send + 'static>(
    runtime: &Handle,
    work: Box<dyn FnOnce() -> T + Send>,
) -> JoinHandle<T> {
    if environment::current().is_some() {
        return spawn_on(runtime, async move { work() });
    }
    runtime.spawn_blocking(move || {
        for _ in 0..ALLOCATIONS_PER_COLLECTION {
            black_box(Vec::<u8>::with_capacity(2 << 10));
        }
        work()
    })
}

/// Runs a future that computes much between its waits, on a blocking thread of the current runtime.
#[doc(hidden)]
pub fn spawn_heavy<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    let runtime = Handle::current();
    if environment::current().is_some() {
        return spawn_on(&runtime, work);
    }
    spawn_blocking(&runtime.clone(), move || runtime.block_on(work))
}

/// Runs a future like [`spawn_heavy`], but outside the runtime's bounded pool of threads, which
/// unbounded work could exhaust.
///
/// # Errors
/// If the thread cannot be started.
#[doc(hidden)]
pub fn spawn_unbounded(
    name: &str,
    work: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let runtime = Handle::current();
    if environment::current().is_some() {
        spawn_on(&runtime, work);
        return Ok(());
    }
    let thread = thread::Builder::new().name(name.to_owned()).stack_size(STATEMENT_STACK_BYTES);
    thread.spawn(move || runtime.block_on(work)).map(drop)
}

type Work = Box<dyn FnOnce() + Send>;

/// The planning threads that wait for work, the most recently used one last.
static IDLE: Mutex<Vec<mpsc::Sender<Work>>> = Mutex::new(Vec::new());
const IDLE_MAX: usize = 4;
/// A thread ends after longer work, which may have touched much of its stack.
const SHORT_WORK: Duration = Duration::from_millis(50);

/// Runs synchronous work on a thread with a stack of [`PLAN_STACK_BYTES`], which it has to itself. The work
/// may call [`block_on`].
///
/// # Errors
/// If the thread cannot be started.
#[doc(hidden)]
pub fn run_with_deep_stack(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let mut work: Work = Box::new(work);
    if let Some(simulation) = environment::current() {
        simulation.start_thread(PLAN_STACK_BYTES, work);
        return Ok(());
    }
    let idle = lock(&IDLE).pop();
    if let Some(idle) = idle {
        let Err(mpsc::SendError(unsent)) = idle.send(work) else { return Ok(()) };
        work = unsent;
    }
    let thread = thread::Builder::new().name("planning".to_owned()).stack_size(PLAN_STACK_BYTES);
    thread.spawn(move || work_while_short(work)).map(drop)
}

fn work_while_short(first: Work) {
    let ((sender, receiver), mut next) = (mpsc::channel(), Some(first));
    while let Some(work) = next {
        let started = Instant::now();
        work();
        {
            let mut idle = lock(&IDLE);
            if started.elapsed() > SHORT_WORK || idle.len() >= IDLE_MAX {
                return;
            }
            idle.push(sender.clone());
        }
        next = receiver.recv().ok();
    }
}

/// Blocks the current thread, which must not be one of `runtime`, until a future is ready.
#[doc(hidden)]
pub fn block_on<T>(runtime: &Handle, future: impl Future<Output = T>) -> T {
    let Some(simulation) = environment::current() else { return runtime.block_on(future) };
    let _entered = runtime.enter();
    let mut future = pin!(future);
    let mut result = None;
    loop {
        simulation
            .wait(&mut |context| future.as_mut().poll(context).map(|output| result = Some(output)));
        if let Some(output) = result.take() {
            return output;
        }
    }
}
