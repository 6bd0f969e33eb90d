//! Decides which requests a log stores, by their idempotency keys and their sizes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::log::{Receipt, size_of_rows};

/// How long an idempotency key lasts.
pub(super) const KEY_LIFETIME: Duration = Duration::from_hours(24);
/// The most keys of one log. The leader holds them in memory.
const KEYS_MAX: usize = 1_000_000;

/// Identifies a request, so that a repetition is recognized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdempotencyKey {
    /// A hash of the key.
    pub key: u128,
    /// A hash of the body.
    pub body: u64,
}

/// The rows of one request.
#[derive(Debug, Clone)]
pub struct Append {
    /// The result of [`decode_body`](super::decode_body).
    pub rows: RecordBatch,
    /// Its key, if it has one.
    pub key: Option<IdempotencyKey>,
}

/// What became of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// This many rows are durable.
    Stored(u64),
    /// An earlier request with the same key and body stored this many rows.
    Repeated(u64),
    /// An earlier request had the same key and another body.
    KeyReused,
    /// The rows alone exceed the size limit.
    TooLarge,
    /// Unread rows fill the log. The job that is furthest behind is named, if any job reads it.
    Full(Option<String>),
    /// The log has this many keys, and takes no more until some expire.
    TooManyKeys(usize),
}

/// The requests of one commit. Their rows end with the time at which they are stored.
#[derive(Debug)]
pub struct Requests {
    all: Vec<(RecordBatch, Option<IdempotencyKey>)>,
    time_ms: TimestampMs,
}

impl Requests {
    /// Adds the time to the rows of requests, which must have the same columns.
    ///
    /// # Errors
    /// `Compute`.
    pub fn new(requests: &[Append], time_ms: TimestampMs) -> Result<Self> {
        let all =
            requests.iter().map(|request| Ok((with_time(&request.rows, time_ms)?, request.key)));
        Ok(Self { all: all.collect::<Result<_, ArrowError>>().map_err(not_combined)?, time_ms })
    }

    /// Returns the bytes that the rows count towards the size limit.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.all.iter().map(|(rows, _)| size_of_rows(rows)).sum()
    }
}

/// The size of a request in a log.
#[derive(Debug, Clone, Copy)]
pub struct RequestSize {
    /// The number of rows.
    pub rows: u64,
    /// The bytes that they count towards the size limit.
    pub bytes: u64,
}

impl RequestSize {
    /// Measures decoded rows, which have no time yet.
    #[must_use]
    pub fn of(rows: &RecordBatch) -> Self {
        let times = rows.num_rows() * size_of::<TimestampMs>();
        Self { rows: rows.num_rows() as u64, bytes: size_of_rows(rows) + times as u64 }
    }
}

/// The space of a log.
#[derive(Debug)]
pub struct Space {
    /// The size of its rows.
    pub used: u64,
    /// Its `size-limit`.
    pub limit: u64,
    /// The job that is furthest behind, if the space does not suffice.
    pub slowest: Option<String>,
}

/// What a commit stores of its requests.
#[derive(Debug, Default)]
pub struct Admitted {
    /// The outcome of each request, once the commit has succeeded.
    pub outcomes: Vec<Outcome>,
    /// The size of the rows.
    pub bytes: u64,
    pub(super) rows: Option<RecordBatch>,
    pub(super) receipts: Vec<Receipt>,
}

/// The committed idempotency keys of a log.
#[derive(Debug, Default)]
pub struct Keys(HashMap<u128, Receipt>);

impl Keys {
    /// If a key occurs twice, its later receipt counts.
    pub(super) fn of(receipts: impl Iterator<Item = Receipt>) -> Self {
        Self(receipts.map(|receipt| (receipt.key, receipt)).collect())
    }

    /// Chooses the requests that are new and fit.
    ///
    /// # Errors
    /// `Compute` if their columns differ.
    pub fn admit(&self, Requests { all, time_ms }: Requests, space: &Space) -> Result<Admitted> {
        let (mut admitted, mut batches) = (Admitted::default(), Vec::new());
        for (batch, key) in all {
            let size = RequestSize { rows: batch.num_rows() as u64, bytes: size_of_rows(&batch) };
            if self.decide(size, key, time_ms, space, &mut admitted) {
                batches.push(batch);
            }
        }
        admitted.rows = combined(&batches)?;
        Ok(admitted)
    }

    /// Decides about a request whose rows another master holds.
    #[must_use]
    pub fn admit_remote(
        &self,
        size: RequestSize,
        key: Option<IdempotencyKey>,
        time_ms: TimestampMs,
        space: &Space,
    ) -> Admitted {
        let mut admitted = Admitted::default();
        self.decide(size, key, time_ms, space, &mut admitted);
        admitted
    }

    /// Adds the outcome of a request to a commit. Returns whether its rows are stored.
    fn decide(
        &self,
        RequestSize { rows, bytes }: RequestSize,
        key: Option<IdempotencyKey>,
        time_ms: TimestampMs,
        space: &Space,
        admitted: &mut Admitted,
    ) -> bool {
        let earlier = key.and_then(|IdempotencyKey { key, .. }| {
            admitted.receipts.iter().find(|receipt| receipt.key == key).or(self.0.get(&key))
        });
        let earlier = earlier.filter(|receipt| !is_older(receipt.time_ms, KEY_LIFETIME, time_ms));
        let outcome = match earlier.copied().zip(key) {
            Some((earlier, key)) if earlier.body == key.body => Outcome::Repeated(earlier.rows),
            Some(_) => Outcome::KeyReused,
            None if rows == 0 => Outcome::Stored(0),
            None if bytes > space.limit => Outcome::TooLarge,
            None if space.used + admitted.bytes + bytes > space.limit => {
                Outcome::Full(space.slowest.clone())
            }
            None if key.is_some() && self.0.len() + admitted.receipts.len() >= KEYS_MAX => {
                Outcome::TooManyKeys(KEYS_MAX)
            }
            None => {
                let receipt = |IdempotencyKey { key, body }| Receipt { key, body, rows, time_ms };
                admitted.receipts.extend(key.map(receipt));
                admitted.bytes += bytes;
                Outcome::Stored(rows)
            }
        };
        let is_stored = matches!(outcome, Outcome::Stored(1..));
        admitted.outcomes.push(outcome);
        is_stored
    }

    /// Adds the keys of a commit that has succeeded.
    pub fn add(&mut self, admitted: &Admitted) {
        self.0.extend(admitted.receipts.iter().map(|receipt| (receipt.key, *receipt)));
    }

    /// Forgets the keys that have expired.
    pub fn expire(&mut self, now_ms: TimestampMs) {
        self.0.retain(|_, receipt| !is_older(receipt.time_ms, KEY_LIFETIME, now_ms));
    }
}

pub(super) fn is_older(time_ms: TimestampMs, age: Duration, now_ms: TimestampMs) -> bool {
    u128::try_from(now_ms - time_ms).is_ok_and(|elapsed| elapsed >= age.as_millis())
}

/// Concatenates batches that have the same columns. Returns `None` if there are none.
pub(super) fn combined(batches: &[RecordBatch]) -> Result<Option<RecordBatch>> {
    let rows = batches.first().map(|first| concat_batches(first.schema_ref(), batches));
    rows.transpose().map_err(not_combined)
}

/// Appends the column with the time at which rows are stored. Readers find it by its position.
pub(super) fn with_time(
    rows: &RecordBatch,
    time_ms: TimestampMs,
) -> Result<RecordBatch, ArrowError> {
    let field = Arc::new(Field::new("", DataType::Int64, false));
    let fields: Vec<_> = rows.schema_ref().fields().iter().cloned().chain([field]).collect();
    let times: ArrayRef = Arc::new(Int64Array::from_value(time_ms, rows.num_rows()));
    let columns = rows.columns().iter().cloned().chain([times]).collect();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)
}

pub(super) fn not_combined(error: ArrowError) -> Error {
    Error::compute("combine the rows of requests", error)
}
