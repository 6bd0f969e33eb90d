//! Counts the rows that this process sends to other workers.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

static MESSAGES: AtomicU64 = AtomicU64::new(0);
static ROWS: AtomicU64 = AtomicU64::new(0);
static BYTES: AtomicU64 = AtomicU64::new(0);

/// What the exchanges of this process have sent to other workers since its start.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct SentTraffic {
    /// The messages with rows.
    pub messages: u64,
    /// Their rows.
    pub rows: u64,
    /// Their size.
    pub bytes: u64,
}

impl SentTraffic {
    /// Returns the present counts.
    pub fn now() -> Self {
        Self {
            messages: MESSAGES.load(Relaxed),
            rows: ROWS.load(Relaxed),
            bytes: BYTES.load(Relaxed),
        }
    }

    pub(super) fn add_message(rows: usize, bytes: u64) {
        MESSAGES.fetch_add(1, Relaxed);
        ROWS.fetch_add(rows as u64, Relaxed);
        BYTES.fetch_add(bytes, Relaxed);
    }
}
