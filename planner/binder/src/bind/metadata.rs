//! Plans the values of a table's physical and metadata columns from the fields of its source.

use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry as _;
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::option::metadata_field_name;
use rainstorm_parser::types::{input_function, with_declared_digits};

use super::{Binder, physical};

impl Binder<'_> {
    /// Returns a physical or metadata column in its declared type. It is truncated to its declared
    /// precision, which the values from a connector may exceed.
    pub(super) fn declared(
        &self,
        table: &TableDefinition,
        column: &Column,
        source: &DFSchema,
    ) -> Result<Expr> {
        let named = physical(&column.name);
        let mut value = named.clone();
        if let Some(key) = column.metadata_key() {
            value = physical(&metadata_field_name(key));
            if value.get_type(source)? != column.data_type {
                value = cast(value, column.data_type.clone());
            }
        }
        if let Some(function) = checking_function(table, column) {
            value = self.context.functions.udf(function)?.call(vec![value]);
        }
        let value = with_declared_digits(value, &column.declared, self.context.functions)?;
        Ok(if value == named { named } else { value.alias(&column.name) })
    }
}

/// Returns the function that makes the strings of another system values of their column's type. The
/// key of a source of changes stays as it is, because rows are matched by it.
pub(super) fn checking_function(table: &TableDefinition, column: &Column) -> Option<&'static str> {
    let is_own = || table.is_materialized_view() || table.managed().is_some_and(|it| !it.is_log);
    let is_key = || {
        table.primary_key.contains(&column.name) && (table.emits_changes() || table.has_upserts())
    };
    input_function(&column.declared).filter(|_| !is_own() && !is_key())
}
