//! Lets a job with frequent checkpoints delete its old files in batches. Each deletion costs every master a
//! synced write, unless others share that.

use std::sync::Mutex;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;

/// Checkpoints are frequent if they follow each other within this time.
const FREQUENT: Duration = Duration::from_secs(1);
/// Old files then wait for this many checkpoints.
const BATCH_CHECKPOINTS: u32 = 16;

/// Decides after each checkpoint whether old files are deleted.
#[derive(Debug, Default)]
pub(super) struct Cleanup {
    /// The time of the last checkpoint, and the number of those since the last deletion.
    last: Mutex<Option<(Instant, u32)>>,
}

impl Cleanup {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let mut last = lock(&self.last);
        let frequent = last.filter(|(at, _)| now.since(*at) < FREQUENT);
        let waiting = frequent.map_or(0, |(_, waiting)| (waiting + 1) % BATCH_CHECKPOINTS);
        *last = Some((now, waiting));
        waiting == 0
    }
}
