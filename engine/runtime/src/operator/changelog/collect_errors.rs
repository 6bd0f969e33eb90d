//! `CollectErrors`: the rows that a view with `ON ERROR SKIP` leaves out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::{
    Array as _, ArrayRef, AsArray as _, BooleanArray, Int8Array, Int64Array, RecordBatch,
    StringViewArray,
};
use arrow::compute::cast;
use arrow::datatypes::{Field, Schema, SchemaRef};
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{CollectErrorsSpec, hash_of};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::wording::with_sql_types;
use rainstorm_core::{Error, OperatorId, Result};

use crate::operator::failures::{SKIP_HINT, SkippedRow};
use crate::operator::{Operator, Output};
use crate::reject::json_lines;
use crate::state::memory::group_table::GroupTable;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 1;
const LAST_ID: &str = "last id";
/// The memory of an error without its texts, in bytes.
const ERROR_BYTES: usize = 256;
const DETAILS: usize = CollectErrorsSpec::DETAILS.len();

/// The values of [`CollectErrorsSpec::DETAILS`].
type Details = [String; DETAILS];

/// Sums the skipped rows between two barriers, so that a state which the inputs never had leaves no error.
/// Each copy of a failing row becomes one output row.
///
/// State: the keyed delta `errors` with the output columns and the fingerprint, where `expires_at` is in
/// milliseconds; the list `last id`. Both have version 1.
pub(crate) struct CollectErrors {
    spec: CollectErrorsSpec,
    /// Gives each id a slot.
    table: KeyedTable,
    by_slot: BTreeMap<u32, StoredError>,
    /// The fingerprints and slots of the errors that do not expire.
    correctable: BTreeSet<(i64, u32)>,
    /// The times and slots of the others.
    expiring: BTreeSet<(TimestampMs, u32)>,
    /// The changes since the last barrier, by fingerprint.
    pending: BTreeMap<i64, Change>,
    last_id: i64,
    now: TimestampMs,
    stored_bytes: usize,
    pending_bytes: usize,
}

#[derive(Clone)]
struct StoredError {
    details: Arc<Details>,
    expires_at: Option<TimestampMs>,
    id: i64,
    fingerprint: i64,
}

#[derive(Default)]
struct Change {
    copies: i64,
    /// The details of the latest insertion.
    details: Option<Arc<Details>>,
    expires: bool,
}

/// Converts the rows that an operator has skipped to the input of [`CollectErrors`].
///
/// # Errors
/// `Compute` if a row cannot be hashed or printed.
pub(crate) fn skipped_rows(
    origin: OperatorId,
    operator: &str,
    skipped: &[SkippedRow],
) -> Result<RecordBatch> {
    let fingerprint = |skipped: &SkippedRow| {
        let mut hashes = Vec::new();
        hash_columns(skipped.row.columns(), &mut hashes)?;
        Ok(hash_of("", hashes.into_iter().chain([origin.0])) as i64)
    };
    let details = skipped.iter().map(|row| describe(operator, row)).collect::<Result<Vec<_>>>()?;
    let mut columns = detail_columns(&details.iter().collect::<Vec<_>>());
    columns.push(Arc::new(Int64Array::from(
        skipped.iter().map(fingerprint).collect::<Result<Vec<_>>>()?,
    )));
    columns.push(Arc::new(Int64Array::from_iter_values(skipped.iter().map(|row| row.copies))));
    columns.push(Arc::new(skipped.iter().map(|row| Some(row.expires)).collect::<BooleanArray>()));
    with_schema(CollectErrorsSpec::input(), &columns)
}

fn describe(operator: &str, skipped: &SkippedRow) -> Result<Details> {
    let (Some(Error::Compute { context, source }), 1..) = (&skipped.error, skipped.copies) else {
        return Ok(Details::default());
    };
    let expression = context.strip_prefix("compute ").unwrap_or(context);
    Ok([expression.to_owned(), source.to_string(), as_json(&skipped.row)?, operator.to_owned()])
}

/// Writes a row as a JSON object. A name that repeats, as in the pair of a join, gets a number.
fn as_json(row: &RecordBatch) -> Result<String> {
    if row.num_columns() == 0 {
        return Ok("{}".to_owned());
    }
    let mut uses = BTreeMap::new();
    let fields = row.schema_ref().fields().iter().map(|field| {
        let name = with_sql_types(field.name());
        let count = *uses.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1);
        Field::clone(field).with_name(if count == 1 { name } else { format!("{name}_{count}") })
    });
    let named = with_schema(Arc::new(Schema::new(fields.collect::<Vec<_>>())), row.columns())?;
    Ok(String::from_utf8_lossy(json_lines(&named)?.trim_ascii_end()).into_owned())
}

fn detail_columns(rows: &[&Details]) -> Vec<ArrayRef> {
    let column = |index: usize| -> ArrayRef {
        Arc::new(StringViewArray::from_iter_values(rows.iter().map(|row| &row[index])))
    };
    (0..DETAILS).map(column).collect()
}

fn details_at(rows: &RecordBatch, row: usize) -> Arc<Details> {
    let text =
        |index: usize| rows.column(index).as_string_view_opt().map_or("", |texts| texts.value(row));
    Arc::new(std::array::from_fn(|index| text(index).to_owned()))
}

fn bytes_of(details: &Details) -> usize {
    ERROR_BYTES + details.iter().map(String::len).sum::<usize>()
}

/// Returns the columns of the state table.
fn stored_columns(errors: &[StoredError]) -> Vec<ArrayRef> {
    let numbers = |of: fn(&StoredError) -> Option<i64>| -> ArrayRef {
        Arc::new(errors.iter().map(of).collect::<Int64Array>())
    };
    let mut columns =
        detail_columns(&errors.iter().map(|error| &*error.details).collect::<Vec<_>>());
    columns.push(numbers(|error| error.expires_at));
    columns.push(numbers(|error| Some(error.id)));
    columns.push(numbers(|error| Some(error.fingerprint)));
    columns
}

/// Converts the first columns to a schema.
fn with_schema(schema: SchemaRef, columns: &[ArrayRef]) -> Result<RecordBatch> {
    let columns =
        columns.iter().zip(schema.fields()).map(|(column, field)| cast(column, field.data_type()));
    let columns = columns.collect::<Result<_, _>>();
    let rows = columns.and_then(|columns| RecordBatch::try_new(schema, columns));
    rows.map_err(|error| Error::compute("build the errors of a view", error))
}

fn emit(errors: &[StoredError], weight: i8, out: &mut Output) -> Result<()> {
    errors.chunks(TARGET_BATCH_ROWS).try_for_each(|errors| {
        let rows = with_schema(CollectErrorsSpec::output(), &stored_columns(errors))?;
        out.push(Batch::changes(rows, Int8Array::from_value(weight, errors.len()))?)
    })
}

impl CollectErrors {
    pub(crate) fn new(spec: CollectErrorsSpec) -> Result<Self> {
        let ids = GroupTable::new(&CollectErrorsSpec::output().fields()[CollectErrorsSpec::ID..])?;
        Ok(Self {
            spec,
            table: KeyedTable::new("errors", VERSION, ids, None),
            by_slot: BTreeMap::new(),
            correctable: BTreeSet::new(),
            expiring: BTreeSet::new(),
            pending: BTreeMap::new(),
            last_id: 0,
            now: 0,
            stored_bytes: 0,
            pending_bytes: 0,
        })
    }

    /// Emits all errors again, for the view that replaces this one.
    pub(crate) fn repeat_results(&self, out: &mut Output) -> Result<()> {
        emit(&self.by_slot.values().cloned().collect::<Vec<_>>(), 1, out)
    }

    fn insert(&mut self, errors: &[StoredError]) -> Result<()> {
        let ids = Int64Array::from_iter_values(errors.iter().map(|error| error.id));
        let slots = self.table.ids_of(errors.len(), &[Arc::new(ids)])?;
        self.table.mark(&slots);
        for (slot, error) in slots.into_iter().zip(errors) {
            match error.expires_at {
                Some(time) => self.expiring.insert((time, slot)),
                None => self.correctable.insert((error.fingerprint, slot)),
            };
            self.stored_bytes += bytes_of(&error.details);
            self.by_slot.insert(slot, error.clone());
        }
        Ok(())
    }

    fn remove(&mut self, slot: u32) -> Option<StoredError> {
        let error = self.by_slot.remove(&slot)?;
        match error.expires_at {
            Some(time) => self.expiring.remove(&(time, slot)),
            None => self.correctable.remove(&(error.fingerprint, slot)),
        };
        self.stored_bytes -= bytes_of(&error.details);
        self.table.free(slot);
        Some(error)
    }

    /// Applies the pending changes, and emits them. A retraction without an error is dropped.
    fn settle(&mut self, out: &mut Output) -> Result<()> {
        let expired = self.expiring.range(..=(self.now, u32::MAX));
        let mut leaving: Vec<_> = expired.map(|(_, slot)| *slot).collect();
        let mut added = Vec::new();
        self.pending_bytes = 0;
        for (fingerprint, change) in std::mem::take(&mut self.pending) {
            let known = self.correctable.range((fingerprint, 0)..=(fingerprint, u32::MAX));
            let slots: Vec<_> = known.map(|(_, slot)| *slot).collect();
            let wanted = slots.len().saturating_add_signed(change.copies as isize);
            // The result of a group may now fail for another reason.
            let is_outdated = slots
                .first()
                .zip(change.details.as_ref())
                .is_some_and(|(slot, details)| self.by_slot[slot].details != *details);
            let kept = if is_outdated { 0 } else { wanted.min(slots.len()) };
            leaving.extend(&slots[kept..]);
            let expires_at = change
                .expires
                .then(|| self.now.saturating_add(self.spec.retention.as_millis() as i64));
            for details in std::iter::repeat_n(change.details, wanted - kept).flatten() {
                self.last_id += 1;
                added.push(StoredError { details, expires_at, id: self.last_id, fingerprint });
            }
        }
        let removed: Vec<_> = leaving.into_iter().filter_map(|slot| self.remove(slot)).collect();
        self.insert(&added)?;
        self.check_limit(added.first())?;
        emit(&removed, -1, out)?;
        emit(&added, 1, out)
    }

    /// Earlier errors that nobody can correct do not fail a view whose limit has been lowered.
    fn check_limit(&self, new: Option<&StoredError>) -> Result<()> {
        let example = new.or_else(|| self.by_slot.get(&self.correctable.first()?.1));
        let count = self.by_slot.len();
        let limit = self.spec.limit;
        let Some(example) = example.filter(|_| count as u64 > limit) else { return Ok(()) };
        let [expression, message, values, _] = &*example.details;
        let cause = format!("cannot compute {expression} for the row {values:.500}: {message}");
        Err(Error::Invalid(if limit == 0 {
            format!("{cause}; {SKIP_HINT}")
        } else {
            format!(
                "{count} rows fail, which is more than ON ERROR SKIP LIMIT {limit} allows; correct them, \
                 or raise the limit with ALTER MATERIALIZED VIEW; for example, {cause}"
            )
        }))
    }
}

impl Operator for CollectErrors {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        _out: &mut Output,
    ) -> Result<()> {
        self.now = now;
        let fingerprints = int64_column(batch.rows(), DETAILS)?;
        let copies = int64_column(batch.rows(), DETAILS + 1)?;
        let expires = batch.column(DETAILS + 2).as_boolean();
        for row in 0..batch.num_rows() {
            let change = self.pending.entry(fingerprints.value(row)).or_default();
            change.copies += copies.value(row);
            if copies.value(row) > 0 {
                let details = details_at(batch.rows(), row);
                self.pending_bytes += bytes_of(&details);
                change.details = Some(details);
                change.expires = expires.value(row);
            }
        }
        Ok(())
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.expiring.range((self.now + 1, 0)..).next().map(|(time, _)| *time)
    }

    fn processing_time(
        &mut self,
        now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        self.now = now;
        Ok(None)
    }

    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        self.settle(out)
    }

    fn end(&mut self, _port: usize, out: &mut Output) -> Result<()> {
        self.settle(out)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        for slots in self.table.take_changes(writer)?.chunks(TARGET_BATCH_ROWS) {
            let errors: Vec<_> = slots.iter().map(|slot| self.by_slot[slot].clone()).collect();
            let rows = unnamed_batch(stored_columns(&errors), slots.len())?;
            self.table.save(slots, rows, vec![0; slots.len()], writer)?;
        }
        let last_id = Arc::new(Int64Array::from(vec![self.last_id]));
        writer.list(LAST_ID, VERSION, unnamed_batch(vec![last_id], 1)?)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.list(LAST_ID, VERSION)? {
            self.last_id = int64_column(&rows, 0)?.value(0);
        }
        for (_, rows) in self.table.saved(state)? {
            let times = int64_column(&rows, CollectErrorsSpec::EXPIRES_AT)?;
            let ids = int64_column(&rows, CollectErrorsSpec::ID)?;
            let fingerprints = int64_column(&rows, CollectErrorsSpec::ID + 1)?;
            let error = |row| StoredError {
                details: details_at(&rows, row),
                expires_at: times.is_valid(row).then(|| times.value(row)),
                id: ids.value(row),
                fingerprint: fingerprints.value(row),
            };
            self.insert(&(0..rows.num_rows()).map(error).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.stored_bytes + self.pending_bytes
    }
}
