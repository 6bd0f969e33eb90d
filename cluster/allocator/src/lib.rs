//! The allocator of the program, and when it *purges* free memory, which returns it to the system.
//!
//! Batches and checkpoints allocate and free large buffers all the time. Each page that was purged in between
//! costs a page fault. With a delay, the allocator is the pool from which all these buffers are reused.
//! But a thread that becomes idle never purges what it has freed, so there is no delay near the memory limit.

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::c_long;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, io, thread};

use libmimalloc_sys::{mi_collect, mi_option_set_default, mi_option_t};
pub use mimalloc::MiMalloc;

/// The numbers of two options in version 2 of mimalloc, for which its crate has no constants.
const PURGE_DELAY_MS: mi_option_t = 15;
const ARENA_PURGE_FACTOR: mi_option_t = 24;
/// A process with a smaller memory limit has no room for free memory.
const AMPLE_BYTES: usize = 2 << 30;
/// How often the memory whose delay has ended is purged.
const INTERVAL: Duration = Duration::from_secs(1);
const STACK_BYTES: usize = 128 << 10;
/// Only allocations of at least this size are counted.
const LARGE_BYTES: usize = 128 << 10;
/// The memory in use is measured again once large allocations add up to the limit divided by this.
const MEASURE_DIVISOR: usize = 8;

static PURGING_THREAD: OnceLock<thread::Thread> = OnceLock::new();
/// The bytes that may be allocated before the purging thread is woken.
static ALLOWANCE: AtomicUsize = AtomicUsize::new(0);

/// mimalloc, which wakes the purging thread if the process may have grown by much.
#[doc(hidden)]
#[derive(Debug)]
pub struct Allocator;

#[inline]
fn count(bytes: usize) {
    if bytes >= LARGE_BYTES {
        spend(bytes);
    }
}

#[cold]
fn spend(bytes: usize) {
    let spent = |left: usize| (left > 0).then(|| left.saturating_sub(bytes));
    if ALLOWANCE.try_update(Relaxed, Relaxed, spent).is_ok_and(|left| left <= bytes)
        && let Some(thread) = PURGING_THREAD.get()
    {
        thread.unpark();
    }
}

// SAFETY: Each method passes its arguments to mimalloc unchanged, and `count` neither allocates nor panics.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: The caller has the same obligations.
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size());
        // SAFETY: As above.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count(new_size);
        // SAFETY: As above.
        unsafe { MiMalloc.realloc(block, layout, new_size) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: As above.
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

/// Returns the resident memory of the process, without its mapped files. Only Linux reports it.
fn resident_bytes() -> Option<usize> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(size.strip_suffix("kB")?.trim().parse::<usize>().ok()? << 10)
}

/// How long free memory is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Delay {
    None,
    /// mimalloc's default: 10 ms, and 100 ms for whole segments.
    Short,
    /// One second.
    Long,
}

impl Delay {
    fn of(limit_bytes: usize, resident_bytes: usize) -> Self {
        if resident_bytes > limit_bytes / 4 * 3 {
            Self::None
        } else if limit_bytes < AMPLE_BYTES {
            Self::Short
        } else {
            Self::Long
        }
    }

    /// Sets the options, unless their environment variables are set.
    fn apply(self) {
        let (delay_ms, factor): (c_long, c_long) = match self {
            Self::None => (0, 1),
            Self::Short => (10, 10),
            Self::Long => (1000, 1),
        };
        // SAFETY: Each call stores one word, and another thread may use either its old or its new value.
        unsafe {
            mi_option_set_default(PURGE_DELAY_MS, delay_ms);
            mi_option_set_default(ARENA_PURGE_FACTOR, factor);
        }
    }
}

/// Keeps the delay in line with the memory and the limit of the process, and purges also while the process is idle.
/// mimalloc itself purges only when memory is allocated or freed.
///
/// # Errors
/// If the thread cannot be started. The delay then stays short.
pub fn start_purging(limit_bytes: fn() -> usize) -> io::Result<()> {
    let purge = move || {
        let mut applied = Delay::Short;
        loop {
            let limit_bytes = limit_bytes();
            ALLOWANCE.store(limit_bytes / MEASURE_DIVISOR, Relaxed);
            let delay = Delay::of(limit_bytes, resident_bytes().unwrap_or(0));
            if delay != applied {
                delay.apply();
                applied = delay;
            }
            thread::park_timeout(INTERVAL);
            // SAFETY: Any thread may call this at any time.
            unsafe { mi_collect(false) };
        }
    };
    let started =
        thread::Builder::new().name("purge".to_owned()).stack_size(STACK_BYTES).spawn(purge)?;
    PURGING_THREAD.get_or_init(|| started.thread().clone());
    Ok(())
}

#[cfg(test)]
mod tests {
    use libmimalloc_sys::{mi_option_get, mi_version};

    use super::*;

    #[test]
    fn the_delay_follows_the_memory_limit() {
        // SAFETY: These calls only read numbers.
        let options =
            || unsafe { [PURGE_DELAY_MS, ARENA_PURGE_FACTOR].map(|id| mi_option_get(id)) };
        // SAFETY: As above.
        let version = unsafe { mi_version() }.to_string();
        assert!(version.starts_with('2'), "check the numbers of the options in {version}");
        assert_eq!(options(), [10, 10]);
        Delay::of(8 << 30, 1 << 30).apply();
        assert_eq!(options(), [1000, 1]);
        Delay::of(256 << 20, 200 << 20).apply();
        assert_eq!(options(), [0, 1]);
        Delay::of(256 << 20, 100 << 20).apply();
        assert_eq!(options(), [10, 10]);
    }
}
