//! The definition of an upsert table, as compaction needs it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use arrow::row::{RowConverter, SortField};
use rainstorm_core::Result;
use rainstorm_core::connector::options::has_order_columns;
use rainstorm_core::connector::stored_columns::dropped_ids;
use rainstorm_core::connector::{ConnectorContext, SourceRef, Split};
use rainstorm_core::graph::{SinkSpec, SinkTarget, SourceSpec};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::wording::type_sql;
use rainstorm_formats::{Format, parse_value};
use rainstorm_functions::holds_floats;

use crate::options::Options;
use crate::partition::partitioner::partition_folder;
use crate::partition::values;

/// Creates a source with a spec, and the split in which it reads the whole file with this path. The
/// readers of files are in the crate of the connector.
pub type FileSource = fn(&SourceSpec, &ConnectorContext, String) -> Result<(SourceRef, Split)>;

/// An upsert table whose changes can be compacted by key.
#[derive(Debug)]
pub struct KeyedTable {
    pub options: Options,
    /// The options with which its files are read as plain lines, once, and without skipping any.
    pub reading: BTreeMap<String, String>,
    /// The row kind, followed by the table's columns.
    pub lines: SchemaRef,
    /// The columns of `lines` that the files hold.
    pub stored: SchemaRef,
    /// The indices of the key columns in `stored`. The others are partition columns.
    pub key: Vec<usize>,
    /// See [`key_names`].
    pub key_names: Vec<String>,
    /// See [`column_hashes`].
    pub column_hashes: BTreeSet<u32>,
    /// The ids of the columns that ALTER TABLE has dropped.
    pub(super) dropped: Vec<String>,
    partition_by: Vec<FieldRef>,
    pub context: ConnectorContext,
    pub file_source: FileSource,
}

impl KeyedTable {
    /// Returns `None` unless a sink writes an upsert table as CSV, JSON or Parquet. It also returns
    /// `None` for a key with floating-point numbers, because whether -0.0 is 0.0 depends on the
    /// reader.
    pub fn of(
        spec: &SinkSpec,
        context: &ConnectorContext,
        file_source: FileSource,
    ) -> Option<Self> {
        let SinkTarget::Connector { options, partition_by, primary_key, .. } = &spec.target else {
            return None;
        };
        let (parsed, fields) = (Options::parse(options).ok()?, spec.schema.fields());
        let is_ordered = |column: &usize| {
            fields.get(*column).map(|field| field.data_type()).is_some_and(|it| {
                !holds_floats(it) && RowConverter::supports_fields(&[SortField::new(it.clone())])
            })
        };
        let can_compact = has_order_columns(options)
            && parsed.format.messages().is_none()
            && fields.first()?.data_type() == &DataType::Utf8View
            && !primary_key.is_empty()
            && primary_key.iter().all(is_ordered)
            && partition_by.iter().all(|column| primary_key.contains(column));
        if !can_compact {
            return None;
        }
        let stored: Vec<_> = (0..fields.len()).filter(|it| !partition_by.contains(it)).collect();
        let place = |column: &usize| stored.iter().position(|it| it == column);
        let mut reading = options.clone();
        reading.retain(|key, _| {
            !["changelog.", "source.", "dead-letter."].iter().any(|it| key.starts_with(it))
                && key != "on-error"
                && !key.ends_with(".ignore-parse-errors")
        });
        Some(Self {
            column_hashes: column_hashes(spec, &parsed),
            options: parsed,
            reading,
            lines: Arc::clone(&spec.schema),
            stored: Arc::new(spec.schema.project(&stored).ok()?),
            key: primary_key.iter().filter_map(place).collect(),
            key_names: key_names(spec),
            dropped: dropped_ids(&spec.schema),
            partition_by: partition_by.iter().map(|it| Arc::clone(&fields[*it])).collect(),
            context: context.clone(),
            file_source,
        })
    }

    /// Returns whether a folder is named as this table's writers name it. If all are, then all
    /// changes of a key are in one folder.
    pub(super) fn is_own_folder(&self, folder: &str) -> bool {
        let file = format!("{folder}/");
        let mut found = values(&file);
        let respelled = self.partition_by.iter().map(|column| {
            let value = parse_value(column.data_type(), found.next()?.1.as_deref())?;
            partition_folder(column.name(), &value).ok()
        });
        respelled.collect::<Option<Vec<_>>>().is_some_and(|parts| parts.join("/") == folder)
    }
}

/// Returns the sorted names of the key columns if a sink writes an upsert table, and else none.
pub fn key_names(spec: &SinkSpec) -> Vec<String> {
    let SinkTarget::Connector { options, primary_key, .. } = &spec.target else {
        return Vec::new();
    };
    let key = primary_key.iter().filter(|_| has_order_columns(options));
    let fields = key.filter_map(|column| spec.schema.fields().get(*column));
    let mut names: Vec<_> = fields.map(|field| field.name().clone()).collect();
    names.sort_unstable();
    names
}

/// Returns a hash of the name and type of each column, if compaction would parse text by these
/// types.
pub fn column_hashes(spec: &SinkSpec, options: &Options) -> BTreeSet<u32> {
    if options.format == Format::Parquet || key_names(spec).is_empty() {
        return BTreeSet::new();
    }
    let column = |field: &FieldRef| format!("{} {}", field.name(), type_sql(field.data_type()));
    spec.schema.fields().iter().map(|field| hash_bytes(column(field).as_bytes()) as u32).collect()
}
