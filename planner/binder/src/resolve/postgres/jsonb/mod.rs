//! Compares `jsonb` by its value, from version 4 of SQL semantics on.
//!
//! Later phases take it for a string. So wherever values are compared, the translation puts their
//! keys, which are bytes in PostgreSQL's order:
//!
//! ```text
//! a < b  =>  postgres_jsonb_key(a) < postgres_jsonb_key(b)
//! ```
//!
//! This module translates expressions, and `clauses` the clauses of a query.

mod clauses;

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::postgres::JSONB_KEY;
use rainstorm_parser::parse::{call, snippet};
use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArgumentClause, FunctionArguments, Ident,
    OrderByOptions, Query, Spanned as _, Value,
};

use super::calls::values;
use super::floats::Purpose;
use super::template::taken;
use crate::resolve::Resolver;
use crate::resolve::kind::Kind;
use crate::resolve::scope::Scope;

/// Replaces a value with its key.
pub(super) fn to_key(value: &mut Expr) {
    let span = value.span();
    *value = call(JSONB_KEY, vec![taken(value)], span);
}

impl Resolver<'_> {
    /// Returns whether values of a kind are compared by their keys.
    pub(in crate::resolve) fn has_key(&self, kind: &Kind) -> bool {
        *kind.leaf() == Kind::Jsonb && self.version() >= SemanticsVersion::V4
    }

    /// Translates expressions that are compared with each other, and returns their common kind.
    pub(super) fn comparable<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        scope: &Scope<'_>,
    ) -> Kind {
        self.comparable_for(exprs, Purpose::Comparison, scope)
    }

    /// Like [`comparable`](Self::comparable), with the rule by which the expressions get one type.
    pub(super) fn comparable_for<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        purpose: Purpose,
        scope: &Scope<'_>,
    ) -> Kind {
        let mut exprs: Vec<_> = exprs.into_iter().collect();
        let kind = self.unify(exprs.iter_mut().map(|expr| &mut **expr), purpose, scope);
        if self.has_key(&kind) {
            exprs.into_iter().for_each(to_key);
        }
        kind
    }

    /// Translates an expression by which rows are sorted or partitioned.
    pub(super) fn sort_key(&mut self, key: &mut Expr, scope: &Scope<'_>) {
        self.check_row_key(key, scope);
        let kind = self.comparable([&mut *key], scope);
        self.order_by_labels(&kind, [key]);
    }

    /// Translates `value IN (query)`.
    pub(super) fn in_query(&mut self, value: &mut Expr, query: &mut Query, scope: &Scope<'_>) {
        let kind = self.typed(value, scope);
        if self.has_key(&kind) && self.subquery_kinds(query, scope) == [kind] {
            to_key(value);
            select_keys(query);
        }
    }

    /// Translates a call that compares its arguments, if they are `jsonb`.
    pub(super) fn jsonb_call(&self, expr: &mut Expr, name: &str, kinds: &[Kind]) -> Option<Kind> {
        let Expr::Function(function) = expr else { return None };
        let kind = Some(Kind::common(kinds)).filter(|kind| self.has_key(kind))?;
        let is_scalar = kind == Kind::Jsonb;
        let normalized = |(value, kind): (&mut Expr, &Kind)| match kind {
            Kind::Untyped => self.filled("postgres_jsonb($0)", &[taken(value)]),
            _ => taken(value),
        };
        match name {
            "greatest" | "least" | "min" | "max" if is_scalar => {
                for (value, kind) in values(function).zip(kinds) {
                    *value =
                        self.filled("postgres_jsonb_with_key($0)", &[normalized((value, kind))]);
                }
                *expr = self.filled("postgres_jsonb_without_key($0)", &[taken(expr)]);
                Some(kind)
            }
            "nullif" if is_scalar && kinds.len() == 2 => {
                let template = "CASE WHEN postgres_jsonb_key($0) = postgres_jsonb_key($1) \
                                THEN NULL ELSE $0 END";
                let arguments: Vec<_> = values(function).zip(kinds).map(normalized).collect();
                *expr = self.filled(template, &arguments);
                Some(kind)
            }
            "count" if is_distinct(function) => {
                values(function).for_each(to_key);
                Some(Kind::BigInt)
            }
            "array_agg" | "json_agg" | "jsonb_agg" if is_scalar && is_distinct(function) => {
                self.distinct_values(expr, name)
            }
            _ => None,
        }
    }

    /// Translates an aggregate of distinct values. DataFusion sorts them only by themselves, so they
    /// are collected as texts, and the array is then sorted and freed of equal values.
    fn distinct_values(&self, expr: &mut Expr, name: &str) -> Option<Kind> {
        let Expr::Function(function) = expr else { return None };
        let mut key = values(function).next()?.clone();
        to_key(&mut key);
        let FunctionArguments::List(list) = &mut function.args else { return None };
        let order = match &list.clauses[..] {
            [] => OrderByOptions::default(),
            [FunctionArgumentClause::OrderBy(keys)] if keys.iter().all(|by| by.expr == key) => {
                keys.first()?.options
            }
            _ => return None,
        };
        list.clauses.clear();
        function.name = Ident::with_span(function.name.span(), "array_agg").into();
        let flags = [order.asc == Some(false), order.nulls_first == Some(true)];
        let [descends, nulls_first] = flags.map(|flag| Expr::value(Value::Boolean(flag)));
        let array = self
            .filled("postgres_jsonb_distinct($0, $1, $2)", &[taken(expr), descends, nulls_first]);
        let (template, kind) = match name {
            "array_agg" => ("$0", Kind::Jsonb.array()),
            "json_agg" => ("postgres_json_array($0, ', ')", Kind::Json),
            _ => ("postgres_json_array($0, ', ')", Kind::Jsonb),
        };
        *expr = self.filled(template, &[array]);
        Some(kind)
    }
}

/// Makes a resolved subquery of one column return the keys of its values.
pub(super) fn select_keys(query: &mut Query) {
    let mark = query.format_clause.take();
    let mut outer = snippet::query(
        "SELECT postgres_jsonb_key(`value`) AS `key` FROM (SELECT 1) AS `keyed` (`value`)",
    );
    if let Some(inner) = clauses::derived_table(&mut outer) {
        std::mem::swap(query, inner);
    }
    *query = Query { format_clause: mark, ..*outer };
}

fn is_distinct(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list)
        if list.duplicate_treatment == Some(DuplicateTreatment::Distinct))
}
