//! Reads one file of a table, or a piece of it.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{FieldRef, Fields, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::common::ScalarValue;
use object_store::ObjectMeta;
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use rainstorm_core::connector::stored_columns::fill_of;
use rainstorm_core::connector::{ConnectorContext, Read, RowDetails, SplitReader, TableLayout};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::wording::shortened;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Format, Kind, ParquetFile, ParquetRows, parse_value};
use rainstorm_macros::boxed;
use rainstorm_table::options::Options;
use rainstorm_table::partition;
use rainstorm_table::table_root::TableRoot;

use super::context::{ColumnSource, FileContext, Places, Projection};
use super::file_metadata;
use super::messages::MessageRows;
use super::position::Position;
use super::pushdown::{InFile, Predicates};
use super::text_content::TextContent;
use super::text_file::{TextFile, TextOrigin};
use super::text_reader::{CsvLayout, TextLayout, TextRows};
use crate::infer::compare_footer;

/// The options, columns and predicates with which a file is read.
pub struct ReadRequest<'a> {
    pub options: &'a Options,
    pub table_schema: &'a SchemaRef,
    pub schema: &'a SchemaRef,
    pub predicates: &'a Predicates,
    /// The names of the order columns (rank, file and position), if the table has them.
    pub order_columns: Option<&'a [String; 3]>,
    /// The name of the file in which the rows were found, if that may not be the file that is read.
    pub first_name: Option<&'a str>,
    pub context: &'a ConnectorContext,
}

/// A file that has been opened for a [`ReadRequest`].
pub struct OpenFile {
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
    #[boxed]
    pub async fn open(
        root: &TableRoot,
        meta: ObjectMeta,
        position: &Position,
        wanted: &ReadRequest<'_>,
    ) -> Result<Option<Self>> {
        let relative =
            if root.is_pattern() { meta.location.as_ref() } else { root.relative(&meta.location) };
        let name = root.display(&meta.location);
        let mut folders = folder_values(relative, wanted, &name)?;
        folders.extend(file_metadata::values(Some(&meta)));
        if wanted.options.format != Format::Parquet {
            let file = TextFile { origin: TextOrigin::File(root, meta), options: wanted.options };
            return Self::open_text(&file, folders, position, wanted).await.map(Some);
        }
        let open = |is_filtered| {
            let bytes = root.parquet_bytes(meta.clone());
            ParquetFile::open_footer(bytes, &name, ArrowReaderOptions::new(), is_filtered)
        };
        if !wanted.options.added_columns.is_empty() {
            let InFile::Rows(_) = wanted.predicates.in_file(&folders)? else { return Ok(None) };
            let lacking = lacking_added(open(false).await?.stored_fields(), &folders, wanted)?;
            folders.extend(lacking);
        }
        let InFile::Rows(predicate) = wanted.predicates.in_file(&folders)? else { return Ok(None) };
        let (projection, in_file) = plan(&with_order(folders, &name, position, wanted), wanted);
        let mut file = open(predicate.is_some()).await?.select(&in_file, predicate).await?;
        if wanted.options.values.is_inferred {
            file.set_inferred(compare_footer(&file, wanted.table_schema.fields())?);
        }
        if root.is_remote() {
            file.read_ahead(&(position.row..position.end()));
        }
        Ok(Some(Self::new(&name, projection, Opened::Parquet(Arc::new(file)), wanted)))
    }

    /// Opens a text file at a position. `folders` are its partition values and its metadata.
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
            let stored = stored_columns(&folders, wanted);
            let (layout, content) = match wanted.options.format.messages() {
                Some(format) => {
                    let spec = wanted.options.codec_spec(stored, in_file, wanted.context);
                    file.open_messages(format, spec, position).await?
                }
                None => file.open_json(&stored, &in_file, position).await?,
            };
            (projection, Opened::Text(Arc::new(layout), content))
        };
        Ok(Self::new(&file.name(), projection, rows, wanted))
    }

    fn new(name: &str, projection: Projection, rows: Opened, wanted: &ReadRequest<'_>) -> Self {
        let parts = FileContext::new(name, projection, wanted.options.policy.clone());
        Self { parts: Arc::new(parts), rows }
    }
}

/// Reads a file, or a piece of it.
pub struct FileReader {
    parts: Arc<FileContext>,
    rows: FormatReader,
    position: Position,
    skipped_rows: u64,
    remaining: u64,
    details: RowDetails,
}

enum FormatReader {
    Text(Box<TextRows>),
    Messages(Box<MessageRows>),
    Parquet(Box<ParquetRows>),
}

impl FileReader {
    /// Reads from a position up to its end, and at most `limit` rows.
    pub fn new(file: OpenFile, position: Position, limit: Option<u64>) -> Result<Self> {
        let rows = match file.rows {
            Opened::Text(layout, content) => match layout.messages() {
                Some(layout) => {
                    FormatReader::Messages(Box::new(MessageRows::new(layout, content)?))
                }
                None => FormatReader::Text(Box::new(TextRows::new(layout, content, &file.parts)?)),
            },
            Opened::Parquet(file) => {
                FormatReader::Parquet(Box::new(file.rows(position.row..position.end())?))
            }
        };
        let remaining = limit.unwrap_or(u64::MAX);
        Ok(Self {
            parts: file.parts,
            rows,
            position,
            skipped_rows: 0,
            remaining,
            details: RowDetails::default(),
        })
    }

    /// Returns the next rows, and sets their details.
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        let decoded = match &mut self.rows {
            FormatReader::Parquet(rows) => {
                let before = rows.next_row();
                let found = rows.read().await?;
                self.position.row = rows.next_row();
                self.position.ended = rows.ended();
                let count = found.as_ref().map_or(0, RecordBatch::num_rows) as u64;
                let has_gaps = before + count != self.position.row;
                let places = if has_gaps { Places::Unknown } else { Places::RowsAfter(before) };
                self.details.origins = Some(self.parts.origins(places));
                return Ok(found);
            }
            FormatReader::Text(rows) => {
                let Some(decoded) = rows.read(&self.parts).await? else { return Ok(None) };
                rows.locate(&mut self.position);
                decoded
            }
            FormatReader::Messages(rows) => {
                let Some(decoded) = rows.read(&self.parts).await? else { return Ok(None) };
                rows.locate(&mut self.position);
                decoded
            }
        };
        self.details.rejected = self.parts.rejected(decoded.malformed)?;
        self.details.weights = decoded.weights;
        self.details.origins = Some(self.parts.origins(Places::Records(decoded.origins)));
        self.parts.log_nulled(&decoded.nulled);
        self.skipped_rows += self.details.rejected.len() as u64;
        Ok(Some(decoded.rows))
    }
}

#[async_trait]
impl SplitReader for FileReader {
    async fn read(&mut self) -> Result<Read> {
        while self.remaining > 0 {
            // Every row takes at least one line.
            let first = (self.position.lines + self.position.row) as i64;
            let Some(rows) = self.next().await? else { break };
            let wanted = self.remaining.min(rows.num_rows() as u64) as usize;
            self.remaining -= wanted as u64;
            if wanted > 0 || !self.details.rejected.is_empty() {
                self.details.weights = self.details.weights.take().map(|it| it.slice(0, wanted));
                let rows = self.parts.projection.assemble(rows.slice(0, wanted), first)?;
                return Ok(Read::Rows(rows));
            }
        }
        self.details = RowDetails::default();
        Ok(Read::End)
    }

    fn take_details(&mut self) -> RowDetails {
        std::mem::take(&mut self.details)
    }

    fn take_notes(&mut self) -> InputNotes {
        match &mut self.rows {
            FormatReader::Text(rows) => rows.take_notes(),
            FormatReader::Parquet(rows) => rows.take_notes(),
            FormatReader::Messages(rows) => rows.take_notes(),
        }
    }

    fn position(&self) -> String {
        self.position.print()
    }

    fn joins_inputs(&self) -> bool {
        self.parts.is_compacted()
    }

    fn skipped_rows(&self) -> u64 {
        self.skipped_rows
    }

    fn memory_bytes(&self) -> usize {
        match &self.rows {
            FormatReader::Parquet(rows) => rows.memory_bytes(),
            FormatReader::Text(rows) => rows.memory_bytes(),
            FormatReader::Messages(rows) => rows.memory_bytes(),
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
        missing_value(field)
    };
    declared.iter().filter(is_lacking).map(null).collect()
}

/// Returns the value of each column that ALTER TABLE added after a Parquet file was written.
fn lacking_added(
    stored: &Fields,
    known: &[(String, ScalarValue)],
    wanted: &ReadRequest<'_>,
) -> Result<Vec<(String, ScalarValue)>> {
    let is_lacking = |field: &&FieldRef| {
        wanted.options.added_columns.contains(field.name())
            && stored.find(field.name()).is_none()
            && known.iter().all(|(name, _)| name != field.name())
    };
    wanted.table_schema.fields().iter().filter(is_lacking).map(missing_value).collect()
}

fn missing_value(field: &FieldRef) -> Result<(String, ScalarValue)> {
    let value = fill_of(field).map_err(|error| Error::compute("fill a missing column", error))?;
    Ok((field.name().clone(), value))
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
    // The changes of one file keep their order when a compaction moves the unread ones.
    let name = wanted.first_name.filter(|_| position.moved.is_some()).unwrap_or(name);
    // Only files ranked by modification time can share a rank.
    let name = ScalarValue::Utf8View(wanted.options.monitor.is_some().then(|| name.to_owned()));
    known.extend(columns.iter().cloned().zip([position.rank.into(), name, ScalarValue::Null]));
    known
}

/// Returns the partition values in a file's path, for the declared columns.
fn folder_values(
    path: &str,
    wanted: &ReadRequest<'_>,
    name: &str,
) -> Result<Vec<(String, ScalarValue)>> {
    let mut values = Vec::new();
    for (column, text) in partition::values(path) {
        let Ok(field) = wanted.table_schema.field_with_name(&column) else { continue };
        if wanted.options.values.is_inferred
            && let (Some(kind), Some(text)) = (Kind::of_column(field.data_type()), &text)
            && !kind.keeps(text, '.')
        {
            return Err(Error::Invalid(format!(
                "'{name}': partition value {column}={text} does not fit the inferred type {}: \
                 infer the columns again, or declare them",
                kind.sql()
            )));
        }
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

/// Returns the columns of the table that a file holds.
fn stored_columns(known: &[(String, ScalarValue)], wanted: &ReadRequest<'_>) -> SchemaRef {
    let mut fields = TableLayout::of(wanted.table_schema).physical.fields().to_vec();
    fields.retain(|field| known.iter().all(|(name, _)| name != field.name()));
    Arc::new(Schema::new(fields))
}

/// Returns the source of each requested column, and the columns to read from the file.
///
/// If malformed rows are skipped, all columns are read, so that the set of rows does not depend on
/// the columns that a query uses.
fn plan(known: &[(String, ScalarValue)], wanted: &ReadRequest<'_>) -> (Projection, SchemaRef) {
    let mut in_file = Vec::new();
    let origin = |field: &FieldRef| {
        if wanted.order_columns.is_some_and(|[.., number]| field.name() == number) {
            return ColumnSource::RowNumber;
        }
        if let Some((_, value)) = known.iter().find(|(name, _)| name == field.name()) {
            return ColumnSource::Known(value.clone());
        }
        in_file.push(Arc::clone(field));
        ColumnSource::File(in_file.len() - 1)
    };
    let columns = wanted.schema.fields().iter().map(origin).collect();
    // A message format validates the other columns itself.
    if !wanted.options.policy.fails() && wanted.options.format.messages().is_none() {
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
