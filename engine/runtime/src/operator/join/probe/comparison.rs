//! Recognises the join predicates that have an index: those of IN, NOT IN and ANY, and inequalities.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, IsNullExpr, Literal};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExprRef, ScalarFunctionExpr, split_conjunction};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::wording::function_names::operator_of;

/// With more operands, the combinations of NULLs are too many to index.
const OPERANDS_MAX: usize = 4;

/// Which operands of a row are NULL, one bit for each.
pub(crate) type NullMask = u8;

/// A predicate `(l1 = r1 AND l2 = r2 …) IS NOT FALSE` or `… IS NULL` over a left and a right row.
/// The default has no operands and holds for all rows.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    /// The left and right operands, each over the columns of its own side.
    pub(crate) operands: [Vec<PhysicalExprRef>; 2],
    /// The types that both sides share.
    pub(crate) fields: Vec<FieldRef>,
    /// Whether it is `IS NULL`, which does not hold if all operands are equal.
    needs_null: bool,
}

impl Comparison {
    /// Recognises a predicate over the left columns followed by the right columns.
    pub(crate) fn of(predicate: &PhysicalExprRef, schemas: &[SchemaRef; 2]) -> Option<Self> {
        let (equalities, needs_null) = if let Some(test) = predicate.downcast_ref::<IsNullExpr>() {
            (test.arg(), true)
        } else {
            let [tested, value] = operands_of(predicate, Operator::IsDistinctFrom)?;
            let value = value.downcast_ref::<Literal>()?.value();
            (*value == ScalarValue::Boolean(Some(false))).then_some((tested, false))?
        };
        let mut comparison = Self { needs_null, ..Self::default() };
        let left_columns = schemas[0].fields().len();
        for equality in split_conjunction(equalities) {
            let [left, right] = by_side(operands_of(equality, Operator::Eq)?, left_columns)?;
            let field = left.return_field(&schemas[0]).ok()?;
            let data_type = right.data_type(&schemas[1]).ok()?;
            if *field.data_type() != data_type || !is_plain(&data_type) {
                return None;
            }
            comparison.operands[0].push(left);
            comparison.operands[1].push(right);
            comparison.fields.push(field);
        }
        (comparison.fields.len() <= OPERANDS_MAX).then_some(comparison)
    }

    /// Returns whether rows with these NULLs match if their other operands are equal.
    pub(crate) fn can_match(&self, nulls: NullMask) -> bool {
        nulls != 0 || !self.needs_null
    }
}

/// `<`, `<=`, `>` or `>=` between the two sides.
pub(crate) struct Inequality {
    /// The left and the right operand, each over the columns of its own side.
    pub(crate) operands: [PhysicalExprRef; 2],
    /// The side whose operand must be the lesser one.
    pub(crate) lesser: usize,
}

impl Inequality {
    /// Recognises a predicate over the left columns followed by the right columns.
    pub(crate) fn of(predicate: &PhysicalExprRef, left_columns: usize) -> Option<Self> {
        let with = |operators: [Operator; 2]| {
            operators.into_iter().find_map(|operator| operands_of(predicate, operator))
        };
        let reversed = || with([Operator::Gt, Operator::GtEq]).map(|[one, other]| [other, one]);
        let ascending = with([Operator::Lt, Operator::LtEq]).or_else(reversed)?;
        let lesser = side_of(ascending[0], left_columns)?;
        Some(Self { operands: by_side(ascending, left_columns)?, lesser })
    }
}

/// Returns the operands of `value = ANY (array)`, each over the columns of its own side, if the value
/// belongs to `side` and the array to the other.
pub(crate) fn membership(
    predicate: &PhysicalExprRef,
    left_columns: usize,
    side: usize,
) -> Option<[PhysicalExprRef; 2]> {
    let call = predicate.downcast_ref::<ScalarFunctionExpr>()?;
    let [value, array] = call.args() else { return None };
    if operator_of(call.name()) != Some(Operator::Eq) || side_of(value, left_columns)? != side {
        return None;
    }
    let [left, right] = by_side([value, array], left_columns)?;
    Some(if side == 0 { [left, right] } else { [right, left] })
}

fn by_side(
    [one, other]: [&PhysicalExprRef; 2],
    left_columns: usize,
) -> Option<[PhysicalExprRef; 2]> {
    let (left, right) = match [one, other].map(|it| side_of(it, left_columns)) {
        [Some(0), Some(1)] => (one, other),
        [Some(1), Some(0)] => (other, one),
        _ => return None,
    };
    Some([Arc::clone(left), shifted(right, left_columns)?])
}

/// Returns whether `=` and GROUP BY agree on which values of a type are equal.
pub(crate) fn is_plain(data_type: &DataType) -> bool {
    !data_type.is_nested() && !matches!(data_type, DataType::Null | DataType::Dictionary(..))
}

fn operands_of(expr: &PhysicalExprRef, operator: Operator) -> Option<[&PhysicalExprRef; 2]> {
    let binary = expr.downcast_ref::<BinaryExpr>().filter(|it| *it.op() == operator)?;
    Some([binary.left(), binary.right()])
}

/// Returns the side of a deterministic expression that reads columns of exactly one side.
fn side_of(expr: &PhysicalExprRef, left_columns: usize) -> Option<usize> {
    if expr.exists(|part| Ok(part.is_volatile_node())).ok()? {
        return None;
    }
    let mut sides = collect_columns(expr).into_iter().map(|it| it.index() >= left_columns);
    let first = sides.next()?;
    sides.all(|side| side == first).then_some(usize::from(first))
}

/// Renumbers the columns of an expression over the right side from 0.
fn shifted(expr: &PhysicalExprRef, left_columns: usize) -> Option<PhysicalExprRef> {
    let shifted = Arc::clone(expr).transform_up(|part| {
        Ok(match part.downcast_ref::<Column>() {
            Some(column) => {
                let column = Column::new(column.name(), column.index() - left_columns);
                Transformed::yes(Arc::new(column) as PhysicalExprRef)
            }
            None => Transformed::no(part),
        })
    });
    shifted.ok().map(|it| it.data)
}
