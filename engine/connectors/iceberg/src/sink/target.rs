//! Creates the table of a sink, or checks it and binds the sink's columns to its fields.

use rainstorm_core::connector::outbox::Staging;
use rainstorm_core::connector::{ConnectorContext, TableOptions};
use rainstorm_core::option::{OptionError, OptionResult, Options};
use rainstorm_core::{Error, Result};

use super::evolution::{Evolution, assign_ids, differences, recall};
use super::pending::{Binding, Pending};
use crate::catalog::{Patience, Table, TableHandle};
use crate::columns::{iceberg_type, sql_type};
use crate::commit::{ATTEMPTS_MAX, contended};
use crate::maintenance::expiry::{AGE_MAX, SNAPSHOTS_MIN};
use crate::options::{
    self, AS_OF, BRANCH, FORMAT_VERSION, MAINTENANCE, PARTITIONING, PROPERTIES, REPLACE_ROWS,
    SNAPSHOT_ID, TAG, UPSERT,
};
use crate::spec::metadata::{MAIN, Metadata, Properties};
use crate::spec::partition::{FIRST_PARTITION_FIELD, PartitionField, PartitionSpec, Transform};
use crate::spec::schema::{Field, Schema, Type, find, index_of};
use crate::spec::update::{NewTable, Update};
use crate::spec::validation::invalid_names;
use crate::spec::{Checked, name_mapping};

/// The property that turns maintenance on by default.
pub(super) const IS_MAINTAINED: &str = "rainstorm.maintenance";

const DEFAULT_PROPERTIES: [(&str, &str); 6] = [
    (IS_MAINTAINED, "true"),
    (SNAPSHOTS_MIN, "100"),
    (AGE_MAX, "3600000"),
    ("write.metadata.delete-after-commit.enabled", "true"),
    ("write.metadata.previous-versions-max", "20"),
    ("write.target-file-size-bytes", "134217728"),
];

pub(crate) struct Target {
    pub(crate) handle: TableHandle,
    /// The PRIMARY KEY, as indices.
    pub(super) key: Vec<usize>,
    /// The table as it is created.
    definition: NewTable,
    /// Where the job keeps its [`Binding`].
    kept: Pending,
    /// Such a job may be a later build of a sink, and has no binding of the earlier one.
    replaces_rows: bool,
}

impl Target {
    pub(crate) fn new(
        table: &TableOptions,
        staging: Option<&Staging>,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let options = Options::new(&table.options);
        check_options(&options, !table.primary_key.is_empty())?;
        let mut fields = Vec::new();
        for column in table.table_schema.fields() {
            let name = column.name();
            let unfit = |reason| {
                OptionError::of_column(name, Error::Invalid(format!("column '{name}': {reason}")))
            };
            let kind = iceberg_type(column.data_type()).map_err(unfit)?;
            fields.push(Field::new(0, name, kind, !column.is_nullable()));
        }
        let mut last_column_id = 0;
        assign_ids(&mut fields, &mut last_column_id);
        let identifier = |index: &usize| {
            let Field { id, required, kind, .. } = &fields[*index];
            (*required && kind.children().is_empty() && !matches!(kind, Type::Float | Type::Double))
                .then_some(*id)
        };
        let identifiers: Option<_> = table.primary_key.iter().map(identifier).collect();
        let definition = NewTable {
            format_version: if options.choice(&FORMAT_VERSION)? == Some("3") { 3 } else { 2 },
            spec: partition_spec(&options, &table.partition_by, &fields)?,
            schema: Schema { id: 0, identifier_field_ids: identifiers.unwrap_or_default(), fields },
            last_column_id,
            properties: properties(&options)?,
        };
        let handle = TableHandle::new(&table.table, &table.options, context)?;
        Ok(Self {
            handle,
            key: table.primary_key.clone(),
            definition,
            kept: Pending::of_schema(staging),
            replaces_rows: options.boolean(&REPLACE_ROWS)?,
        })
    }

    /// Returns whether a table that is created has the PRIMARY KEY as its identifier fields.
    pub(crate) fn stores_key(&self) -> bool {
        self.definition.schema.identifier_field_ids.len() == self.key.len()
    }

    /// Creates the table. Returns false if it exists.
    pub(crate) async fn create(&self) -> Result<bool> {
        let NewTable { schema, spec, format_version, .. } = &self.definition;
        check_types(schema, *format_version).map_err(Error::Invalid)?;
        if let Some(reason) =
            invalid_names(schema, std::slice::from_ref(spec), *format_version).pop()
        {
            return Err(Error::Invalid(format!("{reason}; give the column another name")));
        }
        self.handle.catalog.create(&self.handle.name, &self.definition).await
    }

    /// Returns the table, once it exists and holds the sink's columns, and these with their field ids.
    pub(super) async fn prepare(&self) -> Result<(Table, Vec<Field>)> {
        let earlier = self.kept.binding().await?;
        for _ in 0..ATTEMPTS_MAX {
            let patience = if earlier.is_some() { Patience::Long } else { Patience::None };
            let Some(table) = self.handle.catalog.load(&self.handle.name, patience).await? else {
                self.create().await?;
                continue;
            };
            check_writable(&table)?;
            let table_uuid = table.metadata.table_uuid.clone();
            let earlier = earlier.as_ref().filter(|earlier| earlier.table_uuid == table_uuid);
            let mut columns = self.definition.schema.fields.clone();
            recall(&mut columns, earlier.map_or(&[], |earlier| &earlier.columns));
            let updates = self
                .bind(&mut columns, &table.metadata, earlier.is_some())
                .map_err(Error::Invalid)?;
            if updates.is_empty() {
                let binding = Binding { table_uuid, columns };
                if earlier != Some(&binding) {
                    self.kept.keep_binding(&binding).await?;
                }
                return Ok((table, binding.columns));
            }
            self.handle.commit(&table, updates).await?;
        }
        Err(contended())
    }

    /// Describes the sink's columns that another writer has renamed or dropped.
    pub(super) async fn changed_columns(&self, table: &Metadata) -> Result<Vec<String>> {
        let binding =
            self.kept.binding().await?.filter(|binding| binding.table_uuid == table.table_uuid);
        Ok(binding.map_or_default(|binding| differences(&binding.columns, &table.schema().fields)))
    }

    /// Binds the columns that are not bound yet, and returns the updates that the table needs for them.
    fn bind(
        &self,
        columns: &mut [Field],
        table: &Metadata,
        is_resumed: bool,
    ) -> Checked<Vec<Update>> {
        let mut schema = table.schema().clone();
        let omits_dropped = self.replaces_rows && !is_resumed;
        let mut evolution = Evolution { table, last_id: table.last_column_id, omits_dropped };
        evolution.evolve(&mut schema.fields, columns, None)?;
        let mut key = self.key.iter().map(|index| &columns[*index]);
        if let Some(column) =
            key.find(|column| schema.fields.iter().all(|field| field.id != column.id))
        {
            return Err(dropped_key(&column.name));
        }
        if schema == *table.schema() {
            return Ok(Vec::new());
        }
        check_types(&schema, table.format_version)?;
        let [before, after] = [table.schema(), &schema]
            .map(|schema| invalid_names(schema, &table.partition_specs, table.format_version));
        if let Some(reason) = after.iter().find(|reason| !before.contains(reason)) {
            return Err(format!("{reason}; give the column another name"));
        }
        let schema_id = table.schemas.iter().map(|schema| schema.id + 1).max().unwrap_or_default();
        schema.id = schema_id;
        let mapping = name_mapping::update(table, &schema);
        let updates = [
            Update::AddSchema { schema, last_column_id: evolution.last_id },
            Update::SetCurrentSchema { schema_id },
        ];
        Ok(updates.into_iter().chain(mapping).collect())
    }
}

pub(super) fn dropped_key(column: &str) -> String {
    format!("column '{column}' of the sink's key was dropped; write to a new table")
}

/// Refuses a table with a feature that a writer would have to know.
pub(super) fn check_writable(table: &Table) -> Result<()> {
    let metadata = &table.metadata;
    let check = || {
        if metadata.format_version == 1 {
            return Err("it has format version 1; upgrade it to 2 or 3".to_owned());
        }
        if let Some(original) = &table.files.moved_from {
            return Err(format!(
                "it was moved or copied from '{original}', which its metadata still names"
            ));
        }
        check_types(metadata.schema(), metadata.format_version)?;
        // The column of an earlier spec may be gone from all schemas.
        let specs = metadata.partition_specs.iter().filter(|spec| {
            spec.id == metadata.default_spec_id
                || spec.fields.iter().any(|field| matches!(field.transform, Transform::Unknown(_)))
        });
        for spec in specs {
            // Java and PyIceberg cannot read each other's manifests with such values.
            let mut fields = spec.fields.iter().zip(metadata.partition_types(spec)?);
            if fields.any(|(it, kind)| {
                it.transform == Transform::Identity && matches!(kind, Type::Fixed(_))
            }) {
                return Err(
                    "partitions by the value of a fixed column are not supported".to_owned()
                );
            }
        }
        Ok(())
    };
    check().map_err(|reason| Error::Invalid(format!("cannot write to it: {reason}")))
}

fn check_types(schema: &Schema, format_version: u8) -> Checked<()> {
    if let Some(Field { name, kind, .. }) =
        find(&schema.fields, &|it| matches!(it.kind, Type::Other(_)))
    {
        return Err(format!("column '{name}' has the type {kind}, which is not supported"));
    }
    match find(&schema.fields, &|it| matches!(it.kind, Type::Timestamp { has_nanos: true, .. })) {
        Some(Field { name, .. }) if format_version < 3 => Err(format!(
            "column '{name}' has nanoseconds; cast it to 6 digits, or use a table with 'format-version' = '3'"
        )),
        _ => Ok(()),
    }
}

fn check_options(options: &Options, has_key: bool) -> OptionResult<()> {
    let branch = (options.string(&BRANCH) != Some(MAIN)).then_some(BRANCH);
    if let Some(option) =
        [SNAPSHOT_ID, AS_OF, TAG].into_iter().find(|it| options.is_set(it)).or(branch)
    {
        return Err(options.error(&option, "is only for reading: a sink writes to the branch main"));
    }
    for option in UPSERT.iter().filter(|option| options.is_set(option)) {
        if options.boolean(option)? != has_key {
            return Err(
                options.error(option, "must be true with a PRIMARY KEY, and false without one")
            );
        }
    }
    Ok(())
}

fn properties(options: &Options) -> OptionResult<Properties> {
    let given = options.iter().filter(|(key, _)| PROPERTIES.iter().any(|it| it.matches(key)));
    let mut all = Properties::new();
    for (key, value) in DEFAULT_PROPERTIES.into_iter().chain(given) {
        let is_number = |text: &str| text.parse::<i64>().is_ok_and(|number| number >= 0);
        if all.get(key).is_some_and(|default| is_number(default)) && !is_number(value) {
            return Err(OptionError::invalid_value(key, value, "a whole number"));
        }
        if key == "write.format.default" && !value.eq_ignore_ascii_case("parquet") {
            return Err(OptionError::invalid_value(key, value, "parquet"));
        }
        all.insert(key.to_owned(), value.to_owned());
    }
    if options.is_set(&MAINTENANCE) {
        all.insert(IS_MAINTAINED.to_owned(), options.boolean(&MAINTENANCE)?.to_string());
    }
    Ok(all)
}

fn partition_spec(
    options: &Options,
    identity: &[usize],
    columns: &[Field],
) -> OptionResult<PartitionSpec> {
    let identity = identity.iter().map(|index| (Transform::Identity, columns[*index].name.clone()));
    let refused = |reason: String| options.error(&PARTITIONING, reason);
    let mut fields = Vec::<PartitionField>::new();
    for (transform, name) in identity.chain(options::partitioning(options)?) {
        let index =
            index_of(columns, &name).ok_or_else(|| refused(format!("names no column '{name}'")))?;
        let Field { id: source_id, name, kind, .. } = &columns[index];
        if transform.result_type(kind).is_none() {
            return Err(refused(format!(
                "cannot apply {transform} to '{name}', which is {}",
                sql_type(kind)
            )));
        }
        let is_time = |it: &Transform| {
            matches!(it, Transform::Year | Transform::Month | Transform::Day | Transform::Hour)
        };
        let mut earlier =
            fields.iter().filter(|it| it.source_id == *source_id).map(|it| &it.transform);
        if earlier.any(|other| *other == transform || (is_time(other) && is_time(&transform))) {
            return Err(refused(format!("partitions by '{name}' twice")));
        }
        let mut name = match &transform {
            Transform::Identity => name.clone(),
            Transform::Bucket(_) => format!("{name}_bucket"),
            Transform::Truncate(_) => format!("{name}_trunc"),
            other => format!("{name}_{other}"),
        };
        let field_id = FIRST_PARTITION_FIELD + fields.len() as i32;
        let is_taken =
            index_of(columns, &name).is_some() || fields.iter().any(|it| it.name == name);
        if is_taken && transform != Transform::Identity {
            name = format!("{name}_{field_id}");
        }
        fields.push(PartitionField { source_id: *source_id, field_id, name, transform });
    }
    Ok(PartitionSpec { id: 0, fields })
}
