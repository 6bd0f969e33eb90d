//! Errors that may belong to a state which the inputs never had.
//!
//! The changes of one moment take different paths through a job, so an operator may see a new row
//! beside an old maximum. If such a row fails, it waits here for its retraction. The task fails if a
//! row still waits at a barrier, so checkpoints never contain one.
//!
//! In a view with `ON ERROR SKIP` no row waits. The task sends it to the view's `CollectErrors` instead.

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch, UInt32Array};
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::error::DataFusionError;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{
    BinaryExpr, Column, IsNotNullExpr, IsNullExpr, Literal, NotExpr,
};
use rainstorm_core::batch::Batch;
use rainstorm_core::condition::Condition;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::{Error, Result};

use crate::state::memory::group_table::GroupTable;

/// The estimated memory of a waiting row's error, in bytes.
const ERROR_BYTES: usize = 512;
/// A message shows this many columns of a row, and this many characters of each value.
const SHOWN_COLUMNS: usize = 16;
const SHOWN_CHARS: usize = 40;
pub(crate) const SKIP_HINT: &str = "with ON ERROR SKIP, the view leaves out such rows";

/// What an operator does if an expression fails on a row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum OnFailure {
    /// It fails with the expression's error.
    #[default]
    Fail,
    /// It fails with an error that names the row.
    NameRow,
    /// It continues without the row, which waits for its retraction.
    Wait,
    /// It continues without the row, and reports it. The error `expires` if no retraction can remove it.
    Skip { expires: bool },
}

/// The errors that one operator has put off.
#[derive(Default)]
pub(crate) struct Failures {
    pub(crate) policy: OnFailure,
    /// Whether an error says that `ON ERROR SKIP` would avoid it.
    pub(crate) suggests_skipping: bool,
    /// The rows that the task has yet to report.
    pub(crate) skipped: Vec<SkippedRow>,
    /// One non-empty set for each type of row. The two inputs of a join may differ in it.
    rows: Vec<WaitingRows>,
    /// Present while the operator holds its results back, because one of them cannot be computed.
    result: Option<Failure>,
    may_retry: bool,
    /// The sum of all [waits](Self::wait).
    now: Duration,
}

/// The insertion or the retraction of a row or a group that is left out.
pub(crate) struct SkippedRow {
    pub(crate) row: RecordBatch,
    /// Its signed multiplicity.
    pub(crate) copies: i64,
    /// `None` only for a retraction.
    pub(crate) error: Option<Error>,
    pub(crate) expires: bool,
}

struct Failure {
    error: Error,
    since: Duration,
}

struct WaitingRows {
    schema: SchemaRef,
    table: GroupTable,
    /// The insertions minus the retractions of each row, which is not zero.
    by_id: BTreeMap<u32, (i64, Failure)>,
}

impl std::fmt::Debug for Failures {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Failures").field("policy", &self.policy).finish_non_exhaustive()
    }
}

impl Failures {
    /// Applies `compute` to a batch, without the rows on which it fails. Returns the other rows with
    /// their result, or `None` if all have failed. `compute` must treat each row on its own.
    ///
    /// # Errors
    /// Those of `compute`, unless the policy is to wait.
    pub(crate) fn evaluate<T>(
        &mut self,
        batch: Batch,
        compute: impl Fn(&Batch) -> Result<T>,
    ) -> Result<Option<(Batch, T)>> {
        let error = match compute(&batch) {
            Ok(result) => return Ok(Some((batch, result))),
            Err(error) => error,
        };
        let copies = |row| copies_of(&batch, row);
        let passes = self.set_aside(&batch, error, &copies, &|some| compute(some).map(drop))?;
        let rest = batch.filter(&passes)?;
        if rest.is_empty() { Ok(None) } else { compute(&rest).map(|result| Some((rest, result))) }
    }

    /// Like [`evaluate`](Self::evaluate), but a row that fails is reported and then given to `fallback`. It
    /// is left out only if that fails too. Returns runs of rows in their order, with their results.
    ///
    /// # Errors
    /// Those of `compute`, unless the policy is to skip.
    pub(crate) fn evaluate_or(
        &mut self,
        batch: Batch,
        compute: &dyn Fn(&Batch) -> Result<RecordBatch>,
        fallback: &dyn Fn(&Batch) -> Result<RecordBatch>,
    ) -> Result<Vec<(Batch, RecordBatch)>> {
        let error = match compute(&batch) {
            Ok(result) => return Ok(vec![(batch, result)]),
            Err(error) => error,
        };
        let copies = |row| copies_of(&batch, row);
        let passes = self.set_aside(&batch, error, &copies, &|some| compute(some).map(drop))?;
        let passes = |row: &u32| passes.value(*row as usize);
        let rows: Vec<u32> = (0..batch.num_rows() as u32).collect();
        let mut unreported = Self { policy: self.policy, ..Self::default() };
        let mut runs = Vec::new();
        for run in rows.chunk_by(|row, next| passes(row) == passes(next)) {
            let some = batch.take(&UInt32Array::from(run.to_vec()))?;
            runs.extend(
                unreported.evaluate(some, if passes(&run[0]) { compute } else { fallback })?,
            );
        }
        Ok(runs)
    }

    /// Finds the rows on which `check` fails by bisection, after it has failed with `error` on the
    /// whole batch. Returns which rows pass. `copies` gives the signed multiplicity of a row, or
    /// `None` if it cannot wait.
    ///
    /// # Errors
    /// Those of `check`, unless the policy is to wait.
    pub(crate) fn set_aside(
        &mut self,
        batch: &Batch,
        error: Error,
        copies: &dyn Fn(usize) -> Option<i64>,
        check: &dyn Fn(&Batch) -> Result<()>,
    ) -> Result<BooleanArray> {
        if !self.looks_into(&error) || batch.is_empty() {
            return Err(error);
        }
        let mut passes = vec![true; batch.num_rows()];
        let mut ranges = vec![(0, batch.num_rows() as u32)];
        while let Some((start, end)) = ranges.pop() {
            // A slice would keep the list elements of other rows, and a cast converts those too.
            let some = batch.take(&UInt32Array::from_iter_values(start..end))?;
            match check(&some) {
                Ok(()) => {}
                Err(error) if !self.looks_into(&error) => return Err(error),
                Err(_) if end - start > 1 => {
                    let middle = start.midpoint(end);
                    ranges.extend([(middle, end), (start, middle)]);
                }
                Err(error) => {
                    passes[start as usize] = false;
                    self.add(&some, copies(start as usize), error)?;
                }
            }
        }
        Ok(BooleanArray::from(passes))
    }

    /// Returns whether the row or group that has caused an error is looked for.
    pub(crate) fn looks_into(&self, error: &Error) -> bool {
        self.policy != OnFailure::Fail && matches!(error, Error::Compute { .. })
    }

    /// Returns whether failing rows are left out permanently.
    pub(crate) fn skips(&self) -> bool {
        matches!(self.policy, OnFailure::Skip { .. })
    }

    /// Reports the key of a group whose result fails.
    pub(crate) fn skip_group(&mut self, key: RecordBatch, error: Error) {
        self.skipped.push(SkippedRow { row: key, copies: 1, error: Some(error), expires: false });
    }

    /// Retracts the error of a row or a group that has been skipped.
    pub(crate) fn retract_skipped(&mut self, row: RecordBatch) {
        self.skipped.push(SkippedRow { row, copies: -1, error: None, expires: false });
    }

    /// Completes the error of a row or a group with its values, and with the clause that would skip it.
    pub(crate) fn explained(
        &self,
        error: Error,
        noun: &str,
        fields: &[FieldRef],
        columns: &[ArrayRef],
    ) -> Error {
        match naming(error, noun, fields, columns) {
            Error::Compute { context, source } if self.suggests_skipping => {
                let message = format!("{source}; {SKIP_HINT}");
                let source = match Condition::of(&source.0) {
                    Some(condition) => condition.error(message),
                    None => DataFusionError::Execution(message),
                };
                Error::compute(context, source)
            }
            error => error,
        }
    }

    /// Decrements the multiplicity of a failed row. Returns `false` if the row has not failed.
    ///
    /// # Errors
    /// `Compute` if the row cannot be hashed.
    pub(crate) fn retract(&mut self, row: &Batch) -> Result<bool> {
        let columns = row.rows().columns();
        let Some(waiting) = self.rows.iter_mut().find(|it| it.has_types_of(columns)) else {
            return Ok(false);
        };
        let id = waiting.id_of(columns)?;
        let Some((1.., failure)) = waiting.by_id.get(&id) else {
            if !waiting.by_id.contains_key(&id) {
                waiting.table.free(id);
            }
            return Ok(false);
        };
        let error = failure.error.clone();
        self.add(row, Some(-1), error).map(|()| true)
    }

    /// Sets aside one row that has failed, with its signed multiplicity.
    ///
    /// # Errors
    /// The error with the row's values, unless the row can wait.
    pub(crate) fn add(&mut self, row: &Batch, copies: Option<i64>, error: Error) -> Result<()> {
        if let (OnFailure::Skip { expires }, Some(copies)) = (self.policy, copies) {
            self.skipped.push(SkippedRow {
                row: row.rows().clone(),
                copies,
                error: Some(error),
                expires,
            });
            return Ok(());
        }
        let (schema, columns) = (row.schema(), row.rows().columns());
        let copies = copies.filter(|_| self.policy == OnFailure::Wait);
        let known = self.rows.iter().position(|waiting| waiting.has_types_of(columns));
        let waiting =
            known.map(|it| self.rows.swap_remove(it)).or_else(|| WaitingRows::new(&schema));
        let (Some(copies), Some(mut waiting)) = (copies, waiting) else {
            return Err(self.explained(error, "row", schema.fields(), columns));
        };
        let id = waiting.id_of(columns)?;
        let failure = Failure { error, since: self.now };
        let (count, _) = waiting.by_id.entry(id).or_insert((0, failure));
        *count += copies;
        if *count == 0 {
            waiting.by_id.remove(&id);
            waiting.table.free(id);
        }
        self.rows.extend(Some(waiting).filter(|waiting| !waiting.by_id.is_empty()));
        Ok(())
    }

    /// Records the outcome of a flush that has kept the results which it could not emit.
    ///
    /// # Errors
    /// That of the flush, unless later input may remove its cause.
    pub(crate) fn note_flush(&mut self, outcome: Result<()>) -> Result<()> {
        let since = self.result.take().map_or(self.now, |failure| failure.since);
        match outcome {
            Err(error) if self.looks_into(&error) => {
                (self.result, self.may_retry) = (Some(Failure { error, since }), false);
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// Returns whether a flush has failed recently, so that another is not worth its cost.
    pub(crate) fn holds_results(&self) -> bool {
        self.result.is_some() && !self.may_retry
    }

    /// Returns whether any error is put off.
    pub(crate) fn is_pending(&self) -> bool {
        !self.rows.is_empty() || self.result.is_some()
    }

    /// Lets the errors age, and allows the next flush.
    pub(crate) fn wait(&mut self, time: Duration) {
        (self.now, self.may_retry) = (self.now + time, true);
    }

    /// Fails with an error that has waited for at least `patience`.
    ///
    /// # Errors
    /// `Compute`, which names the row.
    pub(crate) fn check(&self, patience: Duration) -> Result<()> {
        let is_due = |failure: &Failure| failure.since.saturating_add(patience) <= self.now;
        for waiting in &self.rows {
            if let Some((id, (_, failure))) = waiting.by_id.iter().find(|(_, row)| is_due(&row.1)) {
                let row = waiting.table.keys(&[*id])?;
                return Err(self.explained(
                    failure.error.clone(),
                    "row",
                    waiting.schema.fields(),
                    &row,
                ));
            }
        }
        self.result.as_ref().filter(|it| is_due(it)).map_or(Ok(()), |it| Err(it.error.clone()))
    }

    /// Returns an estimate of the memory of the waiting rows, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        // The text of an error may repeat a value.
        self.rows.iter().map(|it| 2 * it.table.memory_bytes() + it.by_id.len() * ERROR_BYTES).sum()
    }
}

impl WaitingRows {
    /// Returns `None` if such rows cannot be compared.
    fn new(schema: &SchemaRef) -> Option<Self> {
        let table = GroupTable::of_rows(schema.fields()).ok()?;
        Some(Self { schema: schema.clone(), table, by_id: BTreeMap::new() })
    }

    fn id_of(&mut self, row: &[ArrayRef]) -> Result<u32> {
        let (mut hashes, mut ids) = (Vec::new(), Vec::new());
        hash_columns(row, &mut hashes)?;
        self.table.intern(1, row, &hashes, &mut ids)?;
        Ok(ids[0])
    }

    fn has_types_of(&self, columns: &[ArrayRef]) -> bool {
        let own = self.schema.fields().iter().map(|field| field.data_type());
        own.eq(columns.iter().map(Array::data_type))
    }
}

/// Returns the signed multiplicity of a row, or `None` for a change that no retraction undoes.
fn copies_of(batch: &Batch, row: usize) -> Option<i64> {
    let weight = batch.weights().map_or(1, |weights| weights.value(row));
    Some(i64::from(weight)).filter(|copies| copies.abs() == 1)
}

/// Adds the first values of `columns` to an error's message, as in `for the row (id = 7, n = 0)`.
fn naming(error: Error, noun: &str, fields: &[FieldRef], columns: &[ArrayRef]) -> Error {
    let Error::Compute { context, source } = &error else { return error };
    let pairs = fields.iter().zip(columns).take(SHOWN_COLUMNS);
    let mut values: Vec<String> =
        pairs.map(|(field, column)| format!("{} = {}", field.name(), shown(column))).collect();
    if values.is_empty() {
        return error;
    }
    values.extend((columns.len() > SHOWN_COLUMNS).then(|| "…".to_owned()));
    let context = format!("{context} for the {noun} ({})", values.join(", "));
    Error::Compute { context, source: source.clone() }
}

/// Formats the first value of a column, shortened.
fn shown(column: &ArrayRef) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let formatter = ArrayFormatter::try_new(column, &options);
    let mut text = formatter.map_or_else(|_| "?".to_owned(), |it| it.value(0).to_string());
    if let Some((end, _)) = text.char_indices().nth(SHOWN_CHARS) {
        text.replace_range(end.., "…");
    }
    let text = text.replace(char::is_control, " ");
    if column.data_type().is_string() && column.is_valid(0) { format!("'{text}'") } else { text }
}

/// Returns false if an expression succeeds on every row, because it only compares columns and
/// constants.
#[doc(hidden)]
pub fn can_fail(expr: &PhysicalExprRef) -> bool {
    let is_total = expr.downcast_ref::<Column>().is_some()
        || expr.downcast_ref::<Literal>().is_some()
        || expr.downcast_ref::<IsNullExpr>().is_some()
        || expr.downcast_ref::<IsNotNullExpr>().is_some()
        || expr.downcast_ref::<NotExpr>().is_some()
        || expr.downcast_ref::<BinaryExpr>().is_some_and(|binary| {
            use datafusion::logical_expr::Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
            matches!(binary.op(), And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq)
        });
    !is_total || expr.children().into_iter().any(can_fail)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use arrow::array::AsArray as _;
    use arrow::datatypes::Int64Type;
    use arrow::error::ArrowError;

    use super::*;
    use crate::operator::testing::{batch, schema, text};

    fn with(policy: OnFailure) -> Failures {
        Failures { policy, ..Failures::default() }
    }

    fn divide(rows: &Batch) -> Result<()> {
        let has_zero = rows.column(0).as_primitive::<Int64Type>().values().contains(&0);
        if has_zero { Err(Error::compute("divide", ArrowError::DivideByZero)) } else { Ok(()) }
    }

    /// Returns the rows that pass, or the error.
    fn feed(failures: &mut Failures, rows: &str) -> String {
        match failures.evaluate(batch(&schema("n:int name:text"), rows), divide) {
            Ok(rest) => rest.map_or_default(|(rest, ())| text(&rest).join(", ")),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn a_failing_row_waits_until_its_last_copy_is_retracted() {
        let mut failures = with(OnFailure::Wait);
        assert_eq!(feed(&mut failures, "+ 1 a\n + 0 b\n + 0 b\n - 0 c\n - 2 d"), "+ 1 a, - 2 d");
        assert_eq!(feed(&mut failures, "- 0 b\n + 0 c"), "");
        let error = failures.check(Duration::ZERO).unwrap_err();
        assert_eq!(error.to_string(), "cannot divide for the row (n = 0, name = 'b')");
        assert!(failures.memory_bytes() > 0);
        assert_eq!(feed(&mut failures, "- 0 b\n + 3 e"), "+ 3 e");
        assert_eq!((failures.is_pending(), failures.memory_bytes()), (false, 0));
    }

    #[test]
    fn each_row_has_its_own_age() {
        let (mut failures, second) = (with(OnFailure::Wait), Duration::from_secs(1));
        feed(&mut failures, "+ 0 a");
        failures.wait(second);
        feed(&mut failures, "+ 0 b\n - 0 a");
        failures.check(second).unwrap();
        failures.wait(second);
        failures.check(second).unwrap_err();
    }

    #[test]
    fn a_row_that_cannot_wait_fails_at_once() {
        let named = format!("cannot divide for the row (n = 0, name = '{}…')", "x".repeat(40));
        let rows = format!("+ 1 a\n + 0 {}\n + 0 b", "x".repeat(99));
        assert_eq!(feed(&mut with(OnFailure::NameRow), &rows), named);
        assert_eq!(feed(&mut with(OnFailure::Fail), &rows), "cannot divide");
        let partial = feed(&mut with(OnFailure::Wait), "2 0 ~");
        assert_eq!(partial, "cannot divide for the row (n = 0, name = NULL)");
    }

    #[test]
    fn the_work_is_linear_in_the_failing_rows() {
        for (row, calls_max) in [("+ 1\n", 1), ("+ 0\n", 2 * 256)] {
            let calls = Cell::new(0);
            let counted = |rows: &Batch| {
                calls.set(calls.get() + 1);
                divide(rows)
            };
            let rows = batch(&schema("n:int"), &row.repeat(256));
            with(OnFailure::Wait).evaluate(rows, counted).unwrap();
            assert_eq!(calls.get(), calls_max);
        }
    }
}
