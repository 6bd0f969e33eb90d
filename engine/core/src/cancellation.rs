//! Lets long-running code on the threads of a batch query notice that the query was cancelled.

use std::cell::OnceCell;

use datafusion::error::{DataFusionError, Result};
use tokio_util::sync::CancellationToken;

use crate::Error;

thread_local! {
    /// The token of the query that owns this thread.
    static OWNER: OnceCell<CancellationToken> = const { OnceCell::new() };
}

/// Makes [`check_cancelled`] read this token for the rest of the current thread's life.
pub fn own_thread(cancelled: &CancellationToken) {
    OWNER.with(|owner| {
        owner.get_or_init(|| cancelled.clone());
    });
}

/// Fails if this thread belongs to a cancelled batch query. For functions with long loops, which
/// DataFusion calls without any context.
pub fn check_cancelled() -> Result<()> {
    OWNER.with(|owner| owner.get().map_or(Ok(()), check))
}

/// Fails if the token is cancelled.
pub fn check(cancelled: &CancellationToken) -> Result<()> {
    if cancelled.is_cancelled() {
        return Err(DataFusionError::External(Box::new(Error::Cancelled)));
    }
    Ok(())
}
