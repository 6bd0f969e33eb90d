//! Reads single files of a relation as weighted rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{Array as _, AsArray, Int8Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::physical_expr::utils::reassign_expr_columns;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::{Batch, RowKind};
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::connector::timeline::{Definition, ManagedScan};
use rainstorm_core::connector::{ConnectorContext, Read, Source as _, Split, SplitReader};
use rainstorm_core::graph::{ScanRequest, SourceSpec};
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_filesystem::FilesystemSource;
use rainstorm_table::specs::ADDED_COLUMNS;
use rainstorm_table::table_root::TableRoot;

use super::files::StoredFile;
use crate::rows::columns::{columns_where, conform_batch, has_column, nullable, union};
use crate::rows::filter::{Filter, Selector};
use crate::rows::input::{Batches, Counts, Input};

type Values = BTreeMap<String, String>;

pub(crate) fn is_parquet(options: &Values) -> bool {
    options.get("format").is_some_and(|format| format == "parquet")
}

/// Returns the options with which a table's files are read once, as plain lines.
pub(super) fn reading_options(options: &Values) -> Values {
    let is_kept = |key: &str| {
        !(key.starts_with("changelog.") || key.starts_with("source.") || ManagedScan::is_mark(key))
    };
    let kept = options.iter().filter(|(key, _)| is_kept(key));
    let mut options: Values = kept.map(|(key, value)| (key.clone(), value.clone())).collect();
    ScanRequest::update(&mut options, |request| *request = ScanRequest::default());
    options
}

/// The layout of a relation's files, as one reader declares it.
#[derive(Debug)]
pub(crate) struct FileTable {
    relation: Arc<Definition>,
    options: Values,
    /// The relation's columns, followed by those that only the reader declares. All are nullable.
    pub(crate) columns: SchemaRef,
    context: ConnectorContext,
}

impl FileTable {
    /// Describes the files for a reader with these options and columns. The reader's definition may
    /// be older or newer than the relation's.
    pub(crate) fn new(
        relation: &Arc<Definition>,
        options: &Values,
        declared: &Schema,
        context: &ConnectorContext,
    ) -> Self {
        let is_same_table = options.get("path") == relation.options.get("path");
        let mut own = reading_options(if is_same_table { options } else { &relation.options });
        let lists = [options, &relation.options].map(|options| options.get(ADDED_COLUMNS.key));
        let mut added: Vec<&str> = lists.into_iter().flatten().map(String::as_str).collect();
        let names = declared.fields().iter().map(|field| field.name().as_str());
        added.extend(names.filter(|name| !has_column(&relation.schema, name)));
        if !added.is_empty() {
            own.insert(ADDED_COLUMNS.key.to_owned(), added.join(";"));
        }
        let columns = nullable(&union(&relation.schema, declared));
        Self { relation: Arc::clone(relation), options: own, columns, context: context.clone() }
    }

    /// Describes the files as the relation was last written.
    pub(crate) fn of(relation: &Arc<Definition>, context: &ConnectorContext) -> Arc<Self> {
        Arc::new(Self::new(relation, &relation.options, &relation.schema, context))
    }

    pub(crate) fn root(&self) -> Result<TableRoot> {
        TableRoot::resolve(self.relation.url(), &self.context.storage)
    }

    pub(crate) fn is_parquet(&self) -> bool {
        is_parquet(&self.options)
    }

    /// Returns the columns of the relation's key.
    pub(crate) fn key(&self) -> SchemaRef {
        let names = self.relation.key_names();
        columns_where(&self.columns, |field| names.contains(&field.name().as_str()))
    }

    /// Prepares to read some columns of the lines that pass a filter. With a `limit`, a reader may
    /// stop after that many rows.
    pub(crate) fn scan(
        &self,
        columns: &SchemaRef,
        filter: Option<&Filter>,
        limit: Option<u64>,
    ) -> Result<FileScan> {
        let pushed = filter.filter(|filter| filter.can_be_pushed() && self.is_parquet());
        let remaining = filter.filter(|_| pushed.is_none()).map(Filter::selector);
        let kind = self.relation.kind_column.iter();
        let kind = kind.map(|name| Field::new(name, DataType::Utf8View, true));
        let kind = Schema::new(kind.collect::<Vec<_>>());
        let table_schema = union(&kind, &self.columns);
        let mut read = union(&kind, columns);
        if let Some(selector) = &remaining {
            read = union(&read, &selector.columns);
        }
        let in_order = columns_where(&table_schema, |field| has_column(&read, field.name()));
        let filters = pushed.map(|it| reassign_expr_columns(Arc::clone(&it.expr), &table_schema));
        let filters =
            filters.transpose().map_err(|error| Error::compute("filter a file", error))?;
        let has_kinds = self.relation.kind_column.is_some();
        let spec = SourceSpec {
            id: OperatorId(0),
            table: self.relation.name.clone(),
            connector: DEFAULT_CONNECTOR.to_owned(),
            options: self.options.clone(),
            table_schema,
            schema: union(&in_order, &read),
            filters: Vec::from_iter(filters),
            limit: limit.filter(|_| !has_kinds && remaining.is_none()),
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        let source = FilesystemSource::new(&spec, &self.context)?;
        if source.has_changes() {
            let table = &self.relation.name;
            return Err(Error::Invalid(format!("the files of '{table}' hold changes, not rows")));
        }
        Ok(FileScan { source, has_kinds, remaining, columns: Arc::clone(columns) })
    }

    /// Returns the lines of a file that pass a filter. A deletion has the weight -1.
    pub(crate) fn input(self: &Arc<Self>, file: &StoredFile, filter: Option<&Filter>) -> Input {
        let rows = file.rows_or_bytes();
        let retractions = if self.relation.kind_column.is_some() { rows } else { 0 };
        let (table, file, filter) = (Arc::clone(self), file.clone(), filter.cloned());
        Input::new(
            Counts { insertions: rows, retractions },
            move |columns: &SchemaRef| -> Batches {
                let scan = table.scan(columns, filter.as_ref(), None);
                let split = table.root().and_then(|root| file.split(&root, 0));
                let opened = async move { scan?.read(split?).await };
                stream::once(opened).try_flatten().boxed()
            },
        )
    }
}

/// Reads some columns of files.
pub(crate) struct FileScan {
    pub(crate) source: FilesystemSource,
    has_kinds: bool,
    /// The filter, if the source does not apply it.
    remaining: Option<Selector>,
    columns: SchemaRef,
}

impl FileScan {
    /// Turns the lines that the source returns into weighted rows.
    pub(crate) fn decode(&self, lines: RecordBatch) -> Result<Batch> {
        let weights = if self.has_kinds { weights_of(&lines)? } else { None };
        let mut batch = match weights {
            Some(weights) => Batch::changes(lines, weights)?,
            None => Batch::insert(lines),
        };
        if let Some(selector) = &self.remaining {
            batch = selector.apply(&batch)?;
        }
        conform_batch(&batch, &self.columns)
    }

    async fn read(self, split: Split) -> Result<Batches> {
        let reader = self.source.open(&split).await?;
        let next = |mut reader: Box<dyn SplitReader>| async move {
            let read = reader.read().await?;
            Ok::<_, Error>(if let Read::Rows(lines) = read { Some((lines, reader)) } else { None })
        };
        let decode = move |lines: Result<RecordBatch>| self.decode(lines?);
        Ok(stream::try_unfold(reader, next).map(decode).boxed())
    }
}

/// Returns the weights of lines that begin with their kind, or `None` if all are insertions.
fn weights_of(lines: &RecordBatch) -> Result<Option<Int8Array>> {
    let kinds = lines.column(0).as_string_view();
    // A view of a short string is its length, followed by its bytes.
    let view = |letter: u8| 2 | (u128::from(b'+') << 32) | (u128::from(letter) << 40);
    let (insert, update) = (view(b'I'), view(b'U'));
    if kinds.null_count() == 0 && kinds.views().iter().all(|it| *it == insert || *it == update) {
        return Ok(None);
    }
    let weights = kinds.iter().map(|kind| Ok(if RowKind::of(kind)?.adds() { 1 } else { -1 }));
    let weights = weights.collect::<datafusion::error::Result<Vec<i8>>>();
    Ok(Some(weights.map_err(|error| Error::compute("read a changelog", error))?.into()))
}
