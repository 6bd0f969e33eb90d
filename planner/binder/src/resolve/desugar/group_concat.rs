//! Rewrites MySQL's `GROUP_CONCAT([DISTINCT] a, … [ORDER BY …] [SEPARATOR 's'])`.

use rainstorm_parser::parse::call;
use rainstorm_parser::parse::tree::cast;
use sqlparser::ast::{
    BinaryOperator, DataType, DuplicateTreatment, Expr, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, Ident, ObjectName, Spanned as _, Value,
};

use crate::resolve::scope::Scope;

/// Rewrites a call to STRING_AGG of the concatenated arguments.
pub(in crate::resolve) fn rewrite(expr: &mut Expr, scope: &Scope<'_>) {
    let Expr::Function(function) = expr else { return };
    let (span, FunctionArguments::List(list)) = (function.name.span(), &mut function.args) else {
        return;
    };
    let value = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => {
            let is_number = scope.column_of(value).is_some_and(|column| column.is_number);
            Some(if is_number { cast(value.clone(), DataType::Int(None)) } else { value.clone() })
        }
        _ => None,
    };
    let Some(values) = list.args.iter().map(value).collect::<Option<Vec<_>>>() else { return };
    let concatenated = |left, right| Expr::BinaryOp {
        left: Box::new(left),
        op: BinaryOperator::StringConcat,
        right: Box::new(right),
    };
    let texts = values.iter().map(|value| cast(value.clone(), DataType::String(None)));
    let Some(text) = texts.reduce(concatenated) else { return };
    let mut separator = Value::SingleQuotedString(",".to_owned()).with_span(span);
    list.clauses.retain(|clause| {
        let FunctionArgumentClause::Separator(written) = clause else { return true };
        separator = written.clone();
        false
    });
    let (separator, name) =
        (Expr::Value(separator), |name| ObjectName::from(Ident::with_span(span, name)));
    // DISTINCT can be ordered only by its argument, and the text of a number has another order.
    if let [only] = &values[..]
        && list.duplicate_treatment == Some(DuplicateTreatment::Distinct)
        && !list.clauses.is_empty()
        && function.filter.is_none()
    {
        function.name = name("array_agg");
        function.filter = Some(Box::new(Expr::IsNotNull(Box::new(only.clone()))));
        *expr = call("array_to_string", vec![expr.clone(), separator], span);
    } else {
        list.args = [text, separator]
            .map(|value| FunctionArg::Unnamed(FunctionArgExpr::Expr(value)))
            .into();
        function.name = name("string_agg");
    }
}
