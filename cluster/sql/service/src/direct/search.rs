//! Reads the rows of a relation, through an index if the query has one.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::{concat_batches, take_record_batch};
use futures::TryStreamExt as _;
use rainstorm_core::batch::record_batch;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_planner::indexed::{Access, Path, Search, TableRead, Top};
use rainstorm_relation::Snapshot;
use rainstorm_relation::index::{KeyRange, encode};
use rainstorm_timeline::{Found, Probe, Timestamp, stored_bytes};

use super::{Declined, Executor, Limits, Result};
use crate::key_order::order_by;

/// A scan is quicker than an index that selects more than the rows of its relation divided by this.
const SCAN_DIVISOR: u64 = 8;
/// Files are scanned only if they have at most the limit of bytes divided by this.
const FILES_DIVISOR: usize = 16;

/// The rows that a search has kept so far.
pub(super) struct Kept<'a> {
    read: &'a TableRead,
    top: Option<&'a Top>,
    batches: Vec<RecordBatch>,
    rows: usize,
    bytes: usize,
    rows_read: usize,
    rows_read_max: usize,
}

impl Kept<'_> {
    /// Returns how many rows to read next, or `None` if it has the first rows and all that tie with them.
    fn wanted(&self) -> Result<Option<usize>> {
        let room = self.rows_read_max - self.rows_read + 1;
        let Some(Top { count, ties, .. }) = self.top else { return Ok(Some(room)) };
        if *count == 0
            || self.rows >= *count
                && (ties.is_empty() || self.ties_at(count - 1)? != self.ties_at(self.rows - 1)?)
        {
            return Ok(None);
        }
        Ok(Some(count.saturating_sub(self.rows).max(self.rows_read).min(room)))
    }

    /// Returns the encoded values of a row in the columns that the index has in order.
    fn ties_at(&self, mut row: usize) -> Result<Vec<u8>> {
        for batch in &self.batches {
            if row < batch.num_rows() {
                let ties = self.top.iter().flat_map(|top| &top.ties);
                let values: Vec<_> =
                    ties.map(|column| batch.column(*column).slice(row, 1)).collect();
                return Ok(encode(&values)?.row(0).data().to_vec());
            }
            row -= batch.num_rows();
        }
        Err(Declined)
    }

    pub(super) fn finish(mut self) -> Result<RecordBatch> {
        if self.batches.len() == 1 {
            return Ok(self.batches.remove(0));
        }
        Ok(concat_batches(&self.read.output, &self.batches)?)
    }
}

impl Executor<'_> {
    /// Finds the rows of a lookup in the keyed store, if that needs no wait. Returns the session's new floor.
    pub(crate) fn find_at_once(
        &mut self,
        floor: Timestamp,
        (read, access): (&TableRead, &Access),
    ) -> Result<Option<Timestamp>> {
        let values = self.index_values(read, access)?;
        let found = self.timeline.find_at_once(floor, self.probe(read, &access.index), &values)?;
        Ok(found.map(|(found, floor)| {
            self.found = Some(found);
            floor
        }))
    }

    pub(super) async fn search(&mut self, Search { read, path }: &Search) -> Result<RecordBatch> {
        match path {
            Path::Scan => Box::pin(self.scan(read, &[])).await,
            Path::Listing(key) => Box::pin(self.scan(read, key)).await,
            Path::Index(access) => {
                let mut kept = self.keeping(read, access.top.as_ref());
                match self.found.take() {
                    Some(found) => self.drain(found, &mut kept).await?,
                    None => Box::pin(self.read_index(access, &mut kept)).await?,
                }
                kept.finish()
            }
        }
    }

    pub(super) fn snapshot(&self, read: &TableRead) -> Result<&Snapshot> {
        self.snapshots.get(read.relation.url()).ok_or(Declined)
    }

    fn probe<'b>(&self, read: &'b TableRead, index: &'b [usize]) -> Probe<'b> {
        let TableRead { relation, columns, schema, .. } = read;
        Probe { relation, index, columns, schema, entries_max: Limits::ATTEMPTS * self.limits.rows }
    }

    pub(super) fn keeping<'b>(&self, read: &'b TableRead, top: Option<&'b Top>) -> Kept<'b> {
        let mut rows_read_max = self.limits.rows;
        if rows_read_max > Limits::INLINE.rows {
            let stored = self.snapshot(read).map_or(0, Snapshot::estimated_rows);
            rows_read_max =
                ((stored / SCAN_DIVISOR) as usize).clamp(Limits::INLINE.rows, rows_read_max);
        }
        Kept { read, top, batches: Vec::new(), rows: 0, bytes: 0, rows_read: 0, rows_read_max }
    }

    /// Keeps the rows that have one of these values in the first columns of an index.
    pub(super) async fn look_up(
        &mut self,
        index: &[usize],
        values: &[ArrayRef],
        kept: &mut Kept<'_>,
    ) -> Result<()> {
        let (snapshot, probe) = (self.snapshot(kept.read)?, self.probe(kept.read, index));
        let found = self.timeline.find_values(snapshot, probe, values).await?;
        self.drain(found, kept).await
    }

    async fn read_index(&mut self, access: &Access, kept: &mut Kept<'_>) -> Result<()> {
        let (read, order) = (kept.read, access.top.as_ref().and_then(|top| top.order));
        let values = self.index_values(read, access)?;
        if values.first().is_some_and(|column| column.is_empty()) {
            return Ok(());
        }
        if access.bounds.is_empty() && order.is_none() && !values.is_empty() {
            return self.look_up(&access.index, &values, kept).await;
        }
        let rest = read.relation.key.iter().filter(|column| !access.index.contains(column));
        let next = access.index.iter().chain(rest).nth(values.len()).ok_or(Declined)?;
        let next = read.relation.schema.field(*next);
        let Some((lower, upper)) = self.bounds(&access.bounds, next.data_type())? else {
            return Ok(());
        };
        let (lower, upper) = (lower.as_ref().map(Vec::as_slice), upper.as_ref().map(Vec::as_slice));
        let prefixes = KeyRange::of_values(&values)?;
        let mut passes: Vec<Vec<_>> =
            vec![prefixes.iter().map(|prefix| prefix.then_between(lower, upper)).collect()];
        if access.bounds.is_empty() && next.is_nullable() {
            let position = usize::from(!order.is_some_and(|order| order.nulls_first));
            passes.insert(position, prefixes.iter().map(KeyRange::then_null).collect());
        }
        for ranges in passes {
            if kept.wanted()?.is_none() {
                break;
            }
            let (snapshot, probe) = (self.snapshot(read)?, self.probe(read, &access.index));
            let is_descending = order.is_some_and(|order| order.descending);
            let found = self.timeline.find_ranges(snapshot, probe, ranges, is_descending).await?;
            self.drain(found, kept).await?;
        }
        Ok(())
    }

    async fn drain(&mut self, mut found: Found, kept: &mut Kept<'_>) -> Result<()> {
        while let Some(wanted) = kept.wanted()?
            && let Some(rows) = found.next(wanted).await?
        {
            self.keep(rows, kept)?;
        }
        Ok(())
    }

    /// Counts stored rows, and keeps the result of their steps.
    fn keep(&mut self, rows: RecordBatch, kept: &mut Kept<'_>) -> Result<()> {
        kept.rows_read += rows.num_rows();
        kept.bytes += row_bytes(&rows);
        let is_within = rows.num_rows() <= self.rows_left
            && kept.rows_read <= kept.rows_read_max
            && kept.bytes <= self.limits.bytes;
        self.rows_left = self.rows_left.saturating_sub(rows.num_rows());
        is_within.then_some(()).ok_or(Declined)?;
        let rows = kept.read.steps.iter().try_fold(rows, |rows, step| self.step(rows, step))?;
        kept.rows += rows.num_rows();
        kept.batches.push(rows);
        Ok(())
    }

    /// Reads all rows, in the order of the `sorted` columns among those that are read.
    async fn scan(&mut self, read: &TableRead, sorted: &[usize]) -> Result<RecordBatch> {
        let snapshot = self.snapshot(read)?;
        let rows_max = if sorted.is_empty() {
            self.limits.rows / SCAN_DIVISOR as usize
        } else {
            self.limits.rows
        };
        let rows_max = rows_max.max(Limits::INLINE.rows);
        // The estimate includes the rows that have been replaced.
        let are_files_small = || {
            stored_bytes(snapshot) <= (self.limits.bytes / FILES_DIVISOR) as u64
                && snapshot.estimated_rows() <= (Limits::ATTEMPTS * rows_max) as u64
        };
        let mut batches = match self.timeline.cached_rows(snapshot, &read.relation).await {
            Some(batches) => batches,
            None if are_files_small() => snapshot.read(&read.relation.schema, self.context),
            None => return Err(Declined),
        };
        let (mut all, mut count, mut bytes) = (Vec::new(), 0, 0);
        while let Some(rows) = batches.try_next().await? {
            let columns = read.columns.iter().map(|column| Arc::clone(rows.column(*column)));
            let rows = record_batch(Arc::clone(&read.schema), columns.collect(), rows.num_rows())?;
            (count, bytes) = (count + rows.num_rows(), bytes + row_bytes(&rows));
            (count <= rows_max && bytes <= self.limits.bytes).then_some(()).ok_or(Declined)?;
            all.push(rows);
        }
        let mut rows = concat_batches(&read.schema, &all)?;
        if !sorted.is_empty() {
            rows = take_record_batch(&rows, &order_by(&rows, sorted, None)?)?;
        }
        let mut kept = Kept { rows_read_max: rows_max, ..self.keeping(read, None) };
        self.keep(rows, &mut kept)?;
        kept.finish()
    }
}
