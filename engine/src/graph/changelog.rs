//! Which changes go into an operator, and when they come out.

use super::fields::variants;

/// Whether a stream only inserts or also takes rows back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangelogMode {
    /// Only insertions: batches carry no weights.
    AppendOnly,
    /// Insertions and retractions.
    Retract,
}

variants!(ChangelogMode { AppendOnly, Retract });

impl ChangelogMode {
    pub(super) fn explain(self) -> &'static str {
        match self {
            Self::AppendOnly => "",
            Self::Retract => "; over updates",
        }
    }

    pub(super) fn signature(self) -> &'static str {
        match self {
            Self::AppendOnly => "append",
            Self::Retract => "retract",
        }
    }
}

/// When an aggregation without windows emits its results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emit {
    /// As they change: the row before is taken back.
    Changes,
    /// Once, when the input has ended, so that nothing is taken back.
    Final,
    /// Each key once, with its first row and at once: nothing is gathered and nothing is ever
    /// taken back. Only for append-only input with keys and without aggregates (DISTINCT).
    First,
}

variants!(Emit { Changes, Final, First });

impl Emit {
    pub(super) fn explain(self, input: ChangelogMode) -> &'static str {
        if self == Self::Final { "; at the end" } else { input.explain() }
    }

    pub(super) fn signature(self, input: ChangelogMode) -> String {
        let emit = match self {
            Self::Changes => "changes",
            Self::Final => "final",
            Self::First => "first",
        };
        format!("{} {emit}", input.signature())
    }
}
