//! Sorts the predicates of a join by the sides that they read.

use datafusion::error::Result;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Filter, Join, LogicalPlan, Operator};
use rainstorm_core::graph::Nearest;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::tokenizer::Span;

use super::join::conditions;
use super::rules::unaliased;

/// A comparison of an expression over the left side, or a constant, with one over the right side.
pub struct Comparison {
    pub left: Expr,
    pub operator: Operator,
    pub right: Expr,
}

/// Returns the predicates of a join, with its equi-join keys.
pub fn conjuncts(join: &Join) -> Vec<Expr> {
    let keys = join.on.iter().map(|(left, right)| left.clone().eq(right.clone()));
    keys.chain(conditions(join)).collect()
}

/// Returns whether an expression reads the left side of a join, and whether it reads the right.
fn sides_of(expr: &Expr, join: &Join) -> (bool, bool) {
    let reads =
        |side: &LogicalPlan| expr.column_refs().iter().any(|it| side.schema().has_column(it));
    (reads(&join.left), reads(&join.right))
}

impl Comparison {
    pub fn of(predicate: &Expr, join: &Join) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = unaliased(predicate) else {
            return None;
        };
        let (left, operator, right) = match (sides_of(left, join), sides_of(right, join)) {
            ((_, false), (false, true)) => (left, *op, right),
            ((false, true), (_, false)) => (right, op.swap()?, left),
            _ => return None,
        };
        Some(Self { left: (**left).clone(), operator, right: (**right).clone() })
    }
}

/// The condition of an ASOF join.
pub struct AsOfCondition {
    pub on: Vec<(Expr, Expr)>,
    pub times: (Expr, Expr),
    pub nearest: Nearest,
    /// The right side, with the predicates that read only that.
    pub right: LogicalPlan,
    /// The predicates that do not read the right side.
    pub filter: Option<Expr>,
}

impl AsOfCondition {
    /// Splits the condition of a join whose unmarked right side is `right`.
    ///
    /// # Errors
    /// Unless the sides are compared by equalities and exactly one inequality.
    pub fn of(join: &Join, right: &LogicalPlan) -> Result<Self> {
        let (mut on, mut times, mut filters) = (Vec::new(), Vec::new(), [Vec::new(), Vec::new()]);
        for predicate in conjuncts(join) {
            let (reads_left, reads_right) = sides_of(&predicate, join);
            if !(reads_left && reads_right) {
                filters[usize::from(reads_right)].push(predicate);
                continue;
            }
            let Comparison { left, operator, right } =
                Comparison::of(&predicate, join).ok_or_else(malformed)?;
            let nearest = match operator {
                Operator::GtEq => Nearest::AtOrBefore,
                Operator::Gt => Nearest::Before,
                Operator::LtEq => Nearest::AtOrAfter,
                Operator::Lt => Nearest::After,
                Operator::Eq => {
                    on.push((left, right));
                    continue;
                }
                _ => return Err(malformed()),
            };
            times.push(((left, right), nearest));
        }
        let Ok([(times, nearest)]) = <[_; 1]>::try_from(times) else { return Err(malformed()) };
        let [filter, of_right] = filters.map(conjunction);
        let right = match of_right {
            Some(predicate) => {
                LogicalPlan::Filter(Filter::try_new(predicate, right.clone().into())?)
            }
            None => right.clone(),
        };
        Ok(Self { on, times, nearest, right, filter })
    }
}

fn malformed() -> datafusion::error::DataFusionError {
    let message =
        "ASOF JOIN compares its sides by exactly one of >=, >, <= and <, and otherwise only by =";
    let error = SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message);
    fail(error.with_help("put further comparisons of the two sides in WHERE"))
}
