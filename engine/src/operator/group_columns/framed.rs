//! An aggregate of the rows that lie within some distances before the last one.

use std::borrow::Borrow;
use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StructArray};
use arrow::datatypes::Fields;

use super::values::Values;
use super::{Column, integers, lists, unlist};
use crate::graph::RunningFrame;
use crate::state::pages::Pages;
use crate::{Error, Result};

/// Hands rows on to an aggregate as they enter its frame, and takes them back as they leave it: each costs the same
/// however long the frame is. Its last argument is each row's position, a number or a time that does not fall.
pub(super) struct Framed<V: Values> {
    values: V,
    /// What several arguments are kept as.
    arguments: Option<Fields>,
    frame: RunningFrame,
    /// Rows that have not entered the frame yet, and those that will have to leave it.
    queues: Pages<[Queue<V>; 2]>,
    held_bytes: usize,
    inner: Box<dyn Column>,
}

type Entry<V> = (i64, Option<<V as Values>::Owned>);
type Queue<V> = VecDeque<Entry<V>>;

impl<V: Values> Framed<V> {
    pub(super) fn new(
        values: V,
        arguments: Option<Fields>,
        frame: RunningFrame,
        inner: Box<dyn Column>,
    ) -> Self {
        Self { values, arguments, frame, queues: Pages::default(), held_bytes: 0, inner }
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
                self.queues[ids[row] as usize][queue].push_back(entry);
            }
        })
    }

    /// Takes the rows out of a queue that are at least so far back, and tells the aggregate.
    fn pass(&mut self, queue: usize, ids: &[u32], positions: &[i64], distance: i64) -> Result<()> {
        let (mut groups, mut passed) = (Vec::new(), Vec::new());
        for (id, position) in ids.iter().zip(positions) {
            let is_due = |(at, _): &mut Entry<V>| *at <= position.saturating_sub(distance);
            while let Some(entry) = self.queues[*id as usize][queue].pop_front_if(is_due) {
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
        self.inner.update(
            &groups,
            args,
            (queue == INSIDE).then(|| vec![-1; groups.len()]).as_deref(),
        )?;
        for (id, entry) in groups.into_iter().zip(passed) {
            if queue == WAITING && self.frame.start.is_some() {
                self.queues[id as usize][INSIDE].push_back(entry);
            } else {
                self.held_bytes -= Self::bytes_of(&entry);
            }
        }
        Ok(())
    }
}

const WAITING: usize = 0;
const INSIDE: usize = 1;

impl<V: Values> Column for Framed<V> {
    fn grow(&mut self, groups: usize) {
        self.queues.grow(groups, Default::default);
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
        if self.frame.end == 0 {
            self.push(INSIDE, ids, values, positions, weights)?;
            self.inner.update(ids, args, weights)?;
        } else {
            self.push(WAITING, ids, values, positions, weights)?;
            self.pass(WAITING, ids, positions, self.frame.end)?;
        }
        self.frame
            .start
            .map_or(Ok(()), |start| self.pass(INSIDE, ids, positions, start.saturating_add(1)))
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        self.inner.read(ids)
    }

    fn is_zero(&self, id: u32) -> bool {
        self.queues[id as usize].iter().all(VecDeque::is_empty) && self.inner.is_zero(id)
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            let queues = std::mem::take(&mut self.queues[*id as usize]);
            self.held_bytes -= queues.iter().flatten().map(Self::bytes_of).sum::<usize>();
        }
        self.inner.free(ids);
    }

    fn state_columns(&self) -> usize {
        4 + self.inner.state_columns()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let mut state = Vec::new();
        for queue in [WAITING, INSIDE] {
            let queues = || ids.iter().map(|id| &self.queues[*id as usize][queue]);
            let values = self.values.array(queues().flatten().map(|(_, value)| value.as_ref()))?;
            let positions = queues().flatten().map(|(position, _)| *position).collect();
            state.extend(lists(queues().map(VecDeque::len).collect(), values, positions));
        }
        state.extend(self.inner.state(ids)?);
        Ok(state)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        for queue in [WAITING, INSIDE] {
            let (values, positions, groups) = unlist(ids, &state[2 * queue..])?;
            self.push(queue, &groups, values, positions.values(), None)?;
        }
        self.inner.restore(ids, &state[4..])
    }

    fn memory_bytes(&self) -> usize {
        self.queues.memory_bytes() + self.held_bytes + self.inner.memory_bytes()
    }
}
