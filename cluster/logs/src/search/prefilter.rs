//! A DFA that scans several lines at once, for expressions without a literal to skip to.
//!
//! A DFA waits for a table lookup at every byte. Lines are independent, so the processor can
//! overlap the lookups of several. The table covers only ASCII, which keeps it small even for `\w`.
//! Other lines are reported as candidates for the full regular expression.

use std::array;

use memchr::memchr;
use regex_automata::Input;
use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::look::LookMatcher;
use regex_syntax::hir::Hir;

use crate::storage::block::END;

/// The number of sections of the text that are scanned in lockstep.
const LANES: usize = 6;

type State = u8;

const START: State = 0;
/// The states within a line that has matched, and within one that is not ASCII.
const MATCHING: State = 252;
const NON_ASCII: State = 253;
/// The states at the end of such lines. Their transitions are those of [`START`].
const MATCHED: State = 254;
const NON_ASCII_LINE: State = 255;

/// The next state, by state and byte.
#[derive(Debug, Clone)]
pub(crate) struct Prefilter(Box<[[State; 256]; 256]>);

/// A line that matches, or that needs the full regular expression.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Candidate {
    /// The offset of its [`END`].
    pub(crate) end: usize,
    pub(crate) is_sure: bool,
}

impl Prefilter {
    /// Builds the DFA of an expression that never matches [`END`]. Returns `None` if it needs too
    /// many states.
    pub(crate) fn of(hir: &Hir) -> Option<Self> {
        let automaton = automaton(hir)?;
        let cache = &mut automaton.create_cache();
        let mut states = vec![automaton.start_state_forward(cache, &Input::new("")).ok()?];
        let mut table = Vec::new();
        while let Some(&state) = states.get(table.len()) {
            let mut row = [NON_ASCII; 256];
            for byte in (0..128).filter(|byte| *byte != END) {
                let next = automaton.next_state(cache, state, byte).ok()?;
                row[usize::from(byte)] =
                    if next.is_match() { MATCHING } else { number(&mut states, next)? };
            }
            let ends_in_match = automaton.next_eoi_state(cache, state).ok()?.is_match();
            row[usize::from(END)] = if ends_in_match { MATCHED } else { START };
            table.push(row);
        }
        table.resize(256, table[usize::from(START)]);
        for (within, at_end) in [(MATCHING, MATCHED), (NON_ASCII, NON_ASCII_LINE)] {
            table[usize::from(within)] =
                array::from_fn(|byte| if byte == usize::from(END) { at_end } else { within });
        }
        table.try_into().ok().map(Self)
    }

    /// Returns the lines of a block's text that may have a match, in their order.
    pub(crate) fn candidates(&self, text: &[u8]) -> Vec<Candidate> {
        let starts: [usize; LANES + 1] = array::from_fn(|lane| match lane * text.len() / LANES {
            0 => 0,
            near => line_after(text, near),
        });
        let shortest = starts.windows(2).map(|pair| pair[1] - pair[0]).min().unwrap_or(0);
        let lanes: [&[u8]; LANES] = array::from_fn(|lane| &text[starts[lane]..][..shortest]);
        let (mut states, mut held) = ([START; LANES], [const { Vec::new() }; LANES]);
        let mut step = |lane: usize, at: usize, byte: u8| {
            let state = self.0[usize::from(states[lane])][usize::from(byte)];
            states[lane] = state;
            if state >= MATCHED {
                hold(&mut held[lane], starts[lane] + at, state);
            }
        };
        for at in 0..shortest {
            for (lane, bytes) in lanes.iter().enumerate() {
                step(lane, at, bytes[at]);
            }
        }
        for lane in 0..LANES {
            for (at, byte) in text[starts[lane]..starts[lane + 1]].iter().enumerate().skip(shortest)
            {
                step(lane, at, *byte);
            }
        }
        held.concat()
    }
}

#[cold]
fn hold(held: &mut Vec<Candidate>, end: usize, state: State) {
    held.push(Candidate { end, is_sure: state == MATCHED });
}

/// Returns the start of the line after the one that contains the offset `at`.
pub(crate) fn line_after(text: &[u8], at: usize) -> usize {
    memchr(END, &text[at..]).map_or(text.len(), |length| at + length + 1)
}

/// Returns a lazy DFA whose state ids stay valid.
fn automaton(hir: &Hir) -> Option<DFA> {
    let mut ends = LookMatcher::new();
    ends.set_line_terminator(END);
    let config = thompson::Config::new().look_matcher(ends).which_captures(WhichCaptures::None);
    let program = thompson::Compiler::new().configure(config).build_from_hir(hir).ok()?;
    let config = DFA::config().unicode_word_boundary(true).minimum_cache_clear_count(Some(0));
    DFA::builder().configure(config).build_from_nfa(program).ok()
}

/// Returns the number of a state, adding it if there is room.
fn number<T: PartialEq>(states: &mut Vec<T>, state: T) -> Option<State> {
    let place = states.iter().position(|known| *known == state).unwrap_or_else(|| {
        states.push(state);
        states.len() - 1
    });
    State::try_from(place).ok().filter(|place| *place < MATCHING)
}
