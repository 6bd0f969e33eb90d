//! The plan of a statement that changes the rows of a table without a connector.
//!
//! The leader runs its queries, derives the changes from their rows, and commits these at once.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::logical_expr::{FetchType, LogicalPlan, lit};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_catalog::{Column, Index, TableDefinition, Uniqueness, undeclared};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::graph::BatchQuery;
use rainstorm_parser::pg_schema::SequenceFile;
use rainstorm_parser::prepared::insert::ValuesPlan;

/// The variable of a script whose INSERT takes posted rows in place of its query. It scans them as
/// [`Transient::Proposed`], with the [`posted_columns`] and then the [`given_columns`].
#[doc(hidden)]
pub const POSTED_ROWS: &str = "rows of a request";

/// Returns the columns of a body that is posted to a table.
#[doc(hidden)]
pub fn posted_columns(table: &TableDefinition) -> Vec<Column> {
    let rules = &table.constraints;
    let posted = |column: &Column| {
        let nullable = column.nullable
            || rules.defaults.contains_key(&column.name)
            || rules.identities.contains_key(&column.name);
        // Neither JSON nor CSV has intervals.
        if matches!(column.data_type, DataType::Interval(_)) {
            return Column { nullable, ..undeclared(&column.name, DataType::Utf8View) };
        }
        Column { nullable, ..column.clone() }
    };
    table.physical_columns().map(posted).collect()
}

/// Returns a flag for each of the [`posted_columns`]. It is false in a row that omits the column.
#[doc(hidden)]
pub fn given_columns(table: &TableDefinition) -> Vec<Column> {
    let flag = |index| undeclared(&format!("has posted column {index}"), DataType::Boolean);
    (0..table.physical_columns().count()).map(flag).collect()
}

/// What a statement does with the rows of its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum WriteKind {
    /// INSERT INTO.
    Insert,
    /// INSERT … ON CONFLICT. It is DO UPDATE if the plan has a [`change`](WritePlan::change).
    Upsert,
    /// INSERT OVERWRITE.
    Overwrite,
    /// UPDATE.
    Update,
    /// DELETE.
    Delete,
    /// SELECT … FOR UPDATE, which locks the rows that a DELETE would remove.
    Lock,
}

impl WriteKind {
    /// Returns the first word of the statement.
    pub fn verb(self) -> &'static str {
        match self {
            Self::Insert | Self::Upsert | Self::Overwrite => "INSERT",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Lock => "SELECT",
        }
    }

    /// Returns whether the statement chooses among all rows of its table.
    pub fn reads_table(self) -> bool {
        matches!(self, Self::Overwrite | Self::Update | Self::Delete | Self::Lock)
    }
}

/// What a statement does about a row that another transaction has locked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnLocked {
    /// It waits.
    Wait,
    /// NOWAIT.
    Fail,
    /// SKIP LOCKED.
    Skip,
}

/// Why a statement writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It has been asked to.
    Statement,
    /// It brings the rows into line with a new definition, and must commit together with that.
    Alteration,
    /// It fails if a row violates a new constraint, and commits nothing.
    Validation,
}

/// An index in which no two rows have the same values.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UniqueIndex {
    /// Its name.
    pub name: String,
    /// Its columns, as indices.
    pub columns: Vec<usize>,
    /// Whether they also refuse NULL.
    pub is_primary: bool,
}

impl UniqueIndex {
    /// Returns those of a table.
    #[doc(hidden)]
    pub fn of(table: &TableDefinition) -> Vec<Self> {
        let of_index = |index: &Index| Self {
            name: index.name.clone(),
            columns: table.physical_indices(&index.columns),
            is_primary: index.unique == Some(Uniqueness::PrimaryKey),
        };
        table.unique_indexes().map(of_index).collect()
    }
}

/// An INSERT, UPDATE or DELETE that the leader commits itself.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct WritePlan {
    /// The statement.
    pub kind: WriteKind,
    /// The table.
    pub table: Arc<Definition>,
    /// Whether its key is enforced.
    pub is_enforced: bool,
    /// Whether its files must get the rows of each statement, because a temporal join may read them.
    pub has_versions: bool,
    /// Its NOT NULL columns, as indices.
    pub required: Vec<usize>,
    /// Its CHECK constraints, with their names.
    pub checks: Vec<(String, Arc<dyn PhysicalExpr>)>,
    /// Its unique indexes, beside its key.
    pub unique: Vec<UniqueIndex>,
    /// The columns of the key and of the unique indexes whose conflicts ON CONFLICT handles. DO UPDATE has one.
    pub arbiters: Vec<Vec<usize>>,
    /// NOWAIT or SKIP LOCKED.
    pub on_locked: OnLocked,
    /// The identity columns in which NULL stands for the next value, as indices.
    pub generated: Vec<usize>,
    /// The sequence of each of those.
    pub sequences: Vec<SequenceFile>,
    /// Why it writes.
    pub purpose: Purpose,
    /// The rows of an INSERT, with the table's columns. If an INSERT has none, the next step is a
    /// bounded job that returns them.
    pub source: Option<Arc<BatchQuery>>,
    /// The rows that UPDATE, DELETE or DO UPDATE affects.
    pub change: Option<ChangeQuery>,
    /// RETURNING, as a query over [`Transient::Affected`].
    pub returning: Option<Arc<BatchQuery>>,
    /// `state.memory-budget`.
    pub memory_budget_bytes: usize,
    /// Where its session's large queries run.
    #[doc(hidden)]
    pub placement: Option<rainstorm_parser::settings::Placement>,
    /// For a plain INSERT … VALUES, how to compute the rows of others like it without planning.
    pub values: Option<Arc<ValuesPlan>>,
    /// If the statement's WITH clause changes rows, this plan is its last write, and these parts
    /// precede it.
    pub earlier: Vec<WithPart>,
    /// The main query of such a statement. It runs last, and its rows are the result.
    pub query: Option<Arc<BatchQuery>>,
}

/// A part of a statement whose WITH clause changes rows. Later parts may scan its rows.
#[derive(Debug, Clone)]
pub enum WithPart {
    /// A query that is read several times.
    Query(Arc<BatchQuery>),
    /// A write. Its rows are those of RETURNING.
    Write(Box<WritePlan>),
}

impl WithPart {
    /// Returns the `path` with which the rows of a part are scanned. Parts are numbered from 0.
    #[must_use]
    pub fn url(number: usize) -> String {
        format!("sdfs:///statement/part-{number}")
    }

    /// Returns the query that computes its rows, if it has any.
    pub fn rows(&self) -> Option<&Arc<BatchQuery>> {
        match self {
            Self::Query(query) => Some(query),
            Self::Write(write) => write.returning.as_ref(),
        }
    }
}

impl WritePlan {
    /// Returns a statement without rows or constraints.
    #[must_use]
    pub fn new(kind: WriteKind, table: Arc<Definition>, memory_budget_bytes: usize) -> Self {
        Self {
            kind,
            table,
            is_enforced: false,
            has_versions: false,
            required: Vec::new(),
            checks: Vec::new(),
            unique: Vec::new(),
            arbiters: Vec::new(),
            on_locked: OnLocked::Wait,
            generated: Vec::new(),
            sequences: Vec::new(),
            purpose: Purpose::Statement,
            source: None,
            change: None,
            returning: None,
            memory_budget_bytes,
            placement: None,
            values: None,
            earlier: Vec::new(),
            query: None,
        }
    }

    /// Makes NULL stand for the next value in these identity columns.
    pub fn generate(&mut self, table: &TableDefinition, columns: &[String]) {
        self.generated = table.physical_indices(columns);
        let sequences = columns.iter().filter_map(|column| table.sequence_of(column));
        self.sequences = sequences.map(|sequence| SequenceFile::of(table, &sequence)).collect();
    }

    /// Returns whether the next step returns its rows.
    pub fn has_job(&self) -> bool {
        self.source.is_none()
            && !matches!(self.kind, WriteKind::Update | WriteKind::Delete | WriteKind::Lock)
    }

    /// Returns whether it may give an existing row another key.
    pub fn changes_key(&self) -> bool {
        let mut assigned = self.change.iter().flat_map(|change| &change.assigned);
        assigned.any(|column| self.table.key.contains(column))
    }

    /// Returns the unique indexes in which it may give a row a new value.
    pub fn changed_unique(&self) -> impl Iterator<Item = &UniqueIndex> {
        let is_insert = self.kind.verb() == WriteKind::Insert.verb();
        self.unique.iter().filter(move |index| {
            let mut assigned = self.change.iter().flat_map(|change| &change.assigned);
            is_insert || assigned.any(|column| index.columns.contains(column))
        })
    }

    /// Raises the limit of each query with SKIP LOCKED by the number of locked rows of its table, or removes it
    /// if `locked_rows` does not know that.
    pub fn widen_limits(&mut self, locked_rows: &dyn Fn(&Definition) -> Option<usize>) {
        for part in &mut self.earlier {
            if let WithPart::Write(write) = part {
                write.widen_limits(locked_rows);
            }
        }
        if let Some(change) = self.change.as_mut().filter(|_| self.on_locked == OnLocked::Skip) {
            let (more, mut plan) =
                (locked_rows(&self.table), LogicalPlan::clone(&change.query.plan));
            change.locked_rows_max = change_limit(&mut plan, &|count| count.checked_add(more?));
            Arc::make_mut(&mut change.query).plan = plan.into();
        }
    }

    /// Returns whether the statement's WITH clause changes rows.
    pub fn has_parts(&self) -> bool {
        !self.earlier.is_empty() || self.query.is_some()
    }

    /// Returns all writes of its statement, in order. It is the last.
    pub fn writes(&self) -> impl Iterator<Item = &Self> {
        let earlier = self.earlier.iter().filter_map(|part| match part {
            WithPart::Query(_) => None,
            WithPart::Write(write) => Some(&**write),
        });
        earlier.chain([self])
    }

    /// Returns the query whose rows the client gets.
    pub fn result(&self) -> Option<&Arc<BatchQuery>> {
        self.query.as_ref().or(self.returning.as_ref())
    }

    /// Returns all its queries.
    pub fn queries_mut(&mut self) -> Vec<&mut Arc<BatchQuery>> {
        let change = self.change.as_mut().map(|change| &mut change.query);
        let own = [self.source.as_mut(), change, self.returning.as_mut(), self.query.as_mut()];
        let earlier = self.earlier.iter_mut().flat_map(|part| match part {
            WithPart::Query(query) => vec![query],
            WithPart::Write(write) => write.queries_mut(),
        });
        earlier.chain(own.into_iter().flatten()).collect()
    }
}

/// Changes the limit at the top of a plan, where `None` is no limit. Returns the former limit.
fn change_limit(plan: &mut LogicalPlan, change: &dyn Fn(usize) -> Option<usize>) -> Option<usize> {
    let (former, input) = match plan {
        LogicalPlan::Limit(limit) => {
            let Ok(FetchType::Literal(former)) = limit.get_fetch_type() else { return None };
            limit.fetch = former.and_then(change).map(|count| Box::new(lit(count as i64)));
            (former, &mut limit.input)
        }
        LogicalPlan::Sort(sort) => {
            let former = sort.fetch;
            sort.fetch = former.and_then(change);
            (former, &mut sort.input)
        }
        LogicalPlan::TableScan(scan) => {
            let former = scan.fetch;
            scan.fetch = former.and_then(change);
            return former;
        }
        LogicalPlan::Projection(projection) => (None, &mut projection.input),
        LogicalPlan::SubqueryAlias(alias) => (None, &mut alias.input),
        _ => return None,
    };
    let below = change_limit(Arc::make_mut(input), change);
    former.or(below)
}

/// A query whose columns are a present row of the table, its assigned values, the carried values and
/// perhaps the number of that row, in this order.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ChangeQuery {
    /// The query.
    pub query: Arc<BatchQuery>,
    /// The table's column for each assigned value.
    pub assigned: Vec<usize>,
    /// The number of values that RETURNING takes from the tables in FROM or USING.
    pub carried: usize,
    /// The columns that identify the present row, if the query may return it several times.
    pub identity: Vec<usize>,
    /// The limit that the query had before it was [widened](WritePlan::widen_limits).
    pub locked_rows_max: Option<usize>,
}

/// Rows that exist only while a statement runs. Its queries scan them as a table of files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Transient {
    /// The rows of the table with which those of an INSERT conflict.
    Existing,
    /// The rows of an INSERT that conflict.
    Proposed,
    /// The rows that were inserted, updated or deleted, each with its carried values.
    Affected,
}

impl Transient {
    /// Returns the `path` of its scans. No file is there.
    pub fn url(self) -> &'static str {
        match self {
            Self::Existing => "sdfs:///statement/existing",
            Self::Proposed => "sdfs:///statement/proposed",
            Self::Affected => "sdfs:///statement/affected",
        }
    }

    /// Returns the name of its table.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Existing => "existing rows",
            Self::Proposed => "proposed rows",
            Self::Affected => "affected rows",
        }
    }
}
