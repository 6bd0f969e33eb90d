//! Fetches the bytes of a Parquet file, and prefetches the next row group while one is decoded.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{
    FileMetaData, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData,
};
use rainstorm_core::sync::lock;
use tokio_util::task::AbortOnDropHandle;

use super::column_ids::by_ids;

/// The size of the first read from the end of a file, which covers most footers.
const FOOTER_BYTES: usize = 64 << 10;

/// The byte ranges that are requested together: the projected columns of a row group.
pub(crate) type Request = Vec<Range<u64>>;

type Fetch = AbortOnDropHandle<Result<Vec<Bytes>>>;

/// Reads byte ranges of a file. Clones share prefetched data.
#[derive(Clone)]
pub struct ParquetBytes {
    store: Arc<dyn ObjectStore>,
    meta: ObjectMeta,
    /// The expected requests, in order.
    expected: Arc<[Request]>,
    ahead: Arc<Mutex<Ahead>>,
    /// Whether its columns have the names that other programs see, even if it records their ids.
    keeps_names: bool,
}

#[derive(Default)]
struct Ahead {
    /// The prefetches, by the index of their request.
    fetches: BTreeMap<usize, Fetch>,
    /// The last request that was prefetched. Earlier ones are never prefetched again, so nothing is
    /// fetched twice.
    last: usize,
}

impl ParquetBytes {
    pub fn new(store: Arc<dyn ObjectStore>, meta: ObjectMeta) -> Self {
        Self { store, meta, expected: Arc::default(), ahead: Arc::default(), keeps_names: false }
    }

    /// Chooses whether to ignore the ids of the columns, as for a copy of a managed relation's file.
    #[doc(hidden)]
    #[must_use]
    pub fn keeping_names(self, keeps_names: bool) -> Self {
        Self { keeps_names, ..self }
    }

    /// Announces the coming requests. Each is prefetched when the previous one is made.
    pub fn expect(&mut self, requests: impl Iterator<Item = Request>) {
        self.expected = requests.collect();
    }

    /// Returns the maximum size of the prefetched data, in bytes.
    pub(crate) fn ahead_bytes(&self) -> usize {
        let bytes = |request: &Request| request.iter().map(|it| it.end - it.start).sum::<u64>();
        self.expected.iter().skip(1).map(bytes).max().unwrap_or(0) as usize
    }

    /// Starts prefetching the next request, and returns this request's prefetch, if any.
    fn advance(&self, request: &Request) -> Option<Fetch> {
        let place = self.expected.iter().position(|expected| expected == request)?;
        let mut ahead = lock(&self.ahead);
        if ahead.last <= place {
            ahead.last = place + 1;
            if let Some(next) = self.expected.get(place + 1).cloned() {
                let (store, file) = (Arc::clone(&self.store), self.meta.clone());
                let fetch =
                    rainstorm_base::spawn(async move { fetched(&*store, &file, &next).await });
                ahead.fetches.insert(place + 1, AbortOnDropHandle::new(fetch));
            }
        }
        ahead.fetches.remove(&place)
    }
}

/// Fetches ranges of a file, and fails if the file may have been replaced.
async fn fetched(
    store: &dyn ObjectStore,
    file: &ObjectMeta,
    ranges: &Request,
) -> Result<Vec<Bytes>> {
    let replaced = || ParquetError::External("it was replaced while it was read".into());
    // A weak etag matches no condition.
    let if_match = file.e_tag.clone().filter(|etag| !etag.starts_with("W/"));
    if let Some(span) = dense_span(ranges).filter(|_| if_match.is_some()) {
        let options =
            GetOptions { if_match, range: Some(span.clone().into()), ..GetOptions::default() };
        let bytes = match store.get_opts(&file.location, options).await {
            Ok(found) if found.meta.e_tag == file.e_tag => found.bytes().await?,
            Ok(_) | Err(object_store::Error::Precondition { .. }) => return Err(replaced()),
            Err(error) => return Err(error.into()),
        };
        if bytes.len() as u64 != span.end - span.start {
            return Err(ParquetError::EOF("a column ends beyond the end of the file".to_owned()));
        }
        let offset = |at: u64| (at - span.start) as usize;
        return Ok(ranges
            .iter()
            .map(|range| bytes.slice(offset(range.start)..offset(range.end)))
            .collect());
    }
    let bytes = store.get_ranges(&file.location, ranges).await;
    if file.e_tag.is_some() && store.head(&file.location).await?.e_tag != file.e_tag {
        return Err(replaced());
    }
    Ok(bytes?)
}

/// Returns the range that covers all ranges, if they fill at least two thirds of it. One conditional
/// request then replaces the reads and the check of the file's version.
fn dense_span(ranges: &Request) -> Option<Range<u64>> {
    let start = ranges.iter().map(|range| range.start).min()?;
    let end = ranges.iter().map(|range| range.end).max()?;
    let mut lengths = ranges.iter().map(|range| range.end.checked_sub(range.start));
    let wanted = lengths.try_fold(0_u64, |sum, length| sum.checked_add(length?))?;
    (start < end && end - start <= wanted.saturating_add(wanted / 2)).then_some(start..end)
}

impl AsyncFileReader for ParquetBytes {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes>> {
        self.store.get_range(&self.meta.location, range).map(|bytes| Ok(bytes?)).boxed()
    }

    fn get_byte_ranges(&mut self, ranges: Request) -> BoxFuture<'_, Result<Vec<Bytes>>> {
        let fetch = async move {
            match self.advance(&ranges) {
                Some(fetch) => fetch.await.map_err(|error| ParquetError::External(error.into()))?,
                None => fetched(&*self.store, &self.meta, &ranges).await,
            }
        };
        fetch.boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        options: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, Result<Arc<ParquetMetaData>>> {
        let size = self.meta.size;
        let reader = ParquetMetaDataReader::new()
            .with_prefetch_hint(Some(FOOTER_BYTES))
            .with_arrow_reader_options(options);
        let load = async move {
            let metadata = recounted(reader.load_and_finish(&mut *self, size).await?);
            let file = if self.keeps_names { None } else { by_ids(metadata.file_metadata())? };
            Ok(Arc::new(match file {
                Some(file) => with_file(&metadata, file),
                None => metadata,
            }))
        };
        load.boxed()
    }
}

/// Makes the footer's number of rows that of the row groups. Some writers leave it at 0.
fn recounted(metadata: ParquetMetaData) -> ParquetMetaData {
    let counts = metadata.row_groups().iter().map(RowGroupMetaData::num_rows);
    let rows = counts.fold(0, i64::saturating_add);
    let file = metadata.file_metadata();
    if file.num_rows() == rows {
        return metadata;
    }
    let file = FileMetaData::new(
        file.version(),
        rows,
        file.created_by().map(str::to_owned),
        file.key_value_metadata().cloned(),
        file.schema_descr_ptr(),
        file.column_orders().cloned(),
    );
    with_file(&metadata, file)
}

fn with_file(metadata: &ParquetMetaData, file: FileMetaData) -> ParquetMetaData {
    ParquetMetaData::new(file, metadata.row_groups().to_vec())
        .into_builder()
        .set_column_index(metadata.column_index().cloned())
        .set_offset_index(metadata.offset_index().cloned())
        .build()
}
