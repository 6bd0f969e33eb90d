//! Moves state between the resident operator, the disk and checkpoints.

use std::sync::Arc;

use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::Spilling;
use super::drain::Event;
use crate::operator::{Output, build};
use crate::state::spill::plan::Fetch;
use crate::state::spill::store::FIRST_SLOT;
use crate::state::spill::writer::{Run, RunWriter};
use crate::state::table::slots::SlotSet;
use crate::state::{StateKind, StateReader, StateTable, StateWriter};

/// The [expansion](Spilling::expansion) until it has been measured, and its bounds.
pub(super) const ASSUMED_EXPANSION: f64 = 4.0;
const EXPANSION_BOUNDS: (f64, f64) = (1.0, 64.0);
/// Smaller amounts of state say more about an operator's fixed costs than about its rows.
const MEASURED_BYTES_MIN: usize = 1 << 20;

impl Spilling {
    /// Returns the decoded size of the state that takes `memory_bytes` in the operator.
    pub(super) fn decoded_bytes(&self, memory_bytes: usize) -> usize {
        ((memory_bytes as f64 / self.expansion) as usize).min(usize::MAX / 2)
    }

    fn measure_expansion(&mut self, memory_bytes: usize, decoded_bytes: usize) {
        if decoded_bytes >= MEASURED_BYTES_MIN {
            let measured = memory_bytes as f64 / decoded_bytes as f64;
            // Restoring can take more memory than the original rows did, so it only falls slowly.
            let expansion = measured.max(f64::midpoint(measured, self.expansion));
            self.expansion = expansion.clamp(EXPANSION_BOUNDS.0, EXPANSION_BOUNDS.1);
        }
    }

    fn run_writer(&self, passed: TimestampMs) -> RunWriter {
        RunWriter::new(&self.layout, self.account.disk(), passed, self.account.share())
    }

    /// Adds new runs, and returns the decoded size of their rows.
    fn add_runs(&mut self, runs: Vec<Run>) -> usize {
        let decoded_bytes = self.spilled.add(runs);
        self.spilled.limit_memory(self.account.share());
        decoded_bytes
    }

    /// Writes the resident state to disk, and returns the tables that stay in memory. The operator
    /// must have been flushed and have acted on the watermark `passed`. It must then be
    /// [rebuilt](Self::rebuild).
    pub(super) fn evict(&mut self, passed: TimestampMs) -> Result<Vec<StateTable>> {
        let memory_bytes = self.resident.memory_bytes();
        let mut writer = StateWriter::evicting(self.run_writer(passed));
        self.resident.snapshot(&mut writer)?;
        self.counts += self.resident.counts();
        self.event_time += self.resident.event_time();
        self.resident = build(&self.node, &self.context)?;
        let (carried, runs) = writer.finish_eviction()?;
        let decoded_bytes = self.add_runs(runs);
        self.measure_expansion(memory_bytes, decoded_bytes);
        (self.has_stale_slots, self.floor_bytes) = (true, 0);
        let operator = self.node.spec.facts().name;
        tracing::debug!(operator, memory_bytes, decoded_bytes, "spilled state");
        self.account.record(0, self.pinned_bytes())?;
        Ok(carried)
    }

    /// Brings a new resident operator to the point that its predecessor had reached.
    pub(super) fn rebuild(&mut self, carried: Vec<StateTable>) -> Result<()> {
        if self.expectations.deletions {
            self.resident.expect_deletions();
        }
        if self.expectations.barriers {
            self.resident.expect_barriers();
        }
        if self.expectations.unmatched {
            self.resident.expect_unmatched();
        }
        self.restore_resident(carried)?;
        // Without state, the end of a port emits nothing.
        let mut nothing = Output::default();
        self.progress.ended_ports.iter().try_for_each(|port| self.resident.end(*port, &mut nothing))
    }

    pub(super) fn restore_resident(&mut self, tables: Vec<StateTable>) -> Result<()> {
        if tables.is_empty() {
            return Ok(());
        }
        self.resident.restore(&StateReader::new(tables, self.context.key_groups.clone()))
    }

    /// Moves the rows of a plan into the resident operator.
    pub(super) fn load(&mut self, plan: &Fetch, now: TimestampMs) -> Result<()> {
        let before = self.resident.memory_bytes();
        let tables = self.spilled.fetch(plan, now)?;
        self.restore_resident(tables)?;
        self.measure_expansion(self.resident.memory_bytes().saturating_sub(before), plan.bytes);
        self.account().map(drop)
    }

    /// Lets a key that exceeds the operator's allowance stay in memory, if the budget permits.
    /// Evicting it would only have it fetched again.
    pub(super) fn keep_large_key(&mut self) -> Result<()> {
        let bytes = self.resident.memory_bytes();
        if bytes >= MEASURED_BYTES_MIN {
            self.floor_bytes = bytes + bytes / 4;
        }
        self.account().map(drop)
    }

    pub(super) fn write_snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        let resident = self.snapshot_resident(writer)?;
        if std::mem::take(&mut self.has_stale_slots) {
            let mut all = SlotSet::default();
            all.push(0..FIRST_SLOT);
            for (name, version) in std::mem::take(&mut self.saved_tables) {
                writer.tombstones(&name, version, &all)?;
            }
        }
        self.spilled.snapshot(writer, self.context.key_group_count)?;
        writer.count_spilled(self.spilled.live_bytes());
        let deltas = resident.tables().iter().filter(|table| table.kind != StateKind::Full);
        self.saved_tables.extend(deltas.map(|table| (table.name.clone(), table.version)));
        writer.append(resident);
        Ok(())
    }

    /// Takes the snapshot of the resident operator. If the copy does not fit in memory, the operator
    /// is evicted, and the checkpoint reads its state from disk.
    fn snapshot_resident(&mut self, writer: &StateWriter) -> Result<StateWriter> {
        let mut attempt = writer.beside(true)?;
        match self.resident.snapshot(&mut attempt) {
            Err(Error::Memory { .. } | Error::ProcessMemory { .. }) => drop(attempt),
            result => return result.map(|()| attempt),
        }
        let mut passed = self.progress.watermark;
        if self.has_deferred_work() {
            // The watermark may be part of that work, so its successor gets it again.
            self.queue.push(Event::Watermark(Watermark(passed)));
            (passed, self.is_overdue) = (TimestampMs::MIN, true);
        }
        let carried = self.evict(passed)?;
        self.rebuild(carried)?;
        let mut rest = writer.beside(false)?;
        self.resident.snapshot(&mut rest).map(|()| rest)
    }

    /// Restores a checkpoint. A large one is restored piece by piece. Once it no longer fits, all
    /// of it goes to disk, because the rows of a key may be in any piece.
    pub(super) fn restore_within_budget(&mut self, state: &StateReader) -> Result<()> {
        let room = self.decoded_bytes(self.allowance());
        if state.own_bytes().is_some_and(|bytes| bytes <= room) {
            self.resident.restore(state)?;
            return self.account().map(drop);
        }
        let (layout, mut overflow) = (Arc::clone(&self.layout), None::<RunWriter>);
        let take = |table: usize, piece: StateReader| {
            if let Some(writer) = &mut overflow {
                let batches =
                    piece.keyed(layout.tables[table].name, layout.tables[table].version)?;
                return batches.iter().try_for_each(|rows| writer.push(table, rows));
            }
            self.resident.restore(&piece)?;
            if !self.account()? {
                let carried = self.evict(TimestampMs::MIN)?;
                self.rebuild(carried)?;
                overflow = Some(self.run_writer(TimestampMs::MIN));
            }
            Ok(())
        };
        let is_last = |table: usize| layout.tables[table].is_restored_last;
        let carried = state.divert(|name| layout.find(name), is_last, take)?;
        self.add_runs(overflow.map_or(Ok(Vec::new()), RunWriter::finish)?);
        self.is_overdue = self.spilled.has_due(TimestampMs::MIN);
        self.resident.restore(&carried)?;
        self.account().map(drop)
    }
}
