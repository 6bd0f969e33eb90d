//! The allocator of the program, and when it *purges* free memory, which returns it to the system.
//!
//! Batches and checkpoints allocate and free large buffers all the time. Each page that was purged in between
//! costs a page fault. With a delay, the allocator is the pool from which all these buffers are reused.

use std::ffi::c_long;
use std::time::Duration;
use std::{io, thread};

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

/// How long free memory is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Delay {
    /// mimalloc's default: 10 ms, and 100 ms for whole segments.
    Short,
    /// One second.
    Long,
}

impl Delay {
    fn of(limit_bytes: usize) -> Self {
        if limit_bytes < AMPLE_BYTES { Self::Short } else { Self::Long }
    }

    /// Sets the options, unless their environment variables are set.
    fn apply(self) {
        let (delay_ms, factor): (c_long, c_long) = match self {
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

/// Keeps the delay in line with the memory limit of the process, and purges also while the process is idle.
/// mimalloc itself purges only when memory is allocated or freed.
///
/// # Errors
/// If the thread cannot be started. The delay then stays short.
pub fn start_purging(limit_bytes: fn() -> usize) -> io::Result<()> {
    let purge = move || {
        let mut applied = Delay::Short;
        loop {
            let delay = Delay::of(limit_bytes());
            if delay != applied {
                delay.apply();
                applied = delay;
            }
            thread::park_timeout(INTERVAL);
            // SAFETY: Any thread may call this at any time.
            unsafe { mi_collect(false) };
        }
    };
    thread::Builder::new().name("purge".to_owned()).stack_size(STACK_BYTES).spawn(purge).map(drop)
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
        Delay::of(8 << 30).apply();
        assert_eq!(options(), [1000, 1]);
        Delay::of(256 << 20).apply();
        assert_eq!(options(), [10, 10]);
    }
}
