//! Encodes rows as the bytes of a CSV, JSON or Parquet file.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, FieldRef, Fields, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::json::writer::LineDelimited;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::arrow::{ArrowWriter, add_encoded_arrow_schema_to_metadata};
use parquet::basic::{Compression as ParquetCompression, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::{Error, Result};

use super::csv::first_row::FirstRowGuard;
use super::csv::scalars::ScalarColumns;
use super::csv::writer::{write_header, write_records};
use super::json::values::JsonValues;
use super::parquet::column_ids::Named;
use super::parquet::intervals::{stored_rows, stored_schema};
use super::{Compression, Compressor, CsvStyle, Format, ValueRules};

/// The maximum number of rows in a row group, which is encoded in memory before it is written.
const GROUP_ROWS: usize = 96 << 10;
/// The maximum size of a row group, which limits groups of wide rows.
const GROUP_BYTES: usize = 32 << 20;
/// The size at which a column gives up its dictionary. A larger one costs more time than compressing the
/// values does.
const DICTIONARY_BYTES: usize = 128 << 10;
/// The number of rows in a page of a sorted file. A lookup by key decodes one page of each column.
const SORTED_PAGE_ROWS: usize = 4 << 10;
/// The footer memory per column chunk, in bytes: statistics and indexes.
const CHUNK_FOOTER_BYTES: usize = 1 << 10;
/// The buffer of a Parquet writer, in bytes.
const BUFFER_BYTES: usize = 8 << 10;

/// Encodes the rows of one file.
pub struct Encoder(Kind);

enum Kind {
    Csv {
        style: CsvStyle,
        rules: ValueRules,
        header_written: bool,
        /// Present until it has decided whether a file without a header needs one.
        guard: Option<Box<FirstRowGuard>>,
        compressor: Compressor,
    },
    Json(Compressor, JsonValues),
    Parquet(Box<ArrowWriter<Vec<u8>>>),
}

impl Encoder {
    /// Creates the encoder of a Parquet file that is read only once, and so is neither compressed nor indexed.
    #[doc(hidden)]
    pub fn plain_parquet(schema: &SchemaRef) -> Result<Self> {
        const PLAIN_GROUP_BYTES: usize = 8 << 20;
        let properties = WriterProperties::builder()
            .set_dictionary_enabled(false)
            .set_statistics_enabled(EnabledStatistics::None)
            .set_max_row_group_bytes(Some(PLAIN_GROUP_BYTES));
        parquet(schema, properties).map(Self)
    }

    /// Starts a file for rows of `schema`.
    pub fn new(
        format: Format,
        style: &CsvStyle,
        compression: Compression,
        schema: &SchemaRef,
    ) -> Result<Self> {
        Ok(Self(match format {
            Format::Csv => {
                let compressor = Compressor::new(compression)?;
                Kind::Csv {
                    style: style.clone(),
                    rules: ValueRules::default(),
                    header_written: false,
                    guard: None,
                    compressor,
                }
            }
            Format::Json => Kind::Json(Compressor::new(compression)?, JsonValues::default()),
            Format::Parquet => {
                let named = Named::of(schema);
                parquet(&named.schema, named.record(parquet_properties()))?
            }
        }))
    }

    /// Starts a Parquet file for rows that are sorted by the unique columns `key`. Its pages are
    /// small, and their statistics tell which one holds a key.
    pub fn sorted_parquet(schema: &SchemaRef, key: &[usize]) -> Result<Self> {
        let named = Named::of(schema);
        let mut properties = named
            .record(parquet_properties())
            .set_data_page_row_count_limit(SORTED_PAGE_ROWS)
            .set_statistics_enabled(EnabledStatistics::Page);
        if let [column] = key {
            // Its dictionary would hold every key, and a lookup would have to read it.
            let path = named.schema.field(*column).name().as_str().into();
            properties = properties.set_column_dictionary_enabled(path, false);
        }
        parquet(&named.schema, properties).map(Self)
    }

    /// Sets the rules for arrays and rows in CSV.
    pub fn with_rules(mut self, given: ValueRules) -> Self {
        if let Kind::Csv { rules, .. } = &mut self.0 {
            *rules = given;
        }
        self
    }

    /// Sets how values are written in JSON.
    pub fn with_json_values(mut self, given: JsonValues) -> Self {
        if let Kind::Json(_, values) = &mut self.0 {
            *values = given;
        }
        self
    }

    /// Prepares a CSV file with the columns `in_file` for readers of `table` that detect headers.
    /// It gets a header, whatever its style, if its first row looks like one.
    pub fn with_header_detection(mut self, table: &Schema, in_file: &Schema) -> Self {
        if let Kind::Csv { style, guard, .. } = &mut self.0
            && !style.header
        {
            let names = |of: &Schema| of.fields().iter().map(|it| it.name().clone()).collect();
            *guard = Some(Box::new(FirstRowGuard::new(names(table), names(in_file))));
        }
        self
    }

    /// Adds rows and returns the bytes of the file that are ready.
    pub fn encode(&mut self, rows: &RecordBatch) -> Result<Vec<u8>> {
        match &mut self.0 {
            Kind::Csv { style, rules, header_written, guard, compressor } => {
                let scalars = ScalarColumns { style, rules: *rules, spells_infinity: false };
                let rows = &scalars.of(rows).map_err(failed)?;
                let header = |text: &mut Vec<u8>| {
                    write_header(rows.schema_ref(), style, rules.syntax, text).map_err(failed)
                };
                let mut text = Vec::new();
                if style.header && !std::mem::replace(header_written, true) {
                    header(&mut text)?;
                }
                write_records(rows, style, rules.syntax, &mut text, |text| text.push(b'\n'))
                    .map_err(failed)?;
                if let Some(undecided) = guard {
                    let Some(needs_header) = undecided.needs_header(&text, style, rules.syntax)
                    else {
                        return Ok(Vec::new());
                    };
                    let mut start = Vec::new();
                    if needs_header {
                        header(&mut start)?;
                    }
                    start.extend(undecided.held_rows());
                    compressor.push(&start)?;
                    *guard = None;
                }
                compressor.push(&text)?;
                Ok(compressor.take())
            }
            Kind::Json(compressor, values) => {
                compressor.push(&json_lines(rows, *values).map_err(failed)?)?;
                Ok(compressor.take())
            }
            Kind::Parquet(writer) => {
                let rows = stored_rows(rows).map_err(failed)?;
                writer.write(&rows).map_err(|error| failed(error.into()))?;
                Ok(std::mem::take(writer.inner_mut()))
            }
        }
    }

    /// Returns the estimated memory used by rows that have not been returned as bytes.
    pub fn held_bytes(&self) -> u64 {
        match &self.0 {
            Kind::Csv { compressor, .. } | Kind::Json(compressor, _) => compressor.held_bytes(),
            Kind::Parquet(writer) => writer.memory_size() as u64,
        }
    }

    /// Returns the estimated memory that cannot be freed until the file ends.
    pub fn footer_bytes(&self) -> usize {
        let Kind::Parquet(writer) = &self.0 else { return 0 };
        let groups = writer.flushed_row_groups();
        let chunks = groups.first().map_or(0, |group| group.num_columns() * groups.len());
        BUFFER_BYTES + chunks * CHUNK_FOOTER_BYTES
    }

    /// Frees buffered data and returns its bytes. More rows may follow.
    pub fn flush(&mut self) -> Result<Vec<u8>> {
        match &mut self.0 {
            Kind::Csv { compressor, .. } | Kind::Json(compressor, _) => compressor.pause(),
            Kind::Parquet(writer) => {
                writer.flush().map_err(|error| failed(error.into()))?;
                Ok(std::mem::take(writer.inner_mut()))
            }
        }
    }

    /// Ends the file and returns its last bytes.
    pub fn finish(self) -> Result<Vec<u8>> {
        match self.0 {
            Kind::Csv { guard: Some(guard), mut compressor, .. } => {
                compressor.push(&guard.held_rows())?;
                compressor.finish()
            }
            Kind::Csv { compressor, .. } | Kind::Json(compressor, _) => compressor.finish(),
            Kind::Parquet(writer) => writer.into_inner().map_err(|error| failed(error.into())),
        }
    }
}

/// Returns the compression and the row group size of all Parquet files.
pub fn parquet_properties() -> WriterPropertiesBuilder {
    WriterProperties::builder()
        .set_compression(ParquetCompression::ZSTD(ZstdLevel::default()))
        .set_dictionary_page_size_limit(DICTIONARY_BYTES)
        .set_max_row_group_row_count(Some(GROUP_ROWS))
        .set_max_row_group_bytes(Some(buffer_bytes(GROUP_BYTES)))
}

fn parquet(schema: &SchemaRef, properties: WriterPropertiesBuilder) -> Result<Kind> {
    Ok(Kind::Parquet(Box::new(parquet_writer(schema, properties)?)))
}

pub(crate) fn parquet_writer(
    schema: &SchemaRef,
    properties: WriterPropertiesBuilder,
) -> Result<ArrowWriter<Vec<u8>>> {
    let schema = stored_schema(schema);
    let mut properties = properties.build();
    let fields: Fields = schema.fields().iter().map(without_views).collect();
    let in_footer = Schema::new_with_metadata(fields, schema.metadata().clone());
    add_encoded_arrow_schema_to_metadata(&in_footer, &mut properties);
    let options =
        ArrowWriterOptions::new().with_properties(properties).with_skip_arrow_metadata(true);
    ArrowWriter::try_new_with_options(Vec::new(), schema, options)
        .map_err(|error| failed(error.into()))
}

/// Returns a field as a Parquet footer declares it. Other tools decode the declared types, and
/// pyarrow cannot filter views. Our reader decodes strings as views in any case.
pub fn without_views(field: &FieldRef) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Utf8View => DataType::Utf8,
        DataType::BinaryView => DataType::Binary,
        DataType::List(item) => DataType::List(without_views(item)),
        DataType::LargeList(item) => DataType::LargeList(without_views(item)),
        DataType::FixedSizeList(item, size) => DataType::FixedSizeList(without_views(item), *size),
        DataType::Map(entries, sorted) => DataType::Map(without_views(entries), *sorted),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(without_views).collect()),
        _ => return Arc::clone(field),
    };
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}

/// Encodes rows as JSON Lines. NULLs are written explicitly.
///
/// # Errors
/// A column has a type that JSON cannot represent.
pub fn json_text(rows: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
    json_lines(rows, JsonValues::default())
}

fn json_lines(rows: &RecordBatch, values: JsonValues) -> Result<Vec<u8>, ArrowError> {
    let mut text = Vec::with_capacity(128 * rows.num_rows());
    let mut writer = arrow::json::WriterBuilder::new()
        .with_explicit_nulls(true)
        .with_encoder_factory(Arc::new(values))
        .build::<_, LineDelimited>(&mut text);
    writer.write(rows)?;
    writer.finish()?;
    drop(writer);
    Ok(text)
}

fn failed(error: ArrowError) -> Error {
    Error::compute("write rows into a file", error)
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array, StringViewArray};
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{decode_all, rows_as_text, schema};
    use crate::{CsvDecoder, CsvSyntax, JsonDecoder, first_record};

    fn batch(rows: &[(Option<String>, i64)]) -> RecordBatch {
        let texts: ArrayRef =
            Arc::new(rows.iter().map(|row| row.0.as_deref()).collect::<StringViewArray>());
        let numbers: ArrayRef =
            Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.1)));
        RecordBatch::try_new(schema("s STRING, n BIGINT"), vec![texts, numbers]).unwrap()
    }

    fn file(format: Format, style: &CsvStyle, rows: &RecordBatch) -> Vec<u8> {
        let mut encoder =
            Encoder::new(format, style, Compression::None, rows.schema_ref()).unwrap();
        let half = rows.num_rows() / 2;
        let mut file = encoder.encode(&rows.slice(0, half)).unwrap();
        file.extend(encoder.encode(&rows.slice(half, rows.num_rows() - half)).unwrap());
        file.extend(encoder.finish().unwrap());
        file
    }

    fn rows() -> impl Strategy<Value = Vec<(Option<String>, i64)>> {
        // Characters that CSV must quote or double, and multi-byte characters.
        let text = proptest::option::of("[a-c,;'\"\\\\\r\n é\u{1f327}{}]{0,8}");
        proptest::collection::vec((text, any::<i64>()), 1..30)
    }

    proptest! {
        #[test]
        fn csv_survives_in_blocks_of_any_size(
            rows in rows(),
            block in 1_usize..40,
            escape in proptest::option::of(prop_oneof![Just(b'\\'), Just(b'-'), Just(b'\'')]),
        ) {
            let (rows, style) = (batch(&rows), CsvStyle { escape, ..CsvStyle::default() });
            let content = file(Format::Csv, &style, &rows);
            let header = first_record(&content, false, &style, CsvSyntax::default()).unwrap();
            let schema = rows.schema();
            let decoder = CsvDecoder::new(&style, &header.fields, &schema, header.next_line).unwrap();
            let (found, malformed) = decode_all(decoder, &content[header.end as usize..], block);
            prop_assert_eq!(found, rows_as_text(&rows));
            prop_assert!(malformed.is_empty());
        }

        #[test]
        fn json_survives_in_blocks_of_any_size(rows in rows(), block in 1_usize..40) {
            let rows = batch(&rows);
            let content = file(Format::Json, &CsvStyle::default(), &rows);
            let decoder = JsonDecoder::new(&rows.schema(), 1);
            let (found, malformed) = decode_all(decoder, &content, block);
            prop_assert_eq!(found, rows_as_text(&rows));
            prop_assert!(malformed.is_empty());
        }
    }
}
