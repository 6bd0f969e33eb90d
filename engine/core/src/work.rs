//! Counts the rows and entries that operators touch, for tests of algorithmic complexity.
//!
//! Only debug builds count. The counter is thread-local, so tests do not disturb each other.

thread_local! {
    static DONE: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Counts `units` rows or entries as touched.
#[inline]
pub fn count(units: usize) {
    if cfg!(debug_assertions) {
        DONE.set(DONE.get() + units);
    }
}

/// Asserts that `run` does at most 15 times the work for ten times `size`.
#[track_caller]
pub fn assert_near_linear(size: usize, run: impl Fn(usize)) {
    let [small, large] = [size, 10 * size].map(|size| {
        let before = DONE.get();
        run(size);
        DONE.get() - before
    });
    assert!(small > 0, "no work was counted; this test needs a debug build");
    assert!(large <= 15 * small, "{small} units of work for {size}, {large} for ten times as much");
}
