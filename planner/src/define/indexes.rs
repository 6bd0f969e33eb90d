//! Defines an index, or a constraint that is one.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{Catalog, Index, TableDefinition, Uniqueness, short_name};
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest, unsupported};
use rainstorm_parser::parse::INTERVAL;
use rainstorm_parser::syntax::IndexClause;
use sqlparser::ast::Ident;

/// Returns a new index of a table, which need not be in the session.
///
/// # Errors
/// `Exists` if its name is taken. Others if a column cannot be indexed.
pub(crate) fn new_index(
    session: &Session,
    table: &TableDefinition,
    clause: &IndexClause,
) -> Result<Index, SqlError> {
    let mut index = Index {
        name: String::new(),
        columns: indexed_columns(table, &clause.columns, true)?,
        included: indexed_columns(table, &clause.included, false)?,
        unique: clause.unique,
    };
    let schema_of = |name| session.catalog.split(name).0;
    let is_beside = |other: &TableDefinition| {
        other.name != table.name && session.catalog.split(&other.name).0 == schema_of(&table.name)
    };
    let others = indexes_of(&session.temporary).chain(indexes_of(&session.catalog));
    let beside = others.filter(|(other, _)| is_beside(other)).map(|(_, index)| index);
    let taken: Vec<_> = beside
        .chain(table.attributes.indexes.clone())
        .map(|index| index.name)
        .chain((!table.primary_key.is_empty()).then(|| table.key_name()))
        .collect();
    let is_taken = |name: &str| taken.iter().any(|taken| taken.eq_ignore_ascii_case(name));
    index.name = match &clause.name {
        Some(name) => session.catalog.split(&name.value).1.to_owned(),
        None => default_name(&table.name, &index, is_taken),
    };
    if let Some(name) = clause.name.as_ref().filter(|_| is_taken(&index.name)) {
        return Err(SqlError::at(
            SqlErrorCode::Exists,
            name.span,
            format!("index '{}' already exists", index.name),
        ));
    }
    Ok(index)
}

/// Returns the indexes of a catalog, each with its table.
pub(crate) fn indexes_of(catalog: &Catalog) -> impl Iterator<Item = (Arc<TableDefinition>, Index)> {
    catalog.tables().flat_map(|table| {
        table.attributes.indexes.clone().into_iter().map(|index| (Arc::clone(table), index))
    })
}

/// Returns the declared names of the columns of a new index, or of those that it includes.
fn indexed_columns(
    table: &TableDefinition,
    names: &[Ident],
    are_ordered: bool,
) -> Result<Vec<String>, SqlError> {
    let mut found = Vec::with_capacity(names.len());
    for Ident { value: name, span, .. } in names {
        let exact = table.columns.iter().find(|column| column.name == *name);
        let folded = || table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        let Some(column) = exact.or_else(folded) else {
            let message = format!("'{}' has no column '{name}'", table.name);
            let known = table.columns.iter().map(|column| column.name.as_str());
            let error = SqlError::at(SqlErrorCode::UnknownColumn, *span, message);
            return Err(error.with_suggestion(suggest(name, known)));
        };
        let refused = |what: &str| {
            unsupported(*span, format!("an index on column '{name}', {what}, is not supported"))
        };
        if table.physical_columns().all(|stored| stored.name != column.name) {
            return Err(refused("which is not stored"));
        }
        let data_type = &column.data_type;
        if are_ordered && (data_type.is_nested() || *data_type == INTERVAL) {
            return Err(refused(&format!("which has type {}", column.type_sql())));
        }
        if found.contains(&column.name) {
            let message = format!("the index names column '{name}' twice");
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, *span, message));
        }
        found.push(column.name.clone());
    }
    Ok(found)
}

/// Chooses a name as PostgreSQL does: `orders_customer_idx`, with a number if that is taken.
pub(crate) fn default_name(table: &str, index: &Index, is_taken: impl Fn(&str) -> bool) -> String {
    let (table, columns) = (short_name(table), index.columns.join("_"));
    let plain = match index.unique {
        None | Some(Uniqueness::Index) => format!("{table}_{columns}_idx"),
        Some(Uniqueness::Constraint) => format!("{table}_{columns}_key"),
        Some(Uniqueness::PrimaryKey) => format!("{table}_pkey"),
    };
    let (mut name, mut number) = (plain.clone(), 0);
    while is_taken(&name) {
        number += 1;
        name = format!("{plain}{number}");
    }
    name
}

/// Renames an index of a table, or that of its primary key. Returns whether it has one of that name.
pub(crate) fn rename_index(table: &mut TableDefinition, from: &str, to: &str) -> bool {
    let is_key = !table.primary_key.is_empty() && table.key_name() == from;
    let declarations = &mut table.attributes.declarations;
    if is_key {
        declarations.key_name = Some(to.to_owned());
    }
    if let Some(declared) = declarations.indexes.remove(from) {
        declarations.indexes.insert(to.to_owned(), declared);
    }
    let index = table.attributes.indexes.iter_mut().find(|index| index.name == from);
    index.map(|index| to.clone_into(&mut index.name)).is_some() || is_key
}
