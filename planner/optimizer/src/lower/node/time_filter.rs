//! Lowers a comparison with the current time.

use datafusion::error::Result;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable as _, Operator};
use rainstorm_binder::stream::{Derived, TimeFilter, TimeMark, unaliased};
use rainstorm_core::graph::{ChangelogMode, OperatorSpec, TimeFilterSpec, TimeMarkSpec};

use super::materialize::keys_of_rows;
use crate::lower::Lowering;
use crate::lower::relation::Relation;

impl Lowering<'_> {
    pub(in crate::lower) fn time_filter(
        &mut self,
        filter: &TimeFilter,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let input = self.lower(below)?.assign_windows(&mut self.flow)?;
        let (input, schema) = (input.compact(&mut self.flow, &[])?.0, below.plan.schema());
        let is_ordered = |side: &Expr| {
            side.get_type(schema).is_ok_and(|it| it.is_temporal() || it.is_signed_integer())
        };
        let (value, op, bound) = match unaliased(&filter.predicate) {
            Expr::BinaryExpr(BinaryExpr { left, op, right })
                if is_ordered(left) && !left.is_volatile() && !right.any_column_refs() =>
            {
                (left, op, right)
            }
            // The optimizer has found it to be constant, or the types have no order.
            _ => {
                let help = "compare a timestamp, a date or an integer";
                return self.unsupported("this comparison with the current time", help);
            }
        };
        let keys = keys_of_rows(&input, below, input.schema(&self.flow)?.fields().len());
        let spec = OperatorSpec::TimeFilter(TimeFilterSpec {
            keys: keys.clone(),
            value: input.expr(&self.flow, value, schema)?,
            bound: input.expr(&self.flow, bound, schema)?,
            expires: filter.expires,
            is_inclusive: matches!(op, Operator::Gt | Operator::LtEq),
        });
        self.append_by_keys(input, &keys, spec, &[], node.properties.changes)
    }

    pub(in crate::lower) fn time_mark(
        &mut self,
        mark: &TimeMark,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let input = self.lower(below)?.assign_windows(&mut self.flow)?;
        let input = input.compact(&mut self.flow, &[])?.0;
        let keys = keys_of_rows(&input, below, input.schema(&self.flow)?.fields().len());
        let predicate = input.expr(&self.flow, &mark.predicate, below.plan.schema())?;
        let spec = TimeMarkSpec { keys: keys.clone(), predicate }.into();
        let added = std::slice::from_ref(&mark.column);
        self.append_by_keys(input, &keys, spec, added, ChangelogMode::Retract)
    }
}
