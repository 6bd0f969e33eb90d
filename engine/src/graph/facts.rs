//! What holds of an operator, said once for the planner, the master and the tasks.

use datafusion::common::JoinType;

use super::order::is_by_order;
use super::{AggregateCall, Stage, WindowSpec};

/// What others need to know of an operator, whichever it is.
#[derive(Debug, Clone)]
pub struct Facts {
    /// Its name, the same in EXPLAIN, metrics and logs.
    pub name: &'static str,
    /// Which rows have to come to the same subtask.
    pub needs: Needs,
    /// Where the columns of its first input come out.
    pub origins: Origins,
    /// What it keeps over a checkpoint, in EXPLAIN's words.
    pub state: Option<&'static str>,
    /// Whether its rows depend on the order of its input; `None` where it hands that order on.
    pub shows_order: Option<bool>,
    /// Whether the watermark of its output follows from the clock, and not from the input's.
    pub follows_clock: bool,
}

/// Which rows an operator needs together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Needs {
    /// Any row may be anywhere.
    Nothing,
    /// Those that are equal in these columns; without any, all.
    Keys(Vec<usize>),
    /// Those of two inputs that are equal in these pairs of columns.
    Partners(Vec<(usize, usize)>),
    /// All rows of its second input, wherever one of the first is.
    WholeTable,
}

/// Which columns of an operator's output are those of its first input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origins {
    /// All stay where they are, apart from these.
    InPlaceBut(Vec<usize>),
    /// For each of the first columns, which one it was.
    Moved(Vec<Option<usize>>),
}

impl Facts {
    /// Returns how many inputs the operator has.
    #[must_use]
    pub fn ports(&self) -> usize {
        match self.needs {
            Needs::Nothing | Needs::Keys(_) => 1,
            Needs::Partners(_) | Needs::WholeTable => 2,
        }
    }

    pub(super) fn stateless(name: &'static str) -> Self {
        let (needs, origins) = (Needs::Nothing, Origins::InPlaceBut(Vec::new()));
        Self { name, needs, origins, state: None, shows_order: None, follows_clock: false }
    }

    pub(super) fn keeping(name: &'static str, state: &'static str, keys: &[usize]) -> Self {
        let needs = Needs::Keys(keys.to_vec());
        Self { needs, state: Some(state), shows_order: Some(false), ..Self::stateless(name) }
    }

    pub(super) fn join(
        name: &'static str,
        state: &'static str,
        kind: JoinType,
        on: &[(usize, usize)],
    ) -> Self {
        use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi};
        let facts = Self { needs: Needs::Partners(on.to_vec()), ..Self::keeping(name, state, &[]) };
        let keeps_left = matches!(kind, Inner | Left | LeftSemi | LeftAnti | LeftMark);
        if keeps_left { facts } else { facts.with(Origins::Moved(Vec::new())) }
    }

    pub(super) fn with(self, origins: Origins) -> Self {
        Self { origins, ..self }
    }

    pub(super) fn by_order(self, shows: bool) -> Self {
        Self { shows_order: Some(shows), ..self }
    }

    pub(super) fn aggregating(self, keys: &[usize], calls: &[AggregateCall]) -> Self {
        let keys_first = Origins::Moved(keys.iter().copied().map(Some).collect());
        self.by_order(calls.iter().any(is_by_order)).with(keys_first)
    }

    pub(super) fn windowed(self, window: WindowSpec) -> Self {
        Self { follows_clock: matches!(window, WindowSpec::ProcessingTime { .. }), ..self }
    }
}

impl Stage {
    /// Names its source, its operators and its sink, in the order in which rows pass them.
    pub fn operator_names(&self) -> impl Iterator<Item = &'static str> {
        let chain = self.chain.iter().map(|operator| operator.spec.facts().name);
        self.source.iter().map(|_| "Source").chain(chain).chain(self.sink.iter().map(|_| "Sink"))
    }
}
