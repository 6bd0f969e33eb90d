//! Translates PostgreSQL's SQL to the default dialect, so that no later phase knows its dialect.
//!
//! The translation finds the [`SqlType`] of each expression, and rewrites it by PostgreSQL's rules:
//!
//! ```text
//! total / 2 > '1.5'  =>  postgres_divide(total, CAST(2 AS DECIMAL(10, 0))) > CAST('1.5' AS DECIMAL(2, 1))
//! ```
//!
//! In the other dialects it rewrites only what they lack: PostgreSQL's own functions and operators,
//! and values of `json`, `jsonb` and `uuid`.
//!
//! - `expression`: walks an expression; `operators`, `calls`, `casts`, `output`, `floats` and `rows` translate
//!   its parts
//! - `signatures`: the table of functions and operators, whose right sides `template` fills
//! - `query` and `select`: the rules for whole clauses
//! - `catalog`: the functions and types of `pg_catalog`; `enums`: the order of enums;
//!   `characters`: the padding of `char(n)`
//! - `from`: functions in FROM; `names`: the names of columns; `jsonb`: comparisons of `jsonb`
//! - `sql_json`: JSON_VALUE, JSON_QUERY and JSON_EXISTS

mod calls;
mod casts;
mod catalog;
mod characters;
mod enums;
mod expression;
mod floats;
mod from;
mod jsonb;
mod names;
mod numeric_booleans;
mod operators;
mod output;
mod query;
mod rows;
mod select;
mod signatures;
mod sql_json;
mod template;

use std::ops::ControlFlow;

use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::interval::length_of;
use rainstorm_parser::visit::{visit_expressions, visit_mut};
use sqlparser::ast::{Expr, FormatClause, Query, UnaryOperator, VisitMut, VisitorMut};

pub use self::catalog::sequence_name;
pub use self::enums::enum_position_sql;
pub(super) use self::names::column_name;
use self::numeric_booleans::as_numbers;
pub(super) use self::rows::order_by_selected_rows;
pub(super) use self::select::{group_by_dependents, order_by_input, unnest_apart};
use self::signatures::signatures;
use super::Resolver;
use super::expression::is_built_in;
use super::scope::Scope;
use rainstorm_core::sql_type::SqlType;

/// Returns whether PostgreSQL has a function that we translate.
pub(crate) fn is_known(name: &str) -> bool {
    !signatures(&name.to_lowercase()).is_empty()
}

/// Returns whether the translation has resolved a subquery, and removes the mark that says so.
pub(super) fn take_resolved_mark(query: &mut Query) -> bool {
    query.format_clause.take().is_some()
}

impl Resolver<'_> {
    pub(super) fn is_postgres(&self) -> bool {
        self.context.is_postgres()
    }

    pub(super) fn version(&self) -> SemanticsVersion {
        self.context.semantics().version
    }

    /// Returns whether types have all their modifiers, as in the dialect `postgres` from version 5 on.
    pub(super) fn has_exact_types(&self) -> bool {
        self.is_postgres() && self.version() >= SemanticsVersion::V5
    }

    /// Translates the expressions in a part of a statement.
    pub(super) fn translate_all<T: VisitMut>(&mut self, node: &mut T, scope: &Scope<'_>) {
        each_operand(node, 0, |expr| drop(self.translate(expr, scope)));
    }

    /// Translates an expression, and returns its type.
    pub(super) fn translate(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        if scope.has_numeric_boolean() {
            as_numbers(expr, scope);
        }
        let is_new = |part: &Expr| {
            if self.is_new(part, scope) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let is_leaf =
            matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_));
        if self.is_postgres() || is_leaf || visit_expressions(expr, is_new).is_break() {
            return self.typed(expr, scope);
        }
        SqlType::Other
    }

    /// Returns whether the other dialects may need a translation of this part of an expression.
    fn is_new(&self, part: &Expr, scope: &Scope<'_>) -> bool {
        let has_new_form = |name: &str| {
            signatures(name)
                .iter()
                .any(|form| form.is_in_all_dialects && form.since <= self.version())
        };
        match part {
            Expr::Identifier(name) => {
                scope
                    .kind_of(None, &name.value)
                    .is_some_and(|kind| kind.is_logical() || kind.is_enum())
                    || Self::is_bare_call(name, scope)
            }
            Expr::CompoundIdentifier(names) => {
                let kind = expression::qualified_kind(names, scope);
                kind.is_logical() || kind.is_enum()
            }
            Expr::BinaryOp { op, .. } => has_new_form(&op.to_string()),
            Expr::Cast { data_type, .. } => expression::is_new_type(&data_type.to_string()),
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => {
                self.negated_interval(expr).is_some()
            }
            Expr::Interval(interval) => length_of(interval).is_none(),
            Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => {
                template::string(right).is_some()
            }
            Expr::Like { any, .. } | Expr::ILike { any, .. } => *any,
            Expr::TypedString(literal) => expression::is_new_type(&literal.data_type.to_string()),
            Expr::Function(call) => {
                let name = call.name.to_string().to_lowercase();
                has_new_form(&name)
                    || (is_known(&name) && !is_built_in(self.context.functions, &name))
            }
            _ => false,
        }
    }

    /// Resolves a subquery now, because the translation needs the types of its columns.
    fn subquery_kinds(&mut self, query: &mut Query, scope: &Scope<'_>) -> Vec<SqlType> {
        let columns = self.query(query, Some(scope));
        query.format_clause = Some(FormatClause::Null);
        columns.list.into_iter().map(|column| column.kind.settled()).collect()
    }
}

/// Visits the expressions at a depth in a part of a statement, except in subqueries and in parts
/// that are pinned to a dialect. Those are in the default dialect or in Flink's.
fn each_operand<T: VisitMut>(node: &mut T, depth: usize, visit: impl FnMut(&mut Expr)) {
    let _ = visit_mut(node, &mut Operands { wanted: depth, depth: 0, visit });
}

struct Operands<F> {
    wanted: usize,
    depth: usize,
    visit: F,
}

impl<F: FnMut(&mut Expr)> VisitorMut for Operands<F> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 2;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 2;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.depth == self.wanted && Pin::of_expr(expr).is_none() {
            (self.visit)(expr);
        }
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }
}
