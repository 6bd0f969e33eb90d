//! The results of SHOW and DESCRIBE, and the conversion of definitions back to SQL.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::compute::filter_record_batch;
use arrow::compute::kernels::comparison;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use rainstorm_binder::context::Session;
use rainstorm_catalog::{
    Column, ColumnKind, PUBLIC, Relation, RelationKind, TableDefinition, default_clauses,
    metadata_sql,
};
use rainstorm_functions::Registry;
use rainstorm_optimizer::expression::expression_sql;
use rainstorm_optimizer::query;
use rainstorm_parser::syntax::{DEFAULT_CATALOG, DEFAULT_DATABASE, NameFilter, Show};
use rainstorm_parser::types::type_sql;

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
/// `schemas`, and are named without the first. For display, a table without a connector of its own shows none.
pub(crate) fn show(
    session: &Session,
    functions: &Registry,
    show: Show,
    schemas: &[&str],
    is_for_display: bool,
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
                let connector = if let RelationKind::Table(table) = &kind
                    && !(is_for_display && table.managed().is_some_and(|storage| !storage.is_log))
                {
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
            let tables = session.layers().flat_map(rainstorm_catalog::Catalog::tables);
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

/// Describes a table's columns. `frozen` says of each whether it keeps the time at which its row arrived.
pub(crate) fn describe_table(table: &TableDefinition, frozen: &[bool]) -> RecordBatch {
    const FROZEN: &str = "uses the time of the row's arrival, which does not advance";
    let defaults = default_clauses(table);
    let extras = |index: usize, column: &Column| match &column.kind {
        ColumnKind::Physical => defaults
            .get(&column.name)
            .cloned()
            .or_else(|| table.coverage_of(&column.name))
            .or_else(|| (frozen.get(index) == Some(&true)).then(|| FROZEN.to_owned()))
            .unwrap_or_default(),
        ColumnKind::Computed(expr) => format!("AS {}", expression_sql(expr)),
        ColumnKind::Metadata(metadata) => metadata_sql(metadata),
    };
    let target = table.sink_target().filter(|_| table.key().is_empty());
    let key_columns = target.as_ref().map_or(table.key(), |target| &target.key);
    let key = |column: &Column| {
        let is_key = key_columns.contains(&column.name);
        if is_key { format!("PRI({})", key_columns.join(", ")) } else { String::new() }
    };
    let watermark = |column: &Column| match &table.watermark {
        Some((_, expr)) if table.event_time_path()[0] == column.name => expression_sql(expr),
        _ => String::new(),
    };
    let rows = table.columns.iter().enumerate().map(|(index, column)| {
        let nullable = column.nullable.to_string().to_uppercase();
        let data_type = column.type_sql();
        [
            column.name.clone(),
            data_type,
            nullable,
            key(column),
            extras(index, column),
            watermark(column),
        ]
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
