//! The first rows of each key.

use std::time::Duration;

use arrow::datatypes::SchemaRef;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::{fields, variants};
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{ChangelogMode, Emit, Facts, OperatorNode, SortKey, Spec};

/// Output columns: those of the input, then the row's number where that is wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopNSpec {
    /// Indices of the key columns; without any, all rows are numbered together, in one subtask.
    pub keys: Vec<usize>,
    /// What rows are ordered by, the first first. Those that are alike in it are ordered by their
    /// other columns, from left to right.
    pub order_by: Vec<SortKey>,
    /// How rows are numbered.
    pub ranking: Ranking,
    /// Rows up to this number are left out.
    pub offset: u64,
    /// Rows up to this number are passed on.
    pub last: u64,
    /// Whether the number is a column of the output.
    pub numbered: bool,
    /// Whether rows are taken back. Of those that are not, only the first are kept.
    pub input: ChangelogMode,
    /// When rows are emitted: as they change, or at the end.
    pub emit: Emit,
    /// A key that is a time of a window, and by how many ms the watermark has to be beyond it until the window is over.
    /// Its final rows are emitted then, and forgotten.
    pub window: Option<(usize, i64)>,
    /// Whether keys with several rows are counted: they are those of a table.
    pub expects_one: bool,
    /// The time to live of its keys in place of the job's; zero is for ever.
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

/// How rows are numbered within their key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum Ranking {
    /// ROW_NUMBER: each row has a number of its own.
    RowNumber,
    /// RANK: rows that are alike in what they are ordered by have the number of the first of them.
    Rank,
    /// DENSE_RANK: as RANK, without gaps.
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
        let how =
            self.window.map_or(self.emit.explain(self.input), |_| "; when its window is over");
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
