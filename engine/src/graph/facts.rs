//! What holds of an operator, said once for the planner, the master and the tasks.

use super::order::is_by_order;
use super::{
    AggregateCall, AggregatePhase, ChangelogMode, OperatorSpec, Ranking, Stage, WindowSpec,
};

/// What others need to know of an operator, whichever it is.
#[derive(Debug, Clone, Copy)]
pub struct Facts {
    /// Its name, the same in EXPLAIN, metrics and logs.
    pub name: &'static str,
    /// How many inputs it has.
    pub ports: usize,
    /// What it keeps over a checkpoint, in EXPLAIN's words.
    pub state: Option<&'static str>,
    /// Whether its rows depend on the order of its input; `None` where it hands that order on.
    pub shows_order: Option<bool>,
    /// Whether the watermark of its output follows from the clock, and not from the input's.
    pub follows_clock: bool,
}

impl Facts {
    fn stateless(name: &'static str) -> Self {
        Self { name, ports: 1, state: None, shows_order: None, follows_clock: false }
    }

    fn keeping(name: &'static str, state: &'static str) -> Self {
        Self { state: Some(state), shows_order: Some(false), ..Self::stateless(name) }
    }

    fn join(name: &'static str, state: &'static str) -> Self {
        Self { ports: 2, ..Self::keeping(name, state) }
    }

    fn by_order(self, shows: bool) -> Self {
        Self { shows_order: Some(shows), ..self }
    }

    fn aggregating(self, calls: &[AggregateCall]) -> Self {
        self.by_order(calls.iter().any(is_by_order))
    }

    fn windowed(self, window: WindowSpec) -> Self {
        Self { follows_clock: matches!(window, WindowSpec::ProcessingTime { .. }), ..self }
    }
}

impl OperatorSpec {
    /// Returns what holds of the operator.
    #[must_use]
    pub fn facts(&self) -> Facts {
        let first_or_all = |is_short| if is_short { "the first rows" } else { "every row" };
        match self {
            Self::Project(_) => Facts::stateless("Project"),
            Self::Filter(_) => Facts::stateless("Filter"),
            Self::Unnest(_) => Facts::stateless("Unnest"),
            Self::ChangelogEncode(_) => Facts::stateless("ChangelogEncode"),
            Self::Materialize(spec) => {
                let state =
                    if spec.input == ChangelogMode::Retract { "every row" } else { "a count" };
                Facts::keeping("Materialize", state).by_order(true)
            }
            Self::WindowAssign(window) => Facts::stateless("WindowAssign").windowed(*window),
            Self::SessionAssign(_) => Facts::keeping("SessionAssign", "rows of open windows"),
            Self::WindowAggregate(spec) => {
                let half = match spec.phase {
                    AggregatePhase::Local => Facts::stateless("LocalWindowAggregate"),
                    _ => Facts::keeping("WindowAggregate", "open windows"),
                };
                half.windowed(spec.window).aggregating(&spec.aggregates)
            }
            Self::GroupAggregate(spec) => {
                Facts::keeping("GroupAggregate", "every key").aggregating(&spec.aggregates)
            }
            Self::WindowJoin(_) => Facts::join("WindowJoin", "rows of open windows"),
            Self::IntervalJoin(_) => Facts::join("IntervalJoin", "rows within the interval"),
            Self::ChangelogJoin(_) => Facts::join("ChangelogJoin", "every row"),
            Self::LookupJoin(_) => {
                Facts { shows_order: None, ..Facts::join("LookupJoin", "the table") }
            }
            Self::TopN(spec) if spec.window.is_some() => Facts::keeping("TopN", "open windows"),
            Self::TopN(spec) => {
                let is_short =
                    spec.input == ChangelogMode::AppendOnly && spec.ranking == Ranking::RowNumber;
                Facts::keeping("TopN", first_or_all(is_short))
            }
            Self::OverAggregate(_) => Facts::keeping("OverAggregate", "every row"),
            Self::RunningAggregate(spec) => {
                Facts::keeping("RunningAggregate", "a frame of every key")
                    .by_order(spec.order_by.is_empty())
            }
            Self::Limit(_) => Facts::keeping("Limit", "a count").by_order(true),
            Self::Sort(spec) => Facts::keeping("Sort", first_or_all(spec.count < u64::MAX)),
        }
    }
}

impl Stage {
    /// Names its source, its operators and its sink, in the order in which rows pass them.
    pub fn operator_names(&self) -> impl Iterator<Item = &'static str> {
        let chain = self.chain.iter().map(|operator| operator.spec.facts().name);
        self.source.iter().map(|_| "Source").chain(chain).chain(self.sink.iter().map(|_| "Sink"))
    }
}
