//! Waits for conditions.

use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};

/// Only a failing test waits this long.
pub const TIMEOUT: Duration = Duration::from_mins(3);
/// Most attempts start a process, which slows down the other tests. The pause between attempts
/// therefore grows by this step, up to a limit.
const PAUSE_STEP_MS: u64 = 50;
const PAUSE_MAX_MS: u64 = 500;

/// Waits for a number of milliseconds.
pub async fn pause(ms: u64) {
    SystemClock.sleep(Duration::from_millis(ms)).await;
}

/// Repeats an attempt until it succeeds. After [`TIMEOUT`], panics with the last error.
pub async fn retry<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let (mut last, mut pause_ms) = (String::new(), 0);
    let attempts = async {
        loop {
            match attempt().await {
                Ok(value) => return value,
                Err(error) => last = error,
            }
            pause_ms = PAUSE_MAX_MS.min(pause_ms + PAUSE_STEP_MS);
            pause(pause_ms).await;
        }
    };
    let result = tokio::time::timeout(TIMEOUT, Box::pin(attempts)).await;
    result.unwrap_or_else(|_| panic!("timed out: {last}"))
}

/// Waits until `look` finds something. `what` describes it if the test fails.
pub async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    retry(async || look().await.ok_or_else(|| what.to_owned())).await
}
