//! Estimates the number of rows of a plan. Only the sizes of tables are known, so the fractions that
//! predicates keep are fixed, as in System R (Selinger et al., 1979).

use datafusion::common::JoinType;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, LogicalPlan, Operator};
use rainstorm_binder::infer;
use rainstorm_binder::stream::{Derived, column_of};
use rainstorm_catalog::CatalogTable;

/// The assumed rows of a stream, and of any other table of unknown size.
const UNKNOWN_ROWS: f64 = 1e6;
/// Smaller tables count as equal. They may be new, and then their keys and filters decide.
const ROWS_MIN: f64 = 10.0;
/// The assumed number of rows that have the same value in a column that is not a key.
pub(super) const ROWS_PER_VALUE: f64 = 10.0;

/// The estimated size of a result.
#[derive(Debug, Clone, Copy)]
pub(in crate::rewrite) struct Size {
    /// The rows that it would have without filters.
    pub(in crate::rewrite) unfiltered: f64,
    /// The fraction of those that it has.
    pub(super) fraction: f64,
}

impl Size {
    pub(in crate::rewrite) fn of(node: &Derived<'_>) -> Self {
        Self::with_filters(node, &|predicate, _| selectivity(predicate))
    }

    /// `kept` returns the fraction of a node's rows for which a predicate holds.
    pub(in crate::rewrite) fn with_filters(
        node: &Derived<'_>,
        kept: &dyn Fn(&Expr, &Derived<'_>) -> f64,
    ) -> Self {
        let inputs: Vec<Self> =
            node.inputs.iter().map(|input| Self::with_filters(input, kept)).collect();
        match (node.plan, inputs.as_slice()) {
            _ if node.properties.upsert_keys.iter().any(Vec::is_empty) => Self::all(1.0),
            (LogicalPlan::TableScan(scan), _) => {
                let rows = CatalogTable::definition_of(&scan.source).and_then(|it| infer::rows(it));
                let size = Self::all(rows.map_or(UNKNOWN_ROWS, |rows| ROWS_MIN.max(rows as f64)));
                size.times(scan.filters.iter().map(selectivity).product())
            }
            (LogicalPlan::Values(values), _) => Self::all(values.values.len() as f64),
            (LogicalPlan::Filter(filter), [input]) if finds_one(filter, &node.inputs[0]) => {
                Self { fraction: input.fraction.min(1.0 / input.unfiltered), ..*input }
            }
            (LogicalPlan::Filter(filter), [input]) => {
                input.times(kept(&filter.predicate, &node.inputs[0]))
            }
            (LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_), [input]) => {
                Self { unfiltered: (input.unfiltered / ROWS_PER_VALUE).max(1.0), ..*input }
            }
            (LogicalPlan::Join(join), [left, right]) => match join.join_type {
                JoinType::Inner => Self::all(left.unfiltered.max(right.unfiltered))
                    .times(left.fraction * right.fraction),
                JoinType::Right | JoinType::RightSemi | JoinType::RightAnti => *right,
                other => left.times(right.kept_by(other)),
            },
            (_, [input]) => *input,
            (_, inputs) => Self::all(inputs.iter().map(|it| it.rows()).sum::<f64>().max(1.0)),
        }
    }

    fn all(rows: f64) -> Self {
        Self { unfiltered: rows, fraction: 1.0 }
    }

    fn times(self, fraction: f64) -> Self {
        Self { fraction: self.fraction * fraction, ..self }
    }

    pub(in crate::rewrite) fn rows(self) -> f64 {
        self.unfiltered * self.fraction
    }

    /// Returns the fraction of its left rows that a join with this right side keeps.
    pub(super) fn kept_by(self, join: JoinType) -> f64 {
        match join {
            JoinType::LeftSemi => self.fraction.min(0.5),
            JoinType::LeftAnti => 0.75,
            _ => 1.0,
        }
    }
}

/// Returns whether a filter compares a whole unique key with constants.
fn finds_one(filter: &Filter, input: &Derived<'_>) -> bool {
    let fixed = split_conjunction(&filter.predicate).into_iter().filter_map(|it| match it {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            column_of(left, input.plan.schema()).filter(|_| right.column_refs().is_empty())
        }
        _ => None,
    });
    let fixed: Vec<usize> = fixed.collect();
    input.properties.upsert_keys.iter().any(|key| key.iter().all(|it| fixed.contains(it)))
}

/// Returns the fraction of rows for which a predicate is assumed to hold.
pub(super) fn selectivity(predicate: &Expr) -> f64 {
    const EQUAL: f64 = 1.0 / ROWS_PER_VALUE;
    let unless =
        |is_negated: bool, fraction: f64| if is_negated { 1.0 - fraction } else { fraction };
    match predicate {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::And => selectivity(left) * selectivity(right),
            Operator::Or => (selectivity(left) + selectivity(right)).min(1.0 - EQUAL),
            Operator::Eq | Operator::IsNotDistinctFrom => EQUAL,
            Operator::NotEq | Operator::IsDistinctFrom => 1.0 - EQUAL,
            _ => 0.4,
        },
        Expr::InList(list) => unless(list.negated, (EQUAL * list.list.len() as f64).min(0.5)),
        Expr::Like(like) => unless(like.negated, 0.2),
        Expr::IsNull(_) => EQUAL,
        Expr::IsNotNull(_) => 1.0 - EQUAL,
        _ => 0.5,
    }
}
