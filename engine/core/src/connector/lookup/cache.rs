//! Remembers the answers of a lookup source.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::row::{OwnedRow, RowConverter, SortField};
use async_trait::async_trait;
use lru::LruCache;

use super::LookupSource;
use crate::batch::columns::cast_to_field;
use crate::batch::columns::normalise;
use crate::batch::record_batch;
use crate::time::{ClockRef, Instant};
use crate::{Error, Result};

/// The memory that a key or a row takes beyond its values.
const OVERHEAD_BYTES: usize = 64;

/// What a cache keeps, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CachePolicy {
    /// The most rows. A key without rows counts as one.
    pub rows_max: usize,
    /// How long an answer is used after it was fetched.
    pub after_write: Option<Duration>,
    /// How long an answer is kept after it was last used.
    pub after_access: Option<Duration>,
    /// Whether it remembers that a key has no rows.
    pub keeps_missing: bool,
}

/// A cache that evicts the least recently used keys, in front of a source that always answers.
pub struct CachedLookup {
    source: Box<dyn LookupSource>,
    policy: CachePolicy,
    clock: ClockRef,
    schema: SchemaRef,
    key_columns: Vec<usize>,
    keys: RowConverter,
    rows: RowConverter,
    answers: LruCache<Box<[u8]>, Answer>,
    /// The rows and the bytes of all answers.
    size: (usize, usize),
}

struct Answer {
    rows: Vec<OwnedRow>,
    written: Instant,
    accessed: Instant,
}

impl Answer {
    fn size(&self, key: &[u8]) -> (usize, usize) {
        let bytes = self.rows.iter().map(|row| row.as_ref().len()).chain([key.len()]);
        (self.rows.len().max(1), bytes.map(|bytes| bytes + OVERHEAD_BYTES).sum())
    }

    fn is_fresh(&self, policy: &CachePolicy, now: Instant) -> bool {
        policy.after_write.is_none_or(|ttl| now.since(self.written) < ttl)
            && policy.after_access.is_none_or(|ttl| now.since(self.accessed) < ttl)
    }
}

impl CachedLookup {
    /// Caches a source whose rows have this schema, with their keys in `key_columns`.
    ///
    /// # Errors
    /// `Compute` if the rows have no row format.
    pub fn new(
        source: Box<dyn LookupSource>,
        (schema, key_columns): (&SchemaRef, &[usize]),
        policy: CachePolicy,
        clock: ClockRef,
    ) -> Result<Self> {
        let field = |column: usize| SortField::new(schema.field(column).data_type().clone());
        let keys = RowConverter::new(key_columns.iter().copied().map(field).collect());
        let rows = RowConverter::new((0..schema.fields().len()).map(field).collect());
        Ok(Self {
            source,
            policy,
            clock,
            schema: Arc::clone(schema),
            key_columns: key_columns.to_vec(),
            keys: keys.map_err(failed)?,
            rows: rows.map_err(failed)?,
            answers: LruCache::unbounded(),
            size: (0, 0),
        })
    }

    fn encode_keys<'a>(
        &self,
        keys: impl Iterator<Item = &'a ArrayRef>,
    ) -> Result<arrow::row::Rows> {
        self.keys.convert_columns(&keys.map(normalise).collect::<Vec<_>>()).map_err(failed)
    }

    fn store(&mut self, key: &[u8], answer: Answer) {
        let (rows, bytes) = answer.size(key);
        self.size = (self.size.0 + rows, self.size.1 + bytes);
        self.answers.put(key.into(), answer);
    }

    fn forget(&mut self, key: &[u8], answer: &Answer) {
        let (rows, bytes) = answer.size(key);
        self.size = (self.size.0 - rows, self.size.1 - bytes);
    }

    fn evict(&mut self, now: Instant) {
        while self.answers.peek_lru().is_some_and(|(_, oldest)| {
            self.size.0 > self.policy.rows_max || !oldest.is_fresh(&self.policy, now)
        }) {
            if let Some((key, answer)) = self.answers.pop_lru() {
                self.forget(&key, &answer);
            }
        }
    }

    /// Asks the source for the keys with these indices, and adds their rows to `found`.
    async fn fetch(
        &mut self,
        keys: &RecordBatch,
        missing: Vec<u32>,
        found: &mut HashMap<&[u8], Vec<OwnedRow>>,
    ) -> Result<()> {
        let missing = take_record_batch(keys, &UInt32Array::from(missing)).map_err(failed)?;
        for rows in self.source.look_up(&missing).await?.unwrap_or_default() {
            let keys = self.encode_keys(self.key_columns.iter().map(|key| rows.column(*key)))?;
            let encoded = self.rows.convert_columns(rows.columns()).map_err(failed)?;
            for (key, row) in keys.iter().zip(&encoded) {
                if let Some(rows) = found.get_mut(key.data()) {
                    rows.push(row.owned());
                }
            }
        }
        Ok(())
    }
}

#[async_trait]
impl LookupSource for CachedLookup {
    async fn look_up(&mut self, keys: &RecordBatch) -> Result<Option<Vec<RecordBatch>>> {
        let (now, encoded) = (self.clock.instant(), self.encode_keys(keys.columns().iter())?);
        let (mut answer, mut missing) = (self.rows.empty_rows(0, 0), Vec::new());
        let (mut seen, mut found) = (std::collections::HashSet::new(), HashMap::new());
        for (index, key) in (0..).zip(&encoded).filter(|(_, key)| seen.insert(key.data())) {
            let policy = &self.policy;
            if let Some(known) =
                self.answers.get_mut(key.data()).filter(|it| it.is_fresh(policy, now))
            {
                known.accessed = now;
                for row in &known.rows {
                    answer.push(row.row());
                }
                continue;
            }
            if let Some(stale) = self.answers.pop(key.data()) {
                self.forget(key.data(), &stale);
            }
            found.insert(key.data(), Vec::new());
            missing.push(index);
        }
        if !missing.is_empty() {
            self.fetch(keys, missing.clone(), &mut found).await?;
        }
        for key in missing.into_iter().map(|index| encoded.row(index as usize).data()) {
            let rows = found.remove(key).unwrap_or_default();
            for row in &rows {
                answer.push(row.row());
            }
            if self.policy.keeps_missing || !rows.is_empty() {
                self.store(key, Answer { rows, written: now, accessed: now });
            }
        }
        self.evict(now);
        let columns = self.rows.convert_rows(&answer).map_err(failed)?;
        let columns = columns.into_iter().zip(self.schema.fields());
        let columns = columns.map(|(it, field)| cast_to_field(it, field)).collect::<Result<_>>()?;
        let rows = record_batch(Arc::clone(&self.schema), columns, answer.num_rows());
        Ok(Some(vec![rows.map_err(failed)?]))
    }

    fn memory_bytes(&self) -> usize {
        self.size.1
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("cache the rows of a lookup", error)
}
