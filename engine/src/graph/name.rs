//! What operators are called.

use super::{AggregatePhase, OperatorSpec, Stage};

impl Stage {
    /// Names its source, its operators and its sink, in the order in which rows pass them.
    pub fn operator_names(&self) -> impl Iterator<Item = &'static str> {
        let chain = self.chain.iter().map(|operator| operator.spec.name());
        self.source.iter().map(|_| "Source").chain(chain).chain(self.sink.iter().map(|_| "Sink"))
    }
}

impl OperatorSpec {
    /// Returns the operator's name, the same in EXPLAIN, metrics and logs.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Project(_) => "Project",
            Self::Filter(_) => "Filter",
            Self::Unnest(_) => "Unnest",
            Self::ChangelogEncode(_) => "ChangelogEncode",
            Self::WindowAssign(_) => "WindowAssign",
            Self::SessionAssign(_) => "SessionAssign",
            Self::WindowAggregate(spec) if spec.phase == AggregatePhase::Local => {
                "LocalWindowAggregate"
            }
            Self::WindowAggregate(_) => "WindowAggregate",
            Self::GroupAggregate(_) => "GroupAggregate",
            Self::WindowJoin(_) => "WindowJoin",
            Self::IntervalJoin(_) => "IntervalJoin",
            Self::ChangelogJoin(_) => "ChangelogJoin",
            Self::LookupJoin(_) => "LookupJoin",
            Self::TopN(_) => "TopN",
            Self::OverAggregate(_) => "OverAggregate",
            Self::Limit(_) => "Limit",
            Self::Sort(_) => "Sort",
        }
    }
}
