//! Bounds the memory of the subscribers that read files. Each holds decoded rows while it waits for its client.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use rainstorm_base::sync::lock;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, ProcessBudget, Reservation};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::steps::DecodedFiles;

/// The memory that such a subscriber is assumed to hold.
const READER_BYTES: usize = 16 << 20;
/// All of them get the memory limit divided by this, and those of one user get half of that.
const MEMORY_DIVISOR: usize = 4;

/// The turns of one master's subscribers to read files.
pub(crate) struct Turns {
    count: usize,
    all: Arc<Semaphore>,
    by_user: Mutex<HashMap<String, Weak<Semaphore>>>,
    pub(super) decoded: DecodedFiles,
}

/// The right to read files.
pub(super) struct Turn {
    _permits: [Option<OwnedSemaphorePermit>; 2],
    _memory: Option<Reservation>,
}

impl Default for Turns {
    fn default() -> Self {
        Self::within(ProcessBudget::global().limit_bytes() / MEMORY_DIVISOR)
    }
}

impl Turns {
    fn within(bytes: usize) -> Self {
        let count = (bytes / READER_BYTES).clamp(2, Semaphore::MAX_PERMITS);
        Self {
            count,
            all: Arc::new(Semaphore::new(count)),
            by_user: Mutex::default(),
            decoded: DecodedFiles::default(),
        }
    }

    /// Waits for a turn. Clients without a user cannot be told apart, so only the total limits them.
    pub(super) async fn take(&self, user: Option<&str>) -> Turn {
        let own = match user {
            Some(user) => self.of_user(user).acquire_owned().await.ok(),
            None => None,
        };
        let shared = Arc::clone(&self.all).acquire_owned().await.ok();
        // The number of turns is the bound. This only tells others that the memory is in use.
        let memory =
            Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Subscription", READER_BYTES);
        Turn { _permits: [own, shared], _memory: memory.ok() }
    }

    fn of_user(&self, user: &str) -> Arc<Semaphore> {
        let mut all = lock(&self.by_user);
        all.retain(|_, turns| turns.strong_count() > 0);
        let turns = all.get(user).and_then(Weak::upgrade);
        let turns = turns.unwrap_or_else(|| Arc::new(Semaphore::new(self.count / 2)));
        all.insert(user.to_owned(), Arc::downgrade(&turns));
        turns
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn one_user_gets_half_of_the_turns() {
        let turns = Turns::within(4 * READER_BYTES);
        let take = |user| turns.take(user).now_or_never();
        let mut held = vec![take(Some("ann")).unwrap(), take(Some("ann")).unwrap()];
        assert!(take(Some("ann")).is_none());
        held.extend([take(Some("bob")).unwrap(), take(None).unwrap()]);
        assert!(take(None).is_none());
        held.remove(0);
        assert!(take(Some("ann")).is_some());
    }
}
