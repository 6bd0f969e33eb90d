//! Translates binary operators.

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::interval::multiply;
use rainstorm_parser::parse::json::as_json_test;
use sqlparser::ast::{BinaryOperator as Op, Expr, Spanned as _, Value};

use super::jsonb::{select_keys, to_key};
use super::signatures::Match;
use super::template::{literal, operand, string, taken};
use crate::resolve::Resolver;
use crate::resolve::kind::Kind;
use crate::resolve::scope::Scope;

impl Resolver<'_> {
    pub(super) fn binary(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Kind {
        let is_json_test = as_json_test(expr).is_some();
        let Expr::BinaryOp { left, op, right } = expr else { return Kind::Other };
        if is_json_test {
            self.typed(left, scope);
            return Kind::Boolean;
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
            return Kind::Boolean;
        }
        let is_number = |kind: &Kind| kind.is_number() || *kind == Kind::Untyped;
        let is_arithmetic =
            matches!(op, Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo);
        if is_arithmetic && kinds.iter().all(is_number) && kinds.iter().any(Kind::is_number) {
            return self.arithmetic(expr, &kinds);
        }
        let (name, is_custom) = (op.to_string(), matches!(op, Op::Custom(_)));
        // Its plain form lets joins and filters see the length of the interval.
        let is_multiple =
            [&**left, right].into_iter().any(|it| matches!(literal(it), Some(Value::Number(..))));
        if is_multiple && kinds.contains(&Kind::Int) && multiply(expr).is_some() {
            return Kind::Interval;
        }
        let is_open = kinds.contains(&Kind::Other) && !is_custom && is_arithmetic;
        let found = Match::best(&name, &kinds, self.version()).filter(|_| !is_open);
        let Expr::BinaryOp { left, right, .. } = expr else { return Kind::Other };
        match found {
            // The other dialects have arrows of their own for strings.
            _ if name.starts_with("->") && !self.is_postgres() && !kinds[0].is_logical() => {
                Kind::Other
            }
            Some(found) if !self.applies(&found, &kinds) => {
                found.columns().next().unwrap_or_default().1
            }
            None if !is_custom && !kinds.iter().any(Kind::is_logical) => Kind::Other,
            _ => {
                let (span, kind) = (left.span(), Kind::Other);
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
    ) -> Kind {
        if let (Expr::Tuple(left), Expr::Tuple(right)) = (&mut *left, &mut *right)
            && left.len() == right.len()
        {
            for (left, right) in left.iter_mut().zip(right) {
                self.comparison(left, right, is_ordering, scope);
            }
            return Kind::Boolean;
        }
        let kind = self.comparable([&mut *left, &mut *right], scope);
        if is_ordering {
            self.order_by_labels(&kind, [&mut *left, right]);
        }
        match kind.leaf() {
            kind if self.has_key(kind) => Kind::Boolean,
            Kind::Json => self.refuse(left, "comparing json without a cast to jsonb"),
            Kind::Jsonb if is_ordering => self.refuse(left, "ordering jsonb"),
            _ => Kind::Boolean,
        }
    }

    /// Translates the bounds of OVERLAPS. A string literal is a time like the others.
    fn periods<'e>(
        &mut self,
        bounds: impl Iterator<Item = &'e mut Expr>,
        scope: &Scope<'_>,
    ) -> Kind {
        let bounds: Vec<_> = bounds.map(|bound| (self.typed(bound, scope), bound)).collect();
        let times = bounds.iter().map(|(kind, _)| kind).filter(|kind| **kind != Kind::Interval);
        let time = Kind::common(times);
        for (kind, bound) in bounds {
            self.give_type(bound, &kind, &time);
        }
        Kind::Boolean
    }

    fn arithmetic(&mut self, expr: &mut Expr, kinds: &[Kind; 2]) -> Kind {
        let Expr::BinaryOp { left, op, right } = expr else { return Kind::Other };
        let mut kind = Kind::common(kinds);
        if !self.is_postgres() {
            return kind;
        }
        if kind == Kind::Real
            && kinds.iter().any(|kind| !matches!(kind, Kind::Real | Kind::Untyped))
        {
            kind = Kind::Double;
        }
        let is_nonzero =
            matches!(literal(right), Some(Value::Number(digits, _)) if digits.parse() != Ok(0.0));
        let is_quotient = *op == Op::Divide && kind.is_decimal();
        for (value, own) in [&mut **left, right].into_iter().zip(kinds) {
            if kind.is_float() || is_quotient || *own == Kind::Untyped {
                self.convert(value, own, &kind);
            }
            *value = operand(taken(value));
        }
        let template = match (&*op, &kind) {
            _ if is_quotient => "postgres_divide($0, $1)",
            (Op::Divide, Kind::Double) if !is_nonzero => "postgres_divide_floats($0, $1)",
            (Op::Divide, Kind::Real) if !is_nonzero => {
                "CAST(postgres_divide_floats($0, $1) AS REAL)"
            }
            _ => return kind,
        };
        *expr = self.filled(template, &[taken(left), taken(right)]);
        if is_quotient { Kind::Numeric } else { kind }
    }

    /// Translates a comparison with ANY or ALL.
    pub(super) fn quantified(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Kind {
        let (Expr::AnyOp { left, right, compare_op, .. } | Expr::AllOp { left, right, compare_op }) =
            expr
        else {
            return Kind::Other;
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
                Kind::Untyped
            }
            list if string(list).is_some() => Kind::Untyped,
            _ => values.element().cloned().unwrap_or_default(),
        };
        let compares_keys = self.has_key(&Kind::common([&value, &other]));
        if string(right).is_some() {
            self.convert(right, &values, &value.clone().settled().array());
        } else if let Some(element) = values.element() {
            self.give_type(left, &value, element);
        }
        if compares_keys {
            to_key(left);
            match &mut **right {
                Expr::Subquery(query) => select_keys(query),
                array => to_key(array),
            }
        }
        Kind::Boolean
    }
}

fn is_comparison(op: &Op) -> bool {
    matches!(op, Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq)
}
