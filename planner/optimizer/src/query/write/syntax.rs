//! Builds queries from the clauses of a statement that changes rows.

use std::sync::Arc;

use arrow::datatypes::FieldRef;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::resolve::{fill_default, resolve_insert};
use rainstorm_catalog::{Column, TableDefinition, undeclared};
use rainstorm_core::connector::DIALECT;
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::semantics::Dialect;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, counted, unsupported};
use rainstorm_parser::parse::snippet;
use rainstorm_parser::syntax::{Insert, Verb, Write};
use rainstorm_parser::types::identifier_sql;
use sqlparser::ast::{
    Assignment, AssignmentTarget, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    ObjectName, ObjectNamePart, Query, Select, SelectItem, SetExpr, Spanned, Value,
};

use crate::write::Transient;

/// Parses a SELECT of the planner, and adds the statement's WITH and its other tables.
pub(super) fn query_of(write: &Write, sql: &str, change: impl FnOnce(&mut Select)) -> Query {
    let mut query = *snippet::query(sql);
    query.with.clone_from(&write.with);
    if let SetExpr::Select(select) = &mut *query.body {
        select.from.extend(write.from.iter().cloned());
        change(select);
    }
    query
}

/// Returns the SQL with which FROM gives a table the name that the statement uses for its own.
pub(super) fn as_target(name: &str, write: &Write) -> String {
    format!("{} AS {}", identifier_sql(name), identifier_sql(&write.qualifier().value))
}

pub(super) fn named(expr: Expr, name: String) -> SelectItem {
    SelectItem::ExprWithAlias { expr, alias: Ident::with_quote('`', name) }
}

/// Refuses a WITH query that would hide the statement's table from the planner's queries.
pub(super) fn check_with(write: &Write, table: &TableDefinition) -> Result<(), SqlError> {
    let names = write.with.iter().flat_map(|with| &with.cte_tables).map(|cte| &cte.alias.name);
    let mut names = names.filter(|_| !matches!(write.verb, Verb::Insert(..)));
    let Some(name) = names.find(|name| name.value == table.name) else { return Ok(()) };
    let message = "a WITH query with the name of the table that is changed is not supported";
    Err(unsupported(name.span, message).with_help("rename the WITH query"))
}

/// Adds the table of transient rows to a session. It has the columns of `table`, and then `carried`.
pub(super) fn add_transient(
    session: &mut Session,
    rows: Transient,
    table: &TableDefinition,
    carried: &[FieldRef],
) {
    let own = table.columns.iter().filter(|column| column.metadata_key().is_none());
    let own = own.map(|column| Column { sql_type: table.type_of(column), ..column.clone() });
    let carried = carried.iter().map(|field| undeclared(field.name(), field.data_type().clone()));
    add_rows(session, (rows.name(), rows.url()), own.chain(carried).collect(), table.dialect());
    if table.has_renamed_columns()
        && let Some(mut added) = session.temporary.exact_table(rows.name()).cloned()
    {
        Arc::make_mut(&mut added).attributes.stored.clone_from(&table.attributes.stored);
        session.temporary.put_table(added);
    }
}

/// Adds a table of rows that exist only while a statement runs.
pub(super) fn add_rows(
    session: &mut Session,
    (name, url): (&str, &str),
    mut columns: Vec<Column>,
    dialect: Dialect,
) {
    for column in &mut columns {
        column.nullable = true;
    }
    let options = [("path", url), ("format", "parquet"), (DIALECT, dialect.name())];
    session.temporary.put_table(TableDefinition {
        name: name.to_owned(),
        columns,
        watermark: None,
        primary_key: Vec::new(),
        partitioned_by: Vec::new(),
        connector: DEFAULT_CONNECTOR.to_owned(),
        options: options.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        temporary: true,
        ..TableDefinition::default()
    });
}

/// Returns each column that SET assigns, in its declared spelling, with its unresolved value.
///
/// # Errors
/// If a column cannot be written, or is assigned twice.
pub fn assignments(
    context: QueryContext<'_>,
    write: &Write,
    table: &TableDefinition,
) -> Result<Vec<(String, Expr)>, SqlErrors> {
    let (mut columns, mut values) = (Vec::new(), Vec::new());
    for Assignment { target, value } in &write.assignments {
        let names = match target {
            AssignmentTarget::ColumnName(name) => {
                values.push(value.clone());
                std::slice::from_ref(name)
            }
            AssignmentTarget::Tuple(names) => {
                values.extend(row_values(value, names.len())?);
                names
            }
        };
        columns.extend(names.iter().map(column_name).collect::<Result<Vec<_>, _>>()?);
    }
    // SET may name the same columns as INSERT.
    let insert = Insert {
        table: write.table.clone(),
        options: Vec::new(),
        columns,
        partition: Vec::new(),
        overwrite: false,
        source: snippet::one_row(vec![Expr::value(Value::Null)]),
    };
    let columns = resolve_insert(context, &insert)?.columns;
    let assignment = |(column, mut value): (Ident, Expr)| {
        fill_default(context, table, &column.value, &mut value).map(|()| (column.value, value))
    };
    columns.into_iter().zip(values).map(assignment).collect()
}

fn column_name(name: &ObjectName) -> Result<Ident, SqlError> {
    let [ObjectNamePart::Identifier(column)] = &name.0[..] else {
        let error =
            unsupported(name.span(), "a name with a period before = in SET is not supported");
        return Err(error.with_help("name a whole column, without its table"));
    };
    Ok(column.clone())
}

/// Splits the value of `SET (a, b) = …` into one for each column.
fn row_values(row: &Expr, width: usize) -> Result<Vec<Expr>, SqlError> {
    let plain = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
        _ => None,
    };
    let values = match row {
        Expr::Tuple(values) => values.clone(),
        Expr::Function(call)
            if call.name.to_string().eq_ignore_ascii_case("ROW")
                && let FunctionArguments::List(list) = &call.args =>
        {
            list.args.iter().filter_map(plain).collect()
        }
        Expr::Subquery(query) if width > 1 => {
            let names: Vec<_> = (1..=width).map(|number| format!("`value {number}`")).collect();
            let from = format!("FROM (VALUES (0)) AS `assigned row` ({})", names.join(", "));
            let value =
                |name| snippet::expression(&format!("(SELECT {name} {from})"), &[], Some(query));
            names.iter().map(value).collect()
        }
        Expr::Nested(value) => vec![Expr::clone(value)],
        value => vec![value.clone()],
    };
    if values.len() == width {
        return Ok(values);
    }
    let (columns, values) = (counted(width, "column"), counted(values.len(), "value"));
    let message = format!("SET names {columns}, but has {values} for them");
    Err(SqlError::at(SqlErrorCode::InvalidStatement, row.span(), message))
}

/// Returns a query that has the expressions of a statement in their scope, apart from the source of an
/// INSERT. It serves to infer the types of parameters, and must not be run.
pub fn parameter_query(write: &Write, values: impl Iterator<Item = Expr>) -> Query {
    let mut from = as_target(&write.table.value, write);
    if matches!(write.verb, Verb::Insert(..)) && !write.assignments.is_empty() {
        from = format!("{from}, {} AS excluded", identifier_sql(&write.table.value));
    }
    query_of(write, &format!("SELECT 1 FROM {from}"), |select| {
        // A column of the table alone would be ambiguous beside `excluded`.
        let has_parameter = |item: &&SelectItem| item.to_string().contains('$');
        select.projection.extend(write.returning.iter().filter(has_parameter).cloned());
        select.projection.extend(values.zip(1..).map(|(it, n)| named(it, format!("value {n}"))));
        select.selection.clone_from(&write.filter);
    })
}

/// Returns a query with the columns of RETURNING. It serves to infer the types of parameters, and must not
/// be run.
pub fn returning_query(write: &Write) -> Query {
    let sql = format!("SELECT 1 FROM {}", as_target(&write.table.value, write));
    query_of(write, &sql, |select| {
        if !write.returning.is_empty() {
            select.projection.clone_from(&write.returning);
        }
    })
}
