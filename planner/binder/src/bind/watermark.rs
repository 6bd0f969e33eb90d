//! Plans the WATERMARK clause of a table.

use arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, cast};
use sqlparser::ast::{Expr as SqlExpr, Ident};

use super::Binder;
use crate::stream::{Watermark, plan_of};

impl Binder<'_> {
    /// Adds a watermark to a table's rows. `time` is a column's name, or the path of a nested field.
    pub(super) fn with_watermark(
        &self,
        rows: LogicalPlan,
        time: &str,
        expr: &SqlExpr,
    ) -> Result<LogicalPlan> {
        let schema = rows.schema();
        let column = schema.columns().into_iter().find(|column| column.name == time);
        let time = if let Some(column) = column {
            Expr::Column(column)
        } else {
            let path = time.split('.').map(Ident::new).collect();
            self.expression(&SqlExpr::CompoundIdentifier(path), schema)?.unalias()
        };
        let expr = self.expression(expr, schema)?;
        // The watermark is compared with the event time, so both are instants or neither is.
        let expr = match (time.get_type(schema), expr.get_type(schema)) {
            (Ok(DataType::Timestamp(_, wanted)), Ok(DataType::Timestamp(unit, found)))
                if wanted != found =>
            {
                cast(expr, DataType::Timestamp(unit, wanted))
            }
            _ => expr,
        };
        Ok(plan_of(Watermark { input: rows, time, expr }))
    }
}
