//! The results of SHOW and DESCRIBE, and the conversion of definitions back to SQL.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::compute::filter_record_batch;
use arrow::compute::kernels::comparison;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use rainstorm_core::connector::DIALECT;
use rainstorm_core::python::PythonFunction;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_functions::Registry;

use crate::catalog::{
    Column, ColumnKind, FunctionDefinition, MaterializedView, PUBLIC, Relation, RelationKind,
    SinkTarget, TableDefinition, ViewDefinition,
};
use crate::expression::expression_sql;
use crate::parse::pin::Pin;
use crate::query;
use crate::session::Session;
use crate::statement::{DEFAULT_CATALOG, DEFAULT_DATABASE, Metadata, NameFilter, Show};
use crate::types::{identifier_sql, text_sql, type_sql};

/// Builds a batch of string columns.
pub(crate) fn text_rows<const N: usize>(
    names: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> RecordBatch {
    let rows: Vec<[String; N]> = rows.into_iter().collect();
    let schema =
        Schema::new(names.map(|name| Field::new(name, DataType::Utf8View, false)).to_vec());
    let columns = (0..N).map(|index| {
        let values = rows.iter().map(|row| row[index].as_str());
        Arc::new(StringViewArray::from_iter_values(values)) as ArrayRef
    });
    RecordBatch::try_new(Arc::new(schema), columns.collect())
        .expect("columns have the schema's types and one length")
}

/// Builds a batch with one row for each line of `text`.
pub(crate) fn lines(name: &str, text: &str) -> RecordBatch {
    text_rows([name], text.lines().map(|line| [line.to_owned()]))
}

/// Returns the result of a SHOW statement that does not need the cluster. Tables and views are those of
/// `schemas`, and are named without the first.
pub(crate) fn show(
    session: &Session,
    functions: &Registry,
    show: Show,
    schemas: &[&str],
) -> RecordBatch {
    let relations = || {
        session.relation_names().into_iter().filter_map(|name| {
            let (relation, (schema, short)) =
                (session.relation(name)?, session.catalog.split(name));
            let is_short = schemas.first() == Some(&schema) || relation.is_temporary();
            let name = if is_short { short.to_owned() } else { format!("{schema}.{short}") };
            (relation.is_temporary() || schemas.contains(&schema)).then_some((name, relation))
        })
    };
    let database =
        |schema: &str| [if schema == PUBLIC { DEFAULT_DATABASE } else { schema }.to_owned()];
    match show {
        Show::Tables => text_rows(
            ["name", "kind", "connector"],
            relations().map(|(name, relation)| {
                let kind = relation.kind();
                let connector = if let RelationKind::Table(table) = &kind {
                    table.connector.as_str()
                } else {
                    ""
                };
                [name, kind.name().to_owned(), connector.to_owned()]
            }),
        ),
        Show::Views => text_rows(
            ["name"],
            relations()
                .filter(|(_, relation)| matches!(relation, Relation::View(_)))
                .map(|(name, _)| [name]),
        ),
        Show::Functions => {
            text_rows(["name"], query::functions(session, functions).into_keys().map(|name| [name]))
        }
        Show::Settings => text_rows(
            ["key", "value", "description"],
            session
                .settings
                .list()
                .map(|(key, value, text)| [key.to_owned(), value.to_owned(), text.to_owned()]),
        ),
        Show::UserFunctions => {
            let names: BTreeSet<_> = session.functions().map(|it| it.name.clone()).collect();
            text_rows(["name"], names.into_iter().map(|name| [name]))
        }
        Show::Catalogs => {
            let tables = session.layers().flat_map(crate::catalog::Catalog::tables);
            let external = tables.filter_map(|table| Some(table.external_catalog()?.name));
            let names: BTreeSet<_> = external.chain([DEFAULT_CATALOG.to_owned()]).collect();
            text_rows(["catalog name"], names.into_iter().map(|name| [name]))
        }
        Show::Databases => {
            text_rows(["database name"], session.schema_names().into_iter().map(database))
        }
        Show::CurrentCatalog => lines("current catalog name", DEFAULT_CATALOG),
        Show::CurrentDatabase => {
            text_rows(["current database name"], schemas.first().copied().map(database))
        }
        // The master answers these.
        Show::Jobs | Show::Members => text_rows(["id"], []),
    }
}

/// Returns the rows whose first column passes a filter.
///
/// # Errors
/// If the pattern is too large to be compiled.
pub(crate) fn filtered(rows: &RecordBatch, filter: &NameFilter) -> Result<RecordBatch, ArrowError> {
    let compare = match (filter.negated, filter.ignores_case) {
        (false, false) => comparison::like,
        (false, true) => comparison::ilike,
        (true, false) => comparison::nlike,
        (true, true) => comparison::nilike,
    };
    let pattern = StringViewArray::new_scalar(&filter.pattern);
    filter_record_batch(rows, &compare(rows.column(0), &pattern)?)
}

/// Describes a table's columns.
pub(crate) fn describe_table(table: &TableDefinition) -> RecordBatch {
    let defaults = default_clauses(table);
    let extras = |column: &Column| match &column.kind {
        ColumnKind::Physical => defaults.get(&column.name).cloned().unwrap_or_default(),
        ColumnKind::Computed(expr) => format!("AS {}", expression_sql(expr)),
        ColumnKind::Metadata(metadata) => metadata_sql(metadata),
    };
    let key = |column: &Column| {
        let is_key = table.primary_key.contains(&column.name);
        if is_key { format!("PRI({})", table.primary_key.join(", ")) } else { String::new() }
    };
    let watermark = |column: &Column| match &table.watermark {
        Some((_, expr)) if table.event_time_path()[0] == column.name => expression_sql(expr),
        _ => String::new(),
    };
    let rows = table.columns.iter().map(|column| {
        let nullable = column.nullable.to_string().to_uppercase();
        let data_type = column.declared.clone();
        [column.name.clone(), data_type, nullable, key(column), extras(column), watermark(column)]
    });
    text_rows(["name", "type", "null", "key", "extras", "watermark"], rows)
}

/// Describes a view's columns.
pub(crate) fn describe_schema(schema: &Schema) -> RecordBatch {
    let rows = schema.fields().iter().map(|field| {
        let nullable = field.is_nullable().to_string().to_uppercase();
        [field.name().clone(), type_sql(field.data_type()), nullable]
    });
    text_rows(["name", "type", "null"], rows)
}

impl Relation {
    /// Returns the object's CREATE statement.
    #[must_use]
    pub fn to_sql(&self) -> String {
        match self {
            Self::Table(table) => table.to_sql(),
            Self::View(view) => view.to_sql(),
        }
    }

    /// Returns a CREATE statement that has the object's meaning in a session with these semantics.
    pub(crate) fn to_sql_in(&self, session: Semantics) -> String {
        match self.kind() {
            RelationKind::MaterializedView(view) => view.to_sql(),
            RelationKind::Table(table) => {
                let mut table = (**table).clone();
                table.set_indexes(&[]);
                table.set_mutable(false);
                table.set_dropped_columns(&[]);
                table.detach();
                if (table.dialect() == Dialect::Flink) != session.is_flink() {
                    table.options.insert(DIALECT.to_owned(), table.dialect().name().to_owned());
                }
                table.to_sql()
            }
            RelationKind::View(view) if view.pin() != Pin::of(session) => {
                let mut query = (*view.query).clone();
                view.pin().attach(&mut query);
                ViewDefinition { query: query.into(), ..(**view).clone() }.to_sql()
            }
            RelationKind::View(view) => view.to_sql(),
        }
    }
}

impl MaterializedView {
    fn to_sql(&self) -> String {
        let Self { table, query, record } = self;
        if let Some(target) = table.sink_target() {
            return self.sink_sql(target);
        }
        let names: Vec<_> = table.columns.iter().map(|column| column.name.clone()).collect();
        let (name, names) = (identifier_sql(&table.name), names_sql(&names));
        let comment = table.comment.as_deref().map(text_sql);
        let comment = comment.map_or_else(String::new, |it| format!(" COMMENT {it}"));
        let seconds = record.freshness().as_secs_f64();
        format!(
            "CREATE MATERIALIZED VIEW {name} ({names}){comment}\n\
             FRESHNESS = INTERVAL '{seconds}' SECOND AS\n{query}"
        )
    }

    fn sink_sql(
        &self,
        SinkTarget { connector, options, key, is_key_declared, .. }: SinkTarget,
    ) -> String {
        let (name, from) =
            (identifier_sql(&self.table.name), self.table.sink_input().unwrap_or_default());
        let key = if is_key_declared {
            format!(" PRIMARY KEY ({})", names_sql(&key))
        } else {
            String::new()
        };
        let options = [("connector".to_owned(), connector)].into_iter().chain(options);
        let options: Vec<_> = options
            .map(|(key, value)| format!("  {} = {}", text_sql(&key), text_sql(&value)))
            .collect();
        let (seconds, options) = (self.record.freshness().as_secs_f64(), options.join(",\n"));
        format!(
            "CREATE SINK {name} FROM {from}{key} FRESHNESS = INTERVAL '{seconds}' SECOND WITH (\n{options}\n)"
        )
    }
}

impl TableDefinition {
    /// Returns the CREATE TABLE statement that creates it, with absolute paths.
    #[must_use]
    pub fn to_sql(&self) -> String {
        let defaults = default_clauses(self);
        let mut lines: Vec<String> =
            self.columns.iter().map(|it| column_sql(it, defaults.get(&it.name))).collect();
        if let Some((_, expr)) = &self.watermark {
            let path: Vec<_> = self.event_time_path().into_iter().map(identifier_sql).collect();
            lines.push(format!("WATERMARK FOR {} AS {}", path.join("."), expression_sql(expr)));
        }
        if !self.primary_key.is_empty() {
            let enforcement = if self.has_enforced_key() { "" } else { " NOT ENFORCED" };
            lines.push(format!("PRIMARY KEY ({}){enforcement}", names_sql(&self.primary_key)));
        }
        for (name, condition) in self.checks() {
            lines.push(format!("CONSTRAINT {} CHECK ({condition})", identifier_sql(&name)));
        }
        let mut sql = format!(
            "CREATE {}TABLE {} (\n  {}\n)",
            temporary(self.temporary),
            identifier_sql(&self.name),
            lines.join(",\n  ")
        );
        if let Some(comment) = &self.comment {
            let _ = write!(sql, " COMMENT {}", text_sql(comment));
        }
        if !self.partitioned_by.is_empty() {
            let _ = write!(sql, "\nPARTITIONED BY ({})", names_sql(&self.partitioned_by));
        }
        let connector = std::iter::once(("connector", self.connector.as_str()));
        let others = self.printed_options().map(|(key, value)| (key.as_str(), value.as_str()));
        let options: Vec<String> = connector
            .chain(others)
            .map(|(key, value)| format!("{} = {}", text_sql(key), text_sql(value)))
            .collect();
        let _ = write!(sql, "\nWITH (\n  {}\n)", options.join(",\n  "));
        sql
    }
}

/// Returns the DEFAULT or the GENERATED clause of each column that has one.
fn default_clauses(table: &TableDefinition) -> BTreeMap<String, String> {
    let defaults = table.defaults().into_iter().map(|(name, sql)| (name, format!("DEFAULT {sql}")));
    let identities = table.identities().into_iter().map(|(name, it)| (name, it.sql().to_owned()));
    defaults.chain(identities).collect()
}

fn column_sql(column: &Column, default: Option<&String>) -> String {
    let name = identifier_sql(&column.name);
    let typed =
        format!("{name} {}{}", column.declared, if column.nullable { "" } else { " NOT NULL" });
    let mut sql = match &column.kind {
        ColumnKind::Computed(expr) => format!("{name} AS {}", expression_sql(expr)),
        ColumnKind::Physical => typed,
        ColumnKind::Metadata(metadata) => format!("{typed} {}", metadata_sql(metadata)),
    };
    if let Some(default) = default {
        let _ = write!(sql, " {default}");
    }
    if let Some(comment) = &column.comment {
        let _ = write!(sql, " COMMENT {}", text_sql(comment));
    }
    sql
}

fn metadata_sql(Metadata { from, is_virtual }: &Metadata) -> String {
    let from = from.as_ref().map_or_else(String::new, |key| format!(" FROM {}", text_sql(key)));
    format!("METADATA{from}{}", if *is_virtual { " VIRTUAL" } else { "" })
}

impl ViewDefinition {
    /// Returns the CREATE VIEW statement that creates it.
    #[must_use]
    pub fn to_sql(&self) -> String {
        let mut sql =
            format!("CREATE {}VIEW {}", temporary(self.temporary), identifier_sql(&self.name));
        if !self.columns.is_empty() {
            let _ = write!(sql, " ({})", names_sql(&self.columns));
        }
        if let Some(comment) = &self.comment {
            let _ = write!(sql, " COMMENT {}", text_sql(comment));
        }
        if let Some(pin) = Pin::of_query(&self.query) {
            let option = |(key, value)| format!("'{key}' = '{value}'");
            let options: Vec<String> = pin.options().map(option).collect();
            let _ = write!(sql, " WITH ({})", options.join(", "));
        }
        let _ = write!(sql, " AS\n{}", self.query_sql);
        sql
    }
}

impl FunctionDefinition {
    /// Returns the CREATE FUNCTION statement that creates it.
    #[must_use]
    pub fn to_sql(&self) -> String {
        let args: Vec<String> = self
            .args
            .iter()
            .map(|(name, data_type)| format!("{} {}", identifier_sql(name), type_sql(data_type)))
            .collect();
        let rest = match &self.python {
            Some(function) => python_sql(function, &self.return_type),
            None => {
                format!("{}\nRETURN {}", type_sql(&self.return_type), expression_sql(&self.body))
            }
        };
        let (temporary, name) = (temporary(self.temporary), identifier_sql(&self.name));
        format!("CREATE {temporary}FUNCTION {name}({}) RETURNS {rest}", args.join(", "))
    }
}

/// Returns what follows RETURNS in the definition of a Python function.
fn python_sql(function: &PythonFunction, result: &DataType) -> String {
    let column =
        |(name, kind): (&String, &DataType)| format!("{} {}", identifier_sql(name), type_sql(kind));
    let mut clauses = vec![match (result, &function.columns[..]) {
        (DataType::List(row), [only]) => format!("TABLE ({})", column((only, row.data_type()))),
        (DataType::List(row), [_, ..]) if let DataType::Struct(fields) = row.data_type() => {
            let columns = fields.iter().map(|field| column((field.name(), field.data_type())));
            format!("TABLE ({})", columns.collect::<Vec<_>>().join(", "))
        }
        _ => type_sql(result),
    }];
    let flags = [
        ("LANGUAGE PYTHON", true),
        ("DETERMINISTIC", function.is_deterministic),
        ("STRICT", function.is_strict),
    ];
    clauses.extend(flags.into_iter().filter(|flag| flag.1).map(|flag| flag.0.to_owned()));
    let text = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let options: Vec<_> = function
        .options
        .iter()
        .map(|(key, value)| format!("{} = {}", text(key), text(value)))
        .collect();
    clauses.extend((!options.is_empty()).then(|| format!("WITH ({})", options.join(", "))));
    format!("{}\nAS {}", clauses.join(" "), text(&function.code))
}

fn temporary(temporary: bool) -> &'static str {
    if temporary { "TEMPORARY " } else { "" }
}

fn names_sql(names: &[String]) -> String {
    names.iter().map(|name| identifier_sql(name)).collect::<Vec<_>>().join(", ")
}
