//! Filters the rows of a Parquet file during decoding, and tracks the read position.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use arrow::array::{Array, AsArray, BooleanArray, BooleanBufferBuilder, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::{filter_record_batch, prep_null_mask_filter};
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use rainstorm_core::memory::generated;
use rainstorm_core::sync::lock;
use rainstorm_core::wording::function_names::EQUAL_NANS;
use rainstorm_core::{Error, Result};

use super::columns::adapt_fields;

/// The operators that a pushed-down predicate may use.
const COMPARISONS: &[Operator] = &[
    Operator::Eq,
    Operator::NotEq,
    Operator::Lt,
    Operator::LtEq,
    Operator::Gt,
    Operator::GtEq,
    Operator::IsDistinctFrom,
    Operator::IsNotDistinctFrom,
    Operator::And,
    Operator::Or,
];

/// Returns whether an expression only compares constants and columns that are not nested.
pub fn is_comparison(expr: &Expr, schema: &Schema) -> bool {
    let is_one = |expr: &Expr| is_comparison(expr, schema);
    match expr {
        Expr::Column(column) => {
            let field = schema.field_with_name(&column.name);
            field.is_ok_and(|field| !field.data_type().is_nested())
        }
        Expr::Literal(value, _) => !value.data_type().is_nested(),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
            COMPARISONS.contains(op) && is_one(left) && is_one(right)
        }
        Expr::Not(inner) | Expr::IsNull(inner) | Expr::IsNotNull(inner) => is_one(inner),
        Expr::ScalarFunction(call) if call.name() == EQUAL_NANS => call.args.iter().all(is_one),
        Expr::Between(between) => {
            is_one(&between.expr) && is_one(&between.low) && is_one(&between.high)
        }
        Expr::InList(list) => is_one(&list.expr) && list.list.iter().all(is_one),
        _ => false,
    }
}

/// A pushed-down predicate.
#[derive(Debug, Clone)]
pub struct Predicate {
    /// The expression, over the columns of `schema`.
    pub(crate) expr: Arc<dyn PhysicalExpr>,
    /// The columns that the predicate reads, with the table's types and all nullable.
    pub(crate) schema: SchemaRef,
}

impl Predicate {
    /// Creates a predicate from an expression over non-nested columns of a table.
    ///
    /// # Errors
    /// `Compute` if the expression refers to an unknown column.
    pub fn new(expr: Arc<dyn PhysicalExpr>, table_schema: &Schema) -> Result<Self> {
        let columns = collect_columns(&expr);
        let is_read = |name: &str| columns.iter().any(|column| column.name() == name);
        let read = table_schema.fields().iter().filter(|field| is_read(field.name()));
        let read = read.map(|field| field.as_ref().clone().with_nullable(true));
        let schema = Arc::new(Schema::new(read.collect::<Vec<_>>()));
        let expr = reassign_expr_columns(expr, &schema)
            .map_err(|error| Error::compute("prepare a predicate for a file", error))?;
        Ok(Self { expr, schema })
    }

    /// Evaluates the predicate for each row. The batch may have additional columns.
    pub fn evaluate(&self, rows: &RecordBatch) -> Result<BooleanArray, ArrowError> {
        let columns =
            adapt_fields(rows.columns(), rows.schema_ref().fields(), self.schema.fields())?;
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns)?;
        let met = generated::evaluate(&self.expr, &rows)
            .and_then(|met| met.into_array(rows.num_rows()))?;
        let met = met.as_boolean();
        Ok(if met.null_count() == 0 { met.clone() } else { prep_null_mask_filter(met) })
    }
}

/// For each evaluated row that the reader has not passed yet, whether it matched.
type Chosen = Arc<Mutex<VecDeque<BooleanBuffer>>>;

/// Evaluates a predicate and records the results for a [`RowCursor`].
#[derive(Debug, Clone)]
pub(crate) struct RecordingFilter {
    predicate: Predicate,
    chosen: Chosen,
}

impl RecordingFilter {
    /// Creates a filter for a predicate.
    pub(crate) fn new(predicate: &Predicate) -> Self {
        Self { predicate: predicate.clone(), chosen: Chosen::default() }
    }

    /// Evaluates the predicate on the next rows of the file.
    pub(crate) fn choose(&self, rows: &RecordBatch) -> Result<BooleanArray, ArrowError> {
        let chosen = self.evaluate(rows)?;
        self.record([chosen.values().clone()]);
        Ok(chosen)
    }

    /// Evaluates the predicate without recording the results, which have no NULLs.
    pub(crate) fn evaluate(&self, rows: &RecordBatch) -> Result<BooleanArray, ArrowError> {
        self.predicate.evaluate(rows)
    }

    /// Records the results for the next rows of the file.
    pub(crate) fn record(&self, results: impl IntoIterator<Item = BooleanBuffer>) {
        lock(&self.chosen).extend(results);
    }

    /// Removes the rows that do not match.
    pub(crate) fn filter(&self, rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        filter_record_batch(rows, &self.choose(rows)?)
    }
}

/// Tracks the row number in the file as filtered rows are returned.
#[derive(Debug)]
pub(crate) struct RowCursor {
    /// The rows that have not been passed yet, in order.
    rows: VecDeque<Range<u64>>,
    /// Which of them matched, or `None` if there is no predicate.
    chosen: Option<Chosen>,
}

impl RowCursor {
    /// Starts with the row ranges to scan, and the filter that applies to them, if any.
    pub(crate) fn new(rows: Vec<Range<u64>>, chooser: Option<&RecordingFilter>) -> Self {
        Self { rows: rows.into(), chosen: chooser.map(|chooser| Arc::clone(&chooser.chosen)) }
    }

    /// Returns the bits of the next `count` returned rows, given a bit for each row of the file.
    pub(crate) fn bits_of_next(&self, count: usize, bits: &BooleanBuffer) -> BooleanBuffer {
        let ranges = self.rows.iter().map(|rows| rows.start as usize..rows.end as usize);
        if let Some(chosen) = &self.chosen {
            let chosen = lock(chosen);
            let rows = ranges.flatten().zip(chosen.iter().flatten());
            let matches = rows.filter(|(_, is_match)| *is_match).take(count);
            return matches.map(|(row, _)| bits.value(row)).collect();
        }
        let mut found = BooleanBufferBuilder::new(count);
        for rows in ranges {
            found.append_buffer(&bits.slice(rows.start, rows.len().min(count - found.len())));
        }
        found.finish()
    }

    /// Moves past the next `count` returned rows.
    pub(crate) fn advance(&mut self, count: usize) {
        let mut left = match &self.chosen {
            Some(chosen) => looked_at(chosen, count),
            None => count,
        } as u64;
        while left > 0
            && let Some(rows) = self.rows.front_mut()
        {
            let here = left.min(rows.end - rows.start);
            rows.start += here;
            left -= here;
            if rows.is_empty() {
                self.rows.pop_front();
            }
        }
    }

    /// Marks the scan as finished.
    pub(crate) fn end(&mut self) {
        self.rows.clear();
    }

    /// Returns the number of the first row that may still be returned, if any.
    pub(crate) fn next(&self) -> Option<u64> {
        self.rows.front().map(|rows| rows.start)
    }
}

/// Returns how many rows were scanned to produce the next `count` matches, and discards their
/// results.
fn looked_at(chosen: &Chosen, mut count: usize) -> usize {
    let mut chosen = lock(chosen);
    let mut rows = 0;
    while count > 0
        && let Some(first) = chosen.pop_front()
    {
        let here = first.count_set_bits();
        if here <= count {
            count -= here;
            rows += first.len();
        } else {
            let taken = first.find_nth_set_bit_position(0, count);
            chosen.push_front(first.slice(taken, first.len() - taken));
            rows += taken;
            count = 0;
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_that_were_chosen_are_found_in_their_file() {
        let chosen = Chosen::default();
        let bits = |bits: &str| bits.bytes().map(|bit| bit == b'1').collect::<BooleanBuffer>();
        chosen.lock().unwrap().extend(["0110", "000", "1011"].map(bits));
        let mut places = RowCursor { rows: VecDeque::from([10..14, 20..27]), chosen: Some(chosen) };
        let next = |places: &mut RowCursor, count| {
            places.advance(count);
            places.next()
        };
        assert_eq!(next(&mut places, 0), Some(10));
        assert_eq!(next(&mut places, 1), Some(12));
        assert_eq!(
            next(&mut places, 1),
            Some(20),
            "what follows the last of a batch is not chosen"
        );
        assert_eq!(next(&mut places, 2), Some(26));
        assert_eq!(next(&mut places, 1), None);
    }

    #[test]
    fn without_a_condition_rows_come_one_after_the_other() {
        let mut places = RowCursor::new(vec![3..5, 8..10], None);
        places.advance(3);
        assert_eq!(places.next(), Some(9));
        places.end();
        assert_eq!(places.next(), None);
    }
}
