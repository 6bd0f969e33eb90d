//! The nodes of a plan that the leader runs by itself.

use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::SchemaRef;
use rainstorm_core::connector::timeline::Definition;

use super::{AggregateCall, Expression};

/// A node, whose result is one batch.
#[derive(Debug)]
pub enum Node {
    /// Rows of expressions without columns.
    Values(Vec<Vec<Expression>>, SchemaRef),
    /// The rows of a relation.
    Search(Box<Search>),
    /// A filter or a projection.
    Step(Box<Node>, RowStep),
    /// The sorted rows of a node.
    Sort(Box<Node>, Vec<(Expression, SortOptions)>),
    /// The rows after a number of skipped ones, up to a count.
    Limit(Box<Node>, usize, Option<usize>),
    /// One row for each group of a node's rows.
    Aggregate(Box<Node>, Aggregation),
    /// A join that looks up the rows of one side.
    Join(Box<IndexJoin>),
    /// One row, with the only value of each node, or NULL if that has none.
    Extremes(Vec<Node>, SchemaRef),
    /// The first of these equivalent nodes that has few enough rows to read.
    Either(Vec<Node>),
}

/// GROUP BY, or aggregates without it.
#[derive(Debug)]
pub struct Aggregation {
    /// The expressions of GROUP BY.
    pub keys: Vec<Expression>,
    /// The aggregates.
    pub calls: Vec<AggregateCall>,
    /// The keys, and then the aggregates.
    pub schema: SchemaRef,
}

/// What is done to each row.
#[derive(Debug, Clone)]
pub enum RowStep {
    /// Keeps the rows for which a condition is true.
    Filter(Expression),
    /// Computes other columns.
    Project(Vec<Expression>, SchemaRef),
}

/// A managed relation with the filters and projections above it.
#[derive(Debug, Clone)]
pub struct TableRead {
    /// The relation, as the statement defines it.
    pub relation: Arc<Definition>,
    /// The columns that are read.
    pub columns: Vec<usize>,
    /// Their schema.
    pub schema: SchemaRef,
    /// They have all conditions, also those that an index answers.
    pub steps: Vec<RowStep>,
    /// The schema of the last step.
    pub output: SchemaRef,
}

/// Reads a relation.
#[derive(Debug)]
pub struct Search {
    /// What is read.
    pub read: TableRead,
    /// How the rows are found.
    pub path: Path,
}

/// How the rows of a relation are found.
#[derive(Debug)]
pub enum Path {
    /// All are read.
    Scan,
    /// All are read, and sorted by these columns, which are its key.
    Listing(Vec<usize>),
    /// An index has a superset of the wanted rows.
    Index(Access),
}

/// The part of an index that a query reads.
#[derive(Debug, Clone)]
pub struct Access {
    /// The columns of the index or the key.
    pub index: Vec<usize>,
    /// The values that each of its first columns may have. `None` stands for IS NULL.
    pub values: Vec<Vec<Option<Expression>>>,
    /// The bounds of the next column.
    pub bounds: Vec<ColumnBound>,
    /// Present if only the first rows are wanted.
    pub top: Option<Top>,
}

/// A comparison of a column with a constant.
#[derive(Debug, Clone)]
pub struct ColumnBound {
    /// The constant.
    pub value: Expression,
    /// Whether the column is greater.
    pub is_lower: bool,
    /// Whether it may also be equal.
    pub is_inclusive: bool,
}

/// The first rows in the order of an index.
#[derive(Debug, Clone)]
pub struct Top {
    /// How many are wanted, after the steps.
    pub count: usize,
    /// The order of the column after those with values. `None` if any rows will do.
    pub order: Option<SortOptions>,
    /// If the index has only the first keys of ORDER BY, their columns in the result. All rows that tie with
    /// the last wanted one are read too.
    pub ties: Vec<usize>,
}

/// Looks up the keys of an outer side in an index of the inner side.
#[derive(Debug)]
pub struct IndexJoin {
    /// The side that is read first.
    pub outer: Node,
    /// The side that is looked up.
    pub inner: TableRead,
    /// The columns of its index.
    pub index: Vec<usize>,
    /// The equal expressions of the outer and the inner side. The first `probed` pairs have the first
    /// columns of the index.
    pub on: Vec<(Expression, Expression)>,
    /// See `on`.
    pub probed: usize,
    /// A condition over the left and then the right columns.
    pub filter: Option<Expression>,
    /// The schema of those columns.
    pub pairs: SchemaRef,
    /// Whether the outer side is the left one.
    pub is_outer_left: bool,
    /// Which rows it returns.
    pub kept: Kept,
}

/// The result of a join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    /// The matching pairs.
    Pairs,
    /// Those, and the outer rows without a match.
    PairsAndOuter,
    /// The outer rows with a match.
    MatchedOuter,
    /// The outer rows without one.
    UnmatchedOuter,
    /// The inner rows with a match.
    MatchedInner,
}

impl Node {
    /// Returns the nodes below it.
    pub(super) fn inputs(&self) -> &[Self] {
        match self {
            Self::Values(..) | Self::Search(_) => &[],
            Self::Step(input, _)
            | Self::Sort(input, _)
            | Self::Limit(input, ..)
            | Self::Aggregate(input, _) => std::slice::from_ref(input),
            Self::Join(join) => std::slice::from_ref(&join.outer),
            Self::Extremes(inputs, _) | Self::Either(inputs) => inputs,
        }
    }

    /// Returns whether it or a node below it does more than scan.
    pub(super) fn uses_index(&self) -> bool {
        match self {
            Self::Search(search) => !matches!(search.path, Path::Scan),
            Self::Join(_) => true,
            other => other.inputs().iter().any(Self::uses_index),
        }
    }

    /// Returns its search if it only filters, projects and limits the rows with some values of a whole index.
    pub fn only_lookup(&self) -> Option<(&TableRead, &Access)> {
        match self {
            Self::Search(search) => match &search.path {
                Path::Index(access) if access.is_lookup() => Some((&search.read, access)),
                _ => None,
            },
            Self::Step(input, _) | Self::Sort(input, _) | Self::Limit(input, ..) => {
                input.only_lookup()
            }
            _ => None,
        }
    }
}

impl Access {
    /// Returns whether it has values for all columns of its index, and needs no order.
    pub fn is_lookup(&self) -> bool {
        self.values.len() == self.index.len()
            && self.bounds.is_empty()
            && self.top.as_ref().is_none_or(|top| top.order.is_none())
    }
}
