//! Decodes Parquet into columns. Only the requested leaf columns are fetched, and with a predicate
//! only the pages that have matching rows.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::{FieldRef, Fields, Schema, SchemaRef, TimeUnit};
use futures::StreamExt;
use object_store::{ObjectMeta, ObjectStore};
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, RowGroupMetaData};
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::wording::tidy;
use rainstorm_core::{Error, PARQUET_STORE, Result};
use rainstorm_macros::boxed;

use super::columns::{
    adapt_fields, are_same_times, as_read, cut_off_time, has_int96, int96_unit, wanted_leaves,
};
use super::fetch::ParquetBytes;
use super::predicate::{Predicate, RecordingFilter, RowCursor};
use super::pruning::candidates;
use super::scan::{Rows, Scan, rows_by_group, within};

/// An upper estimate of a column's decoded data at any time, from typical page and dictionary
/// sizes.
const DECODED_BYTES: i64 = 2 << 20;

/// Row groups with fewer rows are read together.
const PIECE_ROWS_MIN: u64 = 8 * TARGET_BATCH_ROWS as u64;

/// An open Parquet file, with the columns and rows to read.
pub struct ParquetFile {
    name: String,
    schema: SchemaRef,
    file: ParquetBytes,
    metadata: ArrowReaderMetadata,
    leaves: Vec<usize>,
    /// The predicate, and the leaf columns that it reads.
    predicate: Option<(Predicate, Vec<usize>)>,
    /// The rows that may match the predicate, in order.
    candidates: Vec<Range<u64>>,
    /// For each row of the file, whether it is returned.
    kept: Option<BooleanBuffer>,
    /// The warnings about the file, if its table's columns were inferred.
    inferred: Option<InputNotes>,
}

/// A reader of a range of rows of a Parquet file.
pub struct ParquetRows {
    file: Arc<ParquetFile>,
    rows: Rows,
    places: RowCursor,
    /// The row before which reading ends.
    end: u64,
    /// The estimated memory use while reading.
    held_bytes: usize,
    /// The warnings about the file, until they are taken.
    notes: InputNotes,
}

impl ParquetFile {
    /// Opens a file to read the columns of `schema`, from the rows that match `predicate`. `name`
    /// is used in messages.
    #[boxed]
    pub async fn open(
        store: Arc<dyn ObjectStore>,
        meta: ObjectMeta,
        name: &str,
        schema: &SchemaRef,
        predicate: Option<Predicate>,
    ) -> Result<Self> {
        let file = ParquetBytes::new(store, meta);
        let file = Self::open_footer(file, name, ArrowReaderOptions::new(), predicate.is_some());
        file.await?.select(schema, predicate).await
    }

    /// Opens a file whose columns are [selected](Self::select) once its footer is known. A file that
    /// `is_filtered` gets its page index too.
    #[boxed]
    pub async fn open_footer(
        mut file: ParquetBytes,
        name: &str,
        options: ArrowReaderOptions,
        is_filtered: bool,
    ) -> Result<Self> {
        let pages = if is_filtered { PageIndexPolicy::Optional } else { PageIndexPolicy::Skip };
        let metadata =
            ArrowReaderMetadata::load_async(&mut file, options.with_page_index_policy(pages));
        Ok(Self {
            metadata: metadata.await.map_err(|error| opened(name, error))?,
            name: name.to_owned(),
            schema: Arc::new(Schema::empty()),
            file,
            leaves: Vec::new(),
            predicate: None,
            candidates: Vec::new(),
            kept: None,
            inferred: None,
        })
    }

    /// Chooses the columns and the rows to read.
    #[boxed]
    pub async fn select(self, schema: &SchemaRef, predicate: Option<Predicate>) -> Result<Self> {
        let Self { name, file, metadata, .. } = &self;
        let leaves = |wanted: &SchemaRef| {
            wanted_leaves(metadata.schema().fields(), wanted.fields())
                .map_err(|reason| Error::Invalid(format!("'{name}': {reason}")))
        };
        let all_rows = 0..metadata.metadata().file_metadata().num_rows() as u64;
        let (predicate, candidates) = match predicate {
            Some(predicate) => {
                let rows = candidates(file, metadata, &predicate).await;
                let leaves = leaves(&predicate.schema)?;
                (Some((predicate, leaves)), rows.map_err(|error| opened(name, error))?)
            }
            None => (None, vec![all_rows]),
        };
        let leaves = leaves(schema)?;
        Ok(Self { schema: Arc::clone(schema), leaves, predicate, candidates, ..self })
    }

    /// Omits the rows whose bits are not set. There must be a bit for each row of the file.
    pub fn keep_only(&mut self, kept: BooleanBuffer) {
        let mut stretches: Vec<Range<u64>> = Vec::new();
        for start in (0..kept.len()).step_by(TARGET_BATCH_ROWS) {
            let block = kept.slice(start, TARGET_BATCH_ROWS.min(kept.len() - start));
            let rows = start as u64..(start + block.len()) as u64;
            match stretches.last_mut() {
                _ if !block.has_true() => {}
                Some(last) if last.end == rows.start => last.end = rows.end,
                _ => stretches.push(rows),
            }
        }
        self.candidates =
            stretches.iter().flat_map(|rows| within(&self.candidates, rows)).collect();
        self.kept = Some(kept);
    }

    /// Opens a file to read all the columns that it stores.
    #[boxed]
    pub async fn open_whole(
        store: Arc<dyn ObjectStore>,
        meta: ObjectMeta,
        name: &str,
    ) -> Result<Self> {
        Self::open_all(ParquetBytes::new(store, meta), name).await
    }

    /// Like [`open_whole`](Self::open_whole), given the file's bytes.
    #[doc(hidden)]
    #[boxed]
    pub async fn open_all(bytes: ParquetBytes, name: &str) -> Result<Self> {
        let file = Self::open_footer(bytes, name, ArrowReaderOptions::new(), false).await?;
        let mut file = file.select(&Arc::new(Schema::empty()), None).await?;
        let descriptor = file.metadata.parquet_schema();
        file.leaves = (0..descriptor.num_columns()).collect();
        file.schema = as_read(file.metadata.schema(), descriptor, TimeUnit::Nanosecond);
        Ok(file)
    }

    /// Returns the columns that are read.
    pub fn fields(&self) -> &Fields {
        self.schema.fields()
    }

    /// Returns the name for messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns all columns of the file, with their own types.
    pub fn stored_fields(&self) -> &Fields {
        self.metadata.schema().fields()
    }

    /// Returns the columns that are read, and those of the predicate.
    pub fn read_fields(&self) -> impl Iterator<Item = &FieldRef> {
        let of_predicate =
            self.predicate.iter().flat_map(|(predicate, _)| predicate.schema.fields());
        self.schema.fields().iter().chain(of_predicate)
    }

    /// Notes that the table's columns were inferred. The file's readers report `notes`.
    pub fn set_inferred(&mut self, notes: InputNotes) {
        self.inferred = Some(notes);
    }

    /// Enables prefetching of the row groups that hold `rows`. It does nothing if there is a
    /// predicate, because the needed pages are not known in advance.
    pub fn read_ahead(&mut self, rows: &Range<u64>) {
        if self.predicate.is_some() {
            return;
        }
        let metadata = self.metadata.metadata();
        let groups = rows_by_group(metadata, &within(&self.candidates, rows));
        let leaves = self.all_leaves();
        let request = |(group, _)| {
            let columns =
                leaves.iter().map(|leaf| metadata.row_group(group).column(*leaf).byte_range());
            columns.map(|(start, length)| start..start + length).collect()
        };
        self.file.expect(groups.into_iter().map(request));
    }

    /// Returns the end of a piece that starts at `row`. Pieces end at row group boundaries.
    pub fn piece_end(&self, row: u64) -> u64 {
        self.group_end(row + PIECE_ROWS_MIN)
    }

    /// Divides the rows into at most `count` ranges of whole row groups.
    pub fn parts(&self, count: usize) -> Vec<Range<u64>> {
        let (rows, count) = (self.num_rows(), count as u64);
        let mut ends: Vec<_> =
            (1..=count).map(|part| self.group_end(rows * part / count)).collect();
        ends.dedup();
        ends.into_iter().scan(0, |start, end| Some(std::mem::replace(start, end)..end)).collect()
    }

    /// Returns the first row group boundary at or after a row.
    fn group_end(&self, row: u64) -> u64 {
        let groups = self.metadata.metadata().row_groups().iter();
        let mut ends = groups.scan(0, |end, group| {
            *end += group.num_rows() as u64;
            Some(*end)
        });
        ends.find(|end| *end >= row).unwrap_or_else(|| self.num_rows())
    }

    /// Returns the total number of rows.
    pub fn num_rows(&self) -> u64 {
        self.metadata.metadata().file_metadata().num_rows() as u64
    }

    /// Starts reading a range of rows, which may end beyond the file.
    pub fn rows(self: Arc<Self>, range: Range<u64>) -> Result<ParquetRows> {
        let end = range.end.min(self.num_rows());
        let candidates = within(&self.candidates, &(range.start..end));
        let chooser = self.predicate.as_ref().map(|(predicate, _)| RecordingFilter::new(predicate));
        let places = RowCursor::new(candidates.clone(), chooser.as_ref());
        let rows = self.decode(&candidates, chooser).map_err(|error| opened(&self.name, error))?;
        let held_bytes =
            held_bytes(self.metadata.metadata(), &self.all_leaves()) + self.file.ahead_bytes();
        let notes = self.inferred.clone().unwrap_or_default();
        Ok(ParquetRows { rows, places, end, held_bytes, notes, file: self })
    }

    /// Returns the projected leaf columns and those of the predicate.
    fn all_leaves(&self) -> Vec<usize> {
        let of_predicate = self.predicate.iter().flat_map(|(_, leaves)| leaves);
        let mut leaves: Vec<usize> = self.leaves.iter().chain(of_predicate).copied().collect();
        leaves.sort_unstable();
        leaves.dedup();
        leaves
    }

    /// Starts decoding the given rows, filtered by `chooser` if there is one.
    fn decode(&self, rows: &[Range<u64>], chooser: Option<RecordingFilter>) -> ParquetResult<Rows> {
        let fields = self.read_fields().cloned().collect();
        let unit = int96_unit(&fields);
        let all_leaves = self.all_leaves();
        if unit != TimeUnit::Nanosecond || !has_int96(self.metadata.parquet_schema(), &all_leaves) {
            return self.decode_in(unit, rows, &self.leaves, chooser);
        }
        let in_unit = |unit| self.decode_in(unit, rows, &all_leaves, None);
        let rows = checked(in_unit(unit)?, in_unit(TimeUnit::Second)?);
        Ok(match chooser {
            Some(chooser) => rows.map(move |rows| Ok(chooser.filter(&rows?)?)).boxed(),
            None => rows,
        })
    }

    /// Starts decoding leaf columns of some rows, with INT96 timestamps in `unit`.
    fn decode_in(
        &self,
        unit: TimeUnit,
        rows: &[Range<u64>],
        leaves: &[usize],
        chooser: Option<RecordingFilter>,
    ) -> ParquetResult<Rows> {
        let (metadata, descriptor) = (self.metadata.metadata(), self.metadata.parquet_schema());
        let schema = as_read(self.metadata.schema(), descriptor, unit);
        let options = ArrowReaderOptions::new().with_schema(schema);
        let metadata = ArrowReaderMetadata::try_new(Arc::clone(metadata), options)?;
        let filter = chooser.zip(self.predicate.as_ref().map(|(_, leaves)| leaves.clone()));
        Scan { file: self.file.clone(), metadata, leaves: leaves.to_vec(), filter }.start(rows)
    }
}

impl ParquetRows {
    /// Returns an estimate of the memory in use, in bytes.
    pub fn memory_bytes(&self) -> usize {
        if self.ended() { 0 } else { self.held_bytes }
    }

    /// Returns the warnings about the file, the first time that it is called.
    pub fn take_notes(&mut self) -> InputNotes {
        std::mem::take(&mut self.notes)
    }

    /// Returns whether all rows are known to have been returned.
    pub fn ended(&self) -> bool {
        self.places.next().is_none()
    }

    /// Returns the row number at which reading resumes.
    pub fn next_row(&self) -> u64 {
        self.places.next().unwrap_or(self.end)
    }

    /// Returns the next rows, or `None` at the end.
    #[boxed]
    pub async fn read(&mut self) -> Result<Option<RecordBatch>> {
        let Some(rows) = self.rows.next().await else {
            self.places.end();
            return Ok(None);
        };
        let ParquetFile { name, schema, inferred, kept, .. } = self.file.as_ref();
        let rows = rows.map_err(|error| opened(name, error))?;
        if let Some(field) = inferred.as_ref().and_then(|_| cut_off_time(&rows, schema.fields())) {
            return Err(Error::Invalid(format!(
                "'{name}': column '{}' was inferred as TIME, but has fractions of a millisecond: \
                 declare it as STRING, or set 'inference.strict' = 'false' to cut them off",
                field.name()
            )));
        }
        let kept = kept.as_ref().map(|kept| self.places.bits_of_next(rows.num_rows(), kept));
        self.places.advance(rows.num_rows());
        let rows = match kept.filter(BooleanBuffer::has_false) {
            Some(kept) => filter_record_batch(&rows, &BooleanArray::new(kept, None))
                .map_err(|error| opened(name, error.into()))?,
            None => rows,
        };
        let columns = adapt_fields(rows.columns(), rows.schema_ref().fields(), schema.fields());
        columns
            .and_then(|columns| record_batch(Arc::clone(schema), columns, rows.num_rows()))
            .map(Some)
            .map_err(|error| Error::compute(format!("read rows of '{name}'"), error))
    }
}

pub(crate) fn opened(name: &str, error: ParquetError) -> Error {
    let source = match error {
        ParquetError::External(source) => source,
        other => Box::new(other),
    };
    match source.downcast::<object_store::Error>() {
        Ok(error) => Error::storage(format!("read '{name}'"), *error),
        Err(source) => {
            let source = tidy(&source.to_string()).into();
            Error::storage(
                format!("read '{name}' as parquet"),
                object_store::Error::Generic { store: PARQUET_STORE, source },
            )
        }
    }
}

/// Returns the memory needed to read leaf columns: their encoded chunks in one row group, plus a
/// decoded page and dictionary for each.
fn held_bytes(metadata: &ParquetMetaData, leaves: &[usize]) -> usize {
    let bytes = |group: &RowGroupMetaData| {
        let column = |leaf: &usize| {
            let column = group.column(*leaf);
            column.compressed_size() + column.uncompressed_size().min(DECODED_BYTES)
        };
        leaves.iter().map(column).sum::<i64>()
    };
    let largest = metadata.row_groups().iter().map(bytes).max();
    usize::try_from(largest.unwrap_or(0)).unwrap_or(0)
}

/// Rejects timestamps whose values in nanoseconds and in seconds disagree.
fn checked(rows: Rows, seconds: Rows) -> Rows {
    let check = |(rows, seconds): (ParquetResult<RecordBatch>, ParquetResult<RecordBatch>)| {
        let (rows, seconds) = (rows?, seconds?);
        if are_same_times(&rows, &seconds)? {
            return Ok(rows);
        }
        Err(ParquetError::General("timestamp out of range for TIMESTAMP(9)".to_owned()))
    };
    rows.zip(seconds).map(check).boxed()
}
