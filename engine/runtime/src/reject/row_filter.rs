//! Separates the accepted rows of a read from the rejected ones.

use std::ops::Range;

use arrow::array::{Array, BooleanArray, RecordBatch};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::by_key::TRUNCATION;
use rainstorm_core::connector::{ErrorPolicy, Origin, Origins, RejectedRow, RowDetails};
use rainstorm_core::graph::{RowCheck, SourceSpec};
use rainstorm_core::memory::generated;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::wording::reason;
use rainstorm_core::{Error, Result};
use rainstorm_functions::with_current_time;

use super::{DeadLetter, RejectionLog};

/// Applies a table's [`ErrorPolicy`] to malformed input, and to the rows that fail a [`RowCheck`].
#[derive(Debug)]
pub(crate) struct RowFilter {
    table: String,
    policy: ErrorPolicy,
    checks: Vec<RowCheck>,
    /// Whether only the key of a retraction is used. Rejecting one would keep the deleted row.
    deletes_by_key: bool,
    /// The names of the PRIMARY KEY's columns, if messages are applied by it.
    key: Vec<String>,
    log: RejectionLog,
    /// The letters that have not been sent, which are those of one read. `None` if none are kept.
    letters: Option<Vec<DeadLetter>>,
    malformed_rows: u64,
    failed_rows: u64,
}

impl RowFilter {
    /// Creates the row filter of a source. It keeps no dead letters.
    ///
    /// # Errors
    /// `Invalid` if the table's options are.
    pub(crate) fn new(spec: &SourceSpec) -> Result<Self> {
        let request = spec.request();
        // A table of changelog lines keeps the keys that a query has written, and NULL is one.
        let key = request.primary_key.iter().filter(|_| request.upsert_kind_column.is_none());
        let key = key.filter_map(|index| spec.table_schema.fields().get(*index));
        Ok(Self {
            key: key.map(|field| field.name().clone()).collect(),
            table: spec.table.clone(),
            policy: ErrorPolicy::of(&spec.options)?,
            checks: spec.checks(),
            deletes_by_key: spec.deletes_by_key(),
            log: RejectionLog::default(),
            letters: None,
            malformed_rows: 0,
            failed_rows: 0,
        })
    }

    /// Keeps a dead letter for each rejected row, until it is [taken](Self::take_letters).
    pub(crate) fn keep_letters(&mut self) {
        self.letters.get_or_insert_default();
    }

    /// Returns the dead letters since the last call.
    pub(crate) fn take_letters(&mut self) -> Vec<DeadLetter> {
        self.letters.as_mut().map_or_default(std::mem::take)
    }

    /// Returns the number of rejected rows. `skipped` is the number of malformed rows that the
    /// readers have counted themselves. They report either all of these rows or none.
    pub(crate) fn rejected_rows(&self, skipped: u64) -> u64 {
        self.malformed_rows.max(skipped) + self.failed_rows
    }

    /// Returns the accepted rows of a read, with their weights. A message of changes is rejected
    /// whole, and counts as one row.
    ///
    /// # Errors
    /// `MalformedRow` for the first rejected row, if the policy is to fail.
    pub(crate) fn admit(
        &mut self,
        rows: RecordBatch,
        details: RowDetails,
        now: TimestampMs,
    ) -> Result<Batch> {
        self.reject(details.rejected, now)?;
        let failures = || with_current_time(now, || self.failures(&rows));
        // A lack of memory is no reason to reject a row.
        let mut failures = generated::charging_to(None, failures)?;
        let has_changes = details.weights.is_some();
        let batch = match details.weights {
            Some(weights) => Batch::changes(rows, weights)?,
            None => Batch::insert(rows),
        };
        if let Some(weights) = batch.weights().filter(|_| self.deletes_by_key) {
            failures.retain(|(row, _)| weights.value(*row) > 0);
        }
        let mut keyless = self.keyless(&batch, details.origins.as_deref());
        if !keyless.is_empty() {
            keyless.append(&mut failures);
            keyless.sort_by_key(|(row, _)| *row);
            failures = keyless;
        }
        if failures.is_empty() {
            return Ok(batch);
        }
        let mut is_accepted = vec![true; batch.num_rows()];
        for (row, reason) in failures {
            if !std::mem::replace(&mut is_accepted[row], false) {
                continue;
            }
            let origin = self.origin(details.origins.as_deref(), &batch, row);
            if let Some(origins) = details.origins.as_deref().filter(|_| has_changes) {
                // The changes of a message are adjacent, and are applied together or not at all.
                let is_sibling = |other: &usize| origins.origin(*other).position == origin.position;
                let before = (0..row).rev().take_while(is_sibling);
                let after = (row + 1..batch.num_rows()).take_while(is_sibling);
                before.chain(after).for_each(|other| is_accepted[other] = false);
            }
            self.handle(RejectedRow { origin, reason }, now)?;
            self.failed_rows += 1;
        }
        batch.filter(&BooleanArray::from(is_accepted))
    }

    /// Returns the rows with a NULL in their key, which would replace each other, with the reason.
    fn keyless(&self, batch: &Batch, origins: Option<&dyn Origins>) -> Vec<(usize, String)> {
        let mut keyless = Vec::new();
        for name in &self.key {
            let column = batch.rows().column_by_name(name);
            let Some(column) = column.filter(|column| column.null_count() > 0) else { continue };
            let has_key = |row: usize| {
                column.is_valid(row)
                    || batch.weights().is_some_and(|weights| weights.value(row) == TRUNCATION)
            };
            keyless.extend((0..column.len()).filter(|row| !has_key(*row)).map(|row| {
                let key = origins.and_then(|origins| origins.describe_key(row));
                let key = key.map_or_else(String::new, |key| format!("; {key}"));
                (row, format!("column '{name}' of the primary key is null or missing{key}"))
            }));
        }
        keyless
    }

    /// Handles malformed input.
    ///
    /// # Errors
    /// `MalformedRow` if the policy is to fail.
    pub(crate) fn reject(&mut self, malformed: Vec<RejectedRow>, now: TimestampMs) -> Result<()> {
        for row in malformed {
            self.handle(row, now)?;
            self.malformed_rows += 1;
        }
        Ok(())
    }

    fn handle(&mut self, row: RejectedRow, now: TimestampMs) -> Result<()> {
        if self.policy.fails() {
            return Err(Error::MalformedRow { location: row.origin.position, reason: row.reason });
        }
        self.log.note(&self.table, &row, now);
        if let Some(letters) = &mut self.letters {
            letters.push(row.into());
        }
        Ok(())
    }

    /// Returns the origin of a row. If the source has no bytes for it, its values stand in as JSON.
    fn origin(&self, origins: Option<&dyn Origins>, batch: &Batch, row: usize) -> Origin {
        let mut origin = origins.map_or_else(
            || Origin { position: format!("table '{}'", self.table), bytes: None },
            |origins| origins.origin(row),
        );
        if origin.bytes.is_none() && self.letters.is_some() {
            let line = rainstorm_formats::json_text(&batch.rows().slice(row, 1)).ok();
            origin.bytes = line.map(|line| line.trim_ascii_end().to_vec());
        }
        origin
    }

    /// Returns the rows that fail a check, in order, each with the first of its reasons.
    fn failures(&self, rows: &RecordBatch) -> Vec<(usize, String)> {
        let mut failures = Vec::new();
        for check in self.checks.iter().filter(|_| rows.num_rows() > 0) {
            self.bisect(check, rows, 0..rows.num_rows(), &mut failures);
        }
        failures.sort_by_key(|(row, _)| *row);
        failures.dedup_by_key(|(row, _)| *row);
        failures
    }

    /// Adds the rows in `range` that fail a check. A range without any costs one evaluation.
    fn bisect(
        &self,
        check: &RowCheck,
        rows: &RecordBatch,
        range: Range<usize>,
        failures: &mut Vec<(usize, String)>,
    ) {
        let some = rows.slice(range.start, range.len());
        let Err(error) = generated::evaluate(&check.expr, &some) else { return };
        if range.len() == 1 {
            let text = format!("{} of table '{}': {}", check.subject, self.table, reason(&error));
            return failures.push((range.start, text));
        }
        let middle = range.start.midpoint(range.end);
        self.bisect(check, rows, range.start..middle, failures);
        self.bisect(check, rows, middle..range.end, failures);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray, Int8Array, Int64Array};
    use arrow::datatypes::Int64Type;
    use datafusion::logical_expr::Operator;
    use datafusion::physical_expr::expressions::{BinaryExpr, Column, lit};
    use rainstorm_core::OperatorId;

    use super::*;

    /// Returns rows of these numbers, and a filter that divides by them.
    fn dividing(numbers: Vec<i64>, on_error: &str) -> (RowFilter, RecordBatch) {
        let numbers: ArrayRef = Arc::new(Int64Array::from(numbers));
        let rows = RecordBatch::try_from_iter([("n", numbers)]).unwrap();
        let mut spec = SourceSpec {
            id: OperatorId(1),
            table: "t".to_owned(),
            connector: "values".to_owned(),
            options: BTreeMap::from([("on-error".to_owned(), on_error.to_owned())]),
            table_schema: rows.schema(),
            schema: rows.schema(),
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        let expr = BinaryExpr::new(lit(6_i64), Operator::Divide, Arc::new(Column::new("n", 0)));
        let check = RowCheck { subject: "column 'q'".to_owned(), expr: Arc::new(expr) };
        spec.add_checks(vec![check.clone(), check]).unwrap();
        assert!(spec.steps().is_empty());
        (RowFilter::new(&spec).unwrap(), rows)
    }

    #[test]
    fn a_failing_row_is_rejected_once_and_the_others_keep_their_weights() {
        let (mut filter, rows) = dividing(vec![0, 1, 2, 0, 0, 3, 0], "skip");
        filter.keep_letters();
        let weights = Some(Int8Array::from(vec![1, -1, 1, 1, 1, -1, 1]));
        let batch = filter.admit(rows, RowDetails { weights, ..RowDetails::default() }, 0).unwrap();
        assert_eq!(batch.column(0).as_primitive::<Int64Type>().values(), &[1, 2, 3]);
        assert_eq!(batch.weights().unwrap().values(), &[-1, 1, -1]);
        assert_eq!((filter.rejected_rows(0), filter.take_letters().len()), (4, 4));
        assert!(filter.take_letters().is_empty());
    }

    #[test]
    fn failing_names_the_column_and_the_table() {
        let (mut filter, rows) = dividing(vec![1, 0], "fail");
        let error = filter.admit(rows, RowDetails::default(), 0).unwrap_err().to_string();
        assert!(error.contains("column 'q' of table 't': "), "{error}");
    }
}
