//! The rows of the catalog's tables.

use rainstorm_sql_service::service::error::Result;

use super::super::settings;
use super::context::Context;
use super::datum::{Datum, Row, UNKNOWN, datums};
use super::objects::{
    Attribute, Class, DATABASE, Object, Objects, PUBLIC, Schema, hashed_oid, schema_oid,
};
use super::roles::{Role, role_oid};
use super::tables::{PG_CATALOG, PG_CLASS, PG_NAMESPACE, PG_REWRITE, Table};
use super::types::{self, DEFAULT_COLLATION, PgType};

/// The access method under which a primary key is listed. Clients expect one that they know.
const BTREE: i64 = 403;
const DATABASE_OID: i64 = 5;
const TABLESPACE_OID: i64 = 1663;
/// The tables whose rows are derived from the objects.
const OF_OBJECTS: [&str; 17] = [
    "pg_depend",
    "pg_rewrite",
    "pg_stat_user_tables",
    "pg_attrdef",
    "pg_attribute",
    "pg_class",
    "pg_constraint",
    "pg_description",
    "pg_index",
    "pg_matviews",
    "pg_tables",
    "pg_views",
    "columns",
    "key_column_usage",
    "table_constraints",
    "tables",
    "views",
];

/// Returns whether a word names a table whose rows are derived from the objects.
pub(super) fn reads_objects(word: &str) -> bool {
    OF_OBJECTS.iter().any(|table| table.eq_ignore_ascii_case(word))
}

/// Returns the rows of a table.
pub(super) fn of_table(table: &Table, context: &Context) -> Result<Vec<Row>> {
    let constants = table.columns().map(|(_, of, it)| context.cast(&it.into(), UNKNOWN, of));
    let constants = constants.collect::<Result<Vec<_>>>()?;
    let complete = |leading: Vec<Datum>| {
        let rest = constants.iter().skip(leading.len()).cloned();
        leading.into_iter().chain(rest).chain([table.oid.into()]).collect()
    };
    let name = table.name;
    let rows =
        if reads_objects(name) { of_objects(name, context) } else { of_server(name, context) };
    Ok(rows.into_iter().map(complete).collect())
}

/// Returns the first values of each row, up to the last one that is not constant.
fn of_server(table: &str, context: &Context) -> Vec<Vec<Datum>> {
    let schemas = context.objects.schemas.iter();
    let namespace = |Schema { oid, name, owner }: &Schema| {
        datums![*oid, &**name, role_oid(owner), context.privileges.list(true, name, owner)]
    };
    let role = |(name, it): (&String, &Role)| {
        datums![role_oid(name), &**name, it.can_log_in, it.is_admin, it.is_admin]
    };
    let members = context.roles.iter().flat_map(|(name, role)| {
        role.members.iter().map(move |it| datums![role_oid(name), role_oid(it)])
    });
    match table {
        "pg_auth_members" => members.collect(),
        "pg_am" => vec![datums![BTREE, "btree"]],
        "pg_collation" => vec![datums![DEFAULT_COLLATION, "default"]],
        "pg_database" => vec![datums![DATABASE_OID, DATABASE]],
        "pg_namespace" => schemas.map(namespace).collect(),
        "pg_roles" => context.roles.iter().map(role).collect(),
        "pg_settings" => context
            .settings
            .iter()
            .map(|it| datums![it.0, &*it.1, settings::default_of(it.0)])
            .collect(),
        "pg_tablespace" => vec![datums![TABLESPACE_OID, "pg_default"]],
        "pg_type" => types::ALL.iter().flat_map(type_and_array).collect(),
        "schemata" => schemas.map(|schema| datums![DATABASE, &*schema.name]).collect(),
        _ => Vec::new(),
    }
}

/// Does the same for one of [`OF_OBJECTS`].
fn of_objects(table: &str, context: &Context) -> Vec<Vec<Datum>> {
    let objects = &context.objects;
    let views = || objects.iter().filter(|object| object.definition.is_some());
    let of_class = |class| objects.iter().filter(move |object| object.class == class);
    let owned = |it: &Object, rest| [datums![&*it.schema, &*it.name, &*it.owner], rest].concat();
    match table {
        "pg_attrdef" => objects.iter().flat_map(defaults).collect(),
        "pg_attribute" => attributes(objects),
        "pg_class" => objects
            .iter()
            .map(|it| class(it, context))
            .chain(objects.keyed().map(index_class))
            .collect(),
        "pg_constraint" => {
            objects.keyed().map(constraint).chain(objects.iter().flat_map(checks)).collect()
        }
        "pg_depend" => views()
            .flat_map(|view| {
                objects
                    .inputs_of(view)
                    .map(|it| datums![PG_REWRITE, view.index_oid(), PG_CLASS, it.oid])
            })
            .collect(),
        "pg_rewrite" => views().map(|view| datums![view.index_oid(), view.oid]).collect(),
        "pg_stat_user_tables" => of_class(Class::Table)
            .filter(|it| !it.is_system())
            .map(|it| datums![it.oid, &*it.schema, &*it.name])
            .collect(),
        "pg_description" => {
            let public = datums![schema_oid(PUBLIC), PG_NAMESPACE, 0, "standard public schema"];
            objects.iter().flat_map(descriptions).chain([public]).collect()
        }
        "pg_index" => objects.keyed().map(index).collect(),
        "pg_tables" => of_class(Class::Table).map(|it| owned(it, datums![it.has_key()])).collect(),
        "pg_views" => {
            of_class(Class::View).map(|it| owned(it, datums![it.definition.as_deref()])).collect()
        }
        "pg_matviews" => of_class(Class::MaterializedView)
            .map(|it| owned(it, datums![it.has_key(), it.definition.as_deref()]))
            .collect(),
        "tables" => objects.iter().map(|it| named(it, datums![table_type(it)])).collect(),
        "views" => {
            of_class(Class::View).map(|it| named(it, datums![it.definition.as_deref()])).collect()
        }
        "columns" => objects.iter().flat_map(columns).collect(),
        "table_constraints" => objects.keyed().map(|it| of_key(it, Vec::new())).collect(),
        "key_column_usage" => objects.keyed().flat_map(key_columns).collect(),
        _ => Vec::new(),
    }
}

fn class(object: &Object, context: &Context) -> Vec<Datum> {
    let kind = match object.class {
        Class::Table => "r",
        Class::View => "v",
        Class::MaterializedView => "m",
    };
    let (schema, width) = (object.schema_oid(), object.columns.len() as i64);
    datums![
        object.oid,
        &*object.name,
        schema,
        kind,
        persistence(object),
        width,
        object.has_key(),
        0,
        role_oid(&object.owner),
        object.checks().count() as i64,
        context.privileges.list(false, &object.planner_name(), &object.owner),
    ]
}

fn index_class(table: &Object) -> Vec<Datum> {
    let (schema, width) = (table.schema_oid(), table.key.len() as i64);
    datums![
        table.index_oid(),
        table.key_name(),
        schema,
        "i",
        persistence(table),
        width,
        false,
        BTREE,
        role_oid(&table.owner),
        0
    ]
}

fn persistence(object: &Object) -> &'static str {
    if object.is_temporary { "t" } else { "p" }
}

fn attributes(objects: &Objects) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for object in objects.iter() {
        rows.extend((1..).zip(&object.columns).map(|it| attribute(object.oid, it)));
        let key = object.key_columns().map(|(_, column)| column);
        rows.extend((1..).zip(key).map(|it| attribute(object.index_oid(), it)));
    }
    rows
}

fn attribute(relation: i64, (number, column): (i64, &Attribute)) -> Vec<Datum> {
    let of = types::find(column.type_oid);
    datums![
        relation,
        &*column.name,
        column.type_oid,
        of.map(|(of, is_array)| if is_array { -1 } else { of.size }),
        number,
        of.map(|(_, is_array)| i64::from(is_array)),
        column.modifier,
        !column.is_nullable,
        of.map(|(of, _)| of.collation()),
        column.default.is_some(),
    ]
}

fn defaults(table: &Object) -> impl Iterator<Item = Vec<Datum>> {
    (1_i64..).zip(&table.columns).filter_map(|(number, column)| {
        let sql = column.default.as_deref()?;
        let oid = hashed_oid(&format!("{}.{}", table.full_name(), column.name));
        Some(datums![oid, table.oid, number, sql])
    })
}

fn key_numbers(table: &Object) -> Datum {
    table.key_columns().map(|(number, _)| number).collect()
}

fn constraint(table: &Object) -> Vec<Datum> {
    let (oid, schema) = (table.constraint_oid(), table.schema_oid());
    datums![oid, table.key_name(), schema, table.oid, table.index_oid(), key_numbers(table)]
}

fn checks(table: &Object) -> impl Iterator<Item = Vec<Datum>> {
    table.checks().map(|(oid, name, _)| {
        datums![oid, name, table.schema_oid(), table.oid, 0, Datum::Null, "c"]
    })
}

fn index(table: &Object) -> Vec<Datum> {
    let (width, options) = (table.key.len() as i64, table.key.iter().map(|_| 0).collect::<Datum>());
    datums![table.index_oid(), table.oid, width, width, key_numbers(table), options]
}

fn descriptions(object: &Object) -> impl Iterator<Item = Vec<Datum>> {
    let comments = [&object.comment].into_iter().chain(object.columns.iter().map(|it| &it.comment));
    (0_i64..).zip(comments).filter_map(|(number, comment)| {
        Some(datums![object.oid, PG_CLASS, number, comment.as_deref()?])
    })
}

fn type_and_array(of: &PgType) -> [Vec<Datum>; 2] {
    let row = |leading: Vec<Datum>, oid| {
        let functions = types::functions_of(oid).map(Datum::from).collect();
        [leading, datums![of.collation()], functions, datums![","]].concat()
    };
    [
        row(datums![of.oid, of.name, of.size, of.category, 0, of.array_oid], of.oid),
        row(datums![of.array_oid, format!("_{}", of.name), -1, "A", of.oid, 0], types::ANY_ARRAY),
    ]
}

/// Returns a row of `information_schema` that begins with an object's full name.
fn named(object: &Object, rest: Vec<Datum>) -> Vec<Datum> {
    [datums![DATABASE, &*object.schema, &*object.name], rest].concat()
}

fn of_key(table: &Object, rest: Vec<Datum>) -> Vec<Datum> {
    [datums![DATABASE, &*table.schema, table.key_name()], named(table, rest)].concat()
}

fn key_columns(table: &Object) -> impl Iterator<Item = Vec<Datum>> {
    (1_i64..).zip(&table.key).map(|(place, name)| of_key(table, datums![&**name, place]))
}

fn table_type(object: &Object) -> &'static str {
    match object.class {
        _ if object.is_system() => "SYSTEM VIEW",
        Class::Table if object.is_temporary => "LOCAL TEMPORARY",
        Class::Table => "BASE TABLE",
        Class::View => "VIEW",
        Class::MaterializedView => "MATERIALIZED VIEW",
    }
}

fn columns(object: &Object) -> impl Iterator<Item = Vec<Datum>> {
    (1_i64..).zip(&object.columns).map(|(number, column)| {
        let of = types::find(column.type_oid);
        let (precision, scale) = types::precision_and_scale(column.type_oid, column.modifier);
        let rest = datums![
            &*column.name,
            number,
            if column.is_nullable { "YES" } else { "NO" },
            of.map(|(of, is_array)| if is_array { "ARRAY" } else { of.sql }),
            of.map(|(of, is_array)| format!("{}{}", if is_array { "_" } else { "" }, of.name)),
            precision,
            scale,
            PG_CATALOG,
            column.default.as_deref(),
            if column.is_identity { "YES" } else { "NO" },
        ];
        named(object, rest)
    })
}
