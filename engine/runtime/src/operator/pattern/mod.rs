//! `MatchRecognize`: finds patterns among the rows of each key.
//!
//! `program` compiles the pattern. An `attempt` runs it from one row, and records a `trail` of
//! variables. A `search` orders the attempts of a key. All searches advance one row per round, and
//! `references` evaluates each condition once per round.

mod attempt;
mod program;
mod references;
mod search;
mod trail;

use std::sync::Arc;

use arrow::array::Array;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{MatchRecognizeSpec, OperatorNode, PatternTime, Reference};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use self::attempt::{Attempt, Rules, Scratch};
use self::program::Program;
use self::references::Evaluator;
use self::search::{Found, Progress, Search};
use self::trail::MatchView;
use super::late_rows::LateRowFilter;
use super::{Operator, OperatorContext, Output};
use crate::state::memory::pages::Pages;
use crate::state::table::due_keys::{DueKeys, END_OF_INPUT};
use crate::state::table::timed_rows::TimedRows;
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

/// How many keys are searched together.
const KEYS_PER_GROUP: usize = 2048;
/// After this many rounds the operator pauses, so that its task can yield.
const ROUNDS_PER_CALL: usize = 256;

/// Emits a match once no attempt that starts earlier is undecided. Late rows are dropped.
///
/// State: the [`TimedRows`] `rows` and the list `passed`. A key has its rows from the start of its
/// first undecided attempt on. The earlier rows that PREV may read are marked. The attempt is not
/// stored: after a restore it reads its rows again.
pub(crate) struct MatchRecognize {
    spec: Arc<MatchRecognizeSpec>,
    output: SchemaRef,
    rules: Rules,
    evaluator: Evaluator,
    /// How many rows before a match PREV can reach.
    history: usize,
    late: LateRowFilter,
    keys: DueKeys,
    rows: TimedRows,
    /// The first undecided attempt of each key, if it has begun.
    undecided: Pages<Option<Box<Attempt>>>,
    undecided_bytes: usize,
    progress: Progress,
    /// The work of the current call: keys to search, searches that run, and searches that are over.
    due: Vec<u32>,
    running: Vec<Search>,
    over: Vec<Search>,
    scratch: Scratch,
}

impl MatchRecognize {
    pub(crate) fn new(
        spec: &MatchRecognizeSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let (spec, input) = (Arc::new(spec.clone()), &node.inputs[0]);
        let evaluator = Evaluator::new(&spec, input)?;
        let back = |reference: &Reference| match reference {
            Reference::Column { row, .. } => row.back,
            _ => 0,
        };
        let time = spec.order_by.first().map_or(0, |key| key.column);
        Ok(Self {
            output: Arc::clone(&node.output),
            rules: Rules {
                program: Program::new(&spec.pattern),
                observed: evaluator.observed_variables(),
            },
            evaluator,
            history: spec.references.iter().map(back).max().unwrap_or(0),
            late: LateRowFilter::new(&spec.keys, time, context),
            keys: DueKeys::new(input, &spec.keys)?,
            rows: TimedRows::new(
                "rows",
                input,
                &spec.keys,
                &spec.order_by,
                context.key_group_count,
            )?,
            undecided: Pages::default(),
            undecided_bytes: 0,
            progress: Progress { passed: TimestampMs::MIN, end: None },
            due: Vec::new(),
            running: Vec::new(),
            over: Vec::new(),
            scratch: Scratch::default(),
            spec,
        })
    }

    /// Searches the keys that are due at `time`. All rows until then are in their final order.
    fn advance(&mut self, time: TimestampMs, out: &mut Output) -> Result<()> {
        let ends = time == TimestampMs::MAX && !self.rules.program.has_flink_rules;
        let end = ends.then(|| self.late.watermarks.minimum().saturating_add(1));
        self.late.watermarks.advance(time);
        // The clock may still give a row the present time.
        let is_open = self.spec.time == PatternTime::Processing && time < TimestampMs::MAX;
        self.progress = Progress { passed: time.saturating_sub(i64::from(is_open)), end };
        self.due = self.keys.take_due(time);
        self.resume(out)
    }

    fn begin_search(&mut self, key: u32) -> Search {
        self.rows.sort(key);
        self.undecided.grow(self.keys.id_bound(), || None);
        let undecided = self.undecided[key as usize].take().map(|attempt| *attempt);
        self.undecided_bytes -= undecided.as_ref().map_or(0, Attempt::memory_bytes);
        let (rows, time) = (self.rows.list(key), self.late.watermarks.minimum());
        let first = rows.iter().take_while(|entry| self.rows.is_marked(entry.row)).count();
        // After a restore, a key may be ahead of the watermark.
        let ready = rows.partition_point(|entry| entry.time <= time).max(first);
        Search::new(key, ready, first, undecided)
    }

    /// Gives each running attempt its next row.
    fn round(&mut self) -> Result<()> {
        let mut tested = vec![Vec::new(); self.spec.variables.len()];
        for search in &self.running {
            for attempt in search.attempts.iter().filter(|it| search.is_running(it)) {
                for thread in &attempt.threads {
                    let (key, start, trail) = (search.key, attempt.start, &thread.trail);
                    for variable in &self.rules.program.states[thread.state as usize].tested {
                        let view =
                            MatchView { key, start, trail, tested: Some(*variable), time: 0 };
                        tested[*variable].push(view);
                    }
                }
            }
        }
        let results = tested.iter().enumerate();
        let results = results.map(|(variable, all)| self.evaluator.test(variable, all, &self.rows));
        let results = results.collect::<Result<Vec<_>>>()?;
        let mut next = vec![0; results.len()];
        let mut test = |variable: usize| {
            let index = next[variable];
            next[variable] += 1;
            results[variable].as_ref().is_none_or(|it| it.is_valid(index) && it.value(index))
        };
        for search in &mut self.running {
            let (rows, ready) = (self.rows.list(search.key), search.ready);
            for attempt in &mut search.attempts {
                if attempt.decided_at.is_none() && attempt.next < ready {
                    let time = rows[attempt.next].time;
                    attempt.advance(time, &self.rules, &mut self.scratch, &mut test)?;
                }
            }
        }
        Ok(())
    }

    /// Collects the matches that are certain, and sets aside the searches that cannot continue.
    fn settle(&mut self, found: &mut Vec<Found>) -> Result<()> {
        let mut index = 0;
        while let Some(search) = self.running.get_mut(index) {
            if search.settle(self.rows.list(search.key), &self.spec, self.progress, found)? {
                index += 1;
            } else {
                self.over.push(self.running.swap_remove(index));
            }
        }
        Ok(())
    }

    fn emit(&self, found: &[Found], out: &mut Output) -> Result<()> {
        for found in found.chunks(TARGET_BATCH_ROWS) {
            let views: Vec<_> = found.iter().map(Found::view).collect();
            let columns = self.evaluator.values(&self.spec.outputs, &views, &self.rows)?;
            let rows = record_batch(Arc::clone(&self.output), columns, found.len());
            out.push(Batch::insert(rows.map_err(|error| Error::compute("emit a match", error))?))?;
        }
        Ok(())
    }

    /// Drops the rows that no attempt needs, and schedules the key's next event.
    fn end_search(&mut self, mut search: Search) {
        let (key, undecided) = (search.key, search.attempts.pop_front());
        let first = undecided.as_ref().map_or(search.next_start, |attempt| attempt.start);
        let rows = self.rows.list(key);
        let next_row = rows.get(search.ready).map(|entry| entry.time);
        let expiry = undecided.as_ref().and_then(|_| self.expiry()(rows[first].time));
        if let Some(time) = next_row.into_iter().chain(expiry).min() {
            self.keys.schedule(key, time);
        }
        let dropped = first.saturating_sub(self.history);
        self.rows.remove_first(key, dropped);
        for position in 0..first - dropped {
            self.rows.mark(self.rows.list(key)[position].row);
        }
        if let Some(mut attempt) = undecided {
            (attempt.start, attempt.next) = (attempt.start - dropped, attempt.next - dropped);
            self.undecided_bytes += attempt.memory_bytes();
            self.undecided[key as usize] = Some(Box::new(attempt));
        } else if self.rows.list(key).is_empty() {
            self.keys.free(key);
        }
    }

    /// Returns a function that gives the time at which an attempt is decided without further rows,
    /// from the time of its first row.
    fn expiry(&self) -> impl Fn(TimestampMs) -> Option<TimestampMs> + Send + Sync + use<> {
        let is_event_time = self.spec.time == PatternTime::Event;
        let within_ms = self.spec.within_ms.map(|ms| ms - i64::from(is_event_time));
        let end = (!self.rules.program.has_flink_rules).then_some(END_OF_INPUT);
        move |start| within_ms.map(|ms| start.saturating_add(ms).min(END_OF_INPUT)).or(end)
    }
}

impl Operator for MatchRecognize {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        // The clock may go back, but the order of arrival must not.
        let now = now.max(self.late.watermarks.maximum());
        let (rows, times) = match self.spec.time {
            PatternTime::Event => {
                let rows = self.late.admit(batch.rows(), out)?;
                let times = milliseconds(rows.column(self.late.time))?.values().to_vec();
                (rows, times)
            }
            PatternTime::Processing => (batch.rows().clone(), vec![now; batch.num_rows()]),
            PatternTime::End => (batch.rows().clone(), vec![END_OF_INPUT; batch.num_rows()]),
        };
        let keys = self.rows.stage(&rows, &mut self.keys)?;
        for (index, (key, time)) in keys.into_iter().zip(times).enumerate() {
            self.rows.push(key, index, time, false);
            self.keys.schedule(key, time);
        }
        if self.spec.time == PatternTime::Processing { self.advance(now, out) } else { Ok(()) }
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if self.spec.time != PatternTime::Event && watermark < Watermark::MAX {
            return Ok(Watermark::MIN);
        }
        self.advance(watermark.0, out)?;
        Ok(watermark)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        let expires = self.spec.time == PatternTime::Processing && self.spec.within_ms.is_some();
        self.keys.next_due().filter(|_| expires)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        self.advance(now, out).map(|()| None)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        if self.running.is_empty() {
            let group = self.due.split_off(self.due.len().saturating_sub(KEYS_PER_GROUP));
            self.running = group.into_iter().map(|key| self.begin_search(key)).collect();
        }
        let mut found = Vec::new();
        for _ in 0..ROUNDS_PER_CALL {
            self.settle(&mut found)?;
            if self.running.is_empty() || found.len() >= TARGET_BATCH_ROWS {
                break;
            }
            self.round()?;
        }
        self.emit(&found, out)?;
        for search in std::mem::take(&mut self.over) {
            self.end_search(search);
        }
        if !(self.running.is_empty() && self.due.is_empty()) {
            out.pause();
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.late.watermarks.write(writer)?;
        self.rows.snapshot(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.late.watermarks.restore(state)?;
        self.rows.restore(state, &mut self.keys, Some)
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let (expiry, is_processing) = (self.expiry(), self.spec.time == PatternTime::Processing);
        if is_processing && self.spec.within_ms.is_some() {
            return None;
        }
        let rows = self.rows.layout(move |time, is_history, passed| match is_history {
            true => None,
            false if time > passed && !is_processing => Some(time),
            false => expiry(time),
        });
        SpillLayout::new(std::slice::from_ref(&self.spec.keys), vec![rows])
    }

    fn memory_bytes(&self) -> usize {
        let attempts = self.undecided.memory_bytes() + self.undecided_bytes;
        self.keys.memory_bytes() + self.rows.memory_bytes() + attempts
    }

    fn counts(&self) -> Counts {
        self.late.counts
    }
}
