//! Gives a table its constraints and its defaults. Only a table without a connector can have them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use arrow::datatypes::Schema;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::{parse_constraint, resolve_check, resolve_default};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_optimizer::expression::{expression_sql, expression_type};
use rainstorm_optimizer::query::{bind_check, check_default, is_writable};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::syntax::{CreateTable, TableOption};
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::Expr;

use super::indexes::new_index;
use super::{Definer, declarations};

const NO_CONNECTOR: &str = "only a table without a connector and a path";

impl Definer<'_> {
    /// Applies the constraints of a statement, and drops those that LIKE has copied if the table cannot
    /// have them.
    pub(super) fn set_constraints(
        &self,
        context: QueryContext<'_>,
        table: &mut TableDefinition,
        create: &CreateTable,
    ) -> Result<(), SqlErrors> {
        declarations::set_types(context.session, table, &create.options)?;
        let is_writable = is_writable(table);
        let can_enforce = is_writable && table.has_upserts();
        if let Some(span) = create.enforced_key().filter(|_| !can_enforce) {
            let help =
                format!("write PRIMARY KEY … NOT ENFORCED; {NO_CONNECTOR} can enforce its key");
            let error = unsupported(span, "a PRIMARY KEY must be declared NOT ENFORCED");
            return Err(error.with_help(help).into());
        }
        let is_copied = create.primary_key.is_empty() && table.has_enforced_key();
        let is_enforced = can_enforce && (is_copied || create.enforced_key().is_some());
        table.constraints.is_key_enforced = is_enforced;
        for column in table.columns.iter_mut().filter(|_| is_enforced) {
            column.nullable &= !table.primary_key.contains(&column.name);
        }
        for column in table.constraints.defaults.clone().keys().filter(|_| !is_writable) {
            table.set_default(column, None);
        }
        for option in &create.options {
            let Some(column) = option.defaulted_column() else { continue };
            if !is_writable || table.physical_columns().all(|it| it.name != column) {
                let message = "DEFAULT in a column definition is not supported";
                let help = format!("{NO_CONNECTOR} has defaults, for its physical columns");
                return Err(unsupported(option.key_span, message).with_help(help).into());
            }
            let (sql, sequences) = self
                .default_sql(context, table, column, option)
                .map_err(|errors| placed(errors, option))?;
            let is_temporary =
                |name: &&String| context.session.temporary.exact_relation(name).is_some();
            if let Some(name) =
                sequences.iter().find(is_temporary).filter(|_| self.checked && !table.temporary)
            {
                let message = format!("a stored table cannot use the temporary sequence '{name}'");
                return Err(unsupported(option.key_span, message).into());
            }
            // As in PostgreSQL, DEFAULT NULL is no default.
            let is_postgres = self.checked && context.is_postgres();
            table.set_default(column, Some(sql).filter(|sql| !is_postgres || sql != "NULL"));
            if self.checked {
                let written = is_postgres.then(|| option.value.clone());
                table.declare(column, |declared| {
                    (declared.default, declared.default_sequences) = (written, sequences);
                });
            }
        }
        set_append_only(table, create)?;
        set_identities(table, create)?;
        set_unique(context, table, create)?;
        if is_writable
            && self.checked
            && context.is_postgres()
            && context.semantics().version >= SemanticsVersion::V5
        {
            declarations::trim_unique_jsonb(table, create);
        }
        self.set_checks(context, table, create)?;
        Ok(declarations::set_declarations(context.session, table, &create.options)?)
    }

    fn set_checks(
        &self,
        context: QueryContext<'_>,
        table: &mut TableDefinition,
        create: &CreateTable,
    ) -> Result<(), SqlErrors> {
        if !is_writable(table) {
            table.constraints.checks.clear();
        }
        for option in &create.options {
            let Some(mut wanted) = option.check_name(&table.name) else { continue };
            if !is_writable(table) {
                let error = unsupported(option.key_span, "CHECK is not supported on this table");
                return Err(error.with_help(format!("{NO_CONNECTOR} checks its rows")).into());
            }
            let mut sql = option.value.clone();
            if self.checked {
                let resolved = resolve_check(context, table, &sql);
                sql = expression_sql(&resolved.map_err(|errors| placed(errors, option))?);
                bind_check(context, table, &sql).map_err(|errors| placed(errors, option))?;
            }
            let is_postgres = self.checked && context.is_postgres();
            if is_postgres
                && !option.is_named_check()
                && let Some(column) = only_column(&sql)
            {
                wanted = format!("{}_{column}_check", rainstorm_catalog::short_name(&table.name));
            }
            let name = declarations::constraint_name(
                table,
                &wanted,
                is_postgres && option.is_named_check(),
                option.key_span,
            )?;
            table
                .attributes
                .declarations
                .checks
                .extend(is_postgres.then(|| (name.clone(), option.value.clone())));
            table.constraints.checks.insert(name, sql);
        }
        Ok(())
    }

    /// Returns a DEFAULT as it is stored, with its SQL functions inlined, and the sequences that it uses.
    fn default_sql(
        &self,
        context: QueryContext<'_>,
        table: &TableDefinition,
        column: &str,
        written: &TableOption,
    ) -> Result<(String, Vec<String>), SqlErrors> {
        if !self.checked {
            return Ok((written.value.clone(), Vec::new()));
        }
        let (expr, sequences) = resolve_default(context, table, column, &written.value)?;
        expression_type(context, &expr, &Schema::empty())?;
        check_default(context, table, column, &expr)?;
        // The definition must parse again, whatever operator a rewrite has put at the top.
        let is_operand = matches!(
            expr,
            Expr::Value(_)
                | Expr::Function(_)
                | Expr::Cast { .. }
                | Expr::TypedString(_)
                | Expr::Nested(_)
        );
        let sql = expression_sql(&expr);
        Ok((if is_operand || sql == written.value { sql } else { format!("({sql})") }, sequences))
    }
}

fn set_unique(
    context: QueryContext<'_>,
    table: &mut TableDefinition,
    create: &CreateTable,
) -> Result<(), SqlError> {
    if !is_writable(table) {
        table.attributes.indexes.retain(|index| index.unique.is_none());
    }
    for option in &create.options {
        let Some(clause) = option.unique_constraint() else { continue };
        if !is_writable(table) {
            let error = unsupported(option.key_span, "UNIQUE is not supported on this table");
            return Err(error.with_help(format!("{NO_CONNECTOR} checks its rows")));
        }
        let index = new_index(context.session, table, &clause)?;
        table.attributes.indexes.push(index);
    }
    Ok(())
}

fn set_append_only(table: &mut TableDefinition, create: &CreateTable) -> Result<(), SqlError> {
    let replaces_rows = table.has_upserts() && !table.has_enforced_key();
    let refusal = match create.append_only() {
        Some(span) if !is_writable(table) => Some((span, format!("{NO_CONNECTOR} can declare it"))),
        Some(span) if replaces_rows => Some((
            span,
            "an INSERT replaces the row with its key, unless that is enforced".to_owned(),
        )),
        _ => None,
    };
    if let Some((span, help)) = refusal {
        return Err(unsupported(span, "APPEND ONLY is not supported on this table").with_help(help));
    }
    let is_copied = table.constraints.is_append_only && is_writable(table) && !replaces_rows;
    table.constraints.is_append_only = is_copied || create.append_only().is_some();
    Ok(())
}

fn set_identities(table: &mut TableDefinition, create: &CreateTable) -> Result<(), SqlError> {
    let mut identities =
        if is_writable(table) { table.constraints.identities.clone() } else { BTreeMap::new() };
    for option in &create.options {
        let Some((name, identity)) = option.identity_column() else { continue };
        let column = table.physical_columns().find(|it| it.name == name);
        if !is_writable(table) {
            let error = unsupported(option.key_span, "an identity is not supported on this table");
            return Err(error.with_help(format!("{NO_CONNECTOR} numbers its rows")));
        }
        if !column.is_some_and(|it| it.data_type.is_integer())
            || table.constraints.defaults.contains_key(name)
        {
            let message = format!("identity column '{name}' must be an integer without a DEFAULT");
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, option.key_span, message));
        }
        identities.insert(name.to_owned(), identity);
    }
    table.constraints.identities = identities;
    Ok(())
}

/// Moves errors in the SQL of a constraint, which is parsed by itself, to that constraint.
fn placed(errors: SqlErrors, constraint: &TableOption) -> SqlErrors {
    let place = |error| SqlError { line: 0, ..error }.or_at(constraint.value_span);
    SqlErrors(errors.0.into_iter().map(place).collect())
}

/// Returns the column of a resolved condition that uses exactly one. PostgreSQL names a CHECK after it.
fn only_column(condition: &str) -> Option<String> {
    let mut names = BTreeSet::new();
    let _ = visit_expressions(&parse_constraint(condition, false).ok()?, |expr| {
        if let Expr::Identifier(name) = expr {
            names.insert(name.value.clone());
        }
        ControlFlow::<()>::Continue(())
    });
    names.pop_first().filter(|_| names.is_empty())
}
