//! Verifies candidate pairs and builds the output for each join type.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, new_null_array};
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::JoinType;
use datafusion::common::tree_node::Transformed;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{OperatorNode, OperatorSpec};
use rainstorm_core::memory::generated;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{Error, Result, work};

use super::keys::{equal, not_distinct};
use super::match_counts::MatchCounts;
use super::pairs::{Pairs, SelectedRows, Stored};
use crate::operator::Output;
use crate::operator::failures::Failures;
use crate::operator::join::store::table::RowTable;

/// How the rows of one side appear in the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// Only in pairs.
    Inner,
    /// In pairs, or padded with NULL if unmatched.
    Outer,
    /// Once, alone, if matched.
    Semi,
    /// Once, alone, if unmatched.
    Anti,
    /// Once, alone, with a last column that says whether the row matched.
    Mark,
}

impl Role {
    /// Returns whether the join must know which rows have matched.
    pub(crate) fn is_tracked(self) -> bool {
        self != Self::Inner
    }

    /// Returns whether unmatched rows are emitted.
    pub(crate) fn emits_unmatched(self) -> bool {
        matches!(self, Self::Outer | Self::Anti | Self::Mark)
    }

    /// Returns whether a row is emitted alone, given whether it has a match.
    pub(crate) fn is_alone(self, has_match: bool) -> bool {
        match self {
            Self::Inner => false,
            Self::Outer | Self::Anti => !has_match,
            Self::Semi => has_match,
            Self::Mark => true,
        }
    }
}

/// The type, predicate and output schema of a join.
#[derive(Debug)]
pub(crate) struct JoinShape {
    /// The roles of the left and right sides.
    pub(crate) roles: [Role; 2],
    /// The columns of each side.
    pub(crate) schemas: [SchemaRef; 2],
    /// The equi-join key columns of each side.
    keys: [Vec<usize>; 2],
    equal_nulls: bool,
    filter: Option<PairFilter>,
    output: SchemaRef,
}

impl JoinShape {
    /// Creates the shape for a join node.
    ///
    /// # Errors
    /// `Invalid` for an unsupported join type; `Internal` if the node does not have two inputs.
    pub(crate) fn new(
        node: &OperatorNode,
        join_type: JoinType,
        on: &[(usize, usize)],
        filter: Option<&Arc<dyn PhysicalExpr>>,
    ) -> Result<Self> {
        let [left, right] = node.inputs.as_slice() else {
            let inputs = node.inputs.len();
            return Err(Error::Internal(format!("a join has two inputs, not {inputs}")));
        };
        if join_type == JoinType::LeftMark && !matches!(node.spec, OperatorSpec::ChangelogJoin(_)) {
            return Err(Error::Invalid(format!("{join_type} joins are not supported")));
        }
        Ok(Self {
            roles: roles(join_type)?,
            schemas: [left.clone(), right.clone()],
            keys: [
                on.iter().map(|(left, _)| *left).collect(),
                on.iter().map(|(_, right)| *right).collect(),
            ],
            equal_nulls: false,
            filter: filter.map(|expr| PairFilter::new(expr, left, right)).transpose()?,
            output: node.output.clone(),
        })
    }

    /// Sets whether NULL keys match each other.
    pub(crate) fn with_equal_nulls(self, equal_nulls: bool) -> Self {
        Self { equal_nulls, ..self }
    }

    /// Returns whether equal keys are not enough for a match.
    pub(crate) fn has_predicate(&self) -> bool {
        self.filter.is_some()
    }

    /// Returns whether the output contains pairs.
    pub(crate) fn emits_pairs(&self) -> bool {
        !self.roles.iter().any(|role| matches!(role, Role::Semi | Role::Anti | Role::Mark))
    }

    /// Returns an index that does the join without pairs, if it emits left rows only and its
    /// `filter` allows that.
    pub(crate) fn match_counts(
        &self,
        filter: Option<&Arc<dyn PhysicalExpr>>,
    ) -> Option<MatchCounts> {
        if self.emits_pairs() || !self.roles[0].is_tracked() {
            return None;
        }
        let keys = [0, 1].map(|side| {
            let column = |key: &usize| -> Arc<dyn PhysicalExpr> {
                Arc::new(Column::new(self.schemas[side].field(*key).name(), *key))
            };
            self.keys[side].iter().map(column).collect()
        });
        MatchCounts::new(&self.schemas, keys, self.equal_nulls, filter)
    }

    /// Keeps the candidate pairs that satisfy the join predicate. `rows` belong to `side`, and
    /// `table` to the other side. A pair on which the predicate fails goes to `failures`, with the
    /// signed multiplicity that `copies` gives for its two rows.
    pub(crate) fn verify(
        &self,
        side: usize,
        rows: &RecordBatch,
        table: &RowTable,
        pairs: &mut Pairs,
        copies: &dyn Fn(usize, Stored) -> i64,
        failures: &mut Failures,
    ) -> Result<()> {
        work::count(pairs.len());
        for (probe_key, stored_key) in self.keys[side].iter().zip(&self.keys[1 - side]) {
            let probe = SelectedRows::of_batch(rows, &pairs.probe).column(*probe_key)?;
            let stored = SelectedRows::of_table(table, &pairs.stored).column(*stored_key)?;
            let compare = if self.equal_nulls { not_distinct } else { equal };
            pairs.retain(&compare(&probe, &stored)?);
        }
        let Some(filter) = &self.filter else { return Ok(()) };
        let apply = |pairs: &mut Pairs| -> Result<()> {
            if !pairs.is_empty() {
                let probe = SelectedRows::of_batch(rows, &pairs.probe);
                let stored = SelectedRows::of_table(table, &pairs.stored);
                let [left, right] = if side == 0 { [&probe, &stored] } else { [&stored, &probe] };
                pairs.retain(&filter.evaluate(left, right, pairs.len())?);
            }
            Ok(())
        };
        let error = match apply(pairs) {
            Err(error) if failures.looks_into(&error) => error,
            outcome => return outcome,
        };
        let whole = filter.pairs(self.columns_of(side, rows, table, pairs)?, pairs.len())?;
        let copies = |pair: usize| Some(copies(pairs.probe[pair] as usize, pairs.stored[pair]));
        let passes = failures.set_aside(&whole, error, &copies, &|some| filter.check(some))?;
        pairs.retain(&passes);
        apply(pairs)
    }

    /// Builds output rows from pairs: the left columns, then the right ones.
    pub(crate) fn assemble(
        &self,
        side: usize,
        rows: &RecordBatch,
        table: &RowTable,
        pairs: &Pairs,
    ) -> Result<RecordBatch> {
        self.output_rows(self.columns_of(side, rows, table, pairs)?, pairs.len())
    }

    fn columns_of(
        &self,
        side: usize,
        rows: &RecordBatch,
        table: &RowTable,
        pairs: &Pairs,
    ) -> Result<Vec<ArrayRef>> {
        let probe = SelectedRows::of_batch(rows, &pairs.probe);
        let stored = SelectedRows::of_table(table, &pairs.stored);
        let sides = if side == 0 { [&probe, &stored] } else { [&stored, &probe] };
        let mut columns = Vec::with_capacity(self.output.fields().len());
        for (schema, picked) in self.schemas.iter().zip(sides) {
            for index in 0..schema.fields().len() {
                columns.push(picked.column(index)?);
            }
        }
        Ok(columns)
    }

    /// Builds the output for rows that appear alone: padded with NULL in an outer join, and
    /// unchanged in a semi or anti join.
    pub(crate) fn alone(&self, side: usize, rows: &RecordBatch) -> Result<RecordBatch> {
        let count = rows.num_rows();
        let mut columns = rows.columns().to_vec();
        if self.roles[side] == Role::Outer {
            let other = self.schemas[1 - side].fields();
            let nulls = other.iter().map(|field| new_null_array(field.data_type(), count));
            columns = if side == 0 {
                columns.into_iter().chain(nulls).collect()
            } else {
                nulls.chain(columns).collect()
            };
        }
        if self.roles[side] == Role::Mark {
            columns.push(Arc::new(BooleanArray::from(vec![false; count])));
        }
        self.output_rows(columns, count)
    }

    /// In a mark join, sets the mark column of rows from [`alone`](Self::alone).
    pub(crate) fn marked(&self, rows: RecordBatch, has_match: bool) -> Result<RecordBatch> {
        if !has_match || !self.roles.contains(&Role::Mark) {
            return Ok(rows);
        }
        let (_, mut columns, count) = rows.into_parts();
        columns.pop();
        columns.push(Arc::new(BooleanArray::from(vec![true; count])));
        self.output_rows(columns, count)
    }

    /// Builds the output for stored rows that appear alone.
    pub(crate) fn stored_alone(
        &self,
        side: usize,
        table: &RowTable,
        stored: &[Stored],
    ) -> Result<RecordBatch> {
        self.alone(side, &table.gather(&self.schemas[side], stored)?)
    }

    fn output_rows(&self, columns: Vec<ArrayRef>, count: usize) -> Result<RecordBatch> {
        record_batch(self.output.clone(), columns, count)
            .map_err(|error| Error::compute("build the output of a join", error))
    }

    /// Verifies candidate pairs, emits their output and records which rows matched. `rows` belong
    /// to `side`, and the table to the other side.
    pub(crate) fn settle(
        &self,
        side: usize,
        rows: &RecordBatch,
        Marked { table, marks }: Marked<'_>,
        mut pairs: Pairs,
        found: &mut [bool],
        out: &mut Output,
    ) -> Result<()> {
        self.verify(side, rows, table, &mut pairs, &|_, _| 1, &mut out.failures)?;
        if self.emits_pairs() && !pairs.is_empty() {
            out.push(Batch::insert(self.assemble(side, rows, table, &pairs)?))?;
        }
        if self.roles[side].is_tracked() {
            pairs.probe.iter().for_each(|row| found[*row as usize] = true);
        }
        if self.roles[1 - side].is_tracked() {
            let mut newly = pairs.stored;
            newly.retain(|row| !std::mem::replace(&mut marks[*row as usize], true));
            if self.roles[1 - side] == Role::Semi && !newly.is_empty() {
                out.push(Batch::insert(self.stored_alone(1 - side, table, &newly)?))?;
            }
        }

        Ok(())
    }

    /// Emits the probing rows that appear alone, once probing is done: matched rows of a semi join
    /// and, if no further match is possible (`is_final`), unmatched rows of an outer or anti join.
    pub(crate) fn settle_alone(
        &self,
        side: usize,
        rows: &RecordBatch,
        found: &[bool],
        is_final: impl Fn(usize) -> bool,
        out: &mut Output,
    ) -> Result<()> {
        let role = self.roles[side];
        let comes_out = |row: usize| role.is_alone(found[row]) && (found[row] || is_final(row));
        if role == Role::Inner {
            return Ok(());
        }
        let mask: BooleanArray = (0..rows.num_rows()).map(|row| Some(comes_out(row))).collect();
        if mask.true_count() > 0 {
            let rows = arrow::compute::filter_record_batch(rows, &mask)
                .map_err(|error| Error::compute("divide the rows of a join", error))?;
            out.push(Batch::insert(self.alone(side, &rows)?))?;
        }
        Ok(())
    }

    /// Emits the stored rows that never matched, if the join type requires it.
    pub(crate) fn settle_table(
        &self,
        side: usize,
        table: &RowTable,
        marks: &[bool],
        out: &mut Output,
    ) -> Result<()> {
        if !self.roles[side].emits_unmatched() {
            return Ok(());
        }
        let unmatched = marks.iter().enumerate().filter(|(_, found)| !**found);
        let stored: Vec<Stored> = unmatched.map(|(row, _)| row as u32).collect();
        for stored in stored.chunks(TARGET_BATCH_ROWS) {
            out.push(Batch::insert(self.stored_alone(side, table, stored)?))?;
        }
        Ok(())
    }
}

/// A probed table with a flag for each row that has matched. The flags are empty if the side is not
/// tracked.
#[derive(Debug)]
pub(crate) struct Marked<'a> {
    pub(crate) table: &'a RowTable,
    pub(crate) marks: &'a mut [bool],
}

fn roles(join_type: JoinType) -> Result<[Role; 2]> {
    use Role::{Anti, Inner, Mark, Outer, Semi};
    match join_type {
        JoinType::Inner => Ok([Inner, Inner]),
        JoinType::Left => Ok([Outer, Inner]),
        JoinType::Right => Ok([Inner, Outer]),
        JoinType::Full => Ok([Outer, Outer]),
        JoinType::LeftSemi => Ok([Semi, Inner]),
        JoinType::RightSemi => Ok([Inner, Semi]),
        JoinType::LeftAnti => Ok([Anti, Inner]),
        JoinType::RightAnti => Ok([Inner, Anti]),
        JoinType::LeftMark => Ok([Mark, Inner]),
        JoinType::RightMark => Err(Error::Invalid(format!("{join_type} joins are not supported"))),
    }
}

/// The residual predicate over the left and right columns. Only the columns that it reads are
/// gathered.
#[derive(Debug)]
struct PairFilter {
    expr: Arc<dyn PhysicalExpr>,
    /// The columns that it reads, as indices into left ++ right.
    columns: Vec<usize>,
    left_columns: usize,
    schema: SchemaRef,
    /// All left and right columns.
    both: SchemaRef,
}

impl PairFilter {
    fn new(expr: &Arc<dyn PhysicalExpr>, left: &SchemaRef, right: &SchemaRef) -> Result<Self> {
        let mut columns: Vec<usize> =
            collect_columns(expr).into_iter().map(|column| column.index()).collect();
        columns.sort_unstable();
        columns.dedup();
        let both: Vec<_> = left.fields().iter().chain(right.fields()).cloned().collect();
        if columns.last().is_some_and(|last| *last >= both.len()) {
            return Err(Error::Internal(format!("{expr} reads beyond {} columns", both.len())));
        }
        let narrowed = Arc::clone(expr).transform_down(|expr| {
            let Some(column) = expr.downcast_ref::<Column>() else {
                return Ok(Transformed::no(expr));
            };
            let index = columns.binary_search(&column.index()).expect("columns were collected");
            Ok(Transformed::yes(Arc::new(Column::new(column.name(), index)) as _))
        });
        let expr = narrowed
            .map_err(|error| Error::compute("prepare the predicate of a join", error))?
            .data;
        let fields: Vec<_> = columns.iter().map(|column| both[*column].clone()).collect();
        let schema = Arc::new(Schema::new(fields));
        let both = Arc::new(Schema::new(both));
        Ok(Self { expr, columns, left_columns: left.fields().len(), schema, both })
    }

    /// Makes a batch of whole pairs.
    fn pairs(&self, columns: Vec<ArrayRef>, count: usize) -> Result<Batch> {
        let rows = record_batch(Arc::clone(&self.both), columns, count);
        rows.map(Batch::insert).map_err(|error| Error::compute("gather the rows of a join", error))
    }

    /// Evaluates the predicate on whole [pairs](Self::pairs), for its error.
    fn check(&self, pairs: &Batch) -> Result<()> {
        let columns = self.columns.iter().map(|index| Arc::clone(pairs.column(*index)));
        self.evaluate_columns(columns.collect(), pairs.num_rows()).map(drop)
    }

    fn evaluate(
        &self,
        left: &SelectedRows<'_>,
        right: &SelectedRows<'_>,
        count: usize,
    ) -> Result<BooleanArray> {
        let columns = self.columns.iter().map(|index| match index.checked_sub(self.left_columns) {
            None => left.column(*index),
            Some(index) => right.column(index),
        });
        self.evaluate_columns(columns.collect::<Result<_>>()?, count)
    }

    fn evaluate_columns(&self, columns: Vec<ArrayRef>, count: usize) -> Result<BooleanArray> {
        let failed = |error| Error::expression(&self.expr, &self.schema, error);
        let rows = record_batch(self.schema.clone(), columns, count)
            .map_err(|error| Error::compute("gather the rows of a join", error))?;
        let result =
            generated::evaluate(&self.expr, &rows).and_then(|value| value.into_array(count));
        Ok(result.map_err(failed)?.as_boolean().clone())
    }
}
