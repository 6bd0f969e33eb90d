//! Compiles a pattern to an automaton.
//!
//! A pattern that Flink accepts gets Flink's rules. A row that satisfies a greedy variable is then
//! never given to the next one, and of the matches that start at one row, the first to end wins.
//! Any other pattern gets the preference order of the SQL standard.

use std::collections::BTreeSet;

use rainstorm_core::graph::RowPattern;

/// A nondeterministic automaton. A match begins in state [`START`].
#[derive(Debug)]
pub(super) struct Program {
    pub(super) states: Vec<State>,
    pub(super) has_flink_rules: bool,
}

pub(super) const START: u32 = 0;

/// The point between two rows of a match.
#[derive(Debug, Default)]
pub(super) struct State {
    /// The ways to take the next row that are preferred to ending here, the best first.
    pub(super) edges: Vec<Edge>,
    /// The variables whose conditions the edges test.
    pub(super) tested: Vec<usize>,
    /// Whether a match may end here.
    pub(super) accepts: bool,
}

/// Maps a row to `variable` if it satisfies that and none of `unless`.
#[derive(Debug)]
pub(super) struct Edge {
    pub(super) variable: usize,
    pub(super) unless: Vec<usize>,
    pub(super) target: u32,
}

/// An instruction, with the indices of those that follow it.
#[derive(Debug, Clone, Copy)]
enum Step {
    Take { variable: usize, next: usize },
    Either { preferred: usize, other: usize },
    Unless { variable: usize, next: usize },
    Accept,
}

impl Program {
    pub(super) fn new(pattern: &[RowPattern]) -> Self {
        let has_flink_rules = is_accepted_by_flink(pattern);
        let mut compiler = Compiler { steps: vec![Step::Accept], has_flink_rules };
        let first = compiler.sequence(pattern, 0);
        // State n + 1 is the one after step n.
        let after = compiler.steps.iter().map(|step| match step {
            Step::Take { next, .. } => compiler.state_at(*next),
            _ => State::default(),
        });
        let states = [compiler.state_at(first)].into_iter().chain(after).collect();
        Self { states, has_flink_rules }
    }
}

/// Returns whether a pattern is a sequence of distinct variables with quantifiers, none of them a
/// reluctant `?`, whose last required rows are not greedy.
fn is_accepted_by_flink(pattern: &[RowPattern]) -> bool {
    let mut seen = BTreeSet::new();
    pattern.iter().enumerate().all(|(place, part)| match part {
        RowPattern::Variable { index } => seen.insert(*index),
        RowPattern::Repeat { body, min, max, is_greedy } => {
            let is_open_end = *max != Some(*min) && RowPattern::can_be_empty(&pattern[place + 1..]);
            let is_refused = if *is_greedy { is_open_end } else { (*min, *max) == (0, Some(1)) };
            !is_refused
                && matches!(body[..], [RowPattern::Variable { index }] if seen.insert(index))
        }
        RowPattern::Choice { .. } => false,
    })
}

struct Compiler {
    steps: Vec<Step>,
    has_flink_rules: bool,
}

impl Compiler {
    fn add(&mut self, step: Step) -> usize {
        self.steps.push(step);
        self.steps.len() - 1
    }

    /// Adds the steps of a sequence that `next` follows, and returns the first.
    fn sequence(&mut self, parts: &[RowPattern], next: usize) -> usize {
        parts.iter().rev().fold(next, |next, part| self.part(part, next))
    }

    fn part(&mut self, part: &RowPattern, next: usize) -> usize {
        match part {
            RowPattern::Variable { index } => self.add(Step::Take { variable: *index, next }),
            RowPattern::Choice { alternatives } => {
                let firsts: Vec<_> =
                    alternatives.iter().map(|it| self.sequence(it, next)).collect();
                let either = |other, preferred| self.add(Step::Either { preferred, other });
                firsts.into_iter().rev().reduce(either).unwrap_or(next)
            }
            RowPattern::Repeat { body, min, max, is_greedy } => {
                self.repeat(body, (*min, *max), *is_greedy, next)
            }
        }
    }

    fn repeat(
        &mut self,
        body: &[RowPattern],
        (min, max): (usize, Option<usize>),
        is_greedy: bool,
        mut exit: usize,
    ) -> usize {
        let is_possessive = is_greedy && max != Some(min) && (min, max) != (0, Some(1));
        if let ([RowPattern::Variable { index }], true) =
            (body, self.has_flink_rules && is_possessive)
        {
            exit = self.add(Step::Unless { variable: *index, next: exit });
        }
        let either = |again| {
            let (preferred, other) = if is_greedy { (again, exit) } else { (exit, again) };
            Step::Either { preferred, other }
        };
        let optional = if let Some(max) = max {
            (min..max).fold(exit, |next, _| {
                let again = self.sequence(body, next);
                self.add(either(again))
            })
        } else {
            let head = self.add(Step::Accept);
            self.steps[head] = either(self.sequence(body, head));
            head
        };
        (0..min).fold(optional, |next, _| self.sequence(body, next))
    }

    /// Follows the steps that take no row, in the order of preference.
    fn state_at(&self, first: usize) -> State {
        let (mut state, mut seen) = (State::default(), BTreeSet::new());
        let mut open = vec![(first, Vec::new())];
        while let Some((index, mut unless)) = open.pop().filter(|_| !state.accepts) {
            match self.steps[index] {
                _ if !seen.insert(index) => {}
                Step::Take { variable, .. } => {
                    state.tested.extend(unless.iter().chain([&variable]));
                    state.edges.push(Edge { variable, unless, target: index as u32 + 1 });
                }
                Step::Either { preferred, other } => {
                    open.extend([(other, unless.clone()), (preferred, unless)]);
                }
                Step::Unless { variable, next } => {
                    unless.push(variable);
                    open.push((next, unless));
                }
                Step::Accept => state.accepts = true,
            }
        }
        state.tested.sort_unstable();
        state.tested.dedup();
        state
    }
}
