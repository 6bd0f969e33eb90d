//! The functions that return the names, the definitions and the privileges of objects.

use rainstorm_binder::privileges::Holder;
use rainstorm_catalog::{DATABASE, EVERYONE, Namespace, Privilege};
use rainstorm_parser::error::{SqlErrorCode, unsupported};
use rainstorm_parser::pg_schema::names::{parse_name, quote};
use rainstorm_parser::pg_schema::types::{self, Type};
use rainstorm_parser::users::Role;
use sqlparser::tokenizer::Span;

use super::{Body, Call, Result, error};
use crate::pg_catalog::objects::Object;
use crate::pg_catalog::privileges::{LETTERS, of_owner, role_oid};
use crate::pg_catalog::rows::types::{BUILT_IN_FUNCTIONS, Routine};
use crate::pg_catalog::value::Value;

/// Numbers the elements of an array. The planner unnests its result.
pub(super) const EXPAND_ARRAY: &str = "pg_numbered_elements";
/// Prints an id, or an array of ids, as the type that the second argument names.
pub(super) const NAME_OF_OID: &str = "pg_name_of_oid";

const NULL: Body = |_| Ok(Value::Null);

#[rustfmt::skip]
pub(super) const BODIES: &[(&str, Body)] = &[
    ("format_type", |call| Ok(format_type(call))),
    ("regclass", |call| relation(call, 0).map(Value::Int)),
    ("regtype", |call| existing(call, "type", type_named(call))),
    ("regproc", |call| existing(call, "function", function_named(call))),
    ("regprocedure", |call| existing(call, "function", procedure_named(call))),
    ("regnamespace", |call| existing(call, "schema", schema_named(call))),
    ("regrole", |call| existing(call, "role", role_named(call))),
    ("to_regclass", |call| Ok(call.objects().find(call.text(0), false).into())),
    ("to_regtype", |call| Ok(type_named(call).into())),
    ("to_regproc", |call| Ok(function_named(call).into())),
    ("to_regprocedure", |call| Ok(procedure_named(call).into())),
    ("to_regnamespace", |call| Ok(schema_named(call).into())),
    ("to_regrole", |call| Ok(role_named(call).into())),
    ("pg_name_of_oid", |call| Ok(name_of_oid(call, call.get(0)))),
    ("pg_numbered_elements", |call| Ok((1_i64..).zip(call.get(0).elements()).map(|(n, x)| Value::List(vec![x.clone(), n.into()])).collect())),
    ("pg_option_parts", |call| Ok(call.get(0).elements().iter().map(|option| option.text()?.splitn(2, '=').nth(usize::from(call.int(1) > 1))).collect())),
    ("parse_ident", |call| parse_name(call.text(0)).map(Value::from_iter).ok_or_else(|| invalid(format!("'{}' is not a valid identifier", call.text(0))))),
    ("pg_get_userbyid", |call| Ok(role_name(call, call.int(0)).into())),
    ("pg_table_is_visible", |call| Ok(call.objects().is_visible(call.int(0)).into())),
    ("pg_type_is_visible", |call| Ok(Type::plain(call.int(0)).built_in().map(|_| true).or_else(|| call.objects().is_visible(call.int(0) & !1)).into())),
    ("pg_function_is_visible", |_| Ok(true.into())),
    ("pg_collation_is_visible", |_| Ok(true.into())),
    ("pg_relation_is_publishable", |_| Ok(false.into())),
    ("obj_description", |call| Ok(comment(call, 0))),
    ("col_description", |call| Ok(comment(call, call.int(1)))),
    ("pg_get_expr", |call| Ok(call.text(0).into())),
    ("pg_get_viewdef", |call| Ok(object(call).and_then(|view| call.snapshot.view_sql(view)).into())),
    ("pg_get_indexdef", |call| Ok(index_definition(call).into())),
    ("pg_get_constraintdef", |call| Ok(constraint_definition(call).into())),
    ("pg_get_serial_sequence", serial_sequence),
    ("pg_get_function_arguments", |call| Ok(signature(call).map(|(arguments, _)| arguments).into())),
    ("pg_get_function_identity_arguments", |call| Ok(signature(call).map(|(arguments, _)| arguments).into())),
    ("pg_get_function_result", |call| Ok(signature(call).and_then(|(_, result)| Type::plain(result.oid).sql()).into())),
    ("pg_get_functiondef", |call| Ok(routine(call).filter(|own| own.definition.python.is_none()).map(|own| own.definition.to_sql()).into())),
    ("acldefault", |call| Ok(of_owner(call.text(0), &role_name(call, call.int(1))).into_iter().collect())),
    ("has_table_privilege", on_table),
    ("has_any_column_privilege", on_table),
    ("has_sequence_privilege", on_table),
    ("has_column_privilege", on_table),
    ("has_schema_privilege", on_schema),
    ("has_database_privilege", on_database),
    ("pg_has_role", has_role),
    ("pg_tablespace_location", |_| Ok("".into())),
    // These functions describe objects that do not exist.
    ("pg_stat_get_numscans", NULL),
    ("pg_get_function_sqlbody", NULL),
    ("pg_get_partkeydef", NULL),
    ("pg_get_ruledef", NULL),
    ("pg_get_statisticsobjdef_columns", NULL),
    ("pg_get_triggerdef", NULL),
    ("shobj_description", NULL),
];

fn format_type(call: &Call<'_>) -> Value {
    let of = Type { oid: call.int(0), modifier: call.get(1).int().unwrap_or(-1) };
    let name = of.sql().or_else(|| call.objects().type_sql(of));
    name.unwrap_or_else(|| if of.oid == 0 { "-" } else { "???" }.to_owned()).into()
}

fn invalid(message: String) -> rainstorm_parser::error::SqlError {
    error(SqlErrorCode::InvalidValue, message)
}

/// Returns the id of a relation, which an argument is or names.
pub(super) fn relation(call: &Call<'_>, index: usize) -> Result<i64> {
    let text = call.text(index);
    let found = call
        .get(index)
        .int()
        .or_else(|| text.parse().ok())
        .or_else(|| call.objects().find(text, false));
    found.ok_or_else(|| {
        error(SqlErrorCode::UnknownTable, format!("relation \"{text}\" does not exist"))
    })
}

/// Returns the id that the text of a cast is, or else the one that it names.
fn existing(call: &Call<'_>, kind: &str, found: Option<i64>) -> Result {
    let code = match kind {
        "function" => SqlErrorCode::UnknownFunction,
        "schema" => SqlErrorCode::UnknownSchema,
        _ => SqlErrorCode::UnknownObject,
    };
    let found = call.text(0).parse().ok().or(found).or((call.text(0) == "-").then_some(0));
    found
        .map(Value::Int)
        .ok_or_else(|| error(code, format!("{kind} \"{}\" does not exist", call.text(0))))
}

fn type_named(call: &Call<'_>) -> Option<i64> {
    let (text, element) = (call.text(0), call.text(0).trim_end_matches("[]"));
    let own = || Some(call.objects().find(element, true)? + i64::from(element != text));
    let plain = text.replace("\"pg_catalog\".", "");
    Type::parse(&plain).map(|of| of.oid).or_else(own)
}

fn last_name(call: &Call<'_>) -> Option<String> {
    parse_name(call.text(0))?.pop()
}

fn functions<'a>(call: &Call<'a>) -> impl Iterator<Item = (i64, &'a str)> {
    let own =
        call.snapshot.routines().map(|routine| (routine.oid, routine.definition.name.as_str()));
    types::functions()
        .map(|(oid, name)| (oid, name as &str))
        .chain(own)
        .chain(BUILT_IN_FUNCTIONS.iter().map(|own| (own.oid, own.name)))
}

fn function_named(call: &Call<'_>) -> Option<i64> {
    let wanted = last_name(call)?;
    functions(call).find(|(_, name)| *name == wanted).map(|(oid, _)| oid)
}

/// Finds a function by its signature. No function is overloaded, so its name decides.
fn procedure_named(call: &Call<'_>) -> Option<i64> {
    let wanted = parse_name(call.text(0).split_once('(')?.0)?.pop()?;
    functions(call).find(|(_, name)| *name == wanted).map(|(oid, _)| oid)
}

fn schema_named(call: &Call<'_>) -> Option<i64> {
    let wanted = last_name(call)?;
    call.objects().schemas.iter().find(|schema| schema.name == wanted).map(|schema| schema.oid)
}

fn role_named(call: &Call<'_>) -> Option<i64> {
    last_name(call)
        .filter(|name| call.snapshot.roles().contains_key(name.as_str()))
        .map(|name| role_oid(&name))
}

fn role_name(call: &Call<'_>, oid: i64) -> String {
    let name = call.snapshot.roles().keys().find(|name| role_oid(name) == oid).cloned();
    name.unwrap_or_else(|| format!("unknown (OID={oid})"))
}

fn name_of_oid(call: &Call<'_>, value: &Value) -> Value {
    let oid = match value {
        Value::Int(0) => return "-".into(),
        Value::Int(oid) => *oid,
        Value::List(all) => return all.iter().map(|oid| name_of_oid(call, oid)).collect(),
        _ => return Value::Null,
    };
    let name = match call.text(1) {
        "regclass" => call.objects().shown_name(oid),
        "regtype" => Type::plain(oid).sql().or_else(|| call.objects().type_sql(Type::plain(oid))),
        "regproc" | "regprocedure" => {
            functions(call).find(|(own, _)| *own == oid).map(|(_, name)| quote(name))
        }
        "regrole" => Some(quote(&role_name(call, oid))),
        _ => call
            .objects()
            .schemas
            .iter()
            .find(|schema| schema.oid == oid)
            .map(|schema| quote(&schema.name)),
    };
    name.unwrap_or_else(|| oid.to_string()).into()
}

fn object<'a>(call: &Call<'a>) -> Option<&'a Object> {
    call.objects().get(call.int(0))
}

fn routine<'a>(call: &Call<'a>) -> Option<Routine<'a>> {
    call.snapshot.routines().find(|routine| routine.oid == call.int(0))
}

/// Returns the parameters of a function in SQL, and the type of its result.
fn signature(call: &Call<'_>) -> Option<(String, Type)> {
    let Some(own) = BUILT_IN_FUNCTIONS.iter().find(|own| own.oid == call.int(0)) else {
        return routine(call).map(|own| (own.arguments(), own.result()));
    };
    let parameters: Vec<_> =
        own.parameters.iter().filter_map(|of| Type::plain(of.oid).sql()).collect();
    Some((parameters.join(", "), own.result))
}

fn comment(call: &Call<'_>, wanted: i64) -> Value {
    let comments = object(call).map_or_default(Object::comments);
    comments.into_iter().find(|(number, _)| *number as i64 == wanted).map(|(_, text)| text).into()
}

fn index_definition(call: &Call<'_>) -> Option<String> {
    let table = call.objects().owner_of(call.int(0))?;
    let index = table.indexes.iter().find(|index| index.oid == call.int(0))?;
    let Ok(position) = usize::try_from(call.int(1) - 1) else {
        return Some(call.objects().index_sql(table, index, call.flag(2)));
    };
    let mut columns = index.definition.columns.iter().chain(&index.definition.included);
    Some(columns.nth(position).map_or_default(|name| quote(name)))
}

fn constraint_definition(call: &Call<'_>) -> Option<String> {
    let table = call.objects().owner_of(call.int(0))?;
    let constraint = table.constraints.iter().find(|constraint| constraint.oid == call.int(0))?;
    call.objects().constraint_sql(table, constraint, call.flag(1))
}

fn serial_sequence(call: &Call<'_>) -> Result {
    let (objects, column) = (call.objects(), call.text(1));
    let Some(table) = objects.get(relation(call, 0)?).filter(|object| object.table().is_some())
    else {
        return Ok(Value::Null);
    };
    if table.number_of(column).is_none() {
        let message = format!("column \"{column}\" of relation \"{}\" does not exist", table.name);
        return Err(error(SqlErrorCode::UnknownColumn, message));
    }
    let name = table.relation.name();
    let others =
        call.snapshot.session.catalog.shared().mentioning(Namespace::Relation, name).into_iter();
    let mut sequences = [table]
        .into_iter()
        .chain(others.filter_map(|other| objects.declared(other)))
        .flat_map(|object| object.sequences.iter().map(move |sequence| (object, sequence)));
    let found = sequences.find(|(object, sequence)| match &sequence.definition.owned_by {
        Some((owner, own)) => owner == name && own == column,
        None => object.oid == table.oid && sequence.column.as_deref() == Some(column),
    });
    Ok(found.map(|(object, sequence)| object.qualified(&sequence.name)).into())
}

/// Returns the user of a call that has `count` arguments without one, and the position of the first of those.
fn subject(call: &Call<'_>, count: usize) -> Result<(Holder, usize)> {
    let (snapshot, own) = (call.snapshot, &call.snapshot.holder);
    if call.arguments.len() == count {
        return Ok((own.clone(), 0));
    }
    let name =
        call.get(0).int().map_or_else(|| call.text(0).to_lowercase(), |oid| role_name(call, oid));
    let (catalog, accounts) = (&snapshot.session.catalog, &snapshot.accounts);
    let group = catalog
        .shared()
        .declared(Namespace::Role, &name)
        .or((name == EVERYONE).then_some(EVERYONE));
    let holder = match accounts.identity(&name).or(group).filter(|identity| own.is(identity)) {
        _ if name == snapshot.user => Some(own.clone()),
        Some(identity) => Holder::of(identity, catalog, accounts),
        None => None,
    };
    let unknown = || {
        error(SqlErrorCode::UnknownRole, format!("there is no role \"{name}\" that you may see"))
    };
    Ok((holder.ok_or_else(unknown)?, 1))
}

/// Returns whether any of the privileges in the last argument, a list such as `SELECT, INSERT`, is held.
fn has_any(call: &Call<'_>, is_held: impl Fn(Privilege) -> bool) -> Result {
    let mut has_any = false;
    for wanted in
        call.text(call.arguments.len() - 1).split(',').map(|name| name.trim().to_uppercase())
    {
        let plain = wanted.trim_end_matches(" WITH GRANT OPTION");
        match LETTERS.iter().find(|(privilege, _)| privilege.name() == plain) {
            Some((privilege, _)) => has_any |= plain == wanted && is_held(*privilege),
            None if ["REFERENCES", "TRIGGER"].contains(&plain) => {}
            None => {
                return Err(error(
                    SqlErrorCode::InvalidOption,
                    format!("unrecognized privilege type: \"{wanted}\""),
                ));
            }
        }
    }
    Ok(has_any.into())
}

/// Only an admin learns that an object which the session does not see does not exist.
fn unseen(call: &Call<'_>, error: rainstorm_parser::error::SqlError) -> Result {
    if call.snapshot.holder.role == Role::Admin { Err(error) } else { Ok(false.into()) }
}

fn on_table(call: &Call<'_>) -> Result {
    let (holder, first) = subject(call, if call.name == "has_column_privilege" { 3 } else { 2 })?;
    let table = match relation(call, first) {
        Ok(oid) => call.objects().owner_of(oid),
        Err(error) => return unseen(call, error),
    };
    let Some(table) = table else { return Ok(Value::Null) };
    has_any(call, |privilege| match privilege {
        _ if table.is_system() => privilege == Privilege::Select,
        Privilege::Usage => {
            holder.has(Namespace::Relation, table.relation.name(), Privilege::Insert)
        }
        _ => {
            table.relation.is_temporary()
                || holder.has(Namespace::Relation, table.relation.name(), privilege)
        }
    })
}

fn on_schema(call: &Call<'_>) -> Result {
    let (holder, first) = subject(call, 2)?;
    let mut schemas = call.objects().schemas.iter();
    let Some(schema) =
        schemas.find(|schema| schema.name == call.text(first) || schema.oid == call.int(first))
    else {
        return unseen(
            call,
            error(
                SqlErrorCode::UnknownSchema,
                format!("schema \"{}\" does not exist", call.text(first)),
            ),
        );
    };
    let is_system = call.snapshot.session.catalog.schema(&schema.name).is_none();
    has_any(call, |privilege| {
        if is_system {
            privilege == Privilege::Usage
        } else {
            holder.has(Namespace::Schema, &schema.name, privilege)
        }
    })
}

fn on_database(call: &Call<'_>) -> Result {
    let (holder, first) = subject(call, 2)?;
    match (call.get(first).text().unwrap_or(DATABASE), call.text(first + 1).to_uppercase().as_str())
    {
        (DATABASE, "CONNECT") => Ok(true.into()),
        (DATABASE, "CREATE" | "TEMP" | "TEMPORARY") => Ok((holder.role == Role::Admin).into()),
        (database, privilege) => Err(unsupported(
            Span::empty(),
            format!("the privilege {privilege} on the database {database} is not supported"),
        )),
    }
}

fn has_role(call: &Call<'_>) -> Result {
    let (holder, first) = subject(call, 2)?;
    let name = call
        .get(first)
        .int()
        .map_or_else(|| call.text(first).to_lowercase(), |oid| role_name(call, oid));
    Ok((holder.name() == name || holder.is(&name)).into())
}
