//! Writes the columns of a managed relation under their present names, and reads them by their
//! [ids](rainstorm_core::connector::stored_columns) again.
//!
//! If a name differs from its id, the footer has a JSON object with the id of each such name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, Fields, Schema, SchemaRef};
use parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema, parquet_to_arrow_schema};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{FileMetaData, KeyValue};
use parquet::file::properties::WriterPropertiesBuilder;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use rainstorm_core::connector::stored_columns::{shown_name, under_shown_name, with_shown_name};

const IDS: &str = "rainstorm.ids";

/// The columns of a file that is being written.
pub(crate) struct Named {
    pub(crate) schema: SchemaRef,
    ids: Option<String>,
}

impl Named {
    /// Gives the fields their shown names. They keep their ids if two would have the same name.
    pub(crate) fn of(schema: &SchemaRef) -> Self {
        let fields = schema.fields().iter();
        let names: BTreeSet<_> = fields.clone().map(|field| shown_name(field)).collect();
        let mut ids: BTreeMap<_, _> =
            fields.clone().map(|field| (shown_name(field), field.name())).collect();
        ids.retain(|name, id| name != id);
        if ids.is_empty() || names.len() < fields.len() {
            return Self { schema: Arc::clone(schema), ids: None };
        }
        let fields: Fields = fields.map(|field| under_shown_name(Field::clone(field))).collect();
        Self {
            schema: Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone())),
            ids: Some(serde_json::json!(ids).to_string()),
        }
    }

    /// Adds the ids to the footer.
    pub(crate) fn record(&self, properties: WriterPropertiesBuilder) -> WriterPropertiesBuilder {
        let entry = self.ids.clone().map(|ids| vec![KeyValue::new(IDS.to_owned(), ids)]);
        properties.set_key_value_metadata(entry)
    }

    /// Returns whether a name means the same column in another file.
    pub(crate) fn has_ids_of(&self, file: &FileMetaData) -> bool {
        self.ids.as_deref() == recorded_ids(file)
    }
}

fn recorded_ids(file: &FileMetaData) -> Option<&str> {
    file.key_value_metadata()?.iter().find(|entry| entry.key == IDS)?.value.as_deref()
}

/// Returns a footer with ids in place of the names, or `None` if they are the same.
pub(super) fn by_ids(file: &FileMetaData) -> Result<Option<FileMetaData>> {
    let Some(ids) = recorded_ids(file) else { return Ok(None) };
    let ids: BTreeMap<String, String> = serde_json::from_str(ids)
        .map_err(|error| ParquetError::General(format!("malformed '{IDS}': {error}")))?;
    let field = |field: &FieldRef| match ids.get(field.name()) {
        Some(id) => with_shown_name(Field::clone(field).with_name(id), field.name()),
        None => Field::clone(field),
    };
    let named = parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata())?;
    let schema = Schema::new(named.fields().iter().map(field).collect::<Fields>());
    let hint = KeyValue::new(ARROW_SCHEMA_META_KEY.to_owned(), encode_arrow_schema(&schema));
    let column = |column: &TypePtr| match ids.get(column.name()) {
        Some(id) => renamed(column, id).map(Arc::new),
        None => Ok(Arc::clone(column)),
    };
    let columns = file.schema().get_fields().iter().map(column).collect::<Result<_>>()?;
    let root = Type::group_type_builder(file.schema().name()).with_fields(columns).build()?;
    Ok(Some(FileMetaData::new(
        file.version(),
        file.num_rows(),
        file.created_by().map(str::to_owned),
        Some(vec![hint]),
        Arc::new(SchemaDescriptor::new(Arc::new(root))),
        file.column_orders().cloned(),
    )))
}

fn renamed(column: &Type, name: &str) -> Result<Type> {
    let info = column.get_basic_info();
    let logical = info.logical_type_ref().cloned();
    match column {
        Type::PrimitiveType { physical_type, type_length, scale, precision, .. } => {
            Type::primitive_type_builder(name, *physical_type)
                .with_repetition(info.repetition())
                .with_converted_type(info.converted_type())
                .with_logical_type(logical)
                .with_length(*type_length)
                .with_precision(*precision)
                .with_scale(*scale)
                .build()
        }
        Type::GroupType { fields, .. } => Type::group_type_builder(name)
            .with_repetition(info.repetition())
            .with_converted_type(info.converted_type())
            .with_logical_type(logical)
            .with_fields(fields.clone())
            .build(),
    }
}
