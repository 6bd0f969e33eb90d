//! The static properties of an operator, shared by the planner, the master and the tasks.

use datafusion::common::JoinType;

use super::order::is_by_order;
use super::{AggregateCall, Stage, WindowSpec};

/// The properties that every kind of operator declares.
#[derive(Debug, Clone)]
pub struct Facts {
    /// The operator's name in EXPLAIN, metrics and logs.
    pub name: &'static str,
    /// How its input must be distributed among subtasks.
    pub needs: RequiredDistribution,
    /// Which output columns are copies of columns of its first input.
    pub origins: ColumnOrigins,
    /// EXPLAIN's description of its checkpointed state; `None` if it has none.
    pub state: Option<&'static str>,
    /// Whether its output depends on the order of its input; `None` if it preserves that order.
    pub shows_order: Option<bool>,
    /// Whether its output watermark derives from processing time instead of the input watermark.
    pub follows_clock: bool,
}

/// How an operator's input must be distributed among subtasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequiredDistribution {
    /// Any distribution.
    Nothing,
    /// Hash-partitioned by these columns. If there are none, a single subtask gets all rows.
    Keys(Vec<usize>),
    /// Both inputs co-partitioned by these pairs of (left, right) columns.
    Partners(Vec<(usize, usize)>),
    /// The second input broadcast to every subtask.
    WholeTable,
}

/// Maps the output columns of an operator to the columns of its first input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnOrigins {
    /// Every input column keeps its position and values, except these.
    InPlaceBut(Vec<usize>),
    /// For each leading output column, the input column that it copies, if any.
    Moved(Vec<Option<usize>>),
}

impl Facts {
    /// Returns how many inputs the operator has.
    #[must_use]
    pub fn ports(&self) -> usize {
        match self.needs {
            RequiredDistribution::Nothing | RequiredDistribution::Keys(_) => 1,
            RequiredDistribution::Partners(_) | RequiredDistribution::WholeTable => 2,
        }
    }

    pub(super) fn stateless(name: &'static str) -> Self {
        let (needs, origins) =
            (RequiredDistribution::Nothing, ColumnOrigins::InPlaceBut(Vec::new()));
        Self { name, needs, origins, state: None, shows_order: None, follows_clock: false }
    }

    pub(super) fn keeping(name: &'static str, state: &'static str, keys: &[usize]) -> Self {
        let needs = RequiredDistribution::Keys(keys.to_vec());
        Self { needs, state: Some(state), shows_order: Some(false), ..Self::stateless(name) }
    }

    pub(super) fn join(
        name: &'static str,
        state: &'static str,
        kind: JoinType,
        on: &[(usize, usize)],
    ) -> Self {
        use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi};
        let facts = Self {
            needs: RequiredDistribution::Partners(on.to_vec()),
            ..Self::keeping(name, state, &[])
        };
        let keeps_left = matches!(kind, Inner | Left | LeftSemi | LeftAnti | LeftMark);
        if keeps_left { facts } else { facts.with(ColumnOrigins::Moved(Vec::new())) }
    }

    pub(super) fn with(self, origins: ColumnOrigins) -> Self {
        Self { origins, ..self }
    }

    pub(super) fn by_order(self, shows: bool) -> Self {
        Self { shows_order: Some(shows), ..self }
    }

    pub(super) fn aggregating(self, keys: &[usize], calls: &[AggregateCall]) -> Self {
        let keys_first = ColumnOrigins::Moved(keys.iter().copied().map(Some).collect());
        self.by_order(calls.iter().any(is_by_order)).with(keys_first)
    }

    pub(super) fn windowed(self, window: WindowSpec) -> Self {
        Self { follows_clock: matches!(window, WindowSpec::ProcessingTime { .. }), ..self }
    }
}

impl Stage {
    /// Returns the names of the source, operators and sink, in data-flow order.
    pub fn operator_names(&self) -> impl Iterator<Item = &'static str> {
        let chain = self.chain.iter().map(|operator| operator.spec.facts().name);
        self.source.iter().map(|_| "Source").chain(chain).chain(self.sink.iter().map(|_| "Sink"))
    }
}
