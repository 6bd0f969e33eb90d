//! Splits batches by partition.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::batch::groups::group_rows;
use rainstorm_core::time::text::column_as_text;
use rainstorm_core::time::without_instants;
use rainstorm_core::{Error, Result};
use rainstorm_formats::parse_value;

use super::{folder, values};

/// Splits batches by their partition columns, and removes those columns.
pub struct Partitioner {
    /// The partition columns, in the order of the folders.
    columns: Vec<usize>,
    /// The remaining columns.
    kept: Vec<usize>,
    names: Vec<String>,
    schema: SchemaRef,
    converter: RowConverter,
}

impl Partitioner {
    /// Creates a partitioner for rows of `schema`.
    pub fn new(schema: &SchemaRef, columns: &[usize]) -> Result<Self> {
        let kept = (0..schema.fields().len()).filter(|index| !columns.contains(index));
        let kept = kept.collect::<Vec<_>>();
        if kept.is_empty() {
            return Err(Error::Invalid("PARTITIONED BY leaves no column for the files".to_owned()));
        }
        let sort_field = |index: &usize| SortField::new(schema.field(*index).data_type().clone());
        Ok(Self {
            converter: RowConverter::new(columns.iter().map(sort_field).collect())
                .map_err(failed)?,
            columns: columns.to_vec(),
            names: columns.iter().map(|index| schema.field(*index).name().clone()).collect(),
            schema: Arc::new(schema.project(&kept).map_err(failed)?),
            kept,
        })
    }

    /// Returns the schema of the files.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Returns the rows of each folder; the folder is empty for tables without partitions.
    pub fn split(&mut self, rows: &RecordBatch) -> Result<Vec<(String, RecordBatch)>> {
        if self.columns.is_empty() {
            return Ok(vec![(String::new(), rows.clone())]);
        }
        self.try_split(rows).map_err(failed)
    }

    fn try_split(&mut self, rows: &RecordBatch) -> Result<Vec<(String, RecordBatch)>, ArrowError> {
        let keys = self.columns.iter().map(|index| Arc::clone(rows.column(*index)));
        let keys = keys.collect::<Vec<_>>();
        let groups = group_rows(&self.converter.convert_columns(&keys)?);
        let texts = keys.iter().map(partition_texts).collect::<Result<Vec<_>, _>>()?;
        let kept = rows.project(&self.kept)?;
        let mut split = Vec::with_capacity(groups.len());
        for indices in groups {
            let folder = self.folder(&texts, indices[0] as usize)?;
            let rows = if indices.len() == kept.num_rows() {
                kept.clone()
            } else {
                take_record_batch(&kept, &UInt32Array::from(indices))?
            };
            split.push((folder, rows));
        }
        Ok(split)
    }

    fn folder(&self, texts: &[ArrayRef], row: usize) -> Result<String, ArrowError> {
        let mut folders = Vec::with_capacity(texts.len());
        for (values, column) in texts.iter().zip(&self.names) {
            folders.push(folder_of_text(column, values, row)?);
        }
        Ok(folders.join("/"))
    }
}

/// Returns the directory name for the first of `values`, such as `day=2024-01-31`.
///
/// # Errors
/// `Compute` if the value cannot be formatted as a string.
pub fn partition_folder(column: &str, values: &ArrayRef) -> Result<String> {
    partition_texts(values).and_then(|texts| folder_of_text(column, &texts, 0)).map_err(failed)
}

/// Formats an instant in UTC without a `Z`, so that it keeps the folder that release 0.1.0 gave it.
fn partition_texts(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    column_as_text(&arrow::compute::cast(values, &without_instants(values.data_type()))?)
}

fn folder_of_text(column: &str, texts: &ArrayRef, row: usize) -> Result<String, ArrowError> {
    if texts.is_null(row) {
        return Ok(super::folder(column, None));
    }
    let formatter = ArrayFormatter::try_new(texts, &FormatOptions::new())?;
    Ok(super::folder(column, Some(&formatter.value(row).to_string())))
}

/// Returns the folders of a file's partition as a writer spells them, or `None` if its path lacks
/// a column. Values are parsed as readers parse them, so `hour=07` and `hour=7` are one partition.
pub(crate) fn folders_of(file: &str, columns: &[FieldRef]) -> Option<Vec<String>> {
    let of_column = |column: &FieldRef| {
        let (name, text) = values(file).find(|(name, _)| name == column.name())?;
        let parsed = parse_value(column.data_type(), text.as_deref());
        let respelled = parsed.and_then(|value| partition_folder(&name, &value).ok());
        Some(respelled.unwrap_or_else(|| folder(&name, text.as_deref())))
    };
    columns.iter().map(of_column).collect()
}

fn failed(error: ArrowError) -> Error {
    Error::compute("sort rows into partitions", error)
}
