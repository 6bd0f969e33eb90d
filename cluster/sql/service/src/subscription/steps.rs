//! Divides a change by timestamp, and decodes its files once for all subscribers that read them at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use arrow::datatypes::SchemaRef;
use futures::TryStreamExt as _;
use rainstorm_base::sync::lock;
use rainstorm_builtin::http::with_inline_rows;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_relation::{Change, Part};
use rainstorm_timeline::{Definition, Timestamp};
use tokio::sync::OnceCell;

use super::net::MEMORY_HOLDER;

/// Each subscriber reads files with more rows or bytes itself, in bounded memory.
const SHARED_ROWS_MAX: u64 = 1 << 18;
const SHARED_BYTES_MAX: u64 = 8 << 20;

/// Returns the parts of a change for each timestamp after `after`. They have at least these columns.
pub(super) async fn steps_of(
    change: &Change,
    after: Timestamp,
    relation: &Definition,
    columns: &SchemaRef,
    context: &ConnectorContext,
) -> Result<Vec<(Timestamp, Vec<Part>)>> {
    if relation.is_log {
        let parts = with_inline_rows(relation.url(), &change.parts, context).await?;
        return Ok(vec![(change.at, parts)]);
    }
    change.split(after, columns, context).await
}

/// The URLs of some files of changes, and the columns that are read.
type Key = (Vec<String>, SchemaRef);

/// The files that the subscribers of one master are sending.
#[derive(Default)]
pub(crate) struct DecodedFiles(Mutex<HashMap<Key, Weak<Decoded>>>);

/// The rows of some files. They are `None` if they cannot be kept in memory.
#[derive(Default)]
pub(super) struct Decoded(OnceCell<Option<(Vec<Part>, Reservation)>>);

impl DecodedFiles {
    /// Returns the shared rows of parts that are all small files.
    pub(super) fn of(&self, parts: &[Part], columns: &SchemaRef) -> Option<Arc<Decoded>> {
        let url = |part: &Part| match part {
            Part::File(file) => Some(file.url.clone()),
            Part::Rows(_) => None,
        };
        let urls: Vec<_> = parts.iter().map(url).collect::<Option<_>>()?;
        let is_small = parts.iter().map(Part::rows).sum::<u64>() <= SHARED_ROWS_MAX
            && parts.iter().map(Part::bytes).sum::<u64>() <= SHARED_BYTES_MAX;
        (is_small && !urls.is_empty()).then_some(())?;
        let mut all = lock(&self.0);
        all.retain(|_, decoded| decoded.strong_count() > 0);
        let known = all.entry((urls, Arc::clone(columns))).or_default();
        let decoded = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&decoded);
        Some(decoded)
    }
}

impl Decoded {
    /// Returns the parts in memory if another subscriber needs them too, and they fit. Otherwise it returns
    /// them unchanged.
    pub(super) async fn parts(
        self: &Arc<Self>,
        parts: Vec<Part>,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> Vec<Part> {
        if Arc::strong_count(self) == 1 && !self.0.initialized() {
            return parts;
        }
        // A subscriber meets any error again when it reads the files.
        let decoded =
            self.0.get_or_init(async || decode(&parts, columns, context).await.ok()).await;
        decoded.as_ref().map_or(parts, |(rows, _)| rows.clone())
    }
}

async fn decode(
    parts: &[Part],
    columns: &SchemaRef,
    context: &ConnectorContext,
) -> Result<(Vec<Part>, Reservation)> {
    let mut memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold(MEMORY_HOLDER, 0)?;
    let mut rows = Vec::new();
    for part in parts {
        let mut batches = part.read(columns, context);
        while let Some(batch) = batches.try_next().await? {
            memory.grow_if_spare(batch.memory_bytes())?;
            rows.push(Part::Rows(batch));
        }
    }
    Ok((rows, memory))
}
