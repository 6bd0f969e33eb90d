//! Lowers TUMBLE, HOP and CUMULATE. Their windows stay pending until an operator reads them.

use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use rainstorm_binder::stream::{Derived, WindowPart, WindowTable, WithoutWatermark, node_of};
use rainstorm_binder::walk::any_node;

use crate::lower::Lowering;
use crate::lower::relation::{PendingWindow, Relation, Slot};

impl Lowering<'_> {
    pub(in crate::lower) fn window_table(
        &mut self,
        table: &WindowTable,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let mut input = self.lower(below)?.assign_windows(&mut self.flow)?;
        let time = match &table.time {
            Some(Expr::Column(column)) => {
                input.node_column(table.input.schema().index_of_column(column)?)
            }
            Some(other) => return internal_err!("event time {other} is not a column"),
            None => None,
        };
        if !below.properties.bounded && node.properties.times.last() == Some(&None) {
            let warning = format!(
                "no watermark advances {}: its windows are updated and never close",
                table.window
            );
            // In the remaining case, the watermark was dropped as unused.
            if below.has_unbounded_state() {
                self.warn(warning);
            } else if any_node(below.plan, |plan| Ok(node_of::<WithoutWatermark>(plan).is_some()))?
            {
                self.warn_if_unbounded(format!(
                    "{warning}; declare WATERMARK FOR their time in CREATE TABLE"
                ));
            }
        }
        let zone = table.zone();
        let time = time.map(|time| input.local_time(&mut self.flow, time, zone)).transpose()?;
        input.columns.extend(WindowPart::ALL.map(Slot::Window));
        input.pending = Some(PendingWindow { window: table.window, time, zone });
        Ok(input)
    }
}
