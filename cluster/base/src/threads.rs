//! Blocking work, and thread stack sizes.

use std::hint::black_box;

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// The stack size for threads that plan queries or walk plans, which are deep recursive trees. Only
/// the used part of a stack takes memory.
pub const PLAN_STACK_BYTES: usize = 256 << 20;

/// mimalloc reclaims a thread's memory that other threads have freed once per this many allocations
/// of more than 1 KiB.
const ALLOCATIONS_PER_COLLECTION: usize = 100;

/// Runs `work` on a blocking thread of `runtime`.
///
/// Such a thread makes a few large allocations, such as chunks, that other threads free. The
/// allocator would retain a hundred of them per thread, so this first makes it reclaim them, which
/// takes microseconds.
pub fn spawn_blocking<T: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    runtime.spawn_blocking(move || {
        for _ in 0..ALLOCATIONS_PER_COLLECTION {
            black_box(Vec::<u8>::with_capacity(2 << 10));
        }
        work()
    })
}
