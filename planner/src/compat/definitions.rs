//! The released definitions, and their conversions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, SchemaRef};
use rainstorm_binder::hidden_options;
use rainstorm_catalog::{self as typed, ColumnKind, ObjectKind, ViewDefinition};
use rainstorm_core::Opaque;
use rainstorm_core::connector::{TableOptions, dialect_of};
use rainstorm_core::semantics::Dialect;
use serde::{Deserialize, Serialize};
use sqlparser::ast::{Expr, Value};

/// A column of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    /// The name as declared.
    pub name: String,
    /// The Arrow type. For a computed column, it is the type of the expression.
    pub data_type: DataType,
    /// The SQL type as declared, such as `VARCHAR(10)` or `TIMESTAMP_LTZ(3)`.
    pub declared: String,
    /// Whether the column is nullable.
    pub nullable: bool,
    /// Whether the column is physical, computed or metadata.
    pub kind: ColumnKind,
    /// COMMENT.
    pub comment: Option<String>,
}

impl From<typed::Column> for Column {
    fn from(column: typed::Column) -> Self {
        let declared = column.exact_type_sql();
        let typed::Column { name, data_type, nullable, kind, comment, .. } = column;
        Self { name, data_type, declared, nullable, kind, comment }
    }
}

impl From<Column> for typed::Column {
    fn from(Column { name, data_type, declared, nullable, kind, comment }: Column) -> Self {
        Self { nullable, kind, comment, ..Self::declared_as(&name, &declared, data_type) }
    }
}

/// The definition of a table: its columns, its connector and the connector's options.
#[derive(Debug, Clone, PartialEq)]
pub struct TableDefinition {
    /// The name as declared.
    pub name: String,
    /// The columns in declaration order.
    pub columns: Vec<Column>,
    /// WATERMARK FOR: the event time and the watermark expression, which may use any column. The
    /// event time is a column's name, or else the path of a nested field, with dots.
    pub watermark: Option<(String, Opaque<Expr>)>,
    /// PRIMARY KEY … NOT ENFORCED columns.
    pub primary_key: Vec<String>,
    /// PARTITIONED BY columns.
    pub partitioned_by: Vec<String>,
    /// The connector's name, as in `'connector' = 'nexmark'`.
    pub connector: String,
    /// The other WITH options; a `path` is an absolute URL.
    pub options: BTreeMap<String, String>,
    /// Whether the table is dropped when its session ends.
    pub temporary: bool,
    /// COMMENT.
    pub comment: Option<String>,
}

impl From<&typed::TableDefinition> for TableDefinition {
    fn from(table: &typed::TableDefinition) -> Self {
        let typed::TableDefinition {
            name,
            columns,
            watermark,
            primary_key,
            partitioned_by,
            connector,
            options,
            temporary,
            comment,
            ..
        } = hidden_options::encode_all(table);
        Self {
            name,
            columns: columns.into_iter().map(Into::into).collect(),
            watermark,
            primary_key,
            partitioned_by,
            connector,
            options,
            temporary,
            comment,
        }
    }
}

impl From<&TableDefinition> for typed::TableDefinition {
    /// Keeps hidden options that cannot be read as plain ones, which the connector then refuses.
    fn from(table: &TableDefinition) -> Self {
        let TableDefinition {
            name,
            columns,
            watermark,
            primary_key,
            partitioned_by,
            connector,
            options,
            temporary,
            comment,
        } = table.clone();
        let plain = Self {
            name,
            columns: columns.into_iter().map(Into::into).collect(),
            watermark,
            primary_key,
            partitioned_by,
            connector,
            options,
            temporary,
            comment,
            ..Self::default()
        };
        let mut decoded = plain.clone();
        hidden_options::decode(&mut decoded).map_or(plain, |()| decoded)
    }
}

impl TableDefinition {
    fn typed(&self) -> typed::TableDefinition {
        self.into()
    }

    /// Returns the dialect that decides its computed columns and the defaults of its format.
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        dialect_of(&self.options)
    }

    /// Returns the columns that the connector reads or writes.
    pub fn physical_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.kind == ColumnKind::Physical)
    }

    /// Returns the schema of the columns that the connector reads or writes.
    #[must_use]
    pub fn physical_schema(&self) -> SchemaRef {
        self.typed().physical_schema()
    }

    /// Returns the schema that queries see: all columns.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        self.typed().schema()
    }

    /// Returns the table as its connector sees it.
    #[must_use]
    pub fn connector_options(&self) -> TableOptions {
        self.typed().connector_options()
    }

    /// Returns the indices of the named columns among the physical columns. Unknown names are skipped.
    #[must_use]
    pub fn physical_indices(&self, names: &[String]) -> Vec<usize> {
        self.typed().physical_indices(names)
    }

    /// Returns the CREATE TABLE statement that creates it, with absolute paths.
    #[must_use]
    pub fn to_sql(&self) -> String {
        hidden_options::encode(&self.typed()).to_sql()
    }

    /// Returns whether it is the table of a materialized view.
    #[must_use]
    pub fn is_materialized_view(&self) -> bool {
        self.materialized_query().is_some()
    }

    /// Returns the text of the query, if it is a materialized view.
    #[must_use]
    pub fn materialized_query(&self) -> Option<&str> {
        self.options.get(hidden_options::QUERY).map(String::as_str)
    }

    /// Returns its record, if it is a materialized view.
    #[must_use]
    pub fn materialization(&self) -> Option<Materialization> {
        self.typed().materialization().map(Materialization::from)
    }

    /// Returns a copy with another record, and with the path of the build that this one serves.
    #[must_use]
    pub fn with_materialization(&self, record: &Materialization) -> Self {
        (&self.typed().with_materialization(&record.clone().into())).into()
    }

    /// Returns the plain table that holds the rows of a materialized view. Any other table is returned as it is.
    #[must_use]
    pub fn stored(&self) -> Self {
        (&self.typed().stored()).into()
    }
}

/// The definition of a SQL function, which is inlined at each call.
#[derive(Debug, Clone, PartialEq)]
pub struct FunctionDefinition {
    /// The name as declared.
    pub name: String,
    /// Names and types of the arguments.
    pub args: Vec<(String, DataType)>,
    /// The type of the result.
    pub return_type: DataType,
    /// The expression that computes the result. Calls of other SQL functions are already inlined,
    /// so dropping those does not affect this function. A call around it names the function's
    /// dialect and time zone, unless these are the default and UTC.
    pub body: Opaque<Expr>,
    /// Whether the function is dropped when its session ends.
    pub temporary: bool,
}

/// The body of a Python function is a placeholder with its JSON, so that a copy keeps its code.
impl From<&typed::FunctionDefinition> for FunctionDefinition {
    fn from(function: &typed::FunctionDefinition) -> Self {
        let typed::FunctionDefinition { name, args, return_type, body, temporary, python } =
            function.clone();
        let code = python.map(|python| Value::Placeholder(serde_json::json!(python).to_string()));
        let body = code.map_or(body, |code| Expr::value(code).into());
        Self { name, args, return_type, body, temporary }
    }
}

impl From<&FunctionDefinition> for typed::FunctionDefinition {
    fn from(function: &FunctionDefinition) -> Self {
        let FunctionDefinition { name, args, return_type, body, temporary } = function.clone();
        let python = match &*body {
            Expr::Value(code) if let Value::Placeholder(json) = &code.value => {
                serde_json::from_str(json).ok()
            }
            _ => None,
        };
        let body = if python.is_some() { Expr::value(Value::Null).into() } else { body };
        Self { name, args, return_type, body, temporary, python }
    }
}

impl FunctionDefinition {
    /// Returns the CREATE FUNCTION statement that creates it.
    #[must_use]
    pub fn to_sql(&self) -> String {
        typed::FunctionDefinition::from(self).to_sql()
    }
}

/// A table or a view. They share one namespace.
#[derive(Debug, Clone, PartialEq)]
pub enum Relation {
    /// A table, or a [materialized view](TableDefinition::materialization).
    Table(Arc<TableDefinition>),
    /// A view.
    View(Arc<ViewDefinition>),
}

impl From<&typed::Relation> for Relation {
    fn from(relation: &typed::Relation) -> Self {
        match relation.stored_form() {
            typed::StoredForm::Table(table, record) => {
                let table = hidden_options::with_record(&table, record.as_ref());
                Self::Table(Arc::new((&table).into()))
            }
            typed::StoredForm::View(view) => Self::View(view),
        }
    }
}

impl From<&Relation> for typed::Relation {
    fn from(relation: &Relation) -> Self {
        match relation {
            Relation::Table(table) => match hidden_options::record_in(&table.options) {
                Ok(Some(record)) => {
                    record.into_relation(table.name.clone(), table.temporary, table.comment.clone())
                }
                _ => Arc::new(table.typed()).into(),
            },
            Relation::View(view) => Self::View(Arc::clone(view)),
        }
    }
}

impl Relation {
    /// Returns the name as declared.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Table(table) => &table.name,
            Self::View(view) => &view.name,
        }
    }

    /// Returns the object's CREATE statement.
    #[must_use]
    pub fn to_sql(&self) -> String {
        match self {
            Self::Table(table) => table.to_sql(),
            Self::View(view) => view.to_sql(),
        }
    }
}

/// A stored definition that could not be loaded. Its text is kept, so that loading a catalog and
/// saving it again loses nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    /// The kind of object.
    pub kind: ObjectKind,
    /// The name as declared, or empty if it could not be found in the text.
    pub name: String,
    /// The CREATE statement.
    pub sql: String,
    /// The error that loading it gave.
    pub reason: String,
}

impl From<&typed::Unreadable> for Unreadable {
    fn from(unreadable: &typed::Unreadable) -> Self {
        let typed::Unreadable { kind, name, sql, reason, .. } = unreadable.clone();
        Self { kind, name, sql, reason }
    }
}

/// The record of a materialized view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "typed::Materialization", into = "typed::Materialization")]
pub struct Materialization {
    /// Distinguishes the view from all others, also from earlier ones of its name.
    pub id: String,
    /// How far it may lag behind its input.
    pub freshness_ms: u64,
    /// The settings of its jobs.
    pub settings: BTreeMap<String, String>,
    /// The tables whose later commits it follows.
    pub followed: Vec<String>,
    /// The number of the newest build, from 1.
    pub build: u64,
    /// The build that readers see. `None` until the first has caught up.
    pub served: Option<u64>,
    /// Whether its job is stopped.
    pub is_suspended: bool,
    /// The record that it was made from, for the other fields.
    rest: typed::Materialization,
}

impl From<typed::Materialization> for Materialization {
    fn from(rest: typed::Materialization) -> Self {
        let typed::Materialization {
            id,
            freshness_ms,
            settings,
            followed,
            build,
            served,
            is_suspended,
            ..
        } = rest.clone();
        Self { id, freshness_ms, settings, followed, build, served, is_suspended, rest }
    }
}

impl From<Materialization> for typed::Materialization {
    fn from(record: Materialization) -> Self {
        let Materialization {
            id,
            freshness_ms,
            settings,
            followed,
            build,
            served,
            is_suspended,
            rest,
        } = record;
        Self { id, freshness_ms, settings, followed, build, served, is_suspended, ..rest }
    }
}

impl Materialization {
    /// The directory of SDFS that holds the directories of builds.
    pub const DIRECTORY: &str = typed::Materialization::DIRECTORY;

    /// Returns the name of a build, which its job and its directory have.
    #[must_use]
    pub fn build_name(&self, build: u64) -> String {
        typed::Materialization::from(self.clone()).build_name(build)
    }

    /// Returns how far it may lag behind its input.
    #[must_use]
    pub fn freshness(&self) -> Duration {
        Duration::from_millis(self.freshness_ms)
    }
}
