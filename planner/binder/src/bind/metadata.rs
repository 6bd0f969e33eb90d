//! Plans the values of a table's physical and metadata columns from the fields of its source.

use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry as _;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::option::metadata_field_name;
use rainstorm_core::sql_type::{SqlType, stored_digits};
use rainstorm_functions::Registry;
use rainstorm_functions::values::ROUND_TIME;

use super::{Binder, physical};

impl Binder<'_> {
    /// Returns a physical or metadata column in its declared type. It is rounded or truncated to its declared
    /// precision, which the values from a connector may exceed.
    pub(super) fn declared(
        &self,
        table: &TableDefinition,
        column: &Column,
        source: &DFSchema,
        rounds: bool,
    ) -> Result<Expr> {
        let named = physical(&column.name);
        let mut value = named.clone();
        if let Some(key) = column.metadata_key() {
            value = physical(&metadata_field_name(key));
            if value.get_type(source)? != column.data_type {
                value = cast(value, column.data_type.clone());
            }
        } else if rounds
            && column.sql_type.is_timestamp()
            && let Some(digits) = column.sql_type.digits().or(stored_digits(&column.data_type))
            && stored_digits(&value.get_type(source)?) > Some(digits)
        {
            let rounded =
                self.context.functions.udf(ROUND_TIME)?.call(vec![value, lit(i64::from(digits))]);
            return Ok(cast(rounded, column.data_type.clone()).alias(&column.name));
        }
        if let Some(function) = checking_function(table, column) {
            value = self.context.functions.udf(function)?.call(vec![value]);
        }
        let value = with_declared_digits(value, &column.sql_type, self.context.functions)?;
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
    let function = match column.sql_type {
        SqlType::Uuid => "postgres_uuid",
        SqlType::Json => "postgres_json",
        SqlType::Jsonb => "postgres_jsonb",
        _ => return None,
    };
    (!is_own() && !is_key()).then_some(function)
}

/// Truncates a value to the precision of a `TIMESTAMP(n)`. Values of other types are unchanged.
///
/// # Errors
/// If the registry lacks `date_bin`.
pub fn with_declared_digits(value: Expr, sql_type: &SqlType, functions: &Registry) -> Result<Expr> {
    let Some(unit) = sql_type.coarser_unit() else { return Ok(value) };
    let width = ScalarValue::new_interval_mdn(0, 0, unit.cast_signed());
    Ok(functions.udf("date_bin")?.call(vec![lit(width), value]))
}
