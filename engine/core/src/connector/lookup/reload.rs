//! Answers lookups from a copy of the whole table.

use std::time::Duration;

use arrow::array::RecordBatch;
use async_trait::async_trait;

use super::LookupSource;
use crate::Result;
use crate::connector::{Read, SourceRef};
use crate::time::{ClockRef, Instant};

/// Reads a bounded table at the first lookup, and again at the first lookup after each interval.
pub struct ReloadedTable {
    source: SourceRef,
    clock: ClockRef,
    interval: Duration,
    expiry: Instant,
}

impl ReloadedTable {
    /// Creates a table that has not been read yet.
    #[must_use]
    pub fn new(source: SourceRef, clock: ClockRef, interval: Duration) -> Self {
        Self { source, clock, interval, expiry: Instant::MIN }
    }
}

#[async_trait]
impl LookupSource for ReloadedTable {
    async fn look_up(&mut self, _keys: &RecordBatch) -> Result<Option<Vec<RecordBatch>>> {
        if self.clock.instant() < self.expiry {
            return Ok(None);
        }
        let mut table = Vec::new();
        for split in self.source.splits(1).await? {
            let mut reader = self.source.open(&split).await?;
            loop {
                match reader.read().await? {
                    Read::Rows(rows) => table.push(rows),
                    Read::NotBefore(time) => self.clock.sleep_until(time).await,
                    Read::End => break,
                }
            }
        }
        self.expiry = self.clock.instant() + self.interval;
        Ok(Some(table))
    }
}
