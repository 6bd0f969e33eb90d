//! Translates the tests and comparisons of rows, and recognizes the functions that return rows.

use rainstorm_parser::parse::call;
use sqlparser::ast::{
    BinaryOperator, Distinct, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
    OrderBy, OrderByKind, Select, Spanned,
};
use sqlparser::tokenizer::Span;

use super::calls::values;
use super::floats::Purpose;
use super::jsonb::keyed_fields;
use super::signatures::signatures;
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use crate::resolve::types::named_type;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sql_type::SqlType;

impl Resolver<'_> {
    /// Translates the operand of a cast. A row that becomes text needs the types of its fields.
    pub(super) fn typed_for_cast(
        &mut self,
        value: &mut Expr,
        to: &SqlType,
        scope: &Scope<'_>,
    ) -> SqlType {
        let outer = self.takes_rows;
        if self.has_exact_types() && to.is_text() && is_constructor(value) {
            tuple_to_call(value);
            self.takes_rows = true;
        }
        let kind = self.typed(value, scope);
        self.takes_rows = outer;
        kind
    }

    /// Returns whether a call may return a set of rows.
    pub(in crate::resolve) fn returns_set(call: &Function) -> bool {
        signatures(&call.name.to_string().to_lowercase()).iter().any(|form| form.returns_set)
    }

    /// Like [`typed`](Self::typed), but also finds the types of the fields of `(a, b)` and `ROW(a, b)`.
    pub(super) fn typed_row(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        if self.version() < SemanticsVersion::V5 || !is_constructor(expr) {
            return self.typed(expr, scope);
        }
        let fields = fields_of_mut(expr).into_iter();
        SqlType::Record(fields.map(|field| self.typed_row(field, scope)).collect())
    }

    /// Translates a row that is used as one value, if it has a `jsonb` column. Its type tells its users to compare keys.
    pub(super) fn row_with_jsonb(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Option<SqlType> {
        (self.version() >= SemanticsVersion::V5 && !self.takes_rows && is_constructor(expr))
            .then_some(())?;
        has_jsonb(expr, scope).then_some(())?;
        let kind = self.typed_row(expr, scope);
        tuples_to_calls(expr);
        Some(kind)
    }

    /// Makes translated rows comparable field by field. Returns `None` unless each is a row or NULL.
    pub(super) fn unify_fields(&mut self, rows: &mut [(SqlType, &mut Expr)]) -> Option<SqlType> {
        (self.version() >= SemanticsVersion::V5).then_some(())?;
        let mut columns: Vec<Vec<(SqlType, &mut Expr)>> = Vec::new();
        for (kind, row) in rows.iter_mut().filter(|(kind, _)| *kind != SqlType::Untyped) {
            let (SqlType::Record(kinds), fields) = (&*kind, fields_of_mut(row)) else {
                return None;
            };
            if columns.is_empty() {
                columns.resize_with(kinds.len(), Vec::new);
            }
            (fields.len() == columns.len() && kinds.len() == columns.len()).then_some(())?;
            for ((column, kind), field) in columns.iter_mut().zip(kinds).zip(fields) {
                column.push((kind.clone(), field));
            }
        }
        (!columns.is_empty()).then_some(())?;
        let kinds = columns.into_iter().map(|column| self.unify_typed(column, Purpose::Comparison));
        let kind = SqlType::Record(kinds.collect());
        // A row that is unchanged must still match its copy in the SELECT list.
        if !rows.iter().flat_map(|(_, row)| fields_of(row)).all(is_name_or_literal) {
            for (_, row) in rows {
                tuple_to_call(row);
            }
        }
        Some(kind)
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

/// Makes SELECT DISTINCT sort by the position of a selected row value, since its fields are not selected.
pub(in crate::resolve) fn order_by_selected_rows(select: &Select, order_by: &mut OrderBy) {
    let (Some(Distinct::Distinct), OrderByKind::Expressions(keys)) =
        (&select.distinct, &mut order_by.kind)
    else {
        return;
    };
    for key in keys.iter_mut().filter(|key| is_constructor(&key.expr)) {
        let items = select.projection.iter().map_while(super::select::value_of);
        if let Some((position, _)) = (1..).zip(items).find(|(_, item)| **item == key.expr) {
            key.expr = super::template::number(position);
        }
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

/// Returns whether an expression is `(a, b)` or `ROW(a, b)`, without a `*`.
pub(super) fn is_constructor(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner) => is_constructor(inner),
        Expr::Tuple(fields) => !fields.is_empty(),
        Expr::Function(call) if let FunctionArguments::List(list) = &call.args => {
            call.name.to_string().eq_ignore_ascii_case("row")
                && !list.args.is_empty()
                && fields_of(expr).len() == list.args.len()
        }
        _ => false,
    }
}

/// Like [`fields_of`], and also for the row of a relation that an outer join may pad.
pub(super) fn fields_of_mut(expr: &mut Expr) -> Vec<&mut Expr> {
    match expr {
        Expr::Nested(inner) => fields_of_mut(inner),
        Expr::Tuple(fields) => fields.iter_mut().collect(),
        Expr::Case { conditions, else_result: None, .. } => match &mut conditions[..] {
            [only] => fields_of_mut(&mut only.result),
            _ => Vec::new(),
        },
        Expr::Function(call) => match call.name.to_string().to_lowercase().as_str() {
            "row" | "struct" => values(call).collect(),
            "named_struct" => values(call).skip(1).step_by(2).collect(),
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

/// Returns whether an expression that is not translated yet evidently is or contains `jsonb`.
fn has_jsonb(expr: &Expr, scope: &Scope<'_>) -> bool {
    let is_keyed = |kind: &SqlType| *kind.leaf() == SqlType::Jsonb || keyed_fields(kind).is_some();
    match expr {
        Expr::Cast { data_type, .. } => is_keyed(&named_type(&data_type.to_string())),
        Expr::BinaryOp { op: BinaryOperator::Arrow | BinaryOperator::HashArrow, .. } => true,
        Expr::Array(array) => array.elem.iter().any(|element| has_jsonb(element, scope)),
        _ if is_constructor(expr) => {
            fields_of(expr).into_iter().any(|field| has_jsonb(field, scope))
        }
        _ => scope.column_of(expr).is_some_and(|column| is_keyed(&column.kind)),
    }
}

/// Applies [`tuple_to_call`] to a row and to its nested rows, wherever that is needed.
fn tuples_to_calls(expr: &mut Expr) {
    fields_of_mut(expr).into_iter().for_each(tuples_to_calls);
    if !fields_of(expr).into_iter().all(is_name_or_literal) {
        tuple_to_call(expr);
    }
}

/// Rewrites `(a, b)` to `ROW(a, b)`. DataFusion takes only names and literals in the former.
fn tuple_to_call(expr: &mut Expr) {
    match expr {
        Expr::Nested(inner) => tuple_to_call(inner),
        Expr::Tuple(fields) => {
            let span = fields.first().map_or_else(Span::empty, Spanned::span);
            *expr = call("row", std::mem::take(fields), span);
        }
        _ => {}
    }
}

fn is_name_or_literal(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_))
}
