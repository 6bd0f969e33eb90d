//! Reads the files that are compacted.
//!
//! A compaction by key decodes rows by the table's definition. Another job may have written the
//! files with a definition that has more columns, so each file is checked before any is read.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{DataType, FieldRef, Fields, Schema, SchemaRef};
use futures::{StreamExt, stream};
use rainstorm_core::connector::stored_columns::{filled, is_widening};
use rainstorm_core::connector::{Read, SplitReader};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_formats::{
    Format, JSON_LINE_BYTES_MAX, first_record, is_header, names, without_views,
};

use super::merge::{Batches, failed};
use super::table::KeyedTable;
use crate::commit::splice::text::Content;
use crate::commit::splice::{Opened, parquet};
use crate::table_root::TableRoot;
use crate::write::sequence;
use crate::write::writer::join;

/// The files of a compaction.
pub struct Inputs<'a> {
    table: &'a KeyedTable,
    root: &'a TableRoot,
    /// The name of each file, and the indices of the columns of `schema` that are read from it.
    files: Vec<(&'a str, Vec<usize>)>,
    /// The table's stored columns, followed by the sequence column if a file has it.
    pub schema: SchemaRef,
}

impl<'a> Inputs<'a> {
    /// Returns `None` if a file is gone, or has a column that the table does not declare.
    pub async fn open(
        table: &'a KeyedTable,
        root: &'a TableRoot,
        names: &'a [String],
    ) -> Result<Option<Self>> {
        let mut all = table.stored.fields().to_vec();
        all.push(sequence::column_of(&table.lines));
        let (all, stored) = (Fields::from(all), table.stored.fields().len());
        let mut files = Vec::with_capacity(names.len());
        for name in names {
            let Some(file) = Opened::new(root, name).await? else { return Ok(None) };
            let columns = if table.options.format == Format::Parquet {
                let columns =
                    declared_columns(&parquet::columns(&file).await?, &all, &table.dropped);
                columns.filter(|it| table.key.iter().chain(&[0]).all(|key| it.contains(key)))
            } else {
                has_declared_fields(table, &file).await?.then(|| (0..stored).collect())
            };
            let Some(columns) = columns else {
                let table = root.url();
                tracing::warn!(
                    table,
                    file = name,
                    "not compacted by key: the file has other columns"
                );
                return Ok(None);
            };
            files.push((name.as_str(), columns));
        }
        let has_sequence = files.iter().any(|(_, columns)| columns.contains(&stored));
        let schema = Arc::new(Schema::new(all[..stored + usize::from(has_sequence)].to_vec()));
        Ok(Some(Self { table, root, files, schema }))
    }

    /// Starts reading a file. Columns that it lacks have their fill.
    pub async fn read(&self, index: usize) -> Result<Batches<'_>> {
        let ((name, columns), table) = (&self.files[index], self.table);
        let has_sequence = self.schema.fields().len() > table.stored.fields().len();
        let declared = &table.lines;
        let spec = SourceSpec {
            id: OperatorId(0),
            table: self.root.url().to_owned(),
            connector: "filesystem".to_owned(),
            options: table.reading.clone(),
            table_schema: if has_sequence {
                sequence::with_column(declared)
            } else {
                Arc::clone(declared)
            },
            schema: Arc::new(self.schema.project(columns).map_err(failed)?),
            filters: Vec::new(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        let id = join(&self.root.path, name)?.into();
        let (source, split) = (table.file_source)(&spec, &table.context, id)?;
        let reader = source.open(&split).await?;
        let next = move |mut reader: Box<dyn SplitReader>| async move {
            tokio::task::yield_now().await;
            match reader.read().await? {
                Read::Rows(rows) => Ok(Some((self.completed(&rows, columns)?, reader))),
                Read::End => Ok(None),
                Read::NotBefore(_) => Err(Error::Internal("a file has no rate limit".to_owned())),
            }
        };
        Ok(stream::try_unfold(reader, next).boxed())
    }

    fn completed(&self, rows: &RecordBatch, columns: &[usize]) -> Result<RecordBatch> {
        let column = |(index, field): (usize, &FieldRef)| match columns.binary_search(&index) {
            Ok(place) => Ok(Arc::clone(rows.column(place))),
            Err(_) => filled(field, rows.num_rows()).map_err(|error| failed(error.into())),
        };
        let columns = self.schema.fields().iter().enumerate().map(column).collect::<Result<_>>()?;
        RecordBatch::try_new(Arc::clone(&self.schema), columns).map_err(failed)
    }
}

/// Returns the sorted indices of a Parquet file's columns among the declared ones, or `None` unless
/// all are dropped, or declared with their types or wider ones.
fn declared_columns(found: &Fields, declared: &Fields, dropped: &[String]) -> Option<Vec<usize>> {
    let plain = |field: &FieldRef| -> DataType { without_views(field).data_type().clone() };
    let index = |field: &FieldRef| {
        let (index, same) = declared.find(field.name())?;
        let is_same = match (same.data_type(), field.data_type()) {
            // An interval is stored as a group of its parts.
            (DataType::Interval(_), DataType::Struct(parts)) => {
                parts.iter().map(|part| part.name().as_str()).eq(["months", "days", "nanoseconds"])
            }
            (to, from) => plain(same) == plain(field) || is_widening(from, to),
        };
        is_same.then_some(index)
    };
    let kept = found.iter().filter(|field| !dropped.contains(field.name()));
    let mut indices = kept.map(index).collect::<Option<Vec<_>>>()?;
    indices.sort_unstable();
    Some(indices)
}

/// Returns whether the table declares all fields that the first record of a text file names. A sink
/// writes the same fields in every line. A CSV record with too many fields fails when it is read.
async fn has_declared_fields(table: &KeyedTable, file: &Opened) -> Result<bool> {
    let of = |schema: &Schema| schema.fields().iter().map(|it| it.name().clone()).collect();
    let (columns, in_file): (Vec<String>, Vec<String>) = (of(&table.lines), of(&table.stored));
    let (options, mut content, mut start) = (&table.options, Content::new(file)?, Vec::new());
    loop {
        let block = content.next().await?;
        start.extend_from_slice(block.as_deref().unwrap_or_default());
        let ended = block.is_none() || start.len() > JSON_LINE_BYTES_MAX;
        if options.format == Format::Csv {
            if let Some(first) = first_record(&start, ended, &options.csv, options.values.syntax) {
                let names = names(&first.fields, &columns);
                let has_header =
                    options.csv_header.unwrap_or_else(|| is_header(&names, &columns, &in_file));
                return Ok(!has_header || names.iter().all(|name| in_file.contains(name)));
            }
        } else if let Some(end) = memchr::memchr(b'\n', &start).or(ended.then_some(start.len())) {
            let fields =
                serde_json::from_slice::<serde_json::Map<String, serde_json::Value>>(&start[..end]);
            let are_declared = fields.is_ok_and(|it| it.keys().all(|name| in_file.contains(name)));
            return Ok(start.is_empty() || are_declared);
        }
    }
}
