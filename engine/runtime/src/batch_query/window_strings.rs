//! The strings inside DataFusion's row-by-row window operator.
//!
//! It appends each batch to the rows that it still needs. For string views, that keeps the buffers of
//! all earlier batches, until it has no rows left and a new partition begins. So the strings that it does
//! not read go around it, and the others are counted.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, RecordBatch, make_array, new_null_array};
use arrow::compute::concat_batches;
use arrow::datatypes::{DataType, Field};
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::windows::BoundedWindowAggExec;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::views::holds_views;

/// The strings of one stream of a window operator.
#[derive(Debug, Clone, Default)]
pub(super) struct WindowStrings {
    /// The columns with strings that go around the operator.
    diverted: Vec<usize>,
    /// The other columns with strings.
    entering: Vec<usize>,
    partition_by: Vec<Arc<dyn PhysicalExpr>>,
    /// The diverted columns of the rows that are inside the operator, oldest first.
    waiting: VecDeque<RecordBatch>,
    /// The partition of the latest row.
    partition: Vec<ScalarValue>,
    retained_bytes: usize,
}

impl WindowStrings {
    /// The FILTER of each call must be a column, because DataFusion does not show what it reads.
    pub(super) fn of(window: &BoundedWindowAggExec) -> Self {
        let operands = window.window_expr().iter().flat_map(|call| {
            let all = call.all_expressions();
            [all.args, all.partition_by_exprs, all.order_by_exprs].concat()
        });
        let read = operands.flat_map(|operand| collect_columns(&operand));
        let read: HashSet<_> = read.map(|column| column.index()).collect();
        let input = window.input().schema();
        let (diverted, entering) = (0..input.fields().len())
            .filter(|index| holds_views(input.field(*index).data_type()))
            .partition(|index| !read.contains(index) && has_blank(input.field(*index)));
        Self { diverted, entering, partition_by: window.partition_keys(), ..Self::default() }
    }

    /// Returns the bytes of the strings that the operator retains.
    pub(super) fn retained_bytes(&self) -> usize {
        self.retained_bytes
    }

    /// Returns what the operator gets in place of a batch. `is_empty` says whether it has emitted all earlier rows.
    pub(super) fn enter(&mut self, batch: RecordBatch, is_empty: bool) -> Result<RecordBatch> {
        let Some(last) = batch.num_rows().checked_sub(1) else { return Ok(batch) };
        if !self.entering.is_empty() {
            let last = batch.slice(last, 1);
            let key = |key: &Arc<dyn PhysicalExpr>| {
                ScalarValue::try_from_array(&key.evaluate(&last)?.into_array(1)?, 0)
            };
            let partition = self.partition_by.iter().map(key).collect::<Result<Vec<_>>>()?;
            if is_empty && partition != self.partition {
                self.retained_bytes = 0;
            }
            self.partition = partition;
            for column in &self.entering {
                self.retained_bytes += string_bytes(&batch.project(&[*column])?);
            }
        }
        if self.diverted.is_empty() {
            return Ok(batch);
        }
        let strings = batch.project(&self.diverted)?;
        let blanks = strings.schema_ref().fields().iter();
        let blanks =
            blanks.map(|field| blank(field, batch.num_rows())).collect::<Result<Vec<_>>>()?;
        self.waiting.push_back(strings);
        self.with_diverted(&batch, &blanks)
    }

    /// Puts the diverted strings back into a batch of the operator, which emits its rows in their order.
    pub(super) fn leave(&mut self, batch: RecordBatch) -> Result<RecordBatch> {
        if self.diverted.is_empty() || batch.num_rows() == 0 {
            return Ok(batch);
        }
        let mut parts = Vec::new();
        let mut missing = batch.num_rows();
        while missing > 0 {
            let Some(oldest) = self.waiting.pop_front() else {
                return internal_err!("a window operator has emitted more rows than it received");
            };
            let taken = missing.min(oldest.num_rows());
            if taken < oldest.num_rows() {
                self.waiting.push_front(oldest.slice(taken, oldest.num_rows() - taken));
            }
            parts.push(oldest.slice(0, taken));
            missing -= taken;
        }
        self.with_diverted(&batch, concat_batches(parts[0].schema_ref(), &parts)?.columns())
    }

    fn with_diverted(&self, batch: &RecordBatch, diverted: &[ArrayRef]) -> Result<RecordBatch> {
        let mut columns = batch.columns().to_vec();
        for (index, column) in self.diverted.iter().zip(diverted) {
            columns[*index] = Arc::clone(column);
        }
        Ok(RecordBatch::try_new(batch.schema(), columns)?)
    }
}

fn has_blank(field: &Field) -> bool {
    field.is_nullable() || !field.data_type().is_nested()
}

/// Returns NULLs, or empty strings if the column cannot be NULL.
fn blank(field: &Field, rows: usize) -> Result<ArrayRef> {
    let nulls = new_null_array(field.data_type(), rows);
    if field.is_nullable() {
        return Ok(nulls);
    }
    Ok(make_array(nulls.into_data().into_builder().nulls(None).build()?))
}

/// Measures a batch with one column. Short strings are stored in their views, and are not retained.
fn string_bytes(rows: &RecordBatch) -> usize {
    let column = rows.column(0);
    match column.data_type() {
        DataType::Utf8View => column.as_string_view().total_buffer_bytes_used(),
        DataType::BinaryView => column.as_binary_view().total_buffer_bytes_used(),
        _ => row_bytes(rows),
    }
}
