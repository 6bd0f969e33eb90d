//! The first rows of each key.

use super::{ChangelogMode, Emit, SortKey};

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
}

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
