//! Blocking work, and thread stack sizes.

use std::hint::black_box;

use tokio::runtime::Handle;
use tokio::task::JoinHandle;

/// The stack size for threads that plan queries or walk plans, which are deep recursive trees. Only
/// the used part of a stack takes memory.
pub const PLAN_STACK_BYTES: usize = 256 << 20;

/// After so many allocations of more than a kibibyte mimalloc takes back what other threads have freed of a thread's.
const ALLOCATIONS_PER_COLLECTION: usize = 100;

/// Does work on one of a runtime's blocking threads.
///
/// Such a thread makes few allocations, and those large and for others: a chunk, a block of a file. The allocator would
/// keep a hundred of them on each thread after they were freed, so it is made to look first, which takes microseconds.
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
