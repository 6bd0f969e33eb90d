//! Replaces the casts whose results differ from Arrow's with calls of our own functions.

use std::sync::Arc;

use arrow::compute::can_cast_types;
use arrow::datatypes::{DataType, FieldRef, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, LogicalPlan, TryCast, cast};
use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use rainstorm_functions::{CAST_IN_ZONE, Conversion, is_own_cast};
use rainstorm_parser::settings::Overflow;
use rainstorm_parser::visit::Rewrite;

use crate::check::constants::constant_value;
use crate::inspect::{Lineage, Measure, TimestampDigits};
use crate::walk::each_expression;

/// Rewrites the explicit and implicit casts of a coerced plan. This must precede constant folding,
/// which would use Arrow's casts and lose the precision of timestamps.
///
/// # Errors
/// If a target type has no scalar representation.
pub fn convert_casts(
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

/// Returns the type `from` with strings in place of the floats that become decimals in `to`, if it
/// has any. From version 4 on, such a float is read by its shortest digits, without its binary error.
pub fn with_float_digits(
    from: &DataType,
    to: &DataType,
    version: SemanticsVersion,
) -> Option<DataType> {
    let inside = |from: &FieldRef, to: &FieldRef| {
        let data_type = with_float_digits(from.data_type(), to.data_type(), version)?;
        Some(Arc::new(from.as_ref().clone().with_data_type(data_type)))
    };
    match (from, to) {
        _ if version < SemanticsVersion::V4 => None,
        (DataType::Float32 | DataType::Float64, DataType::Decimal128(..)) => {
            Some(DataType::Utf8View)
        }
        (DataType::List(from), DataType::List(to)) => inside(from, to).map(DataType::List),
        (DataType::Map(from, is_sorted), DataType::Map(to, _)) => {
            Some(DataType::Map(inside(from, to)?, *is_sorted))
        }
        (DataType::Struct(fields), DataType::Struct(to)) if fields.len() == to.len() => {
            let field = |(from, to)| inside(from, to).unwrap_or_else(|| Arc::clone(from));
            let changed = DataType::Struct(fields.iter().zip(to).map(field).collect());
            (changed != *from).then_some(changed)
        }
        _ => None,
    }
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
        let is_literal = matches!(**value, Expr::Literal(..)) && !to.is_nested();
        let is_new = !can_cast_types(&from, to) && is_own_cast(&from, to);
        let mut conversion = Conversion {
            dialect: if is_new { Dialect::Flink } else { self.semantics.dialect },
            is_try: matches!(expr, Expr::TryCast(_)),
            wraps: self.overflow == Overflow::Wrap,
            digits: None,
        };
        let digits = with_float_digits(&from, to, self.semantics.version);
        let (value, from) = match digits.filter(|_| !self.semantics.is_flink()) {
            Some(texts) => (cast(value.as_ref().clone(), texts.clone()), texts),
            None if conversion.differs(&from, to) => (value.as_ref().clone(), from),
            None => return Ok(Transformed::no(expr)),
        };
        let applies = is_new || self.semantics.version >= SemanticsVersion::V2;
        if !applies {
            return Ok(Transformed::no(expr));
        }
        conversion.digits = self.declared_digits(&value, &from);
        let call = conversion.call(value, to)?;
        // Numbers with an exponent, for example, are casts of strings and have to stay constants.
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
