//! Resolves the expressions of DEFAULT and CHECK, and puts a default where a statement says DEFAULT.

use std::ops::ControlFlow;

use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::syntax::{Insert, Statement, is_default};
use rainstorm_parser::visit::visit;
use sqlparser::ast::{Expr, Ident, Query, SetExpr, Value, Visitor};
use sqlparser::tokenizer::Span;

use super::scope::{Columns, RelationScope, Scope};
use super::{Resolver, Target};
use crate::context::QueryContext;

/// Parses the SQL of a DEFAULT or a CHECK. The positions in the result do not refer to the script.
///
/// # Errors
/// If it is not one expression, or has a subquery.
pub fn parse_constraint(sql: &str, is_postgres: bool) -> Result<Expr, SqlErrors> {
    struct Subqueries;

    impl Visitor for Subqueries {
        type Break = ();

        fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
            ControlFlow::Break(())
        }
    }

    let parsed = parse_script_in(&format!("VALUES ({sql})"), is_postgres)?;
    if let [only] = &parsed[..]
        && let Statement::Query(query) = &only.statement
        && let SetExpr::Values(values) = &*query.body
        && let [row] = &values.rows[..]
        && let [expr] = &row.content[..]
        && visit(expr, &mut Subqueries).is_continue()
    {
        return Ok(expr.clone());
    }
    let message = "a DEFAULT or a CHECK must be an expression without subqueries";
    Err(SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message).into())
}

/// Resolves the DEFAULT that a statement gives to a column. Also returns the sequences that it uses.
///
/// # Errors
/// If it is not an expression without columns and subqueries.
pub fn resolve_default(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &str,
    sql: &str,
) -> Result<(Expr, Vec<String>), SqlErrors> {
    let mut expr = parse_constraint(sql, context.is_postgres())?;
    let (mut resolver, scope) =
        (Resolver { is_stored: true, ..Resolver::over(context, &expr) }, Scope::default());
    let kind = resolver.translate(&mut expr, &scope);
    if let Some(column) = table.physical_columns().find(|known| known.name == column) {
        resolver.assign(&mut expr, &kind, &Target::of(table, column));
    }
    resolver.names(&mut expr, &scope);
    let sequences = std::mem::take(&mut resolver.sequences);
    resolver.finish((expr, sequences))
}

/// Resolves the CHECK that a statement gives to a table.
///
/// # Errors
/// If it has unknown names or subqueries.
pub fn resolve_check(
    context: QueryContext<'_>,
    table: &TableDefinition,
    sql: &str,
) -> Result<Expr, SqlErrors> {
    let mut expr = parse_constraint(sql, context.is_postgres())?;
    let mut resolver = Resolver { is_stored: true, ..Resolver::over(context, &expr) };
    let columns = Columns::of_table(table);
    resolver
        .expressions(&mut expr, &Scope::of(RelationScope { columns, ..RelationScope::default() }));
    if context.session.client.is_used()
        && rainstorm_catalog::in_syntax(&expr)
            .iter()
            .any(|call| resolver.is_catalog_function(&call.name))
    {
        return Err(rainstorm_parser::error::unsupported(
            Span::empty(),
            "a function of the session or the catalog is not supported in a CHECK",
        )
        .into());
    }
    resolver.finish(expr)
}

/// Returns the DEFAULT of a column in its table's dialect, if it has one. It is not resolved.
///
/// # Errors
/// If its stored text is invalid.
pub fn default_of(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &str,
) -> Result<Option<Expr>, SqlErrors> {
    let Some(sql) = table.constraints.defaults.clone().remove(column) else { return Ok(None) };
    let expr = parse_constraint(&sql, false)?;
    // A literal can be assigned to more types than an expression.
    if table.dialect() == context.session.settings.semantics().dialect
        || matches!(expr, Expr::Value(_))
    {
        return Ok(Some(expr));
    }
    Ok(Some(Pin { dialect: Some(table.dialect()), zone: None }.wrap(expr)))
}

/// Replaces an expression with the default of its column if it is the keyword DEFAULT.
///
/// # Errors
/// As [`default_of`].
pub fn fill_default(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &str,
    value: &mut Expr,
) -> Result<(), SqlErrors> {
    if is_default(value) {
        *value = default_of(context, table, column)?.unwrap_or_else(|| Expr::value(Value::Null));
    }
    Ok(())
}

/// Fills in DEFAULT in the VALUES of an INSERT, and the row of DEFAULT VALUES.
pub(super) fn fill_values(
    context: QueryContext<'_>,
    table: &TableDefinition,
    insert: &mut Insert,
) -> Result<(), SqlErrors> {
    let table = &table.for_insert();
    let columns: Vec<_> = written_columns(table, insert).into_iter().map(str::to_owned).collect();
    let may_be_short = context.is_postgres() && insert.columns.is_empty();
    let SetExpr::Values(values) = &mut *insert.source.body else { return Ok(()) };
    for row in &mut values.rows {
        if row.content.is_empty() || (may_be_short && row.content.len() < columns.len()) {
            row.content.resize(columns.len(), Expr::Identifier(Ident::new("DEFAULT")));
        }
        for (index, value) in row.content.iter_mut().enumerate() {
            fill_default(context, table, columns.get(index).map_or("", String::as_str), value)?;
        }
    }
    Ok(())
}

/// Returns the columns that the query of a resolved INSERT writes.
pub fn written_columns<'a>(table: &'a TableDefinition, insert: &'a Insert) -> Vec<&'a str> {
    if !insert.columns.is_empty() {
        return insert.columns.iter().map(|name| name.value.as_str()).collect();
    }
    let in_partition =
        |column: &&Column| insert.partition.iter().any(|(name, _)| name.value == column.name);
    let columns = table.physical_columns().filter(|column| !in_partition(column));
    columns.map(|column| column.name.as_str()).collect()
}
