//! Supplies the rows of the system tables that describe the session, such as `rainstorm.settings`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::Field;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::bind::{RowOrder, Scans, bind_scanning};
use rainstorm_binder::context::{QueryContext, SearchPath, Session};
use rainstorm_binder::resolve::{JSON_CONSTRUCTORS, RENAMED_FUNCTIONS, REWRITTEN_FUNCTIONS};
use rainstorm_binder::system_tables::system_tables;
use rainstorm_binder::walk::any_node;
use rainstorm_catalog::{
    Catalog, CatalogTable, Constraints, DATABASE, Namespace, PUBLIC, Relation, RelationKind,
    SYSTEM_SCHEMAS, StoredForm, TableDefinition,
};
use rainstorm_functions::Registry;
use rainstorm_parser::parse::names::qualified_text;
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::types::type_sql;
use rainstorm_parser::users::name_of;
use rainstorm_parser::visit::Rewrite as _;
use serde_json::{Map, Value, json};
use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Span;

use super::arrival::depends_on_arrival;
use super::recent::with_present_bounds;
use super::time_predicates::make_continuous;
use super::view_schema;

/// Binds the query of a job that takes checkpoints, and fills in the system tables. With `follows`,
/// the logs are unbounded.
///
/// # Errors
/// As [`bind_scanning`].
pub(super) fn bind(context: QueryContext<'_>, query: &Query, follows: bool) -> Result<LogicalPlan> {
    fill(context, bind_scanning(context, query, Scans::Files, RowOrder::Ignored, follows)?, follows)
}

/// Like [`bind`], for a query that is never restored. It reads the rows of managed relations.
///
/// # Errors
/// As [`bind`].
pub(super) fn bind_rows(
    context: QueryContext<'_>,
    query: &Query,
    order: RowOrder,
    follows: bool,
) -> Result<LogicalPlan> {
    let plan = bind_scanning(context, query, Scans::Rows, order, follows)?;
    let has_keyed_rows = |node: &LogicalPlan| {
        let LogicalPlan::TableScan(scan) = node else { return Ok(false) };
        Ok(CatalogTable::definition_of(&scan.source).is_some_and(|table| table.has_keyed_rows()))
    };
    if depends_on_arrival(&plan)? && any_node(&plan, has_keyed_rows)? {
        // Only their files have the order in which the rows were last written.
        let plan = bind_scanning(context, query, Scans::Files, order, follows)?;
        return fill(context, plan, follows);
    }
    fill(context, plan, follows)
}

fn fill(context: QueryContext<'_>, plan: LogicalPlan, follows: bool) -> Result<LogicalPlan> {
    let filled = plan.rewrite_up(|node| {
        let mut scan = match node {
            LogicalPlan::TableScan(scan) => scan,
            LogicalPlan::Filter(filter) if !follows => {
                return Ok(Transformed::yes(LogicalPlan::Filter(with_present_bounds(filter))));
            }
            _ => return Ok(Transformed::no(node)),
        };
        let table = CatalogTable::definition_of(&scan.source).and_then(|it| filled(context, it));
        let Some(table) = table else { return Ok(Transformed::no(LogicalPlan::TableScan(scan))) };
        scan.source = Arc::new(CatalogTable::new(Arc::new(table)));
        Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
    })?;
    if context.session.settings.follows_clock() {
        return make_continuous(filled.data, context);
    }
    Ok(filled.data)
}

/// Returns a session system table with its rows filled in, or `None` for other tables.
fn filled(context: QueryContext<'_>, table: &TableDefinition) -> Option<TableDefinition> {
    table.options.get("rows").filter(|rows| rows.is_empty())?;
    rainstorm_parser::pg_schema::table_oid(table).is_none().then_some(())?;
    let line = |row: &Value| {
        let names = table.columns.iter().map(|column| column.name.clone());
        let values = row.as_array().into_iter().flatten().cloned();
        Value::from(names.zip(values).collect::<Map<_, _>>()).to_string()
    };
    let lines: Vec<_> = rows(context, &table.name)?.iter().map(line).collect();
    Some(TableDefinition {
        options: [("rows".to_owned(), lines.join("\n"))].into(),
        ..table.clone()
    })
}

/// Returns the rows of a table, each as an array.
fn rows(context: QueryContext<'_>, table: &str) -> Option<Vec<Value>> {
    let session = context.session;
    let relations = relations(session);
    Some(match table {
        "rainstorm.settings" => session.settings.list().map(|setting| json!(setting)).collect(),
        "rainstorm.functions" => {
            functions(session, context.functions).into_iter().map(|it| json!(it)).collect()
        }
        "rainstorm.relations" => relations.map(|it| described(context, it)).collect(),
        "information_schema.schemata" => session
            .schema_names()
            .into_iter()
            .chain(SYSTEM_SCHEMAS)
            .map(|it| json!([DATABASE, it]))
            .collect(),
        "information_schema.tables" => {
            let row =
                |(schema, name, relation)| json!([DATABASE, schema, name, kind(schema, relation)]);
            relations.map(row).collect()
        }
        "information_schema.views" => {
            let row = |(schema, name, relation): Named<'_>| {
                matches!(relation, Relation::View(_)).then(|| {
                    json!([
                        DATABASE,
                        schema,
                        name,
                        query_of(session, relation, !SearchPath::of(session, None).is_public())
                    ])
                })
            };
            relations.filter_map(row).collect()
        }
        "information_schema.columns" => relations.flat_map(|it| columns(context, it)).collect(),
        _ => return None,
    })
}

/// A table or view with its schema name and its unqualified name.
type Named<'a> = (&'a str, &'a str, &'a Relation);

fn relations(session: &Session) -> impl Iterator<Item = Named<'_>> {
    let own = session.relation_names().into_iter().filter_map(|name| session.relation(name));
    let system = system_tables().ordered_relations().filter_map(|(_, relation)| {
        relation.name().split_once('.').map(|(schema, name)| (schema, name, relation))
    });
    let own = own.map(|relation| {
        let (schema, name) = session.catalog.split(relation.name());
        (schema, name, relation)
    });
    own.chain(system)
}

/// Returns the query of a view. With `qualifies`, all its tables have their schemas.
pub fn query_of(session: &Session, relation: &Relation, qualifies: bool) -> Option<String> {
    let (mut sql, is_postgres) = match relation.kind() {
        RelationKind::View(view) => (view.query_sql.clone(), view.is_postgres()),
        RelationKind::MaterializedView(view) => (
            view.query.clone(),
            rainstorm_parser::settings::Settings::is_postgres_view(&view.record.settings),
        ),
        _ => return None,
    };
    if qualifies {
        let is_shared = |name: &str| session.relation(name).is_some_and(|it| !it.is_temporary());
        let schema_of = |name: &Ident, _| {
            (is_shared(&name.value) && !name.value.contains('.')).then(|| PUBLIC.to_owned())
        };
        sql = qualified_text(&sql, is_postgres, schema_of).unwrap_or(sql);
    }
    Some(Passwords::find(&sql).masked())
}

fn kind(schema: &str, relation: &Relation) -> &'static str {
    match relation.kind() {
        _ if SYSTEM_SCHEMAS.contains(&schema) => "SYSTEM VIEW",
        RelationKind::Table(table) if table.temporary => "LOCAL TEMPORARY",
        RelationKind::MaterializedView(_) => "MATERIALIZED VIEW",
        RelationKind::View(_) => "VIEW",
        _ => "BASE TABLE",
    }
}

/// Returns the row of `rainstorm.relations`. A view that no longer binds has no columns.
fn described(context: QueryContext<'_>, (schema, name, relation): Named<'_>) -> Value {
    let (session, full) = (context.session, relation.name());
    let own = session.layers().find(|layer| layer.exact_relation(full).is_some());
    let uses = own.map_or_default(|layer| inputs(session, layer, full));
    let owner = own.and_then(|layer| layer.owner(Namespace::Relation, full)).map(name_of);
    let (query, temporary) = (
        query_of(session, relation, !SearchPath::of(session, None).is_public()),
        relation.is_temporary(),
    );
    match relation.stored_form() {
        StoredForm::Table(table, _) => {
            let table = table.seen_with(context.semantics());
            let is_system = SYSTEM_SCHEMAS.contains(&schema);
            let kind = if is_system { "system view" } else { relation.kind().name() };
            let Constraints { defaults, identities, checks, .. } = &table.constraints;
            let defaults: Vec<_> = table.columns.iter().map(|it| defaults.get(&it.name)).collect();
            let identities = table.columns.iter().map(|it| Some(identities.get(&it.name)?.sql()));
            let identities: Vec<_> = identities.collect();
            let columns = described_columns(&table);
            let key = table.key();
            let connector = (kind == "table").then_some(&table.connector);
            let types: Vec<_> =
                table.columns.iter().map(rainstorm_catalog::Column::type_sql).collect();
            let checks =
                checks.iter().map(|(name, sql)| json!({ "name": name, "definition": sql }));
            let (checks, indexes) = (checks.collect::<Vec<_>>(), described_indexes(&table));
            json!([
                schema,
                name,
                kind,
                temporary,
                table.comment,
                query,
                key,
                columns,
                connector,
                uses,
                defaults,
                types,
                owner,
                identities,
                checks,
                indexes,
                table.managed().is_some(),
                // A source has the name of its schema.
                table.mirror().map(|_| schema)
            ])
        }
        StoredForm::View(view) => {
            let bound = view_schema(context, &view, Span::empty()).ok();
            let fields = bound.iter().flat_map(|bound| bound.fields().iter());
            let columns: Vec<_> = fields.map(|field| described_column(field, None)).collect();
            let (comment, none) = (&view.comment, Value::Null);
            let key = Vec::<Value>::new();
            json!([
                schema, name, "view", temporary, comment, query, key, columns, none, uses, none,
                none, owner, none, none, none, false, none
            ])
        }
    }
}

fn described_columns(table: &TableDefinition) -> Vec<Value> {
    let columns = table.columns.iter().map(|column| {
        let is_nullable = !table.requires(column);
        described_column(&column.field().with_nullable(is_nullable), column.comment.as_ref())
    });
    columns.collect()
}

fn described_indexes(table: &TableDefinition) -> Vec<Value> {
    let indexes = table.attributes.indexes.iter();
    indexes.map(|index| json!({ "name": index.name, "columns": index.columns })).collect()
}

fn described_column(field: &Field, comment: Option<&String>) -> Value {
    let (name, of, nullable) = (field.name(), field.data_type().to_string(), field.is_nullable());
    json!({ "name": name, "arrow_type": of, "is_nullable": nullable, "comment": comment })
}

/// Returns the tables and views that an object of a layer reads.
fn inputs<'a>(session: &'a Session, layer: &Catalog, name: &str) -> BTreeSet<&'a str> {
    let mentions = layer.mentions(Namespace::Relation, name).iter();
    let mentions = mentions.filter(|it| it.namespace == Namespace::Relation);
    mentions.flat_map(|it| session.layers().filter_map(move |layer| it.find(layer))).collect()
}

/// Returns a row for each column. A view that no longer binds has none.
fn columns(context: QueryContext<'_>, (schema, name, relation): Named<'_>) -> Vec<Value> {
    let row = |place: usize, column: &str, nullable: bool, data_type: &str| {
        let nullable = if nullable { "YES" } else { "NO" };
        json!([DATABASE, schema, name, column, place + 1, nullable, data_type])
    };
    match relation {
        Relation::Table(table) => {
            let columns = table.columns.iter().enumerate();
            columns.map(|(place, it)| row(place, &it.name, it.nullable, &it.type_sql())).collect()
        }
        Relation::View(view) => {
            let Ok(view) = view_schema(context, view, Span::empty()) else { return Vec::new() };
            let fields = view.fields().iter().enumerate();
            fields
                .map(|(place, it)| {
                    row(place, it.name(), it.is_nullable(), &type_sql(it.data_type()))
                })
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the kind of every function, by name.
pub fn functions(session: &Session, registry: &Registry) -> BTreeMap<String, &'static str> {
    let rewritten = REWRITTEN_FUNCTIONS.iter().map(|(name, _)| (*name, *name));
    let kind = |name: &str| match name.to_lowercase() {
        name if registry.aggregate(&name).is_some() => "aggregate",
        name if registry.window(&name).is_some() => "window",
        _ => "scalar",
    };
    let mut all = BTreeMap::new();
    all.extend(registry.names().into_iter().map(|name| (name.to_uppercase(), kind(name))));
    let others = rewritten.chain(RENAMED_FUNCTIONS.iter().chain(JSON_CONSTRUCTORS).copied());
    all.extend(others.map(|(name, own)| (name.to_uppercase(), kind(own))));
    all.extend(session.functions().map(|function| (function.name.clone(), "user-defined")));
    all
}
