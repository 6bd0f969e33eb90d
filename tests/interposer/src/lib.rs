//! Replaces two functions of the C library in the test program that links this crate.
//!
//! Libraries do not use our injected interfaces. Tokio orders the branches of `select!` at random,
//! hash tables have random keys, and gRPC has deadlines. All of them ask `getrandom` and
//! `clock_gettime`, so those two calls decide whether a simulation repeats.
//!
//! Both pass their calls on to the kernel until [`simulate`] is called. Only Linux has them replaced.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

static IS_SIMULATED: AtomicBool = AtomicBool::new(false);
static RANDOM_STATE: AtomicU64 = AtomicU64::new(0);
static NOW_US: AtomicU64 = AtomicU64::new(0);

/// Derives the random bytes of this process from `seed`, and stops its clocks at `now`.
pub fn simulate(seed: u64, now: Duration) {
    RANDOM_STATE.store(seed, Relaxed);
    set_time(now);
    IS_SIMULATED.store(true, Relaxed);
}

/// Sets all clocks of a simulated process to a time since 1970.
pub fn set_time(now: Duration) {
    NOW_US.store(u64::try_from(now.as_micros()).unwrap_or(u64::MAX), Relaxed);
}

#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
mod replaced {
    use std::ffi::{c_int, c_long, c_uint};
    use std::hash::{DefaultHasher, Hasher as _};

    use super::{IS_SIMULATED, NOW_US, RANDOM_STATE, Relaxed};

    #[unsafe(no_mangle)]
    unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> c_long {
        if !IS_SIMULATED.load(Relaxed) {
            // SAFETY: the system call has the contract of this function.
            return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) };
        }
        for offset in 0..length {
            let mut hasher = DefaultHasher::new();
            hasher.write_u64(RANDOM_STATE.load(Relaxed));
            let state = hasher.finish();
            RANDOM_STATE.store(state, Relaxed);
            // SAFETY: the caller passes a buffer of `length` bytes.
            unsafe { buffer.add(offset).write(state.to_le_bytes()[0]) };
        }
        c_long::try_from(length).unwrap_or(c_long::MAX)
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
        if !IS_SIMULATED.load(Relaxed) {
            // SAFETY: the system call has the contract of this function.
            let result = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) };
            return if result == 0 { 0 } else { -1 };
        }
        let now_us = NOW_US.load(Relaxed).cast_signed();
        let now = libc::timespec { tv_sec: now_us / 1_000_000, tv_nsec: now_us % 1_000_000 * 1000 };
        // SAFETY: the caller passes a pointer to a `timespec`.
        unsafe { time.write(now) };
        0
    }
}
