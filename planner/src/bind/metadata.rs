//! Plans the values of a table's physical and metadata columns from the fields of its source.

use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use rainstorm_core::option::metadata_field_name;

use super::{Binder, physical};
use crate::catalog::Column;
use crate::types::with_declared_digits;

impl Binder<'_> {
    /// Returns a physical or metadata column in its declared type. It is truncated to its declared
    /// precision, which the values from a connector may exceed.
    pub(super) fn declared(&self, column: &Column, source: &DFSchema) -> Result<Expr> {
        let named = physical(&column.name);
        let mut value = named.clone();
        if let Some(key) = column.metadata_key() {
            value = physical(&metadata_field_name(key));
            if value.get_type(source)? != column.data_type {
                value = cast(value, column.data_type.clone());
            }
        }
        let value = with_declared_digits(value, &column.declared, self.context.functions)?;
        Ok(if value == named { named } else { value.alias(&column.name) })
    }
}
