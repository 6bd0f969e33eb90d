//! Gives new rows the values that a relation's files will return for them.
//!
//! A flush must not change a row, or a later retraction would not equal the row that views have seen.
//! It must not fail either, because the row has been acknowledged by then. So rows that the files may
//! not hold exactly are written to a file in memory and read back.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::compute::{concat_batches, nullif};
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use futures::FutureExt as _;
use object_store::memory::InMemory;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::connector::{ConnectorContext, Read, SplitReader as _};
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::source::position::Position;
use rainstorm_filesystem::source::pushdown::Predicates;
use rainstorm_filesystem::source::reader::{FileReader, OpenFile, ReadRequest};
use rainstorm_table::options::Options;
use rainstorm_table::partition::commit::check_folder;
use rainstorm_table::partition::partitioner::Partitioner;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::encoder::PartEncoder;
use rainstorm_table::write::name_limits::check_length;
use rainstorm_table::write::part::{Content, Part};
use rainstorm_table::write::spool::Spool;
use rainstorm_table::write::writer::join;

use super::file_table::{is_parquet, reading_options};
use crate::rows::columns::{columns_where, failed};

/// The most bytes of the name of a flushed file, without its folder.
const NAME_BYTES_MAX: usize = 128;

pub(crate) struct StoredForm {
    relation: Arc<Definition>,
    context: ConnectorContext,
    /// Whether the format may change or refuse a value.
    is_inexact: bool,
}

impl StoredForm {
    pub(crate) fn new(relation: &Arc<Definition>, context: &ConnectorContext) -> Self {
        let is_exact = is_parquet(&relation.options)
            && relation.schema.fields().iter().all(|field| fits_parquet(field.data_type()));
        Self { relation: Arc::clone(relation), context: context.clone(), is_inexact: !is_exact }
    }

    /// Converts rows with the relation's schema.
    pub(crate) async fn apply(&self, rows: RecordBatch) -> Result<RecordBatch> {
        if self.relation.is_log || !self.is_inexact && self.relation.partition_by.is_empty() {
            return Ok(rows);
        }
        self.convert(rows).boxed().await
    }

    async fn convert(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let Definition { schema, partition_by, .. } = &*self.relation;
        let mut values = reading_options(&self.relation.options);
        values.retain(|key, _| {
            key != "on-error"
                && !key.starts_with("dead-letter.")
                && !key.ends_with(".ignore-parse-errors")
        });
        let options = Options::parse(&values)?;
        let root = TableRoot::resolve(&options.path, &self.context.storage)?;
        if !partition_by.is_empty() {
            let partitions = Partitioner::new(schema, partition_by)?.split(&rows)?;
            for (folder, _) in partitions {
                check_folder(options.commit.as_ref(), &folder)?;
                check_length(&root, &format!("{folder}/{}", "x".repeat(NAME_BYTES_MAX)))?;
            }
        }
        let is_partition = |field: &FieldRef| {
            partition_by.iter().any(|index| schema.field(*index).name() == field.name())
        };
        let mut stored = rows.clone();
        if self.is_inexact {
            let columns = columns_where(schema, |field| !is_partition(field));
            let in_file = crate::conform(&rows, &columns)?;
            stored = self.write_and_read(in_file, &options, root).await?;
        }
        let column = |(field, column): (&FieldRef, &ArrayRef)| {
            if is_partition(field) {
                return self.partition_values(field, column);
            }
            Ok(Arc::clone(stored.column_by_name(field.name()).unwrap_or(column)))
        };
        let columns = schema.fields().iter().zip(rows.columns()).map(column);
        RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_>>()?).map_err(failed)
    }

    /// Replaces empty strings with NULL, because both have the same folder.
    fn partition_values(&self, field: &FieldRef, column: &ArrayRef) -> Result<ArrayRef> {
        let Some(strings) = column.as_string_view_opt() else { return Ok(Arc::clone(column)) };
        let is_empty = BooleanArray::from_unary(strings, str::is_empty);
        if !field.is_nullable() && is_empty.true_count() > 0 {
            return Err(self.refusal(format!(
                "the partition column '{}' cannot be NULL, and an empty string is stored as NULL",
                field.name()
            )));
        }
        nullif(column, &is_empty).map_err(failed)
    }

    async fn write_and_read(
        &self,
        rows: RecordBatch,
        options: &Options,
        mut root: TableRoot,
    ) -> Result<RecordBatch> {
        let (schema, count, context): (SchemaRef, _, _) =
            (rows.schema(), rows.num_rows(), &self.context);
        root.store = Arc::new(InMemory::new());
        let (path, spool) = (join(&root.path, "new rows")?, Spool::default());
        let content = Content::new(Arc::clone(&root.store), path.clone(), root.display(&path));
        let encoder = PartEncoder::new(options, &schema, &schema, context)?;
        let now = context.clock.instant();
        let mut file = Part::new(now, String::new(), String::new(), encoder, content);
        file.write(Some(Batch::insert(rows)), &spool).await?;
        Box::pin(file.close(&spool)).await?;
        let position = Position { is_committed: true, ..Position::default() };
        let predicates = Predicates::new(&[], &schema);
        let wanted = ReadRequest {
            options,
            table_schema: &schema,
            schema: &schema,
            predicates: &predicates,
            order_columns: None,
            first_name: None,
            context,
        };
        let mut batches = Vec::new();
        if let Some(meta) = root.head(&path).await?
            && let Some(file) = Box::pin(OpenFile::open(&root, meta, &position, &wanted)).await?
        {
            let mut reader = FileReader::new(file, position.clone(), None)?;
            while let Read::Rows(rows) = reader.read().await? {
                batches.push(rows);
            }
        }
        let read = concat_batches(&schema, &batches).map_err(failed)?;
        if read.num_rows() != count {
            let format = options.format.name();
            return Err(self.refusal(format!("a row cannot be read back from format '{format}'")));
        }
        Ok(read)
    }

    fn refusal(&self, reason: String) -> Error {
        Error::MalformedRow { location: format!("table '{}'", self.relation.name), reason }
    }
}

/// Returns whether Parquet holds every value of a type.
fn fits_parquet(data_type: &DataType) -> bool {
    match data_type {
        DataType::Struct(fields) => {
            !fields.is_empty() && fields.iter().all(|field| fits_parquet(field.data_type()))
        }
        DataType::List(item) | DataType::Map(item, _) => fits_parquet(item.data_type()),
        other => !matches!(other, DataType::Interval(_) | DataType::Union(..)),
    }
}
