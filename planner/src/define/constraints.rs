//! Gives a table its enforced key and its defaults. Only a table without a connector can have them.

use arrow::datatypes::Schema;
use sqlparser::ast::Expr;

use super::Definer;
use crate::catalog::TableDefinition;
use crate::error::{SqlError, SqlErrors, unsupported};
use crate::expression::{expression_sql, expression_type};
use crate::query::{check_default, is_writable};
use crate::resolve::{parse_default, resolve_expression};
use crate::session::QueryContext;
use crate::statement::{CreateTable, TableOption};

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
        table.set_enforced_key(is_enforced);
        for column in table.columns.iter_mut().filter(|_| is_enforced) {
            column.nullable &= !table.primary_key.contains(&column.name);
        }
        for column in table.defaults().keys().filter(|_| !is_writable) {
            table.set_default(column, None);
        }
        for option in &create.options {
            let Some(column) = option.defaulted_column() else { continue };
            if !is_writable || table.physical_columns().all(|it| it.name != column) {
                let message = "DEFAULT in a column definition is not supported";
                let help = format!("{NO_CONNECTOR} has defaults, for its physical columns");
                return Err(unsupported(option.key_span, message).with_help(help).into());
            }
            let sql = self.default_sql(context, table, column, option).map_err(|errors| {
                let place = |error| SqlError { line: 0, ..error }.or_at(option.value_span);
                SqlErrors(errors.0.into_iter().map(place).collect())
            })?;
            table.set_default(column, Some(sql));
        }
        Ok(())
    }

    /// Returns a DEFAULT as it is stored, with its SQL functions inlined.
    fn default_sql(
        &self,
        context: QueryContext<'_>,
        table: &TableDefinition,
        column: &str,
        written: &TableOption,
    ) -> Result<String, SqlErrors> {
        if !self.checked {
            return Ok(written.value.clone());
        }
        let expr = resolve_expression(context, &parse_default(&written.value)?, &Schema::empty())?;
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
        Ok(if is_operand || sql == written.value { sql } else { format!("({sql})") })
    }
}
