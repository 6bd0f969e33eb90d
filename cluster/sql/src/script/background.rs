//! Work of a script while jobs of it run beside it.

use std::pin::pin;

use futures::stream::{FuturesUnordered, StreamExt as _};

use crate::events::Stop;

/// Does something while jobs run beside it, unless one of these does not come to its end.
pub(crate) async fn alongside<T>(
    beside: &mut FuturesUnordered<impl Future<Output = Result<(), Stop>>>,
    work: impl Future<Output = Result<T, Stop>>,
) -> Result<T, Stop> {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            Some(ended) = beside.next() => ended?,
            done = &mut work => return done,
        }
    }
}
