//! `LookupJoin`: a stream joined with a bounded table.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, Int8Array, RecordBatch, UInt32Array};
use arrow::buffer::NullBuffer;
use arrow::compute::take;
use datafusion::common::JoinType;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{LOOKUP_TABLE, LookupJoinSpec, OperatorNode};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::probe::cursor::Cursor;
use super::probe::keys::{split_by_mask, without_nulls};
use super::probe::pairs::Pairs;
use super::probe::shape::JoinShape;
use super::store::table::RowTable;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::table::lists::AppendLists;
use crate::state::{StateReader, StateWriter};

const STREAM: usize = 0;
const TABLE: usize = LOOKUP_TABLE;
const VERSION: u16 = 1;

/// Joins each row of port 0 with the table on port 1. The table is broadcast to every subtask and
/// read completely before the first row of port 0.
///
/// State, written only by subtask 0: the list `table` with the table's rows, and the list
/// `complete`, which has one row once the table has ended. Both have version 1.
#[derive(Debug)]
pub(crate) struct LookupJoin {
    shape: JoinShape,
    is_outer: bool,
    keys: [Vec<usize>; 2],
    table: RowTable,
    is_complete: bool,
    writes_table: bool,
    lists: AppendLists,
    probing: Option<Probing>,
}

/// A batch of the stream that is being joined.
#[derive(Debug)]
struct Probing {
    batch: Batch,
    hashes: Vec<u64>,
    /// Which rows have no NULL key.
    valid: Option<NullBuffer>,
    /// Which rows have matched; empty for an inner join.
    found: Vec<bool>,
    cursor: Cursor,
}

impl LookupJoin {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` unless the join is inner or left.
    pub(crate) fn new(
        spec: &LookupJoinSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        if !matches!(spec.join_type, JoinType::Inner | JoinType::Left) {
            let join_type = spec.join_type;
            return Err(Error::Invalid(format!(
                "a lookup join must be inner or left, not {join_type}"
            )));
        }
        Ok(Self {
            shape: JoinShape::new(node, spec.join_type, &spec.on, spec.filter.as_ref())?,
            is_outer: spec.join_type == JoinType::Left,
            keys: [
                spec.on.iter().map(|(stream, _)| *stream).collect(),
                spec.on.iter().map(|(_, table)| *table).collect(),
            ],
            table: RowTable::default(),
            is_complete: false,
            writes_table: context.subtask == 0,
            lists: AppendLists::new("table", VERSION),
            probing: None,
        })
    }

    fn add(&mut self, rows: &RecordBatch) -> Result<()> {
        // A NULL key never matches.
        let Some(valid) = without_nulls(rows, self.keys[TABLE].iter().copied()) else {
            return self.table.push(rows, &hash_keys(rows, &self.keys[TABLE])?);
        };
        let (rows, _) = split_by_mask(rows, &BooleanArray::new(valid.into_inner(), None))?;
        let hashes = hash_keys(&rows, &self.keys[TABLE])?;
        self.table.push(&rows, &hashes)
    }

    /// Replaces the whole table.
    pub(super) fn replace_table(&mut self, rows: &[Batch]) -> Result<()> {
        self.table = RowTable::default();
        rows.iter().try_for_each(|batch| self.add(batch.rows()))?;
        self.complete()
    }

    fn complete(&mut self) -> Result<()> {
        self.is_complete = true;
        self.table.seal()
    }

    fn probe(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        let rows = batch.rows();
        let hashes = hash_keys(rows, &self.keys[STREAM])?;
        let valid = without_nulls(rows, self.keys[STREAM].iter().copied());
        let found = vec![false; if self.is_outer { rows.num_rows() } else { 0 }];
        self.probing = Some(Probing { batch, hashes, valid, found, cursor: Cursor::default() });
        self.resume(out)
    }

    fn emit_pairs(
        &self,
        batch: &Batch,
        pairs: &mut Pairs,
        found: &mut [bool],
        out: &mut Output,
    ) -> Result<()> {
        let weight = |row, _| batch.weights().map_or(1, |weights| i64::from(weights.value(row)));
        self.shape.verify(STREAM, batch.rows(), &self.table, pairs, &weight, &mut out.failures)?;
        if !pairs.is_empty() {
            let rows = self.shape.assemble(STREAM, batch.rows(), &self.table, pairs)?;
            let weights = weights_at(batch, &pairs.probe)?;
            out.push(match weights {
                None => Batch::insert(rows),
                Some(weights) => Batch::changes(rows, weights)?,
            })?;
        }
        if self.is_outer {
            pairs.probe.iter().for_each(|row| found[*row as usize] = true);
        }

        Ok(())
    }

    fn emit_unmatched(&self, batch: &Batch, found: &[bool], out: &mut Output) -> Result<()> {
        let unmatched: BooleanArray = found.iter().map(|found| Some(!found)).collect();
        if unmatched.true_count() > 0 {
            let batch = batch.filter(&unmatched)?;
            out.push(batch.with_rows(self.shape.alone(STREAM, batch.rows())?)?)?;
        }
        Ok(())
    }
}

/// Returns the weights of `rows`; `None` if the batch has none.
fn weights_at(batch: &Batch, rows: &[u32]) -> Result<Option<Int8Array>> {
    let Some(weights) = batch.weights() else { return Ok(None) };
    let rows = UInt32Array::from_iter_values(rows.iter().copied());
    let taken = take(weights, &rows, None)
        .map_err(|error| Error::compute("gather the weights of a join", error))?;
    Ok(Some(taken.as_primitive().clone()))
}

impl Operator for LookupJoin {
    fn accepts(&self, port: usize) -> bool {
        port == TABLE || self.is_complete
    }

    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        if port == STREAM {
            return self.probe(batch, out);
        }
        if batch.weights().is_some() {
            return Err(Error::Internal("the table of a lookup join has retractions".to_owned()));
        }
        if self.is_complete {
            // After a restore, the table's source may resume from a barrier that it sent before its
            // last rows. Those rows are already in the table.
            return Ok(());
        }
        self.add(batch.rows())
    }

    fn end(&mut self, port: usize, _out: &mut Output) -> Result<()> {
        if port == TABLE && !self.is_complete { self.complete() } else { Ok(()) }
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some(mut probing) = self.probing.take() else { return Ok(()) };
        let Probing { batch, hashes, valid, found, cursor } = &mut probing;
        let find = |row: usize, pairs: &mut Pairs| {
            if valid.as_ref().is_none_or(|valid| valid.is_valid(row)) {
                self.table.find(hashes[row], |stored| pairs.push(row as u32, stored));
            }
        };
        if let Some(mut pairs) = cursor.next(hashes.len(), find) {
            self.emit_pairs(batch, &mut pairs, found, out)?;
            out.pause();
            self.probing = Some(probing);
            return Ok(());
        }
        if self.is_outer { self.emit_unmatched(batch, found, out) } else { Ok(()) }
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        if !self.writes_table {
            return Ok(());
        }
        self.lists.begin(std::iter::once(&mut self.table.saved), writer)?;
        for (_, rows) in self.table.take_unsaved() {
            self.lists.write(self.table.saved, rows, None, writer)?;
        }
        if self.is_complete {
            // A marker row is needed because an empty table writes nothing.
            let marker = Arc::new(BooleanArray::from(vec![true])) as _;
            let marker = RecordBatch::try_from_iter([("complete", marker)])
                .map_err(|error| Error::compute("write the table of a lookup join", error))?;
            writer.list("complete", VERSION, marker)?;
        }
        Ok(())
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.list("table", VERSION)? {
            let expected = &self.shape.schemas[TABLE];
            let rows = record_batch(expected.clone(), rows.columns().to_vec(), rows.num_rows());
            let rows = rows.map_err(|error| Error::Restore {
                what: "the table of a lookup join".to_owned(),
                reason: error.to_string(),
            })?;
            self.add(&rows)?;
        }
        if state.list("complete", VERSION)?.is_empty() { Ok(()) } else { self.complete() }
    }

    fn memory_bytes(&self) -> usize {
        self.table.sealed_bytes()
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::join::testing::{compare, greater};
    use crate::operator::testing::Harness;

    fn join(join_type: JoinType, filtered: bool) -> Harness {
        // The predicate is that the table's `m` exceeds the stream's `n`.
        let filter = filtered.then(|| greater("m", 3, "n", 1));
        let spec = LookupJoinSpec { join_type, on: vec![(0, 0)], filter };
        let spec = OperatorSpec::LookupJoin(spec);
        Harness::new(spec, &["k:int n:int", "k:int m:int"], "k:int n:int tk:int m:int")
    }

    #[test]
    fn the_stream_waits_until_the_table_has_ended() {
        let mut test = join(JoinType::Inner, false);
        assert!(!test.operator().accepts(0));
        test.rows_at(1, "+ 1 10\n + 2 20\n + 1 11\n + ~ 5");
        assert!(!test.operator().accepts(0));
        test.operator().end(1, &mut Output::default()).unwrap();
        assert!(test.operator().accepts(0));
        test.rows("+ 1 7\n + 3 8\n + ~ 9\n + 2 6");
        test.expect("+ 1 7 1 10\n + 1 7 1 11\n + 2 6 2 20");
    }

    #[test]
    fn rows_without_a_match_stay_in_a_left_join() {
        let mut test = join(JoinType::Left, true);
        test.rows_at(1, "+ 1 10\n + 2 20");
        test.operator().end(1, &mut Output::default()).unwrap();
        test.rows("+ 1 7\n + 1 12\n + 3 8\n + ~ 9");
        test.expect("+ 1 7 1 10\n + 1 12 ~ ~\n + 3 8 ~ ~\n + ~ 9 ~ ~");
    }

    #[test]
    fn changes_keep_their_weights() {
        let mut test = join(JoinType::Left, false);
        test.rows_at(1, "+ 1 10\n + 1 11");
        test.operator().end(1, &mut Output::default()).unwrap();
        test.rows("- 1 7\n + 1 8\n - 2 9");
        test.expect("- 1 7 1 10\n - 1 7 1 11\n + 1 8 1 10\n + 1 8 1 11\n - 2 9 ~ ~");
    }

    #[test]
    fn every_subtask_gets_the_table_back_whether_it_had_ended_or_not() {
        let mut test = join(JoinType::Inner, false);
        test.rows_at(1, "+ 1 10");
        let state = test.snapshot();
        let mut unfinished = test.restored(&state, 1, 2);
        assert!(!unfinished.operator().accepts(0));
        unfinished.rows_at(1, "+ 2 20");
        unfinished.operator().end(1, &mut Output::default()).unwrap();
        assert!(unfinished.snapshot().is_empty(), "only the first subtask writes the table");
        unfinished.rows("+ 1 7\n + 2 8");
        unfinished.expect("+ 1 7 1 10\n + 2 8 2 20");

        test.operator().end(1, &mut Output::default()).unwrap();
        let state = test.snapshot();
        for subtask in 0..2 {
            let mut finished = test.restored(&state, subtask, 2);
            assert!(finished.operator().accepts(0));
            // Rows that the table's source sent after its barrier are replayed, but not added
            // twice.
            finished.rows_at(1, "+ 1 10");
            finished.operator().end(1, &mut Output::default()).unwrap();
            finished.rows("+ 1 7");
            finished.expect("+ 1 7 1 10");
        }
    }

    #[test]
    fn an_empty_table_that_has_ended_is_remembered() {
        let mut test = join(JoinType::Left, false);
        test.operator().end(1, &mut Output::default()).unwrap();
        let state = test.snapshot();
        let mut restored = test.restored(&state, 0, 1);
        restored.rows("+ 1 7");
        restored.expect("+ 1 7 ~ ~");
    }

    #[test]
    fn other_joins_are_refused() {
        let spec = LookupJoinSpec { join_type: JoinType::Full, on: vec![(0, 0)], filter: None };
        compare::expect_invalid(OperatorSpec::LookupJoin(spec), "must be inner or left");
    }

    #[tokio::test]
    async fn the_answer_is_that_of_a_batch_join() {
        for join_type in [JoinType::Inner, JoinType::Left] {
            for filtered in [false, true] {
                for seed in 0..4 {
                    let case = compare::Case::random(seed, 40);
                    let mut test = join_of_case(join_type, filtered);
                    for rows in case.split(1, seed) {
                        test.batch_at(1, Batch::insert(rows));
                    }
                    test.operator().end(1, &mut Output::default()).unwrap();
                    for rows in case.split(0, seed) {
                        test.batch_at(0, Batch::insert(rows));
                    }
                    test.end(0);
                    let filter = if filtered { "l.n < r.n" } else { "true" };
                    let condition = format!("l.k = r.k AND {filter}");
                    case.check(&mut test, join_type, &condition).await;
                }
            }
        }
    }

    fn join_of_case(join_type: JoinType, filtered: bool) -> Harness {
        let filter = filtered.then(|| greater("n", 5, "n", 1));
        let spec = LookupJoinSpec { join_type, on: vec![(0, 0)], filter };
        compare::harness(OperatorSpec::LookupJoin(spec), join_type)
    }
}
