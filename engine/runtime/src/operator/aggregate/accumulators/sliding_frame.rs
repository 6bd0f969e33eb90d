//! An aggregate over a sliding `ROWS` or `RANGE` frame.

use std::borrow::Borrow;
use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StructArray};
use arrow::datatypes::Fields;
use rainstorm_core::graph::RunningFrame;
use rainstorm_core::{Error, Result};

use super::values::Values;
use super::{GroupAccumulator, integers, lists, unlist};
use crate::state::memory::pages::Pages;

/// Inserts rows into an accumulator as they enter the frame and retracts them as they leave, so the
/// cost per row is independent of the frame's length. The last argument is each row's position: a
/// non-decreasing row number or time.
///
/// State: for each queue a list of values and a list of positions, then the inner state.
pub(super) struct SlidingFrame<V: Values> {
    values: V,
    /// The struct type in which several arguments are stored.
    arguments: Option<Fields>,
    frame: RunningFrame,
    /// Indexed by [`WAITING`], [`INSIDE`] and, if the frame can move backwards, [`LEFT`].
    queues: Vec<Pages<Queue<V>>>,
    held_bytes: usize,
    inner: Box<dyn GroupAccumulator>,
}

/// Rows that have not entered the frame yet.
const WAITING: usize = 0;
/// Rows inside the frame that may have to leave it.
const INSIDE: usize = 1;
/// Rows that left the frame less than a day ago and may enter it again.
const LEFT: usize = 2;

type Entry<V> = (i64, Option<<V as Values>::Owned>);
type Queue<V> = VecDeque<Entry<V>>;

impl<V: Values> SlidingFrame<V> {
    pub(super) fn new(
        values: V,
        arguments: Option<Fields>,
        frame: RunningFrame,
        inner: Box<dyn GroupAccumulator>,
    ) -> Self {
        let last = if frame.fallback().is_some() { LEFT } else { INSIDE };
        let queues = (WAITING..=last).map(|_| Pages::default()).collect();
        Self { values, arguments, frame, queues, held_bytes: 0, inner }
    }

    /// Queues are two thirds full on average.
    fn bytes_of((_, value): &Entry<V>) -> usize {
        size_of::<Entry<V>>() * 3 / 2
            + value.as_ref().map_or(0, |value| V::heap_bytes(value.borrow()))
    }

    fn push(
        &mut self,
        queue: usize,
        ids: &[u32],
        values: ArrayRef,
        positions: &[i64],
        weights: Option<&[i8]>,
    ) -> Result<()> {
        self.values.each(&[values], |row, value| {
            if weights.is_none_or(|weights| weights[row] != 0) {
                let entry = (positions[row], value.map(Into::into));
                self.held_bytes += Self::bytes_of(&entry);
                self.queues[queue][ids[row] as usize].push_back(entry);
            }
        })
    }

    /// Moves rows between adjacent queues and updates the accumulator. Rows up to `last` of the
    /// group's position belong to the later queue, and the others to the earlier one.
    fn pass(
        &mut self,
        (from, to): (usize, usize),
        (ids, positions): (&[u32], &[i64]),
        last: impl Fn(i64) -> i64,
    ) -> Result<()> {
        let (mut groups, mut passed) = (Vec::new(), Vec::new());
        for (id, last) in ids.iter().zip(positions.iter().copied().map(last)) {
            let queue = &mut self.queues[from][*id as usize];
            while let Some(entry) = if from < to {
                queue.pop_front_if(|(at, _)| *at <= last)
            } else {
                queue.pop_back_if(|(at, _)| *at > last)
            } {
                groups.push(*id);
                passed.push(entry);
            }
        }
        if passed.is_empty() {
            return Ok(());
        }
        let values = self.values.array(passed.iter().map(|(_, value)| value.as_ref()))?;
        let args = if self.arguments.is_some() {
            values.as_struct().columns()
        } else {
            std::slice::from_ref(&values)
        };
        let weights = (from == INSIDE).then(|| vec![-1; groups.len()]);
        self.inner.update(&groups, args, weights.as_deref())?;
        let is_kept = self.frame.fallback().is_some() || to == INSIDE && self.frame.start.is_some();
        for (id, entry) in groups.into_iter().zip(passed) {
            match (is_kept, from < to) {
                (true, true) => self.queues[to][id as usize].push_back(entry),
                (true, false) => self.queues[to][id as usize].push_front(entry),
                (false, _) => self.held_bytes -= Self::bytes_of(&entry),
            }
        }
        Ok(())
    }

    /// Drops the rows that no frame bound can move back to.
    fn forget(
        &mut self,
        queue: usize,
        (ids, positions): (&[u32], &[i64]),
        last: impl Fn(i64) -> i64,
    ) {
        for (id, last) in ids.iter().zip(positions.iter().copied().map(last)) {
            let queue = &mut self.queues[queue][*id as usize];
            while let Some(entry) = queue.pop_front_if(|(at, _)| *at <= last) {
                self.held_bytes -= Self::bytes_of(&entry);
            }
        }
    }
}

impl<V: Values> GroupAccumulator for SlidingFrame<V> {
    fn grow(&mut self, groups: usize) {
        self.queues.iter_mut().for_each(|queues| queues.grow(groups, Default::default));
        self.inner.grow(groups);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let (args, positions) = args.split_at(args.len() - 1);
        let positions = integers(&positions[0])?.values();
        let values = match self.arguments.clone() {
            None => Arc::clone(&args[0]),
            Some(fields) => Arc::new(
                StructArray::try_new(fields, args.to_vec(), None)
                    .map_err(|error| Error::compute("keep the rows of a frame", error))?,
            ),
        };
        let (frame, rows) = (self.frame, (ids, &**positions));
        let entered = |position| frame.end.before(position);
        if frame.end.months == 0 && frame.end.units == 0 {
            self.push(INSIDE, ids, values, positions, weights)?;
            self.inner.update(ids, args, weights)?;
        } else {
            self.push(WAITING, ids, values, positions, weights)?;
            self.pass((WAITING, INSIDE), rows, entered)?;
        }
        let left = |position| {
            let first = frame.start.map_or(i64::MIN, |start| start.before(position));
            first.saturating_sub(1).min(entered(position))
        };
        if frame.start.is_some() {
            self.pass((INSIDE, LEFT), rows, left)?;
        }
        if let Some(fallback) = frame.fallback() {
            self.pass((LEFT, INSIDE), rows, left)?;
            self.pass((INSIDE, WAITING), rows, entered)?;
            match frame.start {
                Some(_) => self.forget(LEFT, rows, |at| left(at).saturating_sub(fallback)),
                None => self.forget(INSIDE, rows, |at| entered(at).saturating_sub(fallback)),
            }
        }
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        self.inner.read(ids)
    }

    fn is_zero(&self, id: u32) -> bool {
        self.queues.iter().all(|queues| queues[id as usize].is_empty()) && self.inner.is_zero(id)
    }

    fn free(&mut self, ids: &[u32]) {
        for queues in &mut self.queues {
            let freed = ids.iter().flat_map(|id| std::mem::take(&mut queues[*id as usize]));
            self.held_bytes -= freed.map(|entry| Self::bytes_of(&entry)).sum::<usize>();
        }
        self.inner.free(ids);
    }

    fn state_columns(&self) -> usize {
        2 * self.queues.len() + self.inner.state_columns()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let mut state = Vec::new();
        for queues in &self.queues {
            let queues = || ids.iter().map(|id| &queues[*id as usize]);
            let values = self.values.array(queues().flatten().map(|(_, value)| value.as_ref()))?;
            let positions = queues().flatten().map(|(position, _)| *position).collect();
            state.extend(lists(queues().map(VecDeque::len).collect(), values, positions));
        }
        state.extend(self.inner.state(ids)?);
        Ok(state)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        for queue in 0..self.queues.len() {
            let (values, positions, groups) = unlist(ids, &state[2 * queue..])?;
            self.push(queue, &groups, values, positions.values(), None)?;
        }
        self.inner.restore(ids, &state[2 * self.queues.len()..])
    }

    fn memory_bytes(&self) -> usize {
        self.queues.iter().map(Pages::memory_bytes).sum::<usize>()
            + self.held_bytes
            + self.inner.memory_bytes()
    }
}
