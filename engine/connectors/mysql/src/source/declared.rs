//! The tables that a job declares, and their place in the batches of its source.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, Int8Array, RecordBatch, StringViewArray, TimestampMillisecondArray, new_null_array,
};
use arrow::datatypes::{FieldRef, SchemaRef};
use rainstorm_core::connector::upstream::RemoteName;
use rainstorm_core::connector::{
    ConnectorContext, ErrorPolicy, RowAction, SharedTable, TableLayout,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::wording::type_sql;
use rainstorm_core::{Error, Result};

use super::position::{SplitPosition, TableAtPosition};
use crate::catalog::{self, RemoteTable};
use crate::connection::{Connection, Server};
use crate::error::permanent;
use crate::gtid::GtidSet;
use crate::log::ChangedRows;
use crate::options::{DATABASE, OWNER, STARTUP, TABLE};
use crate::sql::is_same_column;
use crate::table::{Definition, Table, Usage};
use crate::types::{BATCH_ROWS, Column};

pub(crate) const COMMIT_TIME: &str = "op_ts";
pub(crate) const DATABASE_NAME: &str = "database_name";
pub(crate) const TABLE_NAME: &str = "table_name";

#[derive(Debug)]
pub(super) struct DeclaredTable {
    /// Tells the table from the others of its source.
    pub(super) id: String,
    /// The name on the server, as it is declared.
    name: RemoteName,
    layout: TableLayout,
    policy: ErrorPolicy,
    pub(super) is_lookup: bool,
    pub(super) has_snapshot: bool,
    /// The index of the table's first column in the source's schema.
    first_column: usize,
}

impl DeclaredTable {
    fn parse(table: &SharedTable, first_column: usize) -> OptionResult<Self> {
        let options = Options::new(&table.options);
        let required = |option| options.required(option, OWNER).map(str::to_owned);
        Ok(Self {
            id: format!("{}{}", table.name, if table.is_lookup { " for lookups" } else { "" }),
            name: RemoteName { schema: required(&DATABASE)?, table: required(&TABLE)? },
            layout: TableLayout::of(&table.schema),
            policy: ErrorPolicy::of(&table.options)?,
            is_lookup: table.is_lookup,
            has_snapshot: options.choice(&STARTUP)? == Some("initial"),
            first_column,
        })
    }

    /// Finds the declared columns. Those that the job has read before keep their `earlier` definition.
    fn resolve(&self, remote: &RemoteTable, earlier: Option<&Definition>) -> Result<Table> {
        let name = &remote.name;
        let refused = |reason| permanent(format!("{name} cannot be read: {reason}"));
        remote.refusal_of_job().map_or(Ok(()), |reason| Err(refused(reason)))?;
        let column = |field: &FieldRef| -> Result<Column, String> {
            let (name, declared) = (field.name(), field.data_type());
            let mut known = earlier.iter().flat_map(|definition| &definition.columns);
            if let Some(known) = known.find(|column| is_same_column(&column.name, name))
                && known.sql_type.kind.can_be_read_as(declared)
            {
                return Ok(known.clone());
            }
            let found = remote.column(name).ok_or_else(|| {
                let names: Vec<_> = remote.columns.iter().map(|it| it.name.as_str()).collect();
                format!("it has no column '{name}'; its columns are {}", names.join(", "))
            })?;
            let column = found.column.clone()?;
            if !column.sql_type.kind.can_be_read_as(declared) {
                return Err(format!(
                    "column '{name}' has type {}, but is declared as {}; declare it as {}",
                    found.type_text,
                    type_sql(declared),
                    type_sql(&column.sql_type.data_type(true))
                ));
            }
            Ok(column)
        };
        let schema = Arc::clone(&self.layout.physical);
        let columns =
            schema.fields().iter().map(column).collect::<Result<_, _>>().map_err(refused)?;
        let primary_key = earlier.map_or(&remote.primary_key, |it| &it.primary_key).clone();
        Ok(Table {
            name: name.clone(),
            definition: Definition { columns, primary_key, references: Vec::new() },
            schema,
            since: GtidSet::default(),
            usage: Usage::Declared(self.policy.clone()),
        })
    }
}

/// The tables that one source reads from a database.
#[derive(Debug)]
pub(super) struct Database {
    pub(super) server: Server,
    /// What the source does, for errors.
    pub(super) action: String,
    pub(super) schema: SchemaRef,
    /// The tables, those for lookups first.
    pub(super) tables: Vec<DeclaredTable>,
    /// Each column of the source as NULLs, once rows have been read.
    nulls: std::sync::OnceLock<Vec<ArrayRef>>,
}

impl Database {
    pub(super) fn parse(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let (mut tables, mut first_column) = (Vec::new(), 0);
        for table in SharedTable::all_of(spec)? {
            tables.push(DeclaredTable::parse(&table, first_column)?);
            first_column += table.source_fields().len();
        }
        tables.sort_by_key(|table| !table.is_lookup);
        Ok(Self {
            server: Server::parse(&spec.options, context)?,
            action: format!("read the changes of table '{}'", spec.table),
            schema: Arc::clone(&spec.schema),
            tables,
            nulls: std::sync::OnceLock::new(),
        })
    }

    /// Returns the server's names of the tables. A table of the position keeps its name.
    pub(super) async fn names(
        &self,
        connection: &mut Connection,
        position: &SplitPosition,
    ) -> Result<Vec<RemoteName>> {
        let mut names = Vec::new();
        for table in &self.tables {
            match position.tables.get(&table.id) {
                Some(known) => names.push(known.name.clone()),
                None => names
                    .extend(catalog::find(connection, std::slice::from_ref(&table.name)).await?),
            }
        }
        Ok(names)
    }

    /// Finds the declared columns in the server's tables, and records the result in `position`.
    pub(super) fn resolve(
        &self,
        remote: &[RemoteTable],
        position: &mut SplitPosition,
    ) -> Result<Vec<Table>> {
        let earlier = std::mem::take(&mut position.tables);
        let recorded = Arc::make_mut(&mut position.tables);
        let resolve = |(declared, remote): (&DeclaredTable, _)| {
            let table =
                declared.resolve(remote, earlier.get(&declared.id).map(|it| &it.definition))?;
            let (name, definition) = (table.name.clone(), table.definition.clone());
            recorded.insert(declared.id.clone(), TableAtPosition { name, definition });
            Ok(table)
        };
        self.tables.iter().zip(remote).map(resolve).collect()
    }

    /// Returns whether an earlier table reports the same rejected rows as the one with this index.
    pub(super) fn repeats_rejections(&self, index: usize) -> bool {
        let own = &self.tables[index];
        self.tables[..index].iter().any(|it| {
            (&it.name, &it.layout.physical, &it.policy)
                == (&own.name, &own.layout.physical, &own.policy)
        })
    }

    /// Returns changes of the table with this index as a batch of the source.
    pub(super) fn batch(&self, index: usize, rows: ChangedRows) -> Result<RecordBatch> {
        let (table, count) = (&self.tables[index], rows.is_deletion.len());
        let (mut own, times) = (rows.columns, TimestampMillisecondArray::from(rows.times));
        for (key, _) in &table.layout.metadata {
            let text = |text| StringViewArray::from_iter_values(std::iter::repeat_n(text, count));
            let data_type = self.schema.field(table.first_column + own.len()).data_type();
            own.push(match key.as_str() {
                DATABASE_NAME => Arc::new(text(&table.name.schema)),
                TABLE_NAME => Arc::new(text(&table.name.table)),
                _ => Arc::new(times.clone().with_data_type(data_type.clone())),
            });
        }
        let action = |is_deletion| if is_deletion { RowAction::Retract } else { RowAction::Insert };
        let actions = rows.is_deletion.into_iter().map(|is_deletion| action(is_deletion) as i8);
        own.push(Arc::new(Int8Array::from_iter_values(actions)));
        let nulls = |count| -> Vec<_> {
            self.schema.fields().iter().map(|it| new_null_array(it.data_type(), count)).collect()
        };
        let mut columns = if count > BATCH_ROWS {
            nulls(count)
        } else {
            self.nulls
                .get_or_init(|| nulls(BATCH_ROWS))
                .iter()
                .map(|it| it.slice(0, count))
                .collect()
        };
        columns.splice(table.first_column..table.first_column + own.len(), own);
        RecordBatch::try_new(Arc::clone(&self.schema), columns).map_err(permanent)
    }
}

/// Returns the error for a table that a job cannot read further.
pub(super) fn stopped(table: &RemoteName, reason: &str) -> Error {
    permanent(format!(
        "{table} cannot be read further: {reason}; adapt the declaration if necessary, and REFRESH \
         the view or start the job without a checkpoint"
    ))
}
