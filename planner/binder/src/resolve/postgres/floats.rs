//! Converts the exact numbers that meet a float, from version 4 of SQL semantics on.
//!
//! The default dialect widens a REAL that meets a decimal, and narrows an integer that meets a REAL.
//! PostgreSQL compares both as `double precision`, and otherwise gives both the type `real`.

use rainstorm_core::semantics::SemanticsVersion;
use sqlparser::ast::{Expr, UnaryOperator};

use super::template::literal;
use crate::resolve::Resolver;
use rainstorm_core::sql_type::SqlType;

/// Why expressions need one type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// They are compared in pairs.
    Comparison,
    /// One of them is searched among the others, which are constants of one type.
    Search,
    /// They are values of one type, such as the results of a CASE or the elements of an array.
    Value,
}

impl Purpose {
    /// PostgreSQL makes an array of a list of several constants. It compares other items one by one.
    pub(super) fn of_list(list: &[Expr]) -> Self {
        if list.len() > 1 && list.iter().all(is_constant) { Self::Search } else { Self::Comparison }
    }
}

impl Resolver<'_> {
    /// Converts an exact number if the common type is a float.
    pub(super) fn match_float(
        &mut self,
        expr: &mut Expr,
        own: &SqlType,
        common: &SqlType,
        purpose: Purpose,
    ) {
        if !self.is_postgres() || self.version() < SemanticsVersion::V4 || !common.is_float() {
            return;
        }
        match (purpose, common) {
            (Purpose::Comparison, SqlType::Real) if own.is_integer() || own.is_decimal() => {
                self.convert(expr, own, &SqlType::Double);
            }
            _ if own.is_decimal() => self.convert(expr, own, common),
            _ => {}
        }
    }
}

fn is_constant(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner)
        | Expr::Cast { expr: inner, .. }
        | Expr::UnaryOp { op: UnaryOperator::Minus, expr: inner } => is_constant(inner),
        _ => literal(expr).is_some(),
    }
}
