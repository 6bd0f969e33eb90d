//! Runs a step of a script while its unbounded jobs run in the background.

use std::pin::pin;

use futures::stream::{FuturesUnordered, StreamExt as _};

use crate::events::Stop;

/// Awaits `work` while polling the background jobs. Fails as soon as one of them stops without
/// finishing.
pub(crate) async fn with_background<T>(
    background: &mut FuturesUnordered<impl Future<Output = Result<(), Stop>>>,
    work: impl Future<Output = Result<T, Stop>>,
) -> Result<T, Stop> {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            Some(ended) = background.next() => ended?,
            done = &mut work => return done,
        }
    }
}
