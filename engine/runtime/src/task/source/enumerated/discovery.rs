//! Finds the new splits that belong to one subtask.
//!
//! Every subtask lists all splits and knows those that the attempt started with. Any other split
//! has one [`owner`], so subtasks need not talk to each other. A restore reassigns all splits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_core::connector::{Split, SplitEnumerator};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::time::Instant;
use rainstorm_core::{ErrorKind, Result};

/// The delay before the first listing is tried again. The watermark waits for that listing.
const FIRST_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The split discovery of one subtask.
pub(super) struct Discovery {
    enumerator: Arc<dyn SplitEnumerator>,
    known: BTreeSet<String>,
    subtask: usize,
    parallelism: usize,
    request: Option<BoxFuture<'static, Result<Vec<Split>>>>,
    /// When the next request starts.
    due: Instant,
    is_first_pending: bool,
    is_failing: bool,
}

impl Discovery {
    /// Creates a discovery that lists the splits at once, unless the source is bounded or ticked.
    pub(super) fn new(
        enumerator: Arc<dyn SplitEnumerator>,
        known: BTreeSet<String>,
        subtask: usize,
        parallelism: usize,
    ) -> Self {
        let is_first_pending = !enumerator.bounded() && !enumerator.is_ticked();
        let due = if is_first_pending { Instant::MIN } else { Instant::MAX };
        let (request, is_failing) = (None, false);
        Self { enumerator, known, subtask, parallelism, request, due, is_first_pending, is_failing }
    }

    /// Returns whether splits that appeared while the job was stopped may still be unknown.
    pub(super) fn is_first_pending(&self) -> bool {
        self.is_first_pending
    }

    /// Starts a request if one is due.
    pub(super) fn start_if_due(&mut self, now: Instant) {
        if self.due <= now {
            self.due = Instant::MAX;
            let enumerator = Arc::clone(&self.enumerator);
            self.request = Some(async move { enumerator.discover().await }.boxed());
        }
    }

    /// Waits for the reply to the pending request, or forever if there is none. It is cancel safe.
    pub(super) async fn reply(&mut self) -> Result<Vec<Split>> {
        let Some(request) = &mut self.request else { return std::future::pending().await };
        let reply = request.await;
        self.request = None;
        reply
    }

    /// Schedules the next request, and returns the splits that the subtask must add.
    ///
    /// # Errors
    /// The error of the reply, unless it is transient.
    pub(super) fn accept(&mut self, reply: Result<Vec<Split>>, now: Instant) -> Result<Vec<Split>> {
        let interval = self.enumerator.discovery_interval();
        self.due = interval.map_or(Instant::MAX, |interval| now + interval);
        match reply {
            Ok(mut splits) => {
                (self.is_first_pending, self.is_failing) = (false, false);
                splits.retain(|split| {
                    owner(&split.id, self.parallelism) == self.subtask
                        && self.known.insert(split.id.clone())
                });
                Ok(splits)
            }
            Err(error) if error.kind() == ErrorKind::Retry => {
                if !std::mem::replace(&mut self.is_failing, true) {
                    tracing::warn!(%error, "cannot look for new splits; retrying");
                }
                if self.is_first_pending {
                    self.due = now + FIRST_RETRY_INTERVAL;
                }
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }
}

/// Returns the subtask that reads a discovered split. Ids such as `orders-7` that differ only in
/// their number go to consecutive subtasks, as the partitions of a topic do in Flink.
fn owner(id: &str, parallelism: usize) -> usize {
    let numbered = id.rsplit_once('-').and_then(|(name, n)| Some((name, n.parse::<u32>().ok()?)));
    let (name, number) = numbered.unwrap_or((id, 0));
    let count = parallelism as u64;
    ((hash_bytes(name.as_bytes()) % count + u64::from(number)) % count) as usize
}
