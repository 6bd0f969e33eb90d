//! Emits the results of the groups that have changed.
//!
//! A result may overflow between two changes that belong together. A flush that fails therefore
//! keeps the groups that it has not emitted, and can be repeated after more input.

use std::ops::Range;

use arrow::array::ArrayRef;
use rainstorm_core::Result;

use super::changes::{Changes, EmittedResults};
use super::{DIRTY_MAX, GroupAggregate};
use crate::operator::Output;
use crate::operator::failures::naming;

/// A flush of very many groups pauses at most this often.
const PAUSES_MAX: usize = 16;

/// Whether a flush may hold its results back if one of them cannot be computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    Optional,
    Required,
}

impl GroupAggregate {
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

    /// Emits each result again that has been emitted and not retracted.
    pub(crate) fn repeat_results(&mut self, out: &mut Output) -> Result<()> {
        let ids = (0..self.table.id_bound() as u32).filter(|id| self.groups.emitted[*id as usize]);
        for ids in ids.collect::<Vec<_>>().chunks(self.groups_at_once()) {
            let columns = self.read(ids)?;
            self.emit(Changes { ids: ids.to_vec(), columns, weights: None }, out)?;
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
        let has_row: Vec<bool> = ids.iter().map(|id| self.has_row(*id)).collect();
        let kept = ids.iter().zip(&has_row).filter(|(_, has)| **has).map(|(id, _)| *id);
        let after = self.read_naming(&kept.collect::<Vec<_>>(), out)?;
        self.emit(before.changes(range, &has_row, &after)?, out)?;
        self.settle(ids);
        Ok(())
    }

    /// Emits the results of groups that have had none.
    fn emit_insertions(&mut self, ids: &[u32], out: &mut Output) -> Result<()> {
        let new: Vec<u32> = ids.iter().copied().filter(|id| self.has_row(*id)).collect();
        if !new.is_empty() {
            let columns = self.read_naming(&new, out)?;
            self.emit(Changes { ids: new, columns, weights: None }, out)?;
        }
        self.settle(ids);
        Ok(())
    }

    /// Returns the results of groups. An error names the first group that has none.
    fn read_naming(&mut self, ids: &[u32], out: &Output) -> Result<Vec<ArrayRef>> {
        let error = match self.read(ids) {
            Err(error) if out.failures.looks_into(&error) => error,
            outcome => return outcome,
        };
        let failed = ids.iter().find_map(|id| Some((*id, self.read(&[*id]).err()?)));
        let Some((id, error)) = failed else { return Err(error) };
        Err(naming(error, "group", self.schema.fields(), &self.table.keys(&[id])?))
    }
}
