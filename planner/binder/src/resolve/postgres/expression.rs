//! Finds the type of each part of an expression, and translates the special forms of SQL.

use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::postgres::{parse_interval_in, parse_interval_of_field};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::interval::{length_of, of_parts};
use rainstorm_parser::parse::{call, type_from_text};
use sqlparser::ast::{
    AccessExpr, CastKind, CeilFloorKind, DateTimeField, Expr, Ident, Spanned as _, Subscript,
    UnaryOperator, Value,
};

use super::casts::{array_of, decimal_literal, fits_decimal};
use super::characters::match_padding;
use super::each_operand;
use super::floats::Purpose;
use super::jsonb::to_key_of;
use super::template::{literal, number, string, taken, text};
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use crate::resolve::types::named_type;
use rainstorm_core::sql_type::{Length, SqlType};

/// The largest index of an array.
const INDEX_MAX: i32 = i32::MAX;

impl Resolver<'_> {
    /// Translates an expression, and returns its type.
    pub(super) fn typed(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        if let Some(kind) =
            self.implicit_value(expr, scope).or_else(|| self.row_with_jsonb(expr, scope))
        {
            return kind;
        }
        match expr {
            _ if Pin::of_expr(expr).is_some() => SqlType::Other,

            Expr::Identifier(_) => self.column(expr, scope),
            Expr::CompoundIdentifier(names) => qualified_kind(names, scope),
            Expr::Value(_) => self.value(expr),
            Expr::Nested(inner) => self.typed(inner, scope),
            Expr::BinaryOp { .. } => self.binary(expr, scope),
            Expr::UnaryOp { .. } => self.unary(expr, scope),
            Expr::Function(_) => self.function(expr, scope),
            Expr::Cast { .. } | Expr::TypedString(_) => self.explicit_cast(expr, scope),
            Expr::Interval(_) => self.interval(expr),
            Expr::Array(_) => self.array(expr, scope),
            Expr::CompoundFieldAccess { .. } => self.subscripts(expr, scope),
            Expr::AnyOp { .. } | Expr::AllOp { .. } => self.quantified(expr, scope),
            Expr::Like { any: true, .. } | Expr::ILike { any: true, .. } => {
                self.like_any(expr, scope)
            }
            Expr::Subquery(query) => self.subquery_kinds(query, scope).pop().unwrap_or_default(),
            Expr::Case { operand, conditions, else_result, .. } => {
                let (tests, results): (Vec<_>, Vec<_>) =
                    conditions.iter_mut().map(|when| super::catalog::parts_of(when, scope)).unzip();
                self.comparable(operand.as_deref_mut().into_iter().chain(tests), scope);
                let results = results.into_iter().chain(else_result.as_deref_mut());
                self.unify(results, Purpose::Value, scope).settled()
            }
            Expr::InList { expr, list, .. } => {
                let purpose = Purpose::of_list(list);
                self.unify([&mut **expr].into_iter().chain(list), purpose, scope);
                SqlType::Boolean
            }
            Expr::InSubquery { expr, subquery, .. } => {
                self.in_query(expr, subquery, scope);
                SqlType::Boolean
            }
            Expr::Between { expr, low, high, .. } => {
                let low = if let Expr::Prefixed { value, .. } = &mut **low { value } else { low };
                let kind = self.comparable([&mut **expr, &mut *low, &mut **high], scope);
                self.order_by_labels(&kind, [&mut **expr, low, high]);
                SqlType::Boolean
            }
            Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
                self.compared([&mut **left, right], scope)
            }
            Expr::IsNull(_) | Expr::IsNotNull(_) if self.is_postgres() => {
                self.null_test(expr, scope)
            }
            Expr::Collate { expr: inner, collation }
                if self.is_postgres()
                    && ["\"C\"", "\"POSIX\""].contains(&&*collation.to_string()) =>
            {
                *expr = taken(inner);
                self.typed(expr, scope)
            }
            _ => self.special_form(expr, scope).unwrap_or_else(|| {
                self.operands(expr, scope);
                kind_of_form(expr)
            }),
        }
    }

    /// Translates the operands of an expression, and nothing else.
    pub(super) fn operands(&mut self, expr: &mut Expr, scope: &Scope<'_>) {
        let mut keeps_padding =
            matches!(expr, Expr::Like { .. } | Expr::ILike { .. } | Expr::SimilarTo { .. });
        each_operand(expr, 1, |operand| {
            let own = self.typed(operand, scope);
            let to = if std::mem::take(&mut keeps_padding) {
                SqlType::Bpchar(None)
            } else {
                SqlType::Text
            };
            match_padding(operand, &own, &to);
        });
    }

    /// Translates expressions that need one type, and gives it to the untyped ones. Unless they are
    /// values, it replaces them with their keys.
    pub(super) fn unify<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        purpose: Purpose,
        scope: &Scope<'_>,
    ) -> SqlType {
        let typed = exprs.into_iter().map(|expr| match purpose {
            Purpose::Value => (self.typed(expr, scope), expr),
            _ => (self.typed_row(expr, scope), expr),
        });
        let typed: Vec<_> = typed.collect();
        self.unify_typed(typed, purpose)
    }

    /// Like [`unify`](Self::unify), for translated expressions.
    pub(super) fn unify_typed(
        &mut self,
        mut typed: Vec<(SqlType, &mut Expr)>,
        purpose: Purpose,
    ) -> SqlType {
        if purpose != Purpose::Value
            && let Some(kind) = self.unify_fields(&mut typed)
        {
            return kind;
        }
        let common = SqlType::common(typed.iter().map(|(kind, _)| kind));
        for (kind, expr) in typed {
            self.give_type(expr, &kind, &common);
            self.match_float(expr, &kind, &common, purpose);
            if purpose != Purpose::Value && self.has_key(&common) {
                to_key_of(expr, &kind, &common);
            } else {
                match_padding(expr, &kind, &common);
            }
        }
        common
    }

    /// Gives a string literal the type of its context. The default dialect converts other values.
    pub(super) fn give_type(&mut self, expr: &mut Expr, from: &SqlType, to: &SqlType) {
        self.note_parameter(expr, to);
        let applies = self.is_postgres() || to.is_logical() || to.is_enum();
        if applies && *from == SqlType::Untyped && string(expr).is_some() {
            self.convert(expr, from, to);
        }
    }

    fn compared<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        scope: &Scope<'_>,
    ) -> SqlType {
        self.comparable(exprs, scope);
        SqlType::Boolean
    }

    pub(super) fn refuse(&mut self, expr: &Expr, what: &str) -> SqlType {
        let message = format!("{what} is not supported");
        self.errors.push(SqlError::at(SqlErrorCode::Unsupported, expr.span(), message));
        SqlType::Other
    }

    /// Returns the type of a column. The name of a relation stands for its whole row.
    fn column(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let Expr::Identifier(name) = expr else { return SqlType::Other };
        if let Some(kind) = scope.kind_of(None, &name.value) {
            return kind;
        }
        let relation = scope.chain().find_map(|scope| scope.relation(&name.value));
        let Some(relation) = relation.filter(|it| !scope.is_open() && !it.columns.list.is_empty())
        else {
            return SqlType::Other;
        };
        let column = |column: &str| {
            Expr::CompoundIdentifier(vec![name.clone(), Ident::with_quote('`', column)])
        };
        let columns = &relation.columns.list;
        if let ([only], true) = (&columns[..], relation.is_function) {
            *expr = column(&only.name);
            return only.kind.clone();
        }
        if !self.is_postgres() && !self.takes_rows {
            return SqlType::Other;
        }
        let fields = columns.iter().flat_map(|it| [text(&it.name), column(&it.name)]);
        *expr = call("named_struct", fields.collect(), name.span);
        SqlType::Record(columns.iter().map(|column| column.kind.clone()).collect())
    }

    fn value(&mut self, expr: &mut Expr) -> SqlType {
        match literal(expr) {
            Some(Value::Number(digits, _)) if digits.parse::<i32>().is_ok() => SqlType::Int,
            Some(Value::Number(digits, _)) if digits.parse::<i64>().is_ok() => SqlType::BigInt,
            Some(Value::Number(digits, _)) if digits.contains(['e', 'E']) => {
                // No decimal has the digits of a very small number.
                let is_lost = self.has_exact_types() && !fits_decimal(digits);
                let Some(exact) =
                    decimal_literal(digits).filter(|_| self.is_postgres() && !is_lost)
                else {
                    return SqlType::Double;
                };
                *expr = exact;
                SqlType::Decimal
            }
            Some(Value::Number(..)) => SqlType::Decimal,
            Some(Value::Boolean(_)) => SqlType::Boolean,
            Some(Value::HexStringLiteral(_)) => SqlType::Bytes(Length::Any),
            _ => SqlType::Untyped,
        }
    }

    fn unary(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let Expr::UnaryOp { op, expr: operand } = expr else { return SqlType::Other };
        let op = *op;
        // A minus binds more tightly than a power.
        if let (UnaryOperator::Minus, Expr::BinaryOp { left, .. }) = (op, &mut **operand)
            && self.is_postgres()
        {
            **left = Expr::UnaryOp { op, expr: Box::new(taken(left)) };
            *expr = taken(operand);
            return self.typed(expr, scope);
        }
        let is_least = matches!(literal(operand), Some(Value::Number(digits, _)) if format!("-{digits}") == i32::MIN.to_string());
        let kind = self.typed(operand, scope);
        match op {
            UnaryOperator::Minus if let Some(negated) = self.negated_interval(operand) => {
                *expr = negated;
                kind
            }
            UnaryOperator::Not => SqlType::Boolean,
            UnaryOperator::Minus if is_least => SqlType::Int,
            UnaryOperator::BitwiseNot
                if kind == SqlType::SmallInt
                    && self.is_postgres()
                    && self.version() >= SemanticsVersion::V4 =>
            {
                *expr = self.filled("CAST(-1 - $0 AS SMALLINT)", &[taken(operand)]);
                kind
            }
            UnaryOperator::BitwiseNot if kind.is_integer() && self.is_postgres() => {
                *expr = self.filled("-1 - $0", &[taken(operand)]);
                SqlType::common([&kind, &SqlType::Int])
            }
            _ if kind == SqlType::Untyped => SqlType::Other,
            _ => kind,
        }
    }

    /// Negates an interval literal that is more than one unsigned number. DataFusion would put a minus
    /// before its text, which negates only the first field.
    pub(super) fn negated_interval(&self, operand: &Expr) -> Option<Expr> {
        let Expr::Interval(interval) = operand else { return None };
        let is_number = string(&interval.value)?.bytes().all(|byte| byte.is_ascii_digit());
        if is_number || self.version() < SemanticsVersion::V4 {
            return None;
        }
        Some(of_parts(length_of(interval)?.checked_neg()?, interval.value.span()))
    }

    fn explicit_cast(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let (mut value, data_type, is_try) = match expr {
            Expr::Cast { expr, data_type, kind, .. } => {
                (taken(expr), &*data_type, *kind == CastKind::TryCast)
            }
            Expr::TypedString(literal) => {
                (Expr::Value(literal.value.clone()), &literal.data_type, false)
            }
            _ => return SqlType::Other,
        };
        let (sql, enum_type) = (self.spelling(data_type), self.enum_type(data_type));
        let target = self.cast_target(&sql);
        let from = self.typed_for_cast(&mut value, &target.sql_type, scope);
        let to = target.sql_type.clone();
        if let Some(SqlType::Enum(of)) = &enum_type {
            self.errors.extend(crate::privileges::check_type(&of.name).err());
        }
        if let Some(to) = enum_type.filter(|_| !is_try) {
            self.check_label(&mut value, &from, &to);
            *expr = value;
            return to;
        }
        let applies = self.is_postgres()
            || from.is_logical()
            || is_new_type(&sql)
                && (to.is_logical()
                    || to.leaf().is_oid()
                    || string(&value).is_some_and(|text| text.starts_with('{')));
        if applies && !is_try && *to.leaf() != SqlType::Other {
            let kind = self.cast(&mut value, &from, &target);
            *expr = value;
            return kind;
        }
        if is_try && to.is_logical() {
            self.refuse(&value, &format!("TRY_CAST to {to}"));
        }
        if let Expr::Cast { expr, .. } = expr {
            **expr = value;
        }
        if self.is_postgres() {
            // TRY_CAST is that of the default dialect, which pads a `CHAR(n)`.
            to.without_modifiers()
        } else {
            type_from_text(&sql).map_or(SqlType::Other, |it| SqlType::of_arrow(&it))
        }
    }

    fn interval(&mut self, expr: &mut Expr) -> SqlType {
        let has_fields = self.is_postgres() && self.version() >= SemanticsVersion::V4;
        if let Expr::Interval(interval) = expr
            && let Some(text) = string(&interval.value)
            && let Some(parts) = match &interval.leading_field {
                None => parse_interval_in(text, self.version()),
                Some(field) if has_fields => parse_interval_of_field(text, &field.to_string()),
                Some(_) => None,
            }
            && length_of(interval).is_none_or(|length| self.is_postgres() && length != parts)
        {
            *expr = of_parts(parts, interval.value.span());
        }
        SqlType::Interval
    }

    fn array(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let Expr::Array(array) = expr else { return SqlType::Other };
        let element = self.unify(&mut array.elem, Purpose::Value, scope).settled();
        if self.is_postgres() && element.element().is_some() {
            return self.refuse(expr, "an array of several dimensions");
        }
        element.array()
    }

    fn subscripts(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let Expr::CompoundFieldAccess { root, access_chain } = expr else { return SqlType::Other };
        crate::resolve::names::column_of_relation(root, access_chain, scope);
        let mut kind = self.typed(root, scope);
        let mut done = 0;
        for access in access_chain.iter_mut() {
            let AccessExpr::Subscript(subscript) = access else { break };
            let (name, indexes) = match subscript.clone() {
                Subscript::Index { index } => ("[]", vec![index]),
                Subscript::Slice { lower_bound, upper_bound, stride: None } => {
                    let first = lower_bound.unwrap_or_else(|| number(1));
                    ("[:]", vec![first, upper_bound.unwrap_or_else(|| number(INDEX_MAX))])
                }
                Subscript::Slice { .. } => break,
            };
            if !(matches!(kind, SqlType::Jsonb | SqlType::Name)
                || kind.element().is_some() && (self.is_postgres() || kind.is_logical()))
            {
                break;
            }
            let (mut arguments, mut kinds) = (vec![taken(root)], vec![kind]);
            for mut index in indexes {
                kinds.push(self.typed(&mut index, scope));
                arguments.push(index);
            }
            (**root, kind) = self.required(name, arguments, &kinds);
            done += 1;
        }
        access_chain.drain(..done);
        if access_chain.is_empty() {
            *expr = taken(root);
            return kind;
        }
        for access in access_chain.iter_mut() {
            if let AccessExpr::Subscript(subscript) = access {
                each_operand(subscript, 0, |index| drop(self.typed(index, scope)));
            }
        }
        SqlType::Other
    }

    /// Translates the syntax that stands for a call, such as EXTRACT.
    fn special_form(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> Option<SqlType> {
        let no_unit = CeilFloorKind::DateTimeField(DateTimeField::NoDateTime);
        if !self.is_postgres() {
            return None;
        }
        let (name, arguments) = match expr {
            Expr::Extract { field, expr, .. } => (
                "extract",
                vec![text(&field.to_string().replace('\'', "").to_lowercase()), taken(expr)],
            ),
            Expr::AtTimeZone { timestamp, time_zone } => {
                ("timezone", vec![taken(time_zone), taken(timestamp)])
            }
            Expr::Ceil { expr, field } if *field == no_unit => ("ceil", vec![taken(expr)]),
            Expr::Floor { expr, field } if *field == no_unit => ("floor", vec![taken(expr)]),
            Expr::Substring { expr, substring_from, substring_for, .. }
                if substring_from.is_some() || substring_for.is_some() =>
            {
                let start = substring_from.take().map_or_else(|| number(1), |start| *start);
                (
                    "substring",
                    [taken(expr), start]
                        .into_iter()
                        .chain(substring_for.take().map(|it| *it))
                        .collect(),
                )
            }
            _ => return None,
        };
        let field =
            arguments.first().and_then(string).filter(|_| name == "extract").map(str::to_owned);
        let mut arguments: Vec<Expr> = arguments;
        let kinds: Vec<_> =
            arguments.iter_mut().map(|argument| self.typed(argument, scope)).collect();
        let (value, kind) = self.required(name, arguments, &kinds);
        *expr = value;
        let Some(field) = field else { return Some(kind) };
        let places = match field.trim_end_matches('s') {
            "epoch" if kinds[1] == SqlType::Date => 0,
            "epoch" | "second" => 6,
            "millisecond" => 3,
            _ => 0,
        };
        *expr =
            self.filled(&format!("CAST($0 AS DECIMAL({}, {places}))", 14 + places), &[taken(expr)]);
        Some(SqlType::Decimal)
    }

    /// Translates `x LIKE ANY (ARRAY[…])` to a disjunction.
    fn like_any(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let (Expr::Like { any, pattern, .. } | Expr::ILike { any, pattern, .. }) = expr else {
            return SqlType::Other;
        };
        let mut patterns = &mut **pattern;
        while let Expr::Nested(inner) = patterns {
            patterns = inner;
        }
        let kind = self.typed(patterns, scope);
        self.convert(patterns, &kind, &SqlType::Text.array());
        let Expr::Array(patterns) = taken(patterns) else {
            return self.refuse(expr, "LIKE ANY without a list of patterns");
        };
        *any = false;
        self.operands(expr, scope);
        let tests = patterns.elem.into_iter().map(|wanted| {
            let mut test = expr.clone();
            if let Expr::Like { pattern, .. } | Expr::ILike { pattern, .. } = &mut test {
                **pattern = wanted;
            }
            test
        });
        let tests = array_of(tests.collect(), &SqlType::Boolean.array());
        *expr = self.filled("true = ANY($0)", &[tests]);
        SqlType::Boolean
    }
}

/// Returns the type of `relation.column`, or of a field of a column.
pub(super) fn qualified_kind(names: &[Ident], scope: &Scope<'_>) -> SqlType {
    let column = match names {
        [relation, column] => scope.kind_of(Some(&relation.value), &column.value),
        _ => None,
    };
    column.unwrap_or_else(|| scope.path_kind(names))
}

/// Returns whether a cast to a type was refused, or needs a literal of PostgreSQL.
pub(super) fn is_new_type(sql: &str) -> bool {
    let kind = named_type(sql);
    kind.is_logical() || kind.is_oid() || kind.element().is_some()
}

/// Returns the type of an expression that has the same meaning in all dialects.
fn kind_of_form(expr: &Expr) -> SqlType {
    match expr {
        Expr::IsFalse(_)
        | Expr::IsNotFalse(_)
        | Expr::IsTrue(_)
        | Expr::IsNotTrue(_)
        | Expr::IsNull(_)
        | Expr::IsNotNull(_)
        | Expr::IsUnknown(_)
        | Expr::IsNotUnknown(_)
        | Expr::Like { .. }
        | Expr::ILike { .. }
        | Expr::SimilarTo { .. }
        | Expr::Exists { .. } => SqlType::Boolean,
        Expr::Trim { .. } | Expr::Overlay { .. } | Expr::Substring { .. } => SqlType::Text,
        Expr::Position { .. } => SqlType::Int,
        _ => SqlType::Other,
    }
}
