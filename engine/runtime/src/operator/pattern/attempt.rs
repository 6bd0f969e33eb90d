//! The search for a match that starts at one row.

use std::collections::HashMap;

use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::program::{Program, START};
use super::trail::Trail;

/// The most ways in which the rows of one attempt may match at a time.
const THREADS_MAX: usize = 100_000;
/// Up to this many threads are compared one by one.
const THREADS_SCANNED: usize = 16;

/// All ways in which the rows from one start match the beginning of the pattern.
#[derive(Debug)]
pub(super) struct Attempt {
    /// The position of its first row among the rows of the key.
    pub(super) start: usize,
    /// The position of the next row that it needs.
    pub(super) next: usize,
    /// The partial matches that are preferred to `best`, in the order of preference.
    pub(super) threads: Vec<Thread>,
    /// The best complete match so far.
    pub(super) best: Option<Trail>,
    /// The time of the event that left no threads.
    pub(super) decided_at: Option<TimestampMs>,
}

/// A partial match.
#[derive(Debug, Clone)]
pub(super) struct Thread {
    pub(super) state: u32,
    pub(super) trail: Trail,
    /// A hash of the rows of the observed variables.
    observed: u64,
}

/// What advancing an attempt needs, apart from the conditions.
pub(super) struct Rules {
    pub(super) program: Program,
    /// For each variable, whether a condition depends on its earlier rows.
    pub(super) observed: Vec<bool>,
}

impl Attempt {
    pub(super) fn new(start: usize) -> Self {
        let threads = vec![Thread { state: START, trail: Trail::default(), observed: 0 }];
        Self { start, next: start, threads, best: None, decided_at: None }
    }

    /// Gives up the partial matches.
    pub(super) fn decide(&mut self, time: TimestampMs) {
        self.threads.clear();
        self.decided_at = Some(time);
    }

    /// Gives the next row, which has this time, to every thread. For each thread in turn, `test`
    /// is asked about each tested variable of its state.
    pub(super) fn advance(
        &mut self,
        time: TimestampMs,
        rules: &Rules,
        scratch: &mut Scratch,
        mut test: impl FnMut(usize) -> bool,
    ) -> Result<()> {
        let Scratch { threads, holds, known } = scratch;
        std::mem::swap(threads, &mut self.threads);
        known.clear();
        let (program, mut has_match) = (&rules.program, false);
        for mut thread in threads.drain(..) {
            let state = &program.states[thread.state as usize];
            holds.resize(rules.observed.len(), false);
            state.tested.iter().for_each(|variable| holds[*variable] = test(*variable));
            let is_open = |variable: usize, unless: &[usize]| {
                holds[variable] && !unless.iter().any(|other| holds[*other])
            };
            let mut edges =
                state.edges.iter().filter(|it| is_open(it.variable, &it.unless)).peekable();
            while let Some(edge) = edges.next().filter(|_| !has_match) {
                let is_last = edges.peek().is_none();
                let trail =
                    if is_last { std::mem::take(&mut thread.trail) } else { thread.trail.clone() };
                let mut next = Thread { state: edge.target, trail, observed: thread.observed };
                next.take_row(edge.variable, &rules.observed);
                let target = &program.states[edge.target as usize];
                has_match = target.accepts;
                if has_match && (program.has_flink_rules || target.edges.is_empty()) {
                    self.best = Some(next.trail);
                    continue;
                }
                if has_match {
                    self.best = Some(next.trail.clone());
                }
                self.add(next, rules, known)?;
            }
        }
        self.next += 1;
        if self.threads.is_empty() || (has_match && program.has_flink_rules) {
            self.decide(time);
        }
        Ok(())
    }

    /// Adds a thread, unless a preferred one behaves in the same way from here on.
    fn add(&mut self, thread: Thread, rules: &Rules, known: &mut KnownThreads) -> Result<()> {
        let is_same = |other: &Thread| {
            (other.state, other.observed) == (thread.state, thread.observed)
                && other.trail.agrees_with(&thread.trail, &rules.observed)
        };
        let (scanned, count) = (self.threads.iter().take(THREADS_SCANNED), self.threads.len());
        let id = (thread.state, thread.observed);
        let indexed = (count >= THREADS_SCANNED).then(|| *known.entry(id).or_insert(count));
        if scanned.chain(indexed.and_then(|index| self.threads.get(index))).any(is_same) {
            return Ok(());
        }
        if count == THREADS_MAX {
            return Err(Error::Invalid(format!(
                "the rows of one partition match the beginning of the pattern in more than \
                 {THREADS_MAX} ways: make the conditions in DEFINE exclude each other, or add WITHIN"
            )));
        }
        self.threads.push(thread);
        Ok(())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let trails = self.threads.iter().map(|thread| &thread.trail).chain(&self.best);
        let threads = self.threads.capacity() * size_of::<Thread>();
        size_of::<Self>() + threads + trails.map(Trail::heap_bytes).sum::<usize>()
    }
}

impl Thread {
    fn take_row(&mut self, variable: usize, observed: &[bool]) {
        if observed[variable] {
            let row = ((self.trail.len() as u64) << 16) + variable as u64 + 1;
            self.observed =
                (self.observed.rotate_left(23) ^ row).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        self.trail.push(variable);
    }
}

/// The index of the first thread with a state and a hash of observed rows.
type KnownThreads = HashMap<(u32, u64), usize>;

/// Buffers that [`Attempt::advance`] reuses.
#[derive(Default)]
pub(super) struct Scratch {
    threads: Vec<Thread>,
    /// Whether the row satisfies each variable.
    holds: Vec<bool>,
    known: KnownThreads,
}
