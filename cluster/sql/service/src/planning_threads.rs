//! The threads that plan scripts.
//!
//! Each script is planned on a thread of its own, so a slow one delays neither the network nor
//! other scripts. The threads have deep stacks, because plans are walked recursively.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rainstorm_base::threads::run_with_deep_stack;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_core::memory::generated::charging_to;
use rainstorm_core::{Error, Result};
use rainstorm_planner::Planner;
use rainstorm_planner::context::Session;
use rainstorm_planner::steps::{Script, TimedStep};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::events::{Stop, timed_out, with_state};
use crate::inference::FileInference;
use crate::sql_state;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};

/// Limits the planning threads of the process: each reserves address space for a deep stack.
static THREADS: Semaphore = Semaphore::const_new(16);

/// Runs a function on a planning thread, once there is room for one.
///
/// # Errors
/// `Io` if the thread cannot be started, `Internal` if the function panics, `ProcessMemory` if it
/// generates a value that does not fit.
pub async fn on_thread<T: Send + 'static>(
    function: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    let permit = THREADS.acquire().await.map_err(|error| Error::Internal(error.to_string()))?;
    let (sender, result) = oneshot::channel();
    let work = move || {
        // Planning computes constants.
        let function = || charging_to(None, function);
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(function));
        drop(permit);
        // The caller may have stopped waiting.
        let _ = sender
            .send(result.unwrap_or_else(|panic| Err(Error::of_panic("the planner", &*panic))));
    };
    run_with_deep_stack(work).map_err(|error| Error::io("start a planning thread", error))?;
    result.await.map_err(|_| Error::Internal("a planning thread gave no result".to_owned()))?
}

/// Plans a script and returns the session as the script leaves it. Dropping the future cancels the
/// planning. With a `clock`, so does a statement that takes longer than its `statement-timeout`.
pub(crate) async fn plan(
    planner: Planner,
    mut session: Session,
    script: Script,
    inference: FileInference,
    clock: Option<ClockRef>,
) -> Result<(Session, Vec<TimedStep>), Stop> {
    let memory = reserve_for(&script.text)?;
    let (runtime, stopped) = (Handle::current(), CancellationToken::new());
    // Declared first, so that it is dropped last: a read that stops finds the flag set.
    let _stop = stopped.clone().drop_guard();
    let cancel = CancelOnDrop::default();
    let cancelled = Arc::clone(&cancel.0);
    let (timeouts, current) = watch::channel(None);
    let planned = on_thread(move || {
        let (_scope, _memory) = (inference.enter(runtime, stopped), memory);
        let begin = |timeout| {
            timeouts.send_replace(timeout);
        };
        let steps = planner.plan_script(&mut session, &script, &cancelled, &begin);
        steps.map(|steps| (session, steps))
    });
    let Some(clock) = clock else { return Ok(planned.await??) };
    tokio::select! {
        biased;
        planned = planned => Ok(planned??),
        Some(timeout) = expiry(current, clock) => Err(timed_out(timeout)),
    }
}

/// Counts the memory that planning a long script takes, which grows with the items of its lists.
fn reserve_for(text: &str) -> Result<Option<Reservation>, Stop> {
    const ITEM_BYTES: usize = 1536;
    const UNCOUNTED_ITEMS: usize = 8192;
    let unquoted = text.split('\'').step_by(2);
    let items: usize = unquoted.map(|part| part.bytes().filter(|byte| *byte == b',').count()).sum();
    if items <= UNCOUNTED_ITEMS {
        return Ok(None);
    }
    let bytes = items * ITEM_BYTES;
    let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Planning", bytes);
    memory.map(Some).map_err(|_| {
        let message = format!(
            "planning this script of {items} values would take about {} MiB, for which the leader has no \
             room within its --memory-limit; use COPY, or several shorter statements",
            bytes >> 20
        );
        with_state(sql_state::OUT_OF_MEMORY, message)
    })
}

/// Returns the timeout that expires before the next one is announced; `None` once planning is over.
async fn expiry(
    mut timeouts: watch::Receiver<Option<Duration>>,
    clock: ClockRef,
) -> Option<Duration> {
    loop {
        let timeout = *timeouts.borrow_and_update();
        let deadline = timeout.map_or(Instant::MAX, |timeout| clock.instant() + timeout);
        tokio::select! {
            biased;
            changed = timeouts.changed() => changed.ok()?,
            () = clock.sleep_until(deadline), if timeout.is_some() => return timeout,
        }
    }
}

#[derive(Default)]
struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
