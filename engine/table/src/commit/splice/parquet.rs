//! Copies the rows of Parquet files, which may have different columns.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{FieldRef, Fields, Schema, SchemaRef};
use futures::{StreamExt, TryStreamExt};
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::stored_columns::{exact_cast, filled};
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Compression, CsvStyle, Encoder, Format, ParquetFile};

use super::{OPENS_AT_ONCE, Opened, Upload};
use crate::compaction::outdated::PresentColumns;

/// Returns the columns that a file stores.
pub(crate) async fn columns(file: &Opened) -> Result<Fields> {
    Ok(open(file).await?.fields().clone())
}

async fn open(file: &Opened) -> Result<ParquetFile> {
    ParquetFile::open_all(file.root.parquet_bytes(file.meta.clone()), &file.name()).await
}

/// Returns the columns of both files, or `None` if they disagree about a type. A column that one
/// of them lacks is nullable, and one that both have is shown under its name in `other`.
pub(crate) fn union(one: &Fields, other: &Fields) -> Option<Fields> {
    let nullable = |field: &FieldRef| Arc::new(field.as_ref().clone().with_nullable(true));
    let merged = |field: &FieldRef| match other.find(field.name()) {
        Some((_, same)) if same.data_type() != field.data_type() => None,
        Some((_, same)) if field.is_nullable() => Some(nullable(same)),
        Some((_, same)) => Some(Arc::clone(same)),
        None => Some(nullable(field)),
    };
    let added = other.iter().filter(|field| one.find(field.name()).is_none());
    one.iter().map(merged).chain(added.map(|field| Some(nullable(field)))).collect()
}

/// Writes a Parquet file with all columns of its inputs.
pub(super) struct ParquetCopy {
    schema: SchemaRef,
    encoder: Encoder,
}

impl ParquetCopy {
    pub(super) async fn new(files: &[Opened], present: Option<&PresentColumns>) -> Result<Self> {
        let mut all: Option<Fields> = None;
        let reads: Vec<_> = files.iter().map(columns).collect();
        let read: Vec<_> =
            futures::stream::iter(reads).buffered(OPENS_AT_ONCE).try_collect().await?;
        for (file, own) in files.iter().zip(read) {
            all = Some(union(all.as_ref().unwrap_or(&own), &own).ok_or_else(|| file.changed())?);
        }
        let all = all.unwrap_or_default();
        let fields = present.map(|present| present.in_place_of(&all)).unwrap_or(all);
        let schema = Arc::new(Schema::new(fields));
        let encoder =
            Encoder::new(Format::Parquet, &CsvStyle::default(), Compression::None, &schema)?;
        Ok(Self { schema, encoder })
    }

    /// Copies ranges of rows, and returns the rows of each. Parquet has no lines.
    pub(super) async fn copy(
        &mut self,
        file: &Opened,
        ranges: &[Range<u64>],
        upload: &mut Upload,
    ) -> Result<Vec<(u64, u64)>> {
        let file = Arc::new(open(file).await?);
        let mut copied = Vec::new();
        for range in ranges {
            let (mut reader, mut count) = (Arc::clone(&file).rows(range.clone())?, 0);
            while let Some(rows) = reader.read().await? {
                count += rows.num_rows() as u64;
                let rows = self.widened(&rows)?;
                upload.put(self.encoder.encode(&rows)?).await?;
                tokio::task::coop::consume_budget().await;
            }
            copied.push((count, 0));
        }
        Ok(copied)
    }

    /// Widens types, and fills the columns that the rows lack. The field of such a column has its fill.
    fn widened(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let column = |field: &FieldRef| match rows.column_by_name(field.name()) {
            Some(column) => Ok(exact_cast(column, field.data_type())?),
            None => Ok(filled(field, rows.num_rows())?),
        };
        let columns = self.schema.fields().iter().map(column).collect::<Result<_, _>>();
        columns
            .and_then(|columns| record_batch(Arc::clone(&self.schema), columns, rows.num_rows()))
            .map_err(|error| Error::compute("compact the rows of a file", error))
    }

    pub(super) fn finish(self) -> Result<Vec<u8>> {
        self.encoder.finish()
    }
}
