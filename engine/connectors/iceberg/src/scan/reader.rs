//! Reads the wanted columns and rows of Parquet files.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::{collect_columns, conjunction_opt, split_conjunction};
use object_store::ObjectMeta;
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use rainstorm_core::Result;
use rainstorm_core::batch::record_batch;
use rainstorm_core::format::notes::{InputNotes, Note};
use rainstorm_core::wording::tidy;
use rainstorm_formats::{ParquetBytes, ParquetFile, ParquetRows, Predicate};
use serde::{Deserialize, Serialize};

use super::projection::{Origin, Projection, Projector, assemble};
use crate::catalog::Table;
use crate::columns::bind;
use crate::files::damaged;
use crate::spec::Checked;
use crate::spec::manifest::{ContentFile, PARQUET};
use crate::spec::schema::{Field, arrow_schema};

type Expr = Arc<dyn PhysicalExpr>;

/// The columns and rows that are read from each file.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) output: SchemaRef,
    /// The columns of the output, and then those that only the filters need.
    columns: Vec<FieldRef>,
    /// The table's field for each column.
    pub(crate) fields: Vec<Field>,
    filters: Vec<Expr>,
}

/// One of `count` ranges of a file's row groups, from a row on.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Portion {
    pub(crate) index: usize,
    pub(crate) count: usize,
    pub(crate) next_row: u64,
}

impl Portion {
    pub(crate) const WHOLE: Self = Self { index: 0, count: 1, next_row: 0 };
}

impl Selection {
    /// Selects fields in the types that hold all their values.
    pub(crate) fn exact(fields: Vec<Field>, filters: Vec<Expr>) -> Self {
        let output = arrow_schema(&fields);
        Self { columns: output.fields().to_vec(), output, fields, filters }
    }

    /// Selects some of the `declared` columns, which are found in `stored` by name.
    pub(crate) fn declared(
        output: &SchemaRef,
        filters: &[Expr],
        declared: &Schema,
        stored: &[Field],
    ) -> Checked<Self> {
        let filters: Vec<_> = filters.iter().flat_map(split_conjunction).cloned().collect();
        let filtered: Vec<_> = filters.iter().flat_map(collect_columns).collect();
        let extra = declared.fields().iter().filter(|column| {
            filtered.iter().any(|it| it.name() == column.name())
                && output.index_of(column.name()).is_err()
        });
        let columns: Vec<_> = output.fields().iter().chain(extra).cloned().collect();
        Ok(Self { output: Arc::clone(output), fields: bind(&columns, stored)?, columns, filters })
    }

    /// Opens a file. `kept` has a bit for each of its rows, and says which are read.
    pub(crate) async fn open(
        &self,
        table: &Table,
        file: &ContentFile,
        kept: Option<BooleanBuffer>,
        portion: Portion,
    ) -> Result<FileRows> {
        let parquet = open_footer(table, file, !self.filters.is_empty()).await?;
        let project = |count: usize| {
            let projector = Projector { table: &table.metadata, file };
            let projection = projector.project(
                &self.fields[..count],
                &self.columns[..count],
                parquet.stored_fields(),
            );
            projection.map_err(|error| unreadable(&file.path, &error))
        };
        let all = project(self.columns.len())?;
        let (early, late): (Vec<_>, Vec<_>) =
            self.filters.iter().cloned().partition(|filter| self.has_stored_columns(filter, &all));
        let (decoded, origins) =
            if late.is_empty() { project(self.output.fields().len())? } else { all };
        let declared = Schema::new(self.columns.clone());
        let [early, late] = [early, late].map(|filters| {
            conjunction_opt(filters).map(|it| Predicate::new(it, &declared)).transpose()
        });
        let mut parquet = parquet.select(&Arc::new(Schema::new(decoded)), early?).await?;
        if let Some(kept) = kept {
            parquet.keep_only(kept);
        }
        let rows = parquet.parts(portion.count).get(portion.index).cloned().unwrap_or_default();
        let rows = rows.start.max(portion.next_row)..rows.end;
        parquet.read_ahead(&rows);
        Ok(FileRows {
            path: file.path.clone(),
            rows: Arc::new(parquet).rows(rows)?,
            assembled: Arc::new(Schema::new(self.columns[..origins.len()].to_vec())),
            output: Arc::clone(&self.output),
            origins,
            filter: late?,
            cuts_time: false,
        })
    }

    /// Returns whether the columns of a filter are decoded with their declared names and types. The
    /// Parquet reader can then apply it.
    fn has_stored_columns(&self, filter: &Expr, (decoded, origins): &Projection) -> bool {
        collect_columns(filter).iter().all(|column| {
            self.columns.iter().zip(origins).any(|(wanted, origin)| {
                matches!(origin, Origin::Stored(index, _)
                    if [wanted, &decoded[*index]].iter().all(|it| it.name() == column.name())
                        && wanted.data_type() == decoded[*index].data_type())
            })
        })
    }
}

async fn open_footer(table: &Table, file: &ContentFile, is_filtered: bool) -> Result<ParquetFile> {
    let ContentFile { path, format, rows, bytes, .. } = file;
    if !format.eq_ignore_ascii_case(PARQUET) {
        return Err(damaged(
            path,
            format!("its format is {format}, and only Parquet is supported"),
        ));
    }
    let (store, location) = table.files.resolve(path)?;
    let last_modified = chrono::DateTime::UNIX_EPOCH;
    let meta = ObjectMeta { location, last_modified, size: *bytes, e_tag: None, version: None };
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let parquet =
        ParquetFile::open_footer(ParquetBytes::new(store, meta), path, options, is_filtered)
            .await?;
    match parquet.num_rows() {
        found if found == *rows => Ok(parquet),
        found => Err(damaged(path, format!("it has {found} rows, but its manifest says {rows}"))),
    }
}

fn unreadable(path: &str, error: &ArrowError) -> rainstorm_core::Error {
    damaged(path, tidy(&error.to_string()))
}

/// The rows of an open file.
pub(crate) struct FileRows {
    path: String,
    pub(crate) rows: ParquetRows,
    origins: Vec<Origin>,
    assembled: SchemaRef,
    /// The filters that the Parquet reader does not apply.
    filter: Option<Predicate>,
    output: SchemaRef,
    cuts_time: bool,
}

impl FileRows {
    /// Returns the next rows, or `None` at the end. It is cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>> {
        let Some(decoded) = self.rows.read().await? else { return Ok(None) };
        self.finish(&decoded).map(Some).map_err(|error| unreadable(&self.path, &error))
    }

    fn finish(&mut self, decoded: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let count = decoded.num_rows();
        let wanted = self.assembled.fields();
        let columns =
            assemble(&self.origins, wanted, (decoded.columns(), count), &mut self.cuts_time)?;
        let output = columns[..self.output.fields().len()].to_vec();
        let output = record_batch(Arc::clone(&self.output), output, count)?;
        let Some(filter) = &self.filter else { return Ok(output) };
        let all = record_batch(Arc::clone(&self.assembled), columns, count)?;
        filter_record_batch(&output, &filter.evaluate(&all)?)
    }

    /// Returns the warnings about the rows since the last call.
    pub(crate) fn take_notes(&mut self) -> InputNotes {
        let mut notes = InputNotes::default();
        if std::mem::take(&mut self.cuts_time) {
            let text = "TIME cuts off the microseconds of some values; declare the column as STRING to keep them";
            notes.add("time".to_owned(), Note::Warning(format!("{}: {text}", self.path)));
        }
        notes
    }
}
