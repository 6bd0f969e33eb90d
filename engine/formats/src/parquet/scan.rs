//! Decodes ranges of rows, and chooses between the fast path and the `parquet` crate's reader for
//! each row group.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{BooleanArray, BooleanBufferBuilder, RecordBatch};
use arrow::buffer::BooleanBuffer;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowPredicateFn, ArrowReaderMetadata, RowFilter, RowSelection,
};
use parquet::arrow::async_reader::{AsyncFileReader, ParquetRecordBatchStreamBuilder};
use parquet::errors::Result;
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};
use rainstorm_core::batch::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use rainstorm_core::memory::buffer_bytes;

use super::direct::{GroupDecoder, Layout};
use super::fetch::ParquetBytes;
use super::predicate::RecordingFilter;

/// The cache size for predicate columns that are also projected, to avoid decoding them twice.
const CHOSEN_BYTES: usize = 16 << 20;

/// The fast path decodes every value. If fewer than one in this many rows match, skipping is faster.
const ROWS_PER_MATCH_MAX: usize = 64;

pub(super) type Rows = BoxStream<'static, Result<RecordBatch>>;

/// The fetched column chunks of a row group, with the numbers of their leaves.
type Chunks = Vec<(usize, Bytes)>;

/// What to decode from a file.
pub(super) struct Scan {
    pub(super) file: ParquetBytes,
    /// With the schema to decode with.
    pub(super) metadata: ArrowReaderMetadata,
    pub(super) leaves: Vec<usize>,
    /// The predicate, and the leaf columns that it reads.
    pub(super) filter: Option<(RecordingFilter, Vec<usize>)>,
}

impl Scan {
    /// Starts decoding some rows.
    pub(super) fn start(self, rows: &[Range<u64>]) -> Result<Rows> {
        let metadata = self.metadata.metadata();
        let fitting_rows = fitting_rows(metadata, &self.leaves);
        let layout = |leaves: &[usize]| {
            let layout =
                Layout::new(self.metadata.schema(), self.metadata.parquet_schema(), leaves);
            layout.map(Arc::new)
        };
        let of_predicate = self.filter.as_ref().map(|(_, leaves)| layout(leaves));
        // The crate is as fast for flat columns, and does not copy their strings.
        let nested = layout(&self.leaves).filter(|layout| layout.has_structs());
        let (Some(layout), None | Some(Some(_))) = (nested, &of_predicate) else {
            let (groups, selection) = groups_of(metadata, rows);
            return self.with_crate(groups, selection, fitting_rows, self.filter.as_ref());
        };
        let groups = rows_by_group(metadata, rows);
        let of_predicate = of_predicate.flatten();
        let direct = Arc::new(DirectScan { scan: self, layout, of_predicate, fitting_rows });
        let start = move |(group, rows)| Arc::clone(&direct).start(group, rows);
        Ok(stream::iter(groups).then(start).try_flatten().boxed())
    }

    /// Starts the crate's reader.
    fn with_crate(
        &self,
        groups: Vec<usize>,
        selection: Option<RowSelection>,
        fitting_rows: usize,
        filter: Option<&(RecordingFilter, Vec<usize>)>,
    ) -> Result<Rows> {
        let descriptor = self.metadata.parquet_schema();
        let mask = |leaves: &[usize]| ProjectionMask::leaves(descriptor, leaves.iter().copied());
        let (file, metadata) = (self.file.clone(), self.metadata.clone());
        let mut builder = ParquetRecordBatchStreamBuilder::new_with_metadata(file, metadata)
            .with_row_groups(groups)
            .with_projection(mask(&self.leaves))
            .with_batch_size(fitting_rows.min(TARGET_BATCH_ROWS))
            .with_max_predicate_cache_size(CHOSEN_BYTES);
        if let Some(selection) = selection {
            builder = builder.with_row_selection(selection);
        }
        if let Some((filter, leaves)) = filter {
            let filter = filter.clone();
            let choose = ArrowPredicateFn::new(mask(leaves), move |rows| filter.choose(&rows));
            builder = builder.with_row_filter(RowFilter::new(vec![Box::new(choose)]));
        }
        Ok(builder.build()?.boxed())
    }
}

/// A scan whose columns the fast path supports.
struct DirectScan {
    scan: Scan,
    layout: Arc<Layout>,
    of_predicate: Option<Arc<Layout>>,
    /// The number of rows that take the bytes of a batch.
    fitting_rows: usize,
}

impl DirectScan {
    fn group(&self, group: usize) -> &RowGroupMetaData {
        self.scan.metadata.metadata().row_group(group)
    }

    fn supports(&self, group: usize) -> bool {
        self.of_predicate.iter().chain([&self.layout]).all(|it| it.supports(self.group(group)))
    }

    /// Starts decoding some rows of a row group.
    async fn start(self: Arc<Self>, group: usize, rows: Vec<Range<usize>>) -> Result<Rows> {
        let count = self.group(group).num_rows() as usize;
        let selection = RowSelection::from_consecutive_ranges(rows.into_iter(), count);
        let selection = (selection.row_count() < count).then_some(selection);
        let with_crate = |selection, filter| {
            self.scan.with_crate(vec![group], selection, self.fitting_rows, filter)
        };
        if selection.is_some() || !self.supports(group) {
            return with_crate(selection, self.scan.filter.as_ref());
        }
        let step = self.fitting_rows.min(TARGET_BATCH_ROWS);
        let lengths = (0..count).step_by(step).map(|row| step.min(count - row));
        let mut chunks = Chunks::new();
        let spans = if let (Some(layout), Some((filter, _))) =
            (&self.of_predicate, &self.scan.filter)
        {
            self.fetch(group, layout, &mut chunks).await?;
            let decoder = self.decoder(group, layout, &chunks);
            let Some(parts) = decoder.and_then(|decoder| matches(decoder, lengths, filter)) else {
                return with_crate(None, self.scan.filter.as_ref());
            };
            filter.record(parts.iter().cloned());
            if !parts.iter().any(BooleanBuffer::has_true) {
                return Ok(stream::empty().boxed());
            } else if !is_dense(&parts) {
                return with_crate(Some(selection_of(parts)), None);
            }
            joined(&parts, self.fitting_rows)
        } else {
            lengths.map(BooleanBuffer::new_set).collect()
        };
        self.fetch(group, &self.layout, &mut chunks).await?;
        let decoder = self.decoder(group, &self.layout, &chunks);
        Ok(self.batches(group, decoder, spans))
    }

    /// Adds the missing chunks of a layout.
    async fn fetch(&self, group: usize, layout: &Layout, chunks: &mut Chunks) -> Result<()> {
        let is_missing = |leaf: &usize| chunks.iter().all(|(fetched, _)| fetched != leaf);
        let leaves: Vec<_> = layout.leaves().filter(is_missing).collect();
        if !leaves.is_empty() {
            let ranges = leaves.iter().map(|leaf| self.group(group).column(*leaf).byte_range());
            let ranges = ranges.map(|(start, length)| start..start + length).collect();
            let fetched = self.scan.file.clone().get_byte_ranges(ranges).await?;
            chunks.extend(leaves.into_iter().zip(fetched));
        }
        Ok(())
    }

    fn decoder(&self, group: usize, layout: &Arc<Layout>, chunks: &Chunks) -> Option<GroupDecoder> {
        let chunk = |leaf| Some(chunks.iter().find(|(fetched, _)| *fetched == leaf)?.1.clone());
        GroupDecoder::new(layout, self.group(group), chunk)
    }

    /// Returns a batch for each span of a row group, with the rows whose bits are set. If `decoder`
    /// gives up, the crate reads the rest.
    fn batches(
        self: Arc<Self>,
        group: usize,
        mut decoder: Option<GroupDecoder>,
        spans: Vec<BooleanBuffer>,
    ) -> Rows {
        let (mut spans, mut row) = (spans.into_iter(), 0);
        let next = move || {
            let span = spans.next()?;
            let selected = span.has_false().then_some(&span);
            if let Some(batch) = decoder.as_mut().and_then(|it| it.read(span.len(), selected)) {
                row += span.len();
                return Some(Ok(stream::iter((batch.num_rows() > 0).then_some(Ok(batch))).boxed()));
            }
            decoder = None;
            let rest = [BooleanBuffer::new_unset(row), span].into_iter().chain(&mut spans);
            Some(self.scan.with_crate(
                vec![group],
                Some(selection_of(rest)),
                self.fitting_rows,
                None,
            ))
        };
        stream::iter(std::iter::from_fn(next)).try_flatten().boxed()
    }
}

/// Evaluates a predicate on consecutive parts of a row group. Errors are left to the crate's reader.
fn matches(
    mut decoder: GroupDecoder,
    lengths: impl Iterator<Item = usize>,
    filter: &RecordingFilter,
) -> Option<Vec<BooleanBuffer>> {
    let part = |rows| Some(filter.evaluate(&decoder.read(rows, None)?).ok()?.values().clone());
    lengths.map(part).collect()
}

/// Returns whether the matches are so many, and so evenly spread, that no page is worth skipping.
fn is_dense(parts: &[BooleanBuffer]) -> bool {
    // The last part may be too short to tell.
    let judged = parts.len().saturating_sub(1).max(1);
    parts.iter().take(judged).all(|part| part.count_set_bits() * ROWS_PER_MATCH_MAX >= part.len())
}

/// Joins consecutive parts into spans of at most `rows_max` rows, whose matches fit into a batch.
fn joined(parts: &[BooleanBuffer], rows_max: usize) -> Vec<BooleanBuffer> {
    let (mut spans, mut span, mut matches) = (Vec::new(), BooleanBufferBuilder::new(0), 0);
    for part in parts {
        let added = part.count_set_bits();
        if matches + added > TARGET_BATCH_ROWS || span.len() + part.len() > rows_max {
            spans.push(span.finish());
            matches = 0;
        }
        span.append_buffer(part);
        matches += added;
    }
    spans.push(span.finish());
    spans
}

fn selection_of(parts: impl IntoIterator<Item = BooleanBuffer>) -> RowSelection {
    let filters: Vec<_> = parts.into_iter().map(|part| BooleanArray::new(part, None)).collect();
    RowSelection::from_filters(&filters)
}

/// Returns how many rows take the bytes of a batch, in the row group with the widest rows.
fn fitting_rows(metadata: &ParquetMetaData, leaves: &[usize]) -> usize {
    let groups = metadata.row_groups().iter();
    let group_rows = |group: &RowGroupMetaData| {
        let decoded_bytes = |leaf: &usize| {
            let column = group.column(*leaf);
            column.uncompressed_size().max(column.unencoded_byte_array_data_bytes().unwrap_or(0))
        };
        let bytes = leaves.iter().map(decoded_bytes).sum::<i64>();
        (buffer_bytes(TARGET_BATCH_BYTES) as i64).saturating_mul(group.num_rows()) / bytes.max(1)
    };
    let rows = groups.filter(|group| group.num_rows() > 0).map(group_rows).min();
    // Not every writer records the size of decoded values, which can be far larger than encoded ones.
    rows.unwrap_or(i64::MAX).clamp(1, 8 * TARGET_BATCH_ROWS as i64) as usize
}

/// Intersects row ranges with a range.
pub(super) fn within(rows: &[Range<u64>], range: &Range<u64>) -> Vec<Range<u64>> {
    let parts = rows.iter().map(|part| part.start.max(range.start)..part.end.min(range.end));
    parts.filter(|part| !part.is_empty()).collect()
}

/// Returns the row groups that contain any of the rows, each with its part of them.
pub(super) fn rows_by_group(
    metadata: &ParquetMetaData,
    rows: &[Range<u64>],
) -> Vec<(usize, Vec<Range<usize>>)> {
    let (mut groups, mut begin) = (Vec::new(), 0);
    for (index, group) in metadata.row_groups().iter().enumerate() {
        let end = begin + group.num_rows() as u64;
        let place = |part: Range<u64>| (part.start - begin) as usize..(part.end - begin) as usize;
        let found: Vec<_> = within(rows, &(begin..end)).into_iter().map(place).collect();
        if !found.is_empty() {
            groups.push((index, found));
        }
        begin = end;
    }
    groups
}

/// Returns the row groups that contain any of the rows, and a selection within them unless all
/// their rows are included.
fn groups_of(
    metadata: &ParquetMetaData,
    rows: &[Range<u64>],
) -> (Vec<usize>, Option<RowSelection>) {
    let (mut groups, mut wanted, mut count) = (Vec::new(), Vec::new(), 0);
    for (group, rows) in rows_by_group(metadata, rows) {
        wanted.extend(rows.into_iter().map(|part| count + part.start..count + part.end));
        groups.push(group);
        count += metadata.row_group(group).num_rows() as usize;
    }
    let selection = RowSelection::from_consecutive_ranges(wanted.into_iter(), count);
    (groups, (selection.row_count() < count).then_some(selection))
}
