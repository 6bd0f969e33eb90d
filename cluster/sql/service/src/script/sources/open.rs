//! The transaction whose changes a source is reading. A large one spills to files of changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, ProcessBudget, Reservation};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::{Timeline, with_uncommitted};

use super::changes::TableEvent;
use super::generation::Generation;
use super::status::Key;
use super::transactions::write_of;

/// How much memory the changes of one transaction may take. Only those of a table that is still being copied
/// cannot spill. The table with most of them is then copied again instead.
pub(super) const TRANSACTION_MIB: usize = 128;
/// A commit takes no further transactions once it has this many rows.
pub(super) const COMMIT_ROWS: usize = 50_000;
/// Changes spill once they take the memory limit divided by this.
const SPILL_DIVISOR: usize = 16;

/// Returns how many bytes of changes a source holds before it spills or commits them.
pub(super) fn held_bytes_max() -> usize {
    (ProcessBudget::global().limit_bytes() / SPILL_DIVISOR).min(TRANSACTION_MIB << 19)
}

/// The events since the last end of the log.
#[derive(Default)]
pub(super) struct OpenTransaction {
    pub(super) events: Vec<(Key, TableEvent)>,
    pub(super) bytes: usize,
    /// The whole-row changes of its earlier events.
    pub(super) spilled: BTreeMap<Key, Vec<Part>>,
    /// How many of `events` a lookup has seen, and the changes that those make to its table.
    resolved: BTreeMap<Key, (usize, Vec<Part>)>,
    /// How often foreign keys have looked up rows.
    pub(super) lookups: usize,
    /// The bytes that the last spill has left in memory.
    kept_bytes: usize,
    memory: Option<Reservation>,
}

impl OpenTransaction {
    pub(super) fn push(&mut self, key: Key, event: TableEvent) {
        self.bytes += event.memory_bytes();
        self.events.push((key, event));
    }

    /// Counts its events against the memory limit. Returns whether they should spill.
    pub(super) fn should_spill(&mut self) -> bool {
        self.memory = None;
        if self.bytes > 0 {
            self.memory =
                Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Source", self.bytes).ok();
        }
        self.bytes > self.kept_bytes + held_bytes_max()
    }

    /// Returns the rows of a table with the events so far. All earlier transactions must be committed.
    pub(super) async fn rows_of(
        &mut self,
        key: Key,
        table: &Generation,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<Snapshot> {
        // A copy changes the rows to which the events apply.
        let known = self.resolved.remove(&key).filter(|_| !table.is_copying());
        let (seen, mut parts) =
            known.unwrap_or_else(|| (0, self.spilled.get(&key).cloned().unwrap_or_default()));
        let stored = table.rows(timeline).await?;
        let with = |parts: &[Part]| {
            if parts.is_empty() {
                stored.clone()
            } else {
                with_uncommitted(stored.clone(), parts.to_vec())
            }
        };
        let events: Vec<_> = self.events[seen..]
            .iter()
            .filter(|(own, _)| *own == key)
            .map(|(_, event)| event.clone())
            .collect();
        if !events.is_empty() {
            let resolved = table.resolve(timeline, &with(&parts), &events, context).await?;
            parts = Part::coalesce([parts, resolved.parts].concat());
        }
        let rows = with(&parts);
        if !table.is_copying() {
            self.resolved.insert(key, (self.events.len(), parts));
        }
        Ok(rows)
    }

    /// Turns the events of the consistent tables into changes. All earlier transactions must be committed.
    pub(super) async fn spill(
        &mut self,
        generations: &mut BTreeMap<Key, Generation>,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<()> {
        let mut by_table = BTreeMap::<Key, Vec<TableEvent>>::new();
        for (key, event) in std::mem::take(&mut self.events) {
            by_table.entry(key).or_default().push(event);
        }
        self.bytes = 0;
        self.resolved.clear();
        for (key, mut events) in by_table {
            if let Some(table) = generations.get_mut(&key).filter(|table| table.is_consistent()) {
                // The last event stays, because the next one may need it.
                let count = events.iter().rposition(|event| !event.continues_update()).unwrap_or(0);
                let earlier: Vec<_> = events.drain(..count).collect();
                // The transaction may yet become void.
                earlier.iter().try_for_each(|event| table.note_misfits(event, false))?;
                write_of(table, &earlier, self.spilled.entry(key).or_default(), timeline, context)
                    .await?;
            }
            for event in events {
                self.push(key, event);
            }
        }
        self.kept_bytes = self.bytes;
        Ok(())
    }

    /// Returns the generation with the largest share, if the transaction is too large.
    pub(super) fn overflowing(&self) -> Option<Key> {
        let mut shares = BTreeMap::<Key, usize>::new();
        for (key, event) in (self.bytes > TRANSACTION_MIB << 20).then_some(&self.events)? {
            *shares.entry(*key).or_default() += event.memory_bytes();
        }
        shares.into_iter().max_by_key(|(_, bytes)| *bytes).map(|(key, _)| key)
    }
}
