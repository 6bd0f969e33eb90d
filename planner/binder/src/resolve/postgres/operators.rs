//! Translates binary operators.

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::values::COMPARE;
use rainstorm_parser::parse::call;
use rainstorm_parser::parse::interval::multiply;
use rainstorm_parser::parse::json::as_json_test;
use sqlparser::ast::{BinaryOperator as Op, Expr, Spanned as _, Value};

use super::jsonb::{select_keys, to_key_of};
use super::signatures::Match;
use super::template::{literal, number, operand, string, taken};
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use rainstorm_core::sql_type::SqlType;

impl Resolver<'_> {
    pub(super) fn binary(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let is_json_test = as_json_test(expr).is_some();
        let Expr::BinaryOp { left, op, right } = expr else { return SqlType::Other };
        if is_json_test {
            self.typed(left, scope);
            return SqlType::Boolean;
        }
        if is_comparison(op) {
            let is_ordering = !matches!(op, Op::Eq | Op::NotEq);
            return self.comparison(left, right, is_ordering, scope);
        }
        if let (Expr::Tuple(left), Op::Overlaps, Expr::Tuple(right)) =
            (&mut **left, &*op, &mut **right)
        {
            return self.periods(left.iter_mut().chain(right), scope);
        }
        let kinds = [self.typed(left, scope), self.typed(right, scope)];
        if matches!(op, Op::And | Op::Or | Op::Overlaps) {
            return SqlType::Boolean;
        }
        let is_number = |kind: &SqlType| kind.is_number() || *kind == SqlType::Untyped;
        let is_arithmetic =
            matches!(op, Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo);
        if is_arithmetic && kinds.iter().all(is_number) && kinds.iter().any(SqlType::is_number) {
            return self.arithmetic(expr, &kinds);
        }
        let (name, is_custom) = (op.to_string(), matches!(op, Op::Custom(_)));
        // Its plain form lets joins and filters see the length of the interval.
        let is_multiple =
            [&**left, right].into_iter().any(|it| matches!(literal(it), Some(Value::Number(..))));
        if is_multiple && kinds.contains(&SqlType::Int) && multiply(expr).is_some() {
            return SqlType::Interval;
        }
        let is_open = kinds.contains(&SqlType::Other) && !is_custom && is_arithmetic;
        let found = Match::best(&name, &kinds, self.version()).filter(|_| !is_open);
        let Expr::BinaryOp { left, right, .. } = expr else { return SqlType::Other };
        match found {
            // The other dialects have arrows of their own for strings.
            _ if name.starts_with("->") && !self.is_postgres() && !kinds[0].is_logical() => {
                SqlType::Other
            }
            Some(found) if !self.applies(&found, &kinds) => {
                found.columns().next().unwrap_or_default().1
            }
            None if !is_custom && !kinds.iter().any(SqlType::is_logical) => SqlType::Other,
            _ => {
                let (span, kind) = (left.span(), SqlType::Other);
                let operands = vec![taken(left), taken(right)];
                let (value, found) = self
                    .called(&name, operands, &kinds, span)
                    .unwrap_or_else(|| (Expr::value(Value::Null), kind));
                *expr = value;
                found
            }
        }
    }

    fn comparison(
        &mut self,
        left: &mut Expr,
        right: &mut Expr,
        is_ordering: bool,
        scope: &Scope<'_>,
    ) -> SqlType {
        if let (Expr::Tuple(left), Expr::Tuple(right)) = (&mut *left, &mut *right)
            && left.len() == right.len()
        {
            for (left, right) in left.iter_mut().zip(right) {
                self.comparison(left, right, is_ordering, scope);
            }
            return SqlType::Boolean;
        }
        let kind = self.comparable([&mut *left, &mut *right], scope);
        if is_ordering {
            self.order_by_labels(&kind, [&mut *left, right]);
        }
        // The default dialect takes a NULL element for the least.
        let element = kind.element().filter(|element| !element.is_float() && !element.is_json());
        if is_ordering
            && self.has_exact_types()
            && element.is_some_and(|element| *element != SqlType::Other)
        {
            let span = left.span();
            *left = call(COMPARE, vec![taken(left), taken(right)], span);
            *right = number(0);
        }
        match kind.leaf() {
            kind if self.has_key(kind) => SqlType::Boolean,
            SqlType::Json => self.refuse(left, "comparing json without a cast to jsonb"),
            SqlType::Jsonb if is_ordering => self.refuse(left, "ordering jsonb"),
            _ => SqlType::Boolean,
        }
    }

    /// Translates the bounds of OVERLAPS. A string literal is a time like the others.
    fn periods<'e>(
        &mut self,
        bounds: impl Iterator<Item = &'e mut Expr>,
        scope: &Scope<'_>,
    ) -> SqlType {
        let bounds: Vec<_> = bounds.map(|bound| (self.typed(bound, scope), bound)).collect();
        let times = bounds.iter().map(|(kind, _)| kind).filter(|kind| **kind != SqlType::Interval);
        let time = SqlType::common(times);
        for (kind, bound) in bounds {
            self.give_type(bound, &kind, &time);
        }
        SqlType::Boolean
    }

    fn arithmetic(&mut self, expr: &mut Expr, kinds: &[SqlType; 2]) -> SqlType {
        let Expr::BinaryOp { left, op, right } = expr else { return SqlType::Other };
        let mut kind = SqlType::common(kinds);
        if !self.is_postgres() {
            return kind;
        }
        if kind == SqlType::Real
            && kinds.iter().any(|kind| !matches!(kind, SqlType::Real | SqlType::Untyped))
        {
            kind = SqlType::Double;
        }
        let is_nonzero =
            matches!(literal(right), Some(Value::Number(digits, _)) if digits.parse() != Ok(0.0));
        let is_quotient = *op == Op::Divide && kind.is_decimal();
        for (value, own) in [&mut **left, right].into_iter().zip(kinds) {
            if kind.is_float() || is_quotient || *own == SqlType::Untyped {
                self.convert(value, own, &kind);
            }
            *value = operand(taken(value));
        }
        let template = match (&*op, &kind) {
            _ if is_quotient => "postgres_divide($0, $1)",
            (Op::Divide, SqlType::Double) if !is_nonzero => "postgres_divide_floats($0, $1)",
            (Op::Divide, SqlType::Real) if !is_nonzero => {
                "CAST(postgres_divide_floats($0, $1) AS REAL)"
            }
            _ => return kind,
        };
        *expr = self.filled(template, &[taken(left), taken(right)]);
        if is_quotient { SqlType::Numeric } else { kind }
    }

    /// Translates a comparison with ANY or ALL.
    pub(super) fn quantified(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let (Expr::AnyOp { left, right, compare_op, .. } | Expr::AllOp { left, right, compare_op }) =
            expr
        else {
            return SqlType::Other;
        };
        let value = self.typed(left, scope);
        if self.version() >= SemanticsVersion::V5 {
            self.check_listed_labels(right, &value);
        }
        let values = self.typed(right, scope);
        if (value.is_enum() || values.leaf().is_enum()) && !matches!(compare_op, Op::Eq | Op::NotEq)
        {
            return self.refuse(expr, "ordering an enum with ANY or ALL");
        }
        self.note_parameter(right, &value.clone().array());
        let other = match &**right {
            Expr::Subquery(_) => values.clone(),
            // A parameter becomes such an array.
            Expr::Array(array) if array.elem.iter().all(|item| literal(item).is_some()) => {
                SqlType::Untyped
            }
            list if string(list).is_some() => SqlType::Untyped,
            _ => values.element().cloned().unwrap_or_default(),
        };
        let common = SqlType::common([&value, &other]);
        if string(right).is_some() {
            self.convert(right, &values, &value.clone().settled().array());
        } else if let Some(element) = values.element() {
            self.give_type(left, &value, element);
        }
        if self.has_key(&common) {
            to_key_of(left, &value, &common);
            match &mut **right {
                Expr::Subquery(query) => select_keys(query, &other, &common),
                array => to_key_of(array, &other, &common),
            }
        }
        SqlType::Boolean
    }
}

fn is_comparison(op: &Op) -> bool {
    matches!(op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq)
}
