//! Pushdown of filters on `event_type`: events of other types are not generated.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr as LogicalBinary, Expr, Operator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use rainstorm_core::{Error, Result};

use super::Kind;

/// The name of the column with the event type.
pub(super) const EVENT_TYPE: &str = "event_type";

/// Which types of events are generated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kinds([bool; 3]);

impl Kinds {
    /// Returns the types for which all the filters hold.
    pub(super) fn of_filters(filters: &[Arc<dyn PhysicalExpr>]) -> Result<Self> {
        let mut kinds = [true; 3];
        for filter in filters {
            let wanted = wanted_kind(filter).ok_or_else(|| {
                Error::Invalid(format!(
                    "connector 'nexmark' does not support the pushed-down filter {filter}"
                ))
            })?;
            for (kind, kept) in kinds.iter_mut().enumerate() {
                *kept &= wanted == kind as i64;
            }
        }
        Ok(Self(kinds))
    }

    /// Returns whether events of a type are generated.
    #[inline]
    pub(super) fn contains(self, kind: Kind) -> bool {
        self.0[kind as usize]
    }

    /// Returns whether most events are filtered out, so that a block yields a small batch.
    pub(super) fn are_rare(self) -> bool {
        !self.contains(Kind::Bid)
    }

    /// Returns whether all events are filtered out.
    pub(super) fn are_none(self) -> bool {
        self.0 == [false; 3]
    }

    /// Returns whether no event is filtered out.
    pub(super) fn are_all(self) -> bool {
        self.0 == [true; 3]
    }
}

/// Returns the value that `event_type` is compared with.
fn wanted_kind(filter: &Arc<dyn PhysicalExpr>) -> Option<i64> {
    let binary = filter.downcast_ref::<BinaryExpr>()?;
    if *binary.op() != Operator::Eq {
        return None;
    }
    [(binary.left(), binary.right()), (binary.right(), binary.left())].into_iter().find_map(
        |(column, literal)| {
            let column = column.downcast_ref::<Column>()?;
            let literal = literal.downcast_ref::<Literal>()?;
            (column.name() == EVENT_TYPE).then(|| integer(literal.value()))?
        },
    )
}

/// Returns whether a filter can be pushed down. It must be `event_type = k` or `k = event_type`,
/// for an integer literal k.
#[must_use]
pub fn enforces(filter: &Expr) -> bool {
    let Expr::BinaryExpr(LogicalBinary { left, op: Operator::Eq, right }) = filter else {
        return false;
    };
    match (left.as_ref(), right.as_ref()) {
        (Expr::Column(column), Expr::Literal(value, _))
        | (Expr::Literal(value, _), Expr::Column(column)) => {
            column.name == EVENT_TYPE && integer(value).is_some()
        }
        _ => false,
    }
}

/// Returns the integer in a literal.
fn integer(value: &ScalarValue) -> Option<i64> {
    match *value {
        ScalarValue::Int8(value) => value.map(i64::from),
        ScalarValue::Int16(value) => value.map(i64::from),
        ScalarValue::Int32(value) => value.map(i64::from),
        ScalarValue::Int64(value) => value,
        _ => None,
    }
}
