//! Validates CREATE TABLE and builds its definition.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use rainstorm_engine::connector::DIALECT;
use rainstorm_engine::semantics::Dialect;
use sqlparser::ast::{Expr, Ident, Spanned};

use super::Definer;
use crate::catalog::{Column, ColumnKind, TableDefinition};
use crate::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use crate::expression::expression_type;
use crate::parse::pin::{Pin, needs_no_pin};
use crate::resolve::resolve_expression;
use crate::session::QueryContext;
use crate::statement::{ColumnClause, ColumnClauseKind, CreateTable, TableOption};
use crate::table_options::{absolute_url, check_options};
use crate::types::type_sql;

impl Definer<'_> {
    pub(super) fn define_table(
        &self,
        context: QueryContext<'_>,
        create: &CreateTable,
    ) -> Result<TableDefinition, SqlErrors> {
        let mut table = template(context, create)?;
        add_columns(context, &mut table, &create.columns)?;
        let schema = table.schema();
        let mut errors = Vec::new();
        if !create.primary_key.is_empty() {
            table.primary_key = physical_names(&table, &create.primary_key, &mut errors);
        }
        if !create.partitioned_by.is_empty() {
            table.partitioned_by = physical_names(&table, &create.partitioned_by, &mut errors);
        }
        SqlErrors::check(errors)?;
        if let Some((time, expr)) = &create.watermark {
            let (time, expr) = watermark(context, &schema, time, expr)?;
            table.watermark = Some((time, expr.into()));
        }
        self.set_options(&mut table, create)?;
        match context.semantics().dialect {
            Dialect::Default => table.options.remove(DIALECT),
            Dialect::Flink => {
                table.options.insert(DIALECT.to_owned(), Dialect::Flink.name().to_owned())
            }
        };
        if table.physical_columns().next().is_none() {
            let message = format!("table '{}' has no physical columns", table.name);
            let code = SqlErrorCode::InvalidStatement;
            return Err(SqlError::at(code, create.name.span, message).into());
        }
        if self.checked {
            let CreateTable { name, options, columns, .. } = create;
            check_options(&table, options, columns, name.span)?;
        }
        Ok(table)
    }

    fn set_options(
        &self,
        table: &mut TableDefinition,
        create: &CreateTable,
    ) -> Result<(), SqlErrors> {
        let connector = create.options.iter().find(|option| option.key == "connector");
        if connector.is_some_and(|connector| connector.value != table.connector) {
            // The options that LIKE copied belong to another connector.
            table.options.clear();
        }
        for TableOption { key, value, .. } in &create.options {
            match key.as_str() {
                "connector" => table.connector.clone_from(value),
                "path" => {
                    let url = absolute_url(value, self.base_directory);
                    table.options.insert(key.clone(), url);
                }
                _ => {
                    table.options.insert(key.clone(), value.clone());
                }
            }
        }
        if table.connector.is_empty() {
            let message = format!("table '{}' has no connector", table.name);
            return Err(SqlError::at(SqlErrorCode::InvalidOption, create.name.span, message)
                .with_help("add WITH ('connector' = '…'), such as filesystem, datagen or print")
                .into());
        }
        Ok(())
    }
}

/// Returns a copy of the LIKE table under the new name, or an empty table without LIKE.
fn template(context: QueryContext<'_>, create: &CreateTable) -> Result<TableDefinition, SqlErrors> {
    let name = create.name.value.clone();
    let (temporary, comment) = (create.mode.temporary, create.comment.clone());
    let Some(like) = &create.like else {
        return Ok(TableDefinition {
            name,
            columns: Vec::new(),
            watermark: None,
            primary_key: Vec::new(),
            partitioned_by: Vec::new(),
            connector: String::new(),
            options: BTreeMap::new(),
            temporary,
            comment,
        });
    };
    let Some(table) = context.session.table(&like.value) else {
        let message = format!("there is no table '{}'", like.value);
        let error = SqlError::at(SqlErrorCode::UnknownTable, like.span, message);
        let suggestion = suggest(&like.value, context.session.relation_names());
        return Err(error.with_suggestion(suggestion).into());
    };
    let mut copy = TableDefinition { name, temporary, comment, ..(**table).clone() };
    if table.dialect() != context.semantics().dialect {
        pin_expressions(&mut copy);
    }
    Ok(copy)
}

/// Makes the expressions of a table keep their meaning in a copy that has another dialect.
fn pin_expressions(table: &mut TableDefinition) {
    let pin = Pin { dialect: Some(table.dialect()), zone: None };
    let computed = table.columns.iter_mut().filter_map(|column| match &mut column.kind {
        ColumnKind::Computed(expr) => Some(expr),
        ColumnKind::Physical => None,
    });
    for expr in computed.chain(table.watermark.iter_mut().map(|(_, expr)| expr)) {
        if !needs_no_pin(expr) {
            *expr = pin.wrap((**expr).clone()).into();
        }
    }
}

fn add_columns(
    context: QueryContext<'_>,
    table: &mut TableDefinition,
    clauses: &[ColumnClause],
) -> Result<(), SqlErrors> {
    let physical = physical_with(table, clauses);
    let mut errors = Vec::new();
    for clause in clauses {
        if table.columns.iter().any(|column| column.name == clause.name.value) {
            let message = format!("duplicate column name '{}'", clause.name.value);
            let code = SqlErrorCode::InvalidStatement;
            errors.push(SqlError::at(code, clause.name.span, message));
            continue;
        }
        match column(context, clause, &physical) {
            Ok(column) => table.columns.push(column),
            Err(found) => errors.extend(found.0),
        }
    }
    SqlErrors::check(errors)
}

/// Returns the physical columns of a table, including those of additional column clauses.
fn physical_with(table: &TableDefinition, clauses: &[ColumnClause]) -> Schema {
    let mut with = TableDefinition { columns: table.columns.clone(), ..table.clone() };
    for clause in clauses {
        if let ColumnClauseKind::Physical { data_type, declared, nullable } = &clause.kind {
            with.columns.push(Column {
                name: clause.name.value.clone(),
                data_type: data_type.clone(),
                declared: declared.clone(),
                nullable: *nullable,
                kind: ColumnKind::Physical,
                comment: None,
            });
        }
    }
    (*with.physical_schema()).clone()
}

fn column(
    context: QueryContext<'_>,
    clause: &ColumnClause,
    physical: &Schema,
) -> Result<Column, SqlErrors> {
    let (data_type, declared, nullable, kind) = match &clause.kind {
        ColumnClauseKind::Physical { data_type, declared, nullable } => {
            (data_type.clone(), declared.clone(), *nullable, ColumnKind::Physical)
        }
        ColumnClauseKind::Computed(expr) => {
            let expr = resolve_expression(context, expr, physical)?;
            let field = expression_type(context, &expr, physical)?;
            let data_type = field.data_type().clone();
            let declared = type_sql(&data_type);
            (data_type, declared, field.is_nullable(), ColumnKind::Computed(expr.into()))
        }
    };
    let (name, comment) = (clause.name.value.clone(), clause.comment.clone());
    Ok(Column { name, data_type, declared, nullable, kind, comment })
}

/// Resolves names of columns that the connector reads and writes.
fn physical_names(
    table: &TableDefinition,
    names: &[Ident],
    errors: &mut Vec<SqlError>,
) -> Vec<String> {
    let known: Vec<&str> = table.physical_columns().map(|column| column.name.as_str()).collect();
    let mut found = Vec::new();
    for name in names {
        let exact = known.iter().find(|known| **known == name.value);
        let folded = || known.iter().find(|known| known.eq_ignore_ascii_case(&name.value));
        if let Some(known) = exact.or_else(folded) {
            found.push((*known).to_owned());
        } else {
            let message = format!("there is no physical column '{}'", name.value);
            let error = SqlError::at(SqlErrorCode::UnknownColumn, name.span, message);
            errors.push(error.with_suggestion(suggest(&name.value, known.iter().copied())));
        }
    }
    found
}

fn watermark(
    context: QueryContext<'_>,
    schema: &SchemaRef,
    time: &Ident,
    expr: &Expr,
) -> Result<(String, Expr), SqlErrors> {
    let (name, data_type) = event_time(context, schema, time)?;
    if !matches!(data_type, DataType::Timestamp(..)) {
        let found = type_sql(&data_type);
        let message = format!("column '{name}' is {found}, but event time must be a TIMESTAMP");
        return Err(SqlError::at(SqlErrorCode::Type, time.span, message).into());
    }
    let expr = resolve_expression(context, expr, schema)?;
    let field = expression_type(context, &expr, schema)?;
    if !matches!(field.data_type(), DataType::Timestamp(..)) {
        let message =
            format!("a watermark must be a TIMESTAMP, not {}", type_sql(field.data_type()));
        return Err(SqlError::at(SqlErrorCode::Type, expr.span(), message).into());
    }
    Ok((name, expr))
}

/// Returns the declared name and the type of the event time. A name with dots that is no column's
/// is the path of a nested field.
fn event_time(
    context: QueryContext<'_>,
    schema: &SchemaRef,
    time: &Ident,
) -> Result<(String, DataType), SqlErrors> {
    let is_column = schema.fields().iter().any(|it| it.name().eq_ignore_ascii_case(&time.value));
    let written = if is_column || !time.value.contains('.') {
        Expr::Identifier(time.clone())
    } else {
        Expr::CompoundIdentifier(
            time.value.split('.').map(|name| Ident::with_span(time.span, name)).collect(),
        )
    };
    let resolved = resolve_expression(context, &written, schema)?;
    let data_type = expression_type(context, &resolved, schema)?.data_type().clone();
    let name = match resolved {
        Expr::Identifier(column) => column.value,
        Expr::CompoundIdentifier(path) => {
            path.into_iter().map(|name| name.value).collect::<Vec<_>>().join(".")
        }
        _ => time.value.clone(),
    };
    Ok((name, data_type))
}
