//! Translates the tests of whole rows, and recognizes the functions that return rows.

use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
};

use super::signatures::signatures;
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use rainstorm_core::sql_type::SqlType;

impl Resolver<'_> {
    /// Returns whether a call may return a set of rows.
    pub(in crate::resolve) fn returns_set(call: &Function) -> bool {
        signatures(&call.name.to_string().to_lowercase()).iter().any(|form| form.returns_set)
    }

    /// Translates `IS [NOT] NULL`. It holds for a row if it holds for all its fields.
    pub(super) fn null_test(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let test = if matches!(expr, Expr::IsNull(_)) { Expr::IsNull } else { Expr::IsNotNull };
        let (Expr::IsNull(operand) | Expr::IsNotNull(operand)) = expr else {
            return SqlType::Other;
        };
        self.typed(operand, scope);
        let tests = fields_of(operand).into_iter();
        let tests = tests.map(|field| test(Box::new(Expr::Nested(Box::new(field.clone())))));
        let all = tests.reduce(|left, right| Expr::BinaryOp {
            left: Box::new(left),
            op: BinaryOperator::And,
            right: Box::new(right),
        });
        if let Some(all) = all {
            *expr = Expr::Nested(Box::new(all));
        }
        SqlType::Boolean
    }
}

/// Returns the fields of a row that a translated expression constructs. Other values have none.
pub(super) fn fields_of(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::Nested(inner) => fields_of(inner),
        Expr::Tuple(fields) => fields.iter().collect(),
        Expr::Function(call) if let FunctionArguments::List(list) = &call.args => {
            let values = list.args.iter().filter_map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
                _ => None,
            });
            match call.name.to_string().to_lowercase().as_str() {
                "row" | "struct" => values.collect(),
                "named_struct" => values.skip(1).step_by(2).collect(),
                _ => Vec::new(),
            }
        }
        _ => Vec::new(),
    }
}
