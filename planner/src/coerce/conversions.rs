//! Replaces the casts whose results differ from Arrow's with calls of our own functions.

use arrow::compute::can_cast_types;
use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, LogicalPlan, TryCast};
use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use rainstorm_functions::{CAST_IN_ZONE, Conversion, is_own_cast};

use crate::check::constants::constant_value;
use crate::inspect::{Lineage, Measure, TimestampDigits};
use crate::settings::Overflow;
use crate::visit::Rewrite;
use crate::walk::each_expression;

/// Rewrites the explicit and implicit casts of a coerced plan. This must precede constant folding,
/// which would use Arrow's casts and lose the precision of timestamps.
///
/// # Errors
/// If a target type has no scalar representation.
pub(crate) fn convert_casts(
    plan: LogicalPlan,
    semantics: Semantics,
    overflow: Overflow,
) -> Result<LogicalPlan> {
    let mut changed = false;
    let converted = plan.rewrite_up(|node| {
        let written = semantics.is_flink().then(|| node.clone());
        let casts = Casts { semantics, overflow, columns: written.as_ref().map(Lineage::below) };
        let rewritten = each_expression(node, |expr, schema| {
            expr.rewrite_up(|expr| casts.rewrite(expr, schema))
        })?;
        changed |= rewritten.transformed;
        rewritten.map_data(|node| if changed { node.recompute_schema() } else { Ok(node) })
    })?;
    Ok(converted.data)
}

struct Casts<'a> {
    semantics: Semantics,
    overflow: Overflow,
    /// The precisions of the input's columns, which only the Flink dialect shows.
    columns: Option<Lineage<'a, TimestampDigits>>,
}

impl Casts<'_> {
    fn rewrite(&self, expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
        let (Expr::Cast(Cast { expr: value, field })
        | Expr::TryCast(TryCast { expr: value, field })) = &expr
        else {
            return Ok(Transformed::no(expr));
        };
        let to = field.data_type();
        // A type error is reported by a later check.
        let Ok(from) = value.get_type(schema) else { return Ok(Transformed::no(expr)) };
        let is_new = !can_cast_types(&from, to) && is_own_cast(&from, to);
        let mut conversion = Conversion {
            dialect: if is_new { Dialect::Flink } else { self.semantics.dialect },
            is_try: matches!(expr, Expr::TryCast(_)),
            wraps: self.overflow == Overflow::Wrap,
            digits: None,
        };
        let applies = is_new || self.semantics.version >= SemanticsVersion::V2;
        if !applies || !conversion.differs(&from, to) {
            return Ok(Transformed::no(expr));
        }
        conversion.digits = self.declared_digits(value, &from);
        let call = conversion.call(value.as_ref().clone(), to)?;
        // Numbers with an exponent, for example, are casts of strings and have to stay constants.
        let is_literal = matches!(**value, Expr::Literal(..)) && !to.is_nested();
        let folded = is_literal.then(|| constant_value(&call)).flatten();
        Ok(Transformed::yes(folded.map_or(call, |value| Expr::Literal(value, None))))
    }

    /// Returns the precision of a timestamp, or of an array's timestamps, if their unit has more
    /// digits.
    fn declared_digits(&self, value: &Expr, data_type: &DataType) -> Option<u8> {
        let digits_of_unit = match data_type {
            DataType::List(item) => return self.declared_digits(value, item.data_type()),
            DataType::Timestamp(TimeUnit::Millisecond, _) => 3,
            DataType::Timestamp(TimeUnit::Microsecond, _) => 6,
            DataType::Timestamp(TimeUnit::Nanosecond, _) => 9,
            _ => return None,
        };
        let columns = self.columns.as_ref()?;
        // An instant has been converted to the local time that is shown.
        let value = match value {
            Expr::ScalarFunction(call) if call.name() == CAST_IN_ZONE => call.args.first()?,
            other => other,
        };
        let declared = TimestampDigits::of_definition(value, &|column| columns.column(column));
        declared.0.filter(|digits| *digits < digits_of_unit)
    }
}
