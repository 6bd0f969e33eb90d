//! The spec of `TopN`.

use std::time::Duration;

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::{fields, variants};
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{ChangelogMode, Emit, Facts, OperatorNode, SortKey, Spec};

/// The first N rows of each key.
///
/// Output columns: those of the input, then the rank if `numbered` is set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopNSpec {
    /// Indices of the `PARTITION BY` columns. Without any, the operator runs in one subtask.
    pub keys: Vec<usize>,
    /// The sort order. Ties are broken by the other columns, from left to right.
    pub order_by: Vec<SortKey>,
    /// The ranking function.
    pub ranking: Ranking,
    /// Rows up to this rank are skipped.
    pub offset: u64,
    /// Rows up to this rank are emitted.
    pub last: u64,
    /// Whether the rank is an output column.
    pub numbered: bool,
    /// Whether the input contains retractions. For append-only input, only the top rows are stored.
    pub input: ChangelogMode,
    /// When rows are emitted: on every change, or at the end of input.
    pub emit: Emit,
    /// For a window Top-N: the key that is a window time, and how many milliseconds the watermark
    /// must be past it for the window to close. Its final rows are then emitted and dropped.
    pub window: Option<(usize, i64)>,
    /// Whether `keys` is the primary key of a sink, so that keys with several rows are counted in
    /// `Counts::crowded_keys`.
    pub expects_one: bool,
    /// A state TTL that overrides the job's; zero means no expiry.
    pub ttl: Option<Duration>,
}

fields!(TopNSpec {
    keys,
    order_by,
    ranking,
    offset,
    last,
    numbered,
    input,
    emit,
    window,
    expects_one,
    ttl
});

/// The function that ranks the rows of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum Ranking {
    /// `ROW_NUMBER`: every row has a distinct number.
    RowNumber,
    /// `RANK`: peers share the row number of the first of them.
    Rank,
    /// `DENSE_RANK`: like `RANK`, without gaps.
    DenseRank,
}

variants!(Ranking { RowNumber, Rank, DenseRank });

impl Spec for TopNSpec {
    fn facts(&self) -> Facts {
        let state = match (self.window, self.input, self.ranking) {
            (Some(_), ..) => "open windows",
            (None, ChangelogMode::AppendOnly, Ranking::RowNumber) => "the first rows",
            _ => "every row",
        };
        Facts::keeping("TopN", state, &self.keys)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_order(&self.order_by, &node.inputs[0])?;
        check_appended(node, usize::from(self.numbered))
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let name = match self.ranking {
            Ranking::RowNumber => "",
            Ranking::Rank => " by RANK",
            Ranking::DenseRank => " by DENSE_RANK",
        };
        let after = if self.offset > 0 { format!(" after {}", self.offset) } else { String::new() };
        let how = match (self.window, self.emit) {
            (None, emit) => emit.explain(self.input),
            (Some(_), Emit::Changes) => "; until its window closes",
            (Some(_), _) => "; when its window is over",
        };
        let numbered = if self.numbered { ", numbered" } else { "" };
        let count = self.last.saturating_sub(self.offset);
        let (keys, order) =
            (list(names(&self.keys, &inputs[0])), explain_order(&self.order_by, &inputs[0]));
        let role = if self.expects_one { "; UpsertMaterialize" } else { "" };
        format!("keys [{keys}], {count}{after} of [{order}]{name}{numbered}{how}{role}")
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let ranking = match self.ranking {
            Ranking::RowNumber => "row-number",
            Ranking::Rank => "rank",
            Ranking::DenseRank => "dense-rank",
        };
        let windowed = if self.window.is_some() { " windows" } else { "" };
        let how = format!("{} {ranking}{windowed}", self.emit.signature(self.input));
        let which = format!("{}..{} numbered={}", self.offset, self.last, self.numbered);
        let (keys, order) =
            (terse(names(&self.keys, &inputs[0])), order_signature(&self.order_by, &inputs[0]));
        vec!["top-n".to_owned(), how, which, keys, order]
    }
}
