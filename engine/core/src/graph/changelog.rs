//! The changelog mode of an operator's input, and the emit mode of its output.

use super::fields::variants;

/// Whether a stream can contain retractions.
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

/// When an operator without windows emits its results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emit {
    /// On every change, retracting the previous result.
    Changes,
    /// Once, at the end of bounded input, without retractions.
    Final,
    /// Immediately at the first row of each key, without buffering or retractions. Only for
    /// `DISTINCT`: append-only input with keys and no aggregates.
    First,
    /// Like `Changes`, for an aggregation without keys. If no row has arrived by the first
    /// checkpoint, the result of empty input is emitted.
    Always,
}

variants!(Emit { Changes, Final, First, Always });

impl Emit {
    pub(super) fn explain(self, input: ChangelogMode) -> &'static str {
        if self == Self::Final { "; at the end" } else { input.explain() }
    }

    pub(super) fn signature(self, input: ChangelogMode) -> String {
        let emit = match self {
            Self::Changes => "changes",
            Self::Final => "final",
            Self::First => "first",
            Self::Always => "always",
        };
        format!("{} {emit}", input.signature())
    }
}
