//! Reads one file of a table, or a piece of it.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::{Int64Array, RecordBatch, RecordBatchOptions};
use arrow::datatypes::{FieldRef, Fields, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::common::ScalarValue;
use object_store::ObjectMeta;

use super::position::Position;
use super::pushdown::{InFile, Predicates};
use super::text_content::TextContent;
use super::text_reader::{CsvLayout, TextFile, TextLayout, TextOrigin, TextRows};
use crate::connector::filesystem::options::{OnError, Options};
use crate::connector::filesystem::partition;
use crate::connector::filesystem::table_root::TableRoot;
use crate::connector::{Read, SplitReader};
use crate::format::{Format, Malformed, ParquetFile, ParquetRows, parse_value, shortened};
use crate::{Error, Result};

/// How many skipped rows of a file are logged.
const LOGGED_ROWS: u64 = 5;

/// The options, columns and predicates with which a file is read.
pub(crate) struct ReadRequest<'a> {
    pub(crate) options: &'a Options,
    pub(crate) table_schema: &'a SchemaRef,
    pub(crate) schema: &'a SchemaRef,
    pub(crate) predicates: &'a Predicates,
    /// The names of the order columns (rank, file and position), if the table has them.
    pub(crate) order_columns: Option<&'a [String; 3]>,
}

/// Where each column of a batch comes from.
struct Projection {
    schema: SchemaRef,
    columns: Vec<Origin>,
}

enum Origin {
    File(usize),
    /// A constant: a partition value or NULL.
    Known(ScalarValue),
    /// A number that increases within the file.
    RowNumber,
}

impl Projection {
    fn assemble(&self, rows: RecordBatch, first: i64) -> Result<RecordBatch> {
        if rows.schema_ref() == &self.schema {
            return Ok(rows);
        }
        let failed = |error| Error::compute("add the columns that a file lacks", error);
        let column = |origin: &Origin| match origin {
            Origin::File(index) => Ok(Arc::clone(rows.column(*index))),
            Origin::Known(value) => value.to_array_of_size(rows.num_rows()),
            Origin::RowNumber => {
                Ok(Arc::new(Int64Array::from_iter_values(first..first + rows.num_rows() as i64))
                    as _)
            }
        };
        let columns = self.columns.iter().map(column).collect::<Result<_, _>>().map_err(failed)?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)
            .map_err(|error| failed(error.into()))
    }
}

/// The state that all readers of a file share.
pub(crate) struct FileContext {
    name: String,
    projection: Projection,
    on_error: OnError,
    /// The number of malformed rows that were logged.
    logged_rows: AtomicU64,
}

impl FileContext {
    /// Fails for a record that exceeds a limit, without waiting for its end. If malformed rows are
    /// skipped, it is counted when it ends.
    pub(crate) fn check_unfinished(&self, oversized: Option<Malformed>) -> Result<()> {
        self.sort_out(oversized.filter(|_| self.on_error == OnError::Fail).as_slice())
    }

    /// Fails on the first malformed row, or logs the first few if they are skipped.
    fn sort_out(&self, malformed: &[Malformed]) -> Result<()> {
        for Malformed { line, reason } in malformed {
            if self.on_error == OnError::Fail {
                return Err(Error::MalformedRow {
                    location: format!("{}:{line}", self.name),
                    reason: reason.clone(),
                });
            }
            if self.logged_rows.fetch_add(1, Relaxed) < LOGGED_ROWS {
                tracing::warn!(file = self.name, line, reason, "skipped a malformed row");
            }
        }
        Ok(())
    }

    /// Logs the first few rows in which a field was replaced with NULL.
    fn log_nulled(&self, nulled: &[Malformed]) {
        let is_logged = |_: &&Malformed| self.logged_rows.fetch_add(1, Relaxed) < LOGGED_ROWS;
        for Malformed { line, reason } in nulled.iter().take_while(is_logged) {
            tracing::warn!(file = self.name, line, reason, "read a malformed field as NULL");
        }
    }
}

/// A file that has been opened for a [`ReadRequest`].
pub(crate) struct OpenFile {
    pub(crate) parts: Arc<FileContext>,
    pub(crate) rows: Opened,
}

/// The content of an open file, from a position on.
pub(crate) enum Opened {
    Text(Arc<TextLayout>, TextContent),
    Parquet(Arc<ParquetFile>),
}

impl OpenFile {
    /// Opens a file of the table at `root`. Returns `None` if partition pruning excludes it.
    pub(crate) async fn open(
        root: &TableRoot,
        meta: ObjectMeta,
        position: &Position,
        wanted: &ReadRequest<'_>,
    ) -> Result<Option<Self>> {
        let relative =
            if root.is_pattern() { meta.location.as_ref() } else { root.relative(&meta.location) };
        let name = root.display(&meta.location);
        let folders = folder_values(relative, wanted.table_schema, &name)?;
        if wanted.options.format != Format::Parquet {
            let file = TextFile { origin: TextOrigin::File(root, meta), options: wanted.options };
            return Self::open_text(&file, folders, position, wanted).await.map(Some);
        }
        let InFile::Rows(predicate) = wanted.predicates.in_file(&folders)? else { return Ok(None) };
        let (projection, in_file) = plan(&with_order(folders, &name, position, wanted), wanted);
        let store = Arc::clone(&root.store);
        let mut file = ParquetFile::open(store, meta, &name, &in_file, predicate).await?;
        if root.is_remote() {
            file.read_ahead(&(position.row..position.end()));
        }
        Ok(Some(Self::new(name, projection, Opened::Parquet(Arc::new(file)), wanted)))
    }

    /// Opens a text file at a position. `folders` are its partition values.
    pub(crate) async fn open_text(
        file: &TextFile<'_>,
        folders: Vec<(String, ScalarValue)>,
        position: &Position,
        wanted: &ReadRequest<'_>,
    ) -> Result<Self> {
        let folders = with_order(folders, &file.name(), position, wanted);
        let (projection, rows) = if wanted.options.format == Format::Csv {
            open_csv(file, folders, position, wanted).await?
        } else {
            let (projection, in_file) = plan(&folders, wanted);
            let (layout, content) = file.open_json(&in_file, position).await?;
            (projection, Opened::Text(Arc::new(layout), content))
        };
        Ok(Self::new(file.name(), projection, rows, wanted))
    }

    fn new(name: String, projection: Projection, rows: Opened, wanted: &ReadRequest<'_>) -> Self {
        let (on_error, logged_rows) = (wanted.options.on_error, AtomicU64::new(0));
        Self { parts: Arc::new(FileContext { name, projection, on_error, logged_rows }), rows }
    }
}

/// Reads a file, or a piece of it.
pub(crate) struct FileReader {
    parts: Arc<FileContext>,
    rows: FormatReader,
    position: Position,
    skipped_rows: u64,
    remaining: u64,
}

enum FormatReader {
    Text(Box<TextRows>),
    Parquet(Box<ParquetRows>),
}

impl FileReader {
    /// Reads from a position up to its end, and at most `limit` rows.
    pub(crate) fn new(file: OpenFile, position: Position, limit: Option<u64>) -> Result<Self> {
        let rows = match file.rows {
            Opened::Text(layout, content) => {
                FormatReader::Text(Box::new(TextRows::new(layout, content)?))
            }
            Opened::Parquet(file) => {
                FormatReader::Parquet(Box::new(file.rows(position.row..position.end())?))
            }
        };
        let remaining = limit.unwrap_or(u64::MAX);
        Ok(Self { parts: file.parts, rows, position, skipped_rows: 0, remaining })
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        match &mut self.rows {
            FormatReader::Parquet(rows) => {
                let found = rows.read().await?;
                self.position.row = rows.next_row();
                self.position.ended = rows.ended();
                Ok(found)
            }
            FormatReader::Text(rows) => {
                let Some(decoded) = rows.read(&self.parts).await? else { return Ok(None) };
                rows.locate(&mut self.position);
                self.parts.sort_out(&decoded.malformed)?;
                self.parts.log_nulled(&decoded.nulled);
                self.skipped_rows += decoded.malformed.len() as u64;
                Ok(Some(decoded.rows))
            }
        }
    }
}

#[async_trait]
impl SplitReader for FileReader {
    async fn read(&mut self) -> Result<Read> {
        while self.remaining > 0 {
            // Every row takes at least one line.
            let first = (self.position.lines + self.position.row) as i64;
            let Some(rows) = self.next().await? else { return Ok(Read::End) };
            let wanted = self.remaining.min(rows.num_rows() as u64);
            self.remaining -= wanted;
            if wanted > 0 {
                let rows = self.parts.projection.assemble(rows.slice(0, wanted as usize), first)?;
                return Ok(Read::Rows(rows));
            }
        }
        Ok(Read::End)
    }

    fn position(&self) -> String {
        self.position.print()
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped_rows
    }

    fn memory_bytes(&self) -> usize {
        match &self.rows {
            FormatReader::Parquet(rows) => rows.memory_bytes(),
            FormatReader::Text(rows) => rows.memory_bytes(),
        }
    }
}

/// Opens a CSV file. Columns that its header lacks are NULL, like missing partition values.
async fn open_csv(
    file: &TextFile<'_>,
    mut known: Vec<(String, ScalarValue)>,
    position: &Position,
    wanted: &ReadRequest<'_>,
) -> Result<(Projection, Opened)> {
    let declared = wanted.table_schema.fields();
    let columns = declared.iter().map(|field| field.name().clone()).collect::<Vec<_>>();
    let in_file = columns.iter().filter(|name| known.iter().all(|(known, _)| known != *name));
    let layout = file.csv_layout(&columns, in_file.cloned().collect(), position).await?;
    if layout.lets_columns_lack {
        let lacking = lacking(&layout, declared, &known, &file.name())?;
        known.extend(lacking);
    }
    let (projection, in_file) = plan(&known, wanted);
    let (layout, content) = file.open_csv(layout, &in_file, position)?;
    Ok((projection, Opened::Text(Arc::new(layout), content)))
}

/// Returns a NULL for each column that is neither in the header nor a partition value.
fn lacking(
    layout: &CsvLayout,
    declared: &Fields,
    known: &[(String, ScalarValue)],
    file: &str,
) -> Result<Vec<(String, ScalarValue)>> {
    let is_lacking = |field: &&FieldRef| {
        !layout.names.contains(field.name()) && known.iter().all(|(name, _)| name != field.name())
    };
    let null = |field: &FieldRef| {
        let name = field.name();
        if !field.is_nullable() {
            let names = shortened(&layout.names.join(", "));
            return Err(Error::Invalid(format!(
                "'{file}': there is no column '{name}' among {names}, and it is NOT NULL"
            )));
        }
        let null = ScalarValue::try_from(field.data_type());
        let null = null.map_err(|error| Error::compute("make a column of nulls", error))?;
        Ok((name.clone(), null))
    };
    declared.iter().filter(is_lacking).map(null).collect()
}

/// The reader of a finished file, which need not exist any more.
pub(crate) struct EndedReader(pub(crate) Position);

#[async_trait]
impl SplitReader for EndedReader {
    async fn read(&mut self) -> Result<Read> {
        Ok(Read::End)
    }

    fn position(&self) -> String {
        self.0.print()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

/// Adds the order columns to the constants that are not read from the file.
fn with_order(
    mut known: Vec<(String, ScalarValue)>,
    name: &str,
    position: &Position,
    wanted: &ReadRequest<'_>,
) -> Vec<(String, ScalarValue)> {
    let Some(columns) = wanted.order_columns else { return known };
    // Only files ranked by modification time can share a rank.
    let name = ScalarValue::Utf8View(wanted.options.monitor.is_some().then(|| name.to_owned()));
    known.extend(columns.iter().cloned().zip([position.rank.into(), name, ScalarValue::Null]));
    known
}

/// Returns the partition values in a file's path, for the declared columns.
fn folder_values(
    path: &str,
    table_schema: &Schema,
    name: &str,
) -> Result<Vec<(String, ScalarValue)>> {
    let mut values = Vec::new();
    for (column, text) in partition::values(path) {
        let Ok(field) = table_schema.field_with_name(&column) else { continue };
        let value = parse_value(field.data_type(), text.as_deref())
            .and_then(|array| ScalarValue::try_from_array(&array, 0).ok());
        let value = value.ok_or_else(|| {
            let text = text.unwrap_or_default();
            let expected = field.data_type();
            Error::Invalid(format!(
                "'{name}': partition value {column}={text} is not a valid {expected}"
            ))
        })?;
        values.push((column, value));
    }
    Ok(values)
}

/// Returns the source of each requested column, and the columns to read from the file.
///
/// If malformed rows are skipped, all columns are read, so that the set of rows does not depend on
/// the columns that a query uses.
fn plan(known: &[(String, ScalarValue)], wanted: &ReadRequest<'_>) -> (Projection, SchemaRef) {
    let mut in_file = Vec::new();
    let origin = |field: &FieldRef| {
        if wanted.order_columns.is_some_and(|[.., number]| field.name() == number) {
            return Origin::RowNumber;
        }
        if let Some((_, value)) = known.iter().find(|(name, _)| name == field.name()) {
            return Origin::Known(value.clone());
        }
        in_file.push(Arc::clone(field));
        Origin::File(in_file.len() - 1)
    };
    let columns = wanted.schema.fields().iter().map(origin).collect();
    if wanted.options.on_error == OnError::Skip {
        let is_wanted = |field: &&FieldRef| {
            wanted.schema.index_of(field.name()).is_ok()
                || known.iter().any(|(name, _)| name == field.name())
        };
        let declared = wanted.table_schema.fields().iter();
        in_file.extend(declared.filter(|field| !is_wanted(field)).cloned());
    }
    let projection = Projection { schema: Arc::clone(wanted.schema), columns };
    (projection, Arc::new(Schema::new(in_file)))
}
