//! `Recursion`: maintains the result of `WITH RECURSIVE`.
//!
//! - `body`: runs the operators of the recursive part
//! - `levels`: the changes that wait for their depth
//! - `depths`: the derivations of each row, for UNION

mod body;
mod depths;
mod levels;

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::Int64Array;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{OperatorNode, RecursionSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::body::{Body, Build, Progress};
use self::depths::Depths;
use self::levels::{Changes, Levels, with_columns};
use super::{Operator, OperatorContext, Output};
use crate::state::{StateReader, StateWriter};

/// The operator lets other tasks run after this many units of work. A unit handles about one batch.
const UNITS_PER_PAUSE: usize = 4;
/// What a waiting row counts against the memory limit at least, which is about its cost in a view. The copies of a
/// narrow row are so small that a branching cycle would otherwise run for minutes.
const ROW_BYTES_MIN: usize = 200;

/// Each row passes through the recursive part together with its depth. A change of a joined relation therefore
/// gives changes at known depths. At a barrier, these are applied one depth after the other, so a cycle cannot
/// keep a deleted row alive. Nothing is emitted before the last depth, so a recursion that does not end
/// reaches no other operator.
///
/// State: the tables of each step, with `N/` before their names, and for UNION that of [`Depths`].
pub(crate) struct Recursion {
    spec: RecursionSpec,
    output: SchemaRef,
    body: Body,
    levels: Levels,
    /// Present for UNION.
    depths: Option<Depths>,
    /// The changes of the current depth that have yet to enter the body, with their depths.
    entering: VecDeque<(Batch, Int64Array)>,
    /// The changes of the result since the last barrier.
    result: Changes,
    /// Whether the current call works through the depths.
    is_settling: bool,
    open_ports: usize,
}

impl Recursion {
    pub(crate) fn new(
        spec: &RecursionSpec,
        node: &OperatorNode,
        context: &OperatorContext,
        build: Build,
    ) -> Result<Self> {
        Ok(Self {
            spec: spec.clone(),
            output: Arc::clone(&node.output),
            body: Body::new(&spec.steps, context, build)?,
            levels: Levels::default(),
            depths: spec.is_distinct.then(|| Depths::new(&node.output)).transpose()?,
            entering: VecDeque::new(),
            result: Changes::default(),
            is_settling: false,
            open_ports: node.inputs.len(),
        })
    }

    fn settle(&mut self, out: &mut Output) -> Result<()> {
        self.is_settling = true;
        self.resume(out)
    }

    /// Does one unit of work. Returns `false` if no work is left.
    fn advance(&mut self, out: &mut Output) -> Result<bool> {
        match self.body.advance(out)? {
            Progress::Working => {}
            Progress::Derived(rows) => self.levels.add_derived(&rows, &self.output)?,
            Progress::Idle if !self.is_settling => return Ok(false),
            Progress::Idle => match self.entering.pop_front() {
                Some((rows, depths)) => self.body.push(&rows, depths)?,
                None => return self.begin_next_depth(),
            },
        }
        Ok(true)
    }

    /// Applies the changes of the least depth that has changes. Returns `false` if no depth has changes.
    fn begin_next_depth(&mut self) -> Result<bool> {
        let revisit = self.depths.as_ref().and_then(Depths::next_revisit);
        let Some(depth) = self.levels.first().into_iter().chain(revisit).min() else {
            return Ok(false);
        };
        let changes = self.levels.take(depth);
        let with_depth = |rows: Batch| {
            let depths = Int64Array::from_value(depth, rows.num_rows());
            (rows, depths)
        };
        self.entering = match &mut self.depths {
            Some(depths) => depths.apply(depth, changes.batches())?.into(),
            None => changes.consolidate()?.into_iter().map(with_depth).collect(),
        };
        if depth > self.spec.depth_limit && !self.entering.is_empty() {
            let limit = format!("a depth of {}", self.spec.depth_limit);
            return Err(self.exceeded(&limit, RecursionSpec::DEPTH_SETTING));
        }
        self.entering.iter().for_each(|(rows, _)| self.result.push(rows.clone()));
        Ok(true)
    }

    fn exceeded(&self, limit: &str, setting: &str) -> Error {
        Error::Invalid(format!(
            "the recursive query '{}' has exceeded {limit}, which is its '{setting}'; correct the data if it \
             has a cycle, or raise that setting and replace the view",
            self.spec.name
        ))
    }
}

impl Operator for Recursion {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if port == 0 {
            self.levels.add(0, with_columns(&batch, &self.output, batch.rows().columns())?);
        } else {
            self.body.push_joined(&batch)?;
        }
        self.resume(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let waiting_rows = self.levels.rows() + self.result.rows();
        if self.memory_bytes().max(waiting_rows * ROW_BYTES_MIN) > self.spec.memory_limit {
            let limit = format!("{} MiB of memory", self.spec.memory_limit >> 20);
            return Err(self.exceeded(&limit, RecursionSpec::MEMORY_SETTING));
        }
        for _ in 0..UNITS_PER_PAUSE {
            if !self.advance(out)? {
                if std::mem::take(&mut self.is_settling) {
                    let changes = std::mem::take(&mut self.result).consolidate()?;
                    changes.into_iter().try_for_each(|rows| out.push(rows))?;
                }
                return Ok(());
            }
        }
        out.pause();
        Ok(())
    }

    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        self.settle(out)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if watermark < Watermark::MAX {
            return Ok(Watermark::MIN);
        }
        self.settle(out).map(|()| watermark)
    }

    /// An input may emit its last changes after its final watermark.
    fn end(&mut self, _port: usize, out: &mut Output) -> Result<()> {
        self.open_ports -= 1;
        if self.open_ports == 0 { self.settle(out) } else { Ok(()) }
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.body.snapshot(writer)?;
        self.depths.as_mut().map_or(Ok(()), |depths| depths.snapshot(writer))
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.body.restore(state)?;
        self.depths.as_mut().map_or(Ok(()), |depths| depths.restore(state))
    }

    fn memory_bytes(&self) -> usize {
        let depths = self.depths.as_ref().map_or(0, Depths::memory_bytes);
        self.body.memory_bytes() + self.levels.memory_bytes() + self.result.memory_bytes() + depths
    }
}
