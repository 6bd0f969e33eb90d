//! What SQL statements ask of a catalog.

use rainstorm_core::connector::files::InferredTable;
use rainstorm_core::connector::inference::PRIMARY_KEY;
use rainstorm_core::connector::{ConnectorContext, TableOptions};
use rainstorm_core::option::Options;
use rainstorm_core::{Error, Result};

use crate::catalog::{Patience, TableHandle, connect};
use crate::columns::sql_type;
use crate::options::{TABLE, Values, Version};
use crate::sink::Target;
use crate::spec::partition::Transform;

pub(crate) async fn namespaces(
    options: &Values,
    context: &ConnectorContext,
) -> Result<Vec<String>> {
    connect(options, context)?.namespaces().await
}

pub(crate) async fn tables(
    options: &Values,
    namespace: &str,
    context: &ConnectorContext,
) -> Result<Vec<String>> {
    connect(options, context)?.tables(namespace).await
}

/// Returns the columns, the partition columns and the identifier fields of a table.
pub(crate) async fn describe(values: &Values, context: &ConnectorContext) -> Result<InferredTable> {
    let options = Options::new(values);
    let handle =
        TableHandle::new(options.required(&TABLE, "a table without columns")?, values, context)?;
    let named = |error: Error| handle.named(&error);
    let table = handle.load_with(Patience::Short).await.map_err(named)?;
    let (_, schema) = table.at(&Version::of(&options)?).map_err(named)?;
    let mut found = InferredTable::default();
    found.columns = schema.fields.iter().map(|it| (it.name.clone(), sql_type(&it.kind))).collect();
    let spec = table.metadata.spec(table.metadata.default_spec_id).map_err(Error::Invalid)?;
    for field in spec.fields.iter().filter(|field| field.transform == Transform::Identity) {
        let column = schema.fields.iter().find(|column| column.id == field.source_id);
        found.partitioned_by.extend(column.map(|column| column.name.clone()));
    }
    let key = schema.fields.iter().filter(|field| schema.identifier_field_ids.contains(&field.id));
    let key: Vec<_> = key.map(|field| field.name.as_str()).collect();
    let is_whole = !key.is_empty() && key.len() == schema.identifier_field_ids.len();
    if is_whole && !values.contains_key(PRIMARY_KEY) {
        found.options.insert(PRIMARY_KEY.to_owned(), key.join(";"));
    }
    Ok(found)
}

/// Creates an empty table. Returns false if it exists.
pub(crate) async fn create(table: &TableOptions, context: &ConnectorContext) -> Result<bool> {
    let target = Target::new(table, None, context)?;
    if !target.stores_key() {
        return Err(Error::Invalid(
            "Iceberg cannot store a PRIMARY KEY with a float or a nested column; declare such a key on \
             a table with 'connector' = 'iceberg'"
                .to_owned(),
        ));
    }
    let created = async {
        let handle = &target.handle;
        Ok(handle.catalog.load(&handle.name, Patience::None).await?.is_none()
            && target.create().await?)
    };
    created.await.map_err(|error| target.handle.named(&error))
}
