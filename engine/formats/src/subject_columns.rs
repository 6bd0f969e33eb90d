//! Takes the columns of a table from the latest schema of its subject.

use rainstorm_core::connector::files::InferredTable;
use rainstorm_core::format::message::CodecSpec;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use crate::registry::options::{USE_LATEST, declared_schema, subject_name};
use crate::registry::{Registry, SchemaType};
use crate::{avro_confluent, json_confluent, protobuf_confluent};

/// The format whose schemas describe an envelope around the row.
const DEBEZIUM: &str = "debezium-avro-confluent";

fn schema_type(format: &str) -> Option<SchemaType> {
    let plain = SchemaType::ALL.into_iter().find(|it| it.format() == format);
    plain.or((format == DEBEZIUM).then_some(SchemaType::Avro))
}

/// Returns whether a format has its schemas in a registry.
#[doc(hidden)]
pub fn has_subject(format: &str) -> bool {
    schema_type(format).is_some()
}

/// Returns the columns of a subject, or `None` if the registry does not have the subject. A schema
/// that is not a record gives one column, `bare_name`.
///
/// The detected options make a sink write with the subject's schema, instead of adding a version.
#[doc(hidden)]
#[boxed]
pub async fn subject_columns(
    format: &str,
    spec: &CodecSpec,
    bare_name: &str,
) -> Result<Option<InferredTable>> {
    let schema_type = schema_type(format)
        .ok_or_else(|| Error::Internal(format!("format '{format}' has no subjects")))?;
    let mut registry = Registry::new(spec, schema_type)?;
    let subject = subject_name(spec, "a table without columns that has several topics")?;
    let latest = match registry.latest(&subject, false).await? {
        Some(latest) => Some(latest),
        None => registry.latest(&subject, true).await?,
    };
    let Some(latest) = latest else { return Ok(None) };
    let columns = latest.and_then(|schema| match schema_type {
        SchemaType::Avro if format == DEBEZIUM => avro_confluent::columns_of_changes(&schema),
        SchemaType::Avro => avro_confluent::columns(&schema, bare_name),
        SchemaType::Json => json_confluent::columns(&schema, bare_name),
        SchemaType::Protobuf => protobuf_confluent::columns(&schema, &spec.options),
    });
    let mut table = InferredTable::default();
    table.columns = columns.map_err(|reason| {
        Error::Invalid(format!(
            "cannot take the columns from the subject '{subject}': {reason}; declare the columns \
             in CREATE TABLE"
        ))
    })?;
    if format != DEBEZIUM && registry.policy().is_none() && declared_schema(&spec.options).is_none()
    {
        let key = spec.options.whole_key(&format!("properties.{USE_LATEST}"));
        table.options.insert(key, "true".to_owned());
    }
    Ok(Some(table))
}
