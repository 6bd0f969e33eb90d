//! Rewrites USING and NATURAL in RIGHT, FULL and ASOF joins, and over `jsonb`.
//!
//! DataFusion always takes a merged key from the left side, which is wrong for these joins. Such a
//! join, and every join after it, gets an explicit ON. Unqualified references to the key become the
//! right side's column, or a COALESCE of both sides. An ASOF join without MATCH_CONDITION compares
//! its last key with `>=`.
//! See <https://github.com/apache/datafusion/issues/22881>.

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::tree::is_true;
use sqlparser::ast::{BinaryOperator, Expr, Join, JoinConstraint, JoinOperator, Spanned, Value};
use sqlparser::tokenizer::Span;

use crate::resolve::Resolver;
use crate::resolve::relation::constraint;
use crate::resolve::scope::Scope;
use crate::resolve::star::{self, StarColumn};

impl Resolver<'_> {
    /// Returns the columns that `*` expands to for a join, and rewrites its constraint to ON if
    /// necessary.
    pub(in crate::resolve) fn joined(
        &mut self,
        join: &mut Join,
        left: Vec<StarColumn>,
        right: Vec<StarColumn>,
        scope: &mut Scope<'_>,
    ) -> Vec<StarColumn> {
        let operator = &mut join.join_operator;
        let needs_on = matches!(
            operator,
            JoinOperator::Right(_)
                | JoinOperator::RightOuter(_)
                | JoinOperator::FullOuter(_)
                | JoinOperator::AsOf { .. }
        );
        let last = match operator {
            JoinOperator::AsOf { match_condition, .. } if is_true(match_condition) => {
                BinaryOperator::GtEq
            }
            _ => BinaryOperator::Eq,
        };
        let shown = star::of_join(operator, left.clone(), right.clone());
        let names = star::merged(operator, &left, &right);
        // Values that are compared by their keys need a condition too.
        let has_keys = self.version() >= SemanticsVersion::V5
            && left.iter().chain(&right).filter(|column| names.contains(&column.name)).any(
                |column| {
                    let kind_in = |index: &usize| {
                        Some(&scope.relations[*index].columns.exact(&column.name)?.kind)
                    };
                    column.relations.iter().filter_map(kind_in).any(|kind| self.has_key(kind))
                },
            );
        let Some(constraint) =
            constraint(operator).filter(|_| needs_on || has_keys || !scope.keys.is_empty())
        else {
            return shown;
        };
        let is_whole = match constraint {
            JoinConstraint::Using(written) => written.len() == names.len(),
            JoinConstraint::Natural => !scope.is_open(),
            JoinConstraint::On(_) | JoinConstraint::None => return shown,
        };
        let span = join.relation.span();
        match condition(&names, &last, [left, right], scope, span).filter(|_| is_whole) {
            Some(mut condition) => {
                if has_keys {
                    self.translate(&mut condition, scope);
                }
                *constraint = JoinConstraint::On(condition);
            }
            None => self.errors.push(unsupported_using(span)),
        }
        scope.keys.extend(shown.iter().filter(|column| names.contains(&column.name)).cloned());
        shown
    }
}

/// Builds the equality of the keys, except that `last` compares the last. Returns `None` unless each
/// side has exactly one column for each key, and it can be qualified.
fn condition(
    names: &[String],
    last: &BinaryOperator,
    sides: [Vec<StarColumn>; 2],
    scope: &Scope<'_>,
    span: Span,
) -> Option<Expr> {
    let [left, right] = sides;
    let key = |side: &[StarColumn], name: &str| {
        let mut found = side.iter().filter(|column| column.name == name);
        found.next().filter(|_| found.next().is_none())?.value(scope, span)
    };
    let binary =
        |left, op, right| Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) };
    names.iter().try_fold(Expr::value(Value::Boolean(true)), |all, name| {
        let operator = if names.last() == Some(name) { last.clone() } else { BinaryOperator::Eq };
        let equal = binary(key(&left, name)?, operator, key(&right, name)?);
        Some(binary(all, BinaryOperator::And, equal))
    })
}

/// Returns the error for a USING or NATURAL join whose columns cannot be qualified.
pub(in crate::resolve) fn unsupported_using(span: Span) -> SqlError {
    let message = "a RIGHT or FULL JOIN with USING or NATURAL requires named tables that \
        have each key column exactly once";
    let help = "add aliases, or use ON a.k = b.k and select COALESCE(a.k, b.k)";
    SqlError::at(SqlErrorCode::Unsupported, span, message).with_help(help)
}
