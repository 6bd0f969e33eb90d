//! Records the types, sequences and foreign keys that a statement declares for a table.

use arrow::datatypes::Schema;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::context::{SearchPath, Session};
use rainstorm_binder::resolve;
use rainstorm_catalog::{
    ColumnDeclaration, ForeignKey, ReferentialAction, Relation, TableDefinition, short_name,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sql_type::SqlType;
use rainstorm_optimizer::query::is_writable;
use rainstorm_parser::error::{SqlError, SqlErrorCode, unsupported};
use rainstorm_parser::pg_schema::parse_name;
use rainstorm_parser::pg_schema::types::Type;
use rainstorm_parser::syntax::CreateTable;
use rainstorm_parser::syntax::{ForeignKeyClause, TableOption};
use sqlparser::ast::Ident;
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::sequences;

/// Records the types of columns as they were written.
pub(super) fn set_types(
    session: &Session,
    table: &mut TableDefinition,
    options: &[TableOption],
) -> Result<(), SqlError> {
    for option in options {
        let Some((name, is_built_in)) = option.typed_column() else { continue };
        // A table with a connector keeps the types that its formats know.
        let is_exact =
            is_writable(table) && session.settings.semantics().version >= SemanticsVersion::V5;
        let Some(column) = table.columns.iter_mut().find(|column| column.name == name) else {
            continue;
        };
        if is_built_in {
            let written = Type::parse(&option.value);
            if let Some(written) = written.filter(|_| is_exact) {
                written.refine(&mut column.sql_type, &mut column.data_type);
            }
            let stored = Type::of_stored(&column.sql_type, &column.data_type);
            let type_name = written.filter(|written| *written != stored);
            table.declare(name, |declared| {
                (declared.type_name, declared.enum_type) = (type_name, None);
            });
            continue;
        }
        let named = parse_name(&option.value).and_then(|parts| session.named_relation(&parts));
        let Some(found) = named.and_then(Relation::as_enum).map(|found| found.name.clone()) else {
            let message = format!("unknown type '{}'", option.value);
            return Err(SqlError::at(SqlErrorCode::UnknownObject, option.value_span, message));
        };
        if !is_writable(table) {
            return Err(unsupported(
                option.value_span,
                "an enum column is not supported in a table with a connector",
            ));
        }
        table.declare(name, |declared| {
            (declared.type_name, declared.enum_type) = (None, Some(found));
        });
    }
    Ok(())
}

/// Makes equal values of `jsonb` collide in the keys of a new table. The columns of an existing table may
/// have such values already.
pub(super) fn trim_unique_jsonb(table: &mut TableDefinition, create: &CreateTable) {
    let is_new = |name: &String| create.columns.iter().any(|clause| clause.name.value == *name);
    let names: Vec<_> =
        table.unique_jsonb_columns().map(|column| column.name.clone()).filter(is_new).collect();
    for name in names {
        table.declare(&name, |declared| declared.is_trimmed = true);
    }
}

/// Returns a CREATE TABLE AS that declares the enum columns of its query, if the table can have any.
pub(crate) fn with_enum_columns(
    context: QueryContext<'_>,
    create: &CreateTable,
    query: &Query,
    schema: &Schema,
) -> CreateTable {
    let mut create = create.clone();
    let has_connector =
        create.with_options().any(|option| option.key == "connector" || option.key == "path");
    for (field, of) in schema.fields().iter().zip(resolve::query_types(context, query)) {
        if let SqlType::Enum(of) = of
            && of.labels.is_none()
            && !has_connector
        {
            let name = resolve::sequence_name(&context.session.catalog, &of.name);
            create
                .options
                .insert(0, TableOption::written_type(field.name(), &name, false, create.name.span));
        }
    }
    create
}

/// Records the options of identity columns, the name of the primary key, and the foreign keys.
pub(super) fn set_declarations(
    session: &Session,
    table: &mut TableDefinition,
    options: &[TableOption],
) -> Result<(), SqlError> {
    for option in options {
        if let Some((column, clauses)) = option.sequence_clauses()
            && let Some(mut sequence) = table.default_sequence(column)
        {
            sequences::configure(&mut sequence, &clauses, true, option.key_span)?;
            sequence.name = clauses.name.unwrap_or(sequence.name);
            table.declare(column, |declared| declared.sequence = Some(sequence));
        }
        if let Some(name) = option.declared_key_name().filter(|_| !table.primary_key.is_empty()) {
            table.attributes.declarations.key_name = Some(name.to_owned());
        }
        if let Some(clause) = option.foreign_key_clause() {
            let key = foreign_key(session, table, clause, option.key_span)?;
            table.attributes.declarations.foreign_keys.push(key);
        }
    }
    forget_unused(table);
    Ok(())
}

/// Removes the declarations about what a table no longer has, or cannot enforce.
pub(super) fn forget_unused(table: &mut TableDefinition) {
    if table.attributes.declarations.is_empty() {
        return;
    }
    let can_enforce = is_writable(table);
    let TableDefinition { columns, constraints, attributes, primary_key, .. } = table;
    let declarations = &mut attributes.declarations;
    let has_column = |name: &String| columns.iter().any(|column| column.name == *name);
    declarations.columns.retain(|name, declared| {
        if !constraints.defaults.contains_key(name) {
            (declared.default, declared.default_sequences) = (None, Vec::new());
        }
        declared.sequence.take_if(|_| !constraints.identities.contains_key(name));
        declared.enum_type.take_if(|_| !can_enforce);
        declared.is_required &= can_enforce;
        has_column(name) && *declared != ColumnDeclaration::default()
    });
    declarations.checks.retain(|name, _| constraints.checks.contains_key(name));
    declarations
        .indexes
        .retain(|name, _| attributes.indexes.iter().any(|index| index.name == *name));
    declarations.foreign_keys.retain(|key| key.columns.iter().all(has_column));
    declarations.key_name.take_if(|_| primary_key.is_empty());
}

/// Returns the names of a table's constraints.
pub(super) fn constraint_names(table: &TableDefinition) -> Vec<String> {
    let key = (!table.primary_key.is_empty()).then(|| table.key_name());
    let unique = table.unique_indexes().map(|index| &index.name);
    let foreign = table.attributes.declarations.foreign_keys.iter().map(|key| &key.name);
    key.into_iter()
        .chain(unique.chain(foreign).chain(table.constraints.checks.keys()).cloned())
        .collect()
}

/// Returns the name of a new constraint: the given one, or else the default with a number if that is taken.
pub(super) fn constraint_name(
    table: &TableDefinition,
    wanted: &str,
    is_given: bool,
    span: Span,
) -> Result<String, SqlError> {
    let taken = constraint_names(table);
    let numbered =
        (1..=taken.len()).filter(|_| !is_given).map(|number| format!("{wanted}{number}"));
    std::iter::once(wanted.to_owned())
        .chain(numbered)
        .find(|name| !taken.contains(name))
        .ok_or_else(|| {
            let message = format!("table '{}' already has a constraint '{wanted}'", table.name);
            SqlError::at(SqlErrorCode::ObjectExists, span, message)
        })
}

/// Returns the declared name of a column.
pub(crate) fn column_name(table: &TableDefinition, name: &Ident) -> Result<String, SqlError> {
    let exact = table.columns.iter().find(|column| column.name == name.value);
    let found = exact.or_else(|| {
        table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(&name.value))
    });
    found.map(|column| column.name.clone()).ok_or_else(|| {
        let message = format!("table '{}' has no column '{}'", table.name, name.value);
        SqlError::at(SqlErrorCode::UnknownColumn, name.span, message)
    })
}

fn foreign_key(
    session: &Session,
    table: &TableDefinition,
    clause: ForeignKeyClause,
    span: Span,
) -> Result<ForeignKey, SqlError> {
    let (mut key, written) = (clause.key, clause.table.join("."));
    let full = SearchPath::of(session, session.client.user_schema()).full_name(&clause.table);
    let is_seen = |other: &&std::sync::Arc<TableDefinition>| {
        !other.holds_catalog()
            && rainstorm_binder::privileges::is_visible(
                rainstorm_catalog::Namespace::Relation,
                &other.name,
            )
    };
    let other = if full.eq_ignore_ascii_case(&table.name) {
        Some(table)
    } else {
        session.table(&full).filter(is_seen).map(AsRef::as_ref)
    };
    let other = other.ok_or_else(|| {
        SqlError::at(SqlErrorCode::UnknownTable, span, format!("there is no table '{written}'"))
    })?;
    let declared = |table: &TableDefinition, names: &[String]| {
        names
            .iter()
            .map(|name| column_name(table, &Ident::with_span(span, name)))
            .collect::<Result<Vec<_>, _>>()
    };
    let primary = other.key().to_vec();
    key.columns = declared(table, &key.columns)?;
    key.referenced =
        if key.referenced.is_empty() { primary.clone() } else { declared(other, &key.referenced)? };
    let is_referenced = |columns: &Vec<String>| {
        columns.len() == key.columns.len()
            && columns.len() == key.referenced.len()
            && columns.iter().all(|column| key.referenced.contains(column))
    };
    if !is_referenced(&primary)
        && (other.is_materialized_view()
            || !other.unique_indexes().any(|index| is_referenced(&index.columns)))
    {
        let message = format!(
            "table '{}' has no key or unique index that matches the foreign key",
            other.name
        );
        return Err(SqlError::at(SqlErrorCode::InvalidForeignKey, span, message));
    }
    let is_given = !key.name.is_empty();
    let wanted = if is_given {
        key.name
    } else {
        format!("{}_{}_fkey", short_name(&table.name), key.columns.join("_"))
    };
    Ok(ForeignKey {
        name: constraint_name(table, &wanted, is_given, span)?,
        table: other.name.clone(),
        ..key
    })
}

/// Returns the warnings about the foreign keys among the options of a statement.
pub(crate) fn foreign_key_warnings(options: &[TableOption]) -> Vec<String> {
    let mut warnings = Vec::new();
    for ForeignKeyClause { key, table, is_acknowledged } in
        options.iter().filter_map(TableOption::foreign_key_clause)
    {
        let name = format!("the foreign key ({}) to '{}'", key.columns.join(", "), table.join("."));
        if !is_acknowledged {
            warnings.push(format!(
                "{name} is recorded, but not enforced; write NOT ENFORCED to accept that"
            ));
        }
        let events = [("DELETE", key.on_delete), ("UPDATE", key.on_update)].into_iter();
        let actions = events.filter(|(_, action)| *action != ReferentialAction::NoAction);
        let actions: Vec<_> =
            actions.map(|(event, action)| format!("ON {event} {}", action.sql())).collect();
        if !actions.is_empty() {
            warnings.push(format!("the actions of {name} do not run: {}", actions.join(", ")));
        }
    }
    warnings
}
