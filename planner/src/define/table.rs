//! Validates CREATE TABLE and builds its definition.

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::resolve_expression;
use rainstorm_binder::table_options::{absolute_url, check_options, is_path};
use rainstorm_binder::{hidden_options, infer};
use rainstorm_catalog::{CATALOG_NAME, CATALOG_TABLE, Column, ColumnKind, TableDefinition};
use rainstorm_core::connector::DIALECT;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::sql_type::SqlType;
use rainstorm_optimizer::expression::expression_type;
use rainstorm_optimizer::query::is_writable;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::parse::INTERVAL;
use rainstorm_parser::syntax::{
    ColumnClause, ColumnClauseKind, CreateTable, LikeFeature, LikeStrategy,
};
use rainstorm_parser::types::type_sql;
use sqlparser::ast::{Expr, Ident, Spanned};

use super::Definer;
use super::like::{forget_options, overwrites, template};

impl Definer<'_> {
    pub(crate) fn define_table(
        &self,
        context: QueryContext<'_>,
        create: &CreateTable,
    ) -> Result<TableDefinition, SqlErrors> {
        let mut table = template(context, create)?;
        if self.checked {
            let is_inferred = table.columns.is_empty();
            self.infer_columns(context, &mut table, create)?;
            if is_inferred && !table.columns.is_empty() {
                rainstorm_binder::infer::name_as_owner(context.session, &mut table);
            }
        }
        add_columns(context, &mut table, create)?;
        check_copied(context, &mut table, create)?;
        let schema = table.schema();
        let mut errors = Vec::new();
        if !create.primary_key.is_empty() {
            table.primary_key = physical_names(&table, &create.primary_key, &mut errors);
            if self.checked {
                table.attributes.has_identifier_key = false;
            }
        }
        if !create.partitioned_by.is_empty() {
            table.partitioned_by = physical_names(&table, &create.partitioned_by, &mut errors);
        }
        SqlErrors::check(errors)?;
        if let Some((time, expr)) = &create.watermark {
            let (time, expr) = watermark(context, &schema, time, expr)?;
            table.watermark = Some((time, expr.into()));
        }
        self.set_options(context, &mut table, create)?;
        set_dialect(context, &mut table);
        if self.checked && table.table_catalog().is_some() {
            // Only such a key is recorded in the catalog, where later INSERTs find it.
            for column in &mut table.columns {
                column.nullable &= !table.primary_key.contains(&column.name);
            }
        }
        if table.physical_columns().next().is_none() {
            let message = format!("table '{}' has no physical columns", table.name);
            let code = SqlErrorCode::InvalidStatement;
            return Err(SqlError::at(code, create.name.span, message).into());
        }
        if self.checked {
            let CreateTable { name, options, columns, .. } = create;
            check_intervals(&table, create)?;
            check_options(&table, options, columns, name.span)?;
        }
        self.set_constraints(context, &mut table, create)?;
        Ok(table)
    }

    /// Gives a table that has no physical columns those of its files or of its registry's subject.
    fn infer_columns(
        &self,
        context: QueryContext<'_>,
        table: &mut TableDefinition,
        create: &CreateTable,
    ) -> Result<(), SqlErrors> {
        let is_physical = |it: &ColumnClause| matches!(it.kind, ColumnClauseKind::Physical { .. });
        if create.columns.iter().any(is_physical) || table.physical_columns().next().is_some() {
            return Ok(());
        }
        infer::implied_connector(&create.options)
            .unwrap_or_default()
            .clone_into(&mut table.connector);
        self.set_options(context, table, create)?;
        set_dialect(context, table);
        if !infer::can_infer(table) {
            return infer::add_described_columns(table, &create.primary_key, create.name.span);
        }
        let path = create.options.iter().find(|option| option.key == "path");
        infer::add_columns(
            table,
            &create.options,
            path.map_or(create.name.span, |it| it.value_span),
        )
    }

    fn set_options(
        &self,
        context: QueryContext<'_>,
        table: &mut TableDefinition,
        create: &CreateTable,
    ) -> Result<(), SqlErrors> {
        let connector = create.options.iter().find(|option| option.key == "connector");
        if connector.is_some_and(|connector| connector.value != table.connector) {
            // The options that LIKE copied belong to another connector.
            forget_options(table);
        }
        for option in create.with_options() {
            if option.key == "connector" {
                table.connector.clone_from(&option.value);
            } else {
                table.options.insert(option.key.clone(), option.value.clone());
            }
        }
        if self.checked {
            add_catalog_options(context, table, create)?;
        } else {
            let invalid = |why| SqlError::at(SqlErrorCode::InvalidStatement, create.name.span, why);
            hidden_options::decode(table).map_err(invalid)?;
        }
        // Which options are paths depends on the connector and its formats.
        for option in &create.options {
            if is_path(table, &option.key) {
                let url = absolute_url(&option.value, self.base_directory);
                table.options.insert(option.key.clone(), url);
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

/// Fixes which table of an external catalog is meant, so that renaming does not change it. Without an
/// address, the table gets the options of the catalog that it names.
fn add_catalog_options(
    context: QueryContext<'_>,
    table: &mut TableDefinition,
    create: &CreateTable,
) -> Result<(), SqlError> {
    let Some(kind) = table.table_catalog() else { return Ok(()) };
    let name = table.options.get(CATALOG_NAME).filter(|_| !kind.has_address(&table.options));
    let catalog = name.and_then(|name| context.session.external_catalog(name));
    let catalog = catalog.filter(|catalog| catalog.connector == table.connector);
    if let (Some(name), None) = (name, &catalog) {
        let message = format!("there is no catalog '{name}'");
        let error = SqlError::at(SqlErrorCode::InvalidOption, create.name.span, message);
        return Err(error.with_help("use CREATE CATALOG, or add the options of its address"));
    }
    let mut options = catalog.map_or_default(|catalog| catalog.options);
    options
        .insert(CATALOG_TABLE.to_owned(), context.session.catalog.split(&table.name).1.to_owned());
    options.append(&mut table.options);
    table.options = options;
    Ok(())
}

/// Refuses intervals in external tables, and in keys, where `1 day` would differ from `24 hours`.
fn check_intervals(table: &TableDefinition, create: &CreateTable) -> Result<(), SqlError> {
    let has_parquet = table.options.get("format").is_some_and(|format| format == "parquet");
    for Column { name, .. } in
        table.columns.iter().filter(|it| it.data_type == INTERVAL && !it.is_computed())
    {
        let place = if !has_parquet || !is_writable(table) {
            "outside a materialized view or a table without a connector"
        } else if table.primary_key.contains(name) || table.partitioned_by.contains(name) {
            "in a primary key or a partition"
        } else {
            continue;
        };
        let clause = create.columns.iter().find(|it| it.name.value == *name);
        let message = format!("column '{name}' has type INTERVAL, which cannot be stored {place}");
        let span = clause.map_or(create.name.span, |it| it.name.span);
        let error = SqlError::at(SqlErrorCode::Type, span, message);
        return Err(error.with_help("use another type, and CAST the values"));
    }
    Ok(())
}

fn set_dialect(context: QueryContext<'_>, table: &mut TableDefinition) {
    match context.semantics().dialect {
        Dialect::Default | Dialect::Postgres => table.options.remove(DIALECT),
        Dialect::Flink => {
            table.options.insert(DIALECT.to_owned(), Dialect::Flink.name().to_owned())
        }
    };
}

fn add_columns(
    context: QueryContext<'_>,
    table: &mut TableDefinition,
    create: &CreateTable,
) -> Result<(), SqlErrors> {
    let inputs = inputs_of(&table.columns, &create.columns);
    let (mut errors, mut declared) = (Vec::new(), Vec::new());
    for clause in &create.columns {
        let name = &clause.name.value;
        let known = table.columns.iter().position(|column| column.name == *name);
        let replaces = known.is_none_or(|index| overwrites(create, clause, &table.columns[index]));
        if !replaces || declared.contains(&name) {
            let message = format!("duplicate column name '{name}'");
            let code = if context.is_postgres() {
                SqlErrorCode::ColumnExists
            } else {
                SqlErrorCode::InvalidStatement
            };
            errors.push(SqlError::at(code, clause.name.span, message));
            continue;
        }
        declared.push(name);
        match (column(context, clause, &inputs), known) {
            (Ok(column), Some(index)) => table.columns[index] = column,
            (Ok(column), None) => table.columns.push(column),
            (Err(found), _) => errors.extend(found.0),
        }
    }
    SqlErrors::check(errors)
}

/// Returns the physical and metadata columns, which computed columns may use.
fn inputs_of(copied: &[Column], clauses: &[ColumnClause]) -> Schema {
    let copied = copied.iter().filter(|column| !column.is_computed());
    let mut fields: Vec<Field> = copied.map(Column::field).collect();
    for clause in clauses {
        if let ColumnClauseKind::Physical { data_type, nullable, .. }
        | ColumnClauseKind::Metadata { data_type, nullable, .. } = &clause.kind
        {
            fields.retain(|field| *field.name() != clause.name.value);
            fields.push(Field::new(&clause.name.value, data_type.clone(), *nullable));
        }
    }
    Schema::new(fields)
}

/// Checks the expressions that LIKE has copied, if it has left out or replaced some columns.
fn check_copied(
    context: QueryContext<'_>,
    table: &mut TableDefinition,
    create: &CreateTable,
) -> Result<(), SqlErrors> {
    let is_whole = |feature| create.like_strategy(feature) == LikeStrategy::Including;
    let Some(like) = &create.like else { return Ok(()) };
    if is_whole(LikeFeature::Generated) && is_whole(LikeFeature::Metadata) {
        return Ok(());
    }
    let refused = |what: &str, errors: SqlErrors| {
        let why = errors.0.first().map_or("", |error| &error.message);
        let message = format!("{what} of table '{}' cannot be copied: {why}", like.value);
        SqlErrors::from(SqlError::at(SqlErrorCode::InvalidStatement, like.span, message))
    };
    let inputs = inputs_of(&table.columns, &[]);
    for copied in &mut table.columns {
        if let ColumnKind::Computed(expr) = &copied.kind {
            let kind = ColumnClauseKind::Computed((**expr).clone());
            let (name, comment) = (Ident::new(&copied.name), copied.comment.clone());
            *copied = column(context, &ColumnClause { name, kind, comment }, &inputs)
                .map_err(|errors| refused(&format!("column '{}'", copied.name), errors))?;
        }
    }
    if let Some((time, expr)) = table.watermark.as_ref().filter(|_| create.watermark.is_none()) {
        watermark(context, &table.schema(), &Ident::new(time), expr)
            .map_err(|errors| refused("the watermark", errors))?;
    }
    Ok(())
}

fn column(
    context: QueryContext<'_>,
    clause: &ColumnClause,
    inputs: &Schema,
) -> Result<Column, SqlErrors> {
    let (data_type, sql_type, nullable, kind) = match &clause.kind {
        ColumnClauseKind::Physical { data_type, declared, nullable } => (
            data_type.clone(),
            SqlType::of_exact_sql(declared, data_type),
            *nullable,
            ColumnKind::Physical,
        ),
        ColumnClauseKind::Metadata { data_type, declared, nullable, metadata } => (
            data_type.clone(),
            SqlType::of_exact_sql(declared, data_type),
            *nullable,
            ColumnKind::Metadata(metadata.clone()),
        ),
        ColumnClauseKind::Computed(expr) => {
            let expr = resolve_expression(context, expr, inputs)?;
            let field = expression_type(context, &expr, inputs)?;
            let data_type = field.data_type().clone();
            let sql_type = SqlType::of_arrow(&data_type);
            (data_type, sql_type, field.is_nullable(), ColumnKind::Computed(expr.into()))
        }
    };
    let (name, comment) = (clause.name.value.clone(), clause.comment.clone());
    Ok(Column { name, data_type, sql_type, nullable, kind, comment })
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
