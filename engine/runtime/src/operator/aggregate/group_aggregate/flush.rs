//! Emits the results of the groups that have changed.
//!
//! A result may overflow between two changes that belong together. A flush that fails therefore
//! keeps the groups that it has not emitted, and can be repeated after more input.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::Schema;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::record_batch;
use rainstorm_core::{Error, Result};

use super::changes::{Changes, EmittedResults};
use super::{DIRTY_MAX, GroupAggregate};
use crate::operator::Output;
use crate::state::StateReader;

/// A flush of very many groups pauses at most this often.
const PAUSES_MAX: usize = 16;

/// Whether a flush may hold its results back if one of them cannot be computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    Optional,
    Required,
}

impl GroupAggregate {
    /// Marks the groups in `self.ids` as dirty, and keeps the results that they have emitted.
    pub(super) fn touch_groups(&mut self, out: &mut Output) -> Result<()> {
        self.retract_errors(&self.ids, out)?;
        let emitted = self.groups.touch(&self.ids);
        for ids in emitted.chunks(self.groups_at_once()) {
            let columns = self.read(ids)?;
            self.before.push(ids, columns);
        }
        Ok(())
    }

    /// Emits the changes of all dirty groups, or fails the task.
    pub(super) fn emit_all(&mut self, out: &mut Output) -> Result<()> {
        self.emit_dirty(usize::MAX, out)?;
        out.failures.note_flush(Ok(()))
    }

    /// Emits the changes of some dirty groups, and pauses if there are more.
    pub(super) fn continue_flush(&mut self, out: &mut Output) -> Result<()> {
        let groups = (2 * DIRTY_MAX).max(self.table.id_bound() / PAUSES_MAX);
        match self.emit_dirty(groups, out) {
            Err(error) if self.flush == Flush::Required => Err(error),
            Ok(()) if self.emits && !self.groups.dirty.is_empty() => {
                out.pause();
                Ok(())
            }
            outcome => out.failures.note_flush(outcome),
        }
    }

    /// Emits the changes of up to `limit` groups that have had a result, and then of as many others. The rest
    /// are still dirty, also after a `Compute` error.
    fn emit_dirty(&mut self, limit: usize, out: &mut Output) -> Result<()> {
        if self.groups.dirty.is_empty() || !self.emits {
            return Ok(());
        }
        let mut dirty = std::mem::take(&mut self.groups.dirty);
        let at_once = self.groups_at_once();
        let outcome = self.emit_updates(at_once, limit, out).and_then(|()| {
            if !self.before.ids().is_empty() {
                return Ok(());
            }
            dirty.retain(|id| self.groups.is_dirty(*id));
            let first = &dirty[..dirty.len().min(limit)];
            first.chunks(at_once).try_for_each(|ids| self.emit_insertions(ids, out))
        });
        dirty.retain(|id| self.groups.is_dirty(*id));
        if !dirty.is_empty() {
            self.groups.dirty = dirty;
        }
        outcome
    }

    /// Emits the results that the groups in a piece of state have emitted, and forgets these groups.
    /// All [values of large groups](Self::restore_values) must have been restored.
    pub(crate) fn repeat_results(&mut self, piece: &StateReader, out: &mut Output) -> Result<()> {
        for (_, rows) in self.table.saved(piece)? {
            self.restore_groups(&rows)?;
            let restored = std::mem::take(&mut self.ids);
            let mut emitted = restored.clone();
            emitted.retain(|id| self.groups.emitted[*id as usize]);
            for ids in emitted.chunks(self.groups_at_once()) {
                let columns = self.read(ids)?;
                self.emit(Changes { ids: ids.to_vec(), columns, weights: None }, out)?;
            }
            self.free(&restored);
        }
        Ok(())
    }

    /// Emits the changes of the groups that have had a result.
    fn emit_updates(&mut self, at_once: usize, limit: usize, out: &mut Output) -> Result<()> {
        let mut before = self.before.take();
        let count = before.ids().len().min(limit);
        for first in (0..count).step_by(at_once) {
            if let Err(error) = self.emit_range(&before, first..count.min(first + at_once), out) {
                before.forget_first(first);
                self.before = before;
                return Err(error);
            }
        }
        if count < before.ids().len() {
            before.forget_first(count);
            self.before = before;
        }
        Ok(())
    }

    fn emit_range(
        &mut self,
        before: &EmittedResults,
        range: Range<usize>,
        out: &mut Output,
    ) -> Result<()> {
        let ids = &before.ids()[range.clone()];
        let mut kept: Vec<u32> = ids.iter().copied().filter(|id| self.has_row(*id)).collect();
        let after = self.read_or_skip(&mut kept, out)?;
        let has_result = are_among(ids, &kept);
        self.emit(before.changes(range, &has_result, &after)?, out)?;
        self.settle(ids, &has_result);
        Ok(())
    }

    /// Emits the results of groups that have had none.
    fn emit_insertions(&mut self, ids: &[u32], out: &mut Output) -> Result<()> {
        let mut new: Vec<u32> = ids.iter().copied().filter(|id| self.has_row(*id)).collect();
        if !new.is_empty() {
            let columns = self.read_or_skip(&mut new, out)?;
            self.emit(Changes { ids: new.clone(), columns, weights: None }, out)?;
        }
        self.settle(ids, &are_among(ids, &new));
        Ok(())
    }

    /// Returns the results of groups. A group that has none is removed from `ids` if the view skips errors,
    /// and is named in the error otherwise.
    fn read_or_skip(&mut self, ids: &mut Vec<u32>, out: &mut Output) -> Result<Vec<ArrayRef>> {
        match self.read(ids) {
            Err(error) if out.failures.looks_into(&error) => {}
            outcome => return outcome,
        }
        for id in std::mem::take(ids) {
            match self.read(&[id]) {
                Ok(_) => ids.push(id),
                Err(error) if out.failures.skips() && out.failures.looks_into(&error) => {
                    out.failures.skip_group(self.key_of(id)?, error);
                }
                Err(error) => {
                    let keys = self.table.keys(&[id])?;
                    return Err(out.failures.explained(
                        error,
                        "group",
                        self.schema.fields(),
                        &keys,
                    ));
                }
            }
        }
        self.read(ids)
    }

    /// Retracts the errors of the skipped groups among `ids`, which are about to change. Such a group has rows,
    /// but its last flush has emitted no result.
    pub(super) fn retract_errors(&self, ids: &[u32], out: &mut Output) -> Result<()> {
        if !out.failures.skips() {
            return Ok(());
        }
        let skipped: BTreeSet<_> = ids.iter().filter(|id| self.is_skipped(**id)).collect();
        for id in skipped {
            out.failures.retract_skipped(self.key_of(*id)?);
        }
        Ok(())
    }

    pub(super) fn is_skipped(&self, id: u32) -> bool {
        let index = id as usize;
        self.groups.rows[index] > 0 && !self.groups.emitted[index] && !self.groups.is_dirty(id)
    }

    fn key_of(&self, id: u32) -> Result<RecordBatch> {
        let fields = &self.schema.fields()[..self.keys.len()];
        let columns = self.table.keys(&[id])?.into_iter().zip(fields);
        let columns = columns.map(|(column, field)| cast_to_field(column, field));
        record_batch(Arc::new(Schema::new(fields.to_vec())), columns.collect::<Result<_>>()?, 1)
            .map_err(|error| Error::compute("read the key of a group", error))
    }
}

/// Returns for each of `ids` whether it is in `some`, which has the same order.
fn are_among(ids: &[u32], some: &[u32]) -> Vec<bool> {
    let mut rest = some.iter().peekable();
    ids.iter().map(|id| rest.next_if_eq(&id).is_some()).collect()
}
