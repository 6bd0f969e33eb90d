//! Compares `jsonb` by its value, from version 4 of SQL semantics on.
//!
//! Later phases take it for a string. So wherever values are compared, the translation puts their
//! keys, which are bytes in PostgreSQL's order:
//!
//! ```text
//! a < b  =>  postgres_jsonb_key(a) < postgres_jsonb_key(b)
//! ```
//!
//! A `char` without a length is compared in the same way. This module translates expressions, and `clauses` the clauses of a query.

mod clauses;

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::postgres::{JSONB_FIELD, JSONB_KEY, ROW_FIELD};
use rainstorm_functions::values::key_function;
use rainstorm_parser::error::unsupported;
use rainstorm_parser::parse::{call, snippet};
use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArgumentClause, FunctionArguments, Ident,
    OrderByOptions, Query, Spanned as _, Value,
};
use sqlparser::tokenizer::Span;

use super::calls::values;
use super::floats::Purpose;
use super::rows::fields_of_mut;
use super::template::{taken, text};
use crate::resolve::Resolver;
use crate::resolve::scope::Scope;
use rainstorm_core::sql_type::SqlType;

/// Replaces a value with its key, if its type has keys.
pub(super) fn to_key(value: &mut Expr, kind: &SqlType) {
    let span = value.span();
    if let Some(fields) = keyed_fields(kind) {
        *value = call(JSONB_KEY, vec![taken(value), text(&fields)], span);
    } else if let Some(function) = key_function(kind) {
        *value = call(function, vec![taken(value)], span);
    }
}

/// Returns the template of a value's key, if its type has keys.
fn key_template(kind: &SqlType) -> Option<String> {
    let of_row = keyed_fields(kind).map(|fields| format!("{JSONB_KEY}($0, '{fields}')"));
    of_row.or_else(|| Some(format!("{}($0)", key_function(kind)?)))
}

/// Returns the second argument of [`JSONB_KEY`] for a row that has a `jsonb` field.
pub(super) fn keyed_fields(kind: &SqlType) -> Option<String> {
    let SqlType::Record(kinds) = kind else { return None };
    let mark = |kind: &SqlType| match keyed_fields(kind) {
        Some(nested) => format!("{ROW_FIELD}{nested}"),
        None if *kind.leaf() == SqlType::Jsonb => JSONB_FIELD.to_string(),
        None => "-".to_owned(),
    };
    Some(kinds.iter().map(mark).collect::<String>()).filter(|marks| marks.contains(JSONB_FIELD))
}

/// Like [`to_key`], for a value that is compared as one of the type `common`. A `char(n)` is its own key.
pub(super) fn to_key_of(value: &mut Expr, own: &SqlType, common: &SqlType) {
    if !matches!(own.leaf(), SqlType::Bpchar(Some(_))) {
        to_key(value, common);
    }
}

impl Resolver<'_> {
    /// Returns whether values of a type are compared by their keys.
    pub(in crate::resolve) fn has_key(&self, kind: &SqlType) -> bool {
        key_function(kind).is_some() && self.version() >= SemanticsVersion::V4
            || keyed_fields(kind).is_some() && self.version() >= SemanticsVersion::V5
    }

    /// Translates expressions that are compared with each other, and returns their common type.
    pub(super) fn comparable<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
        scope: &Scope<'_>,
    ) -> SqlType {
        self.unify(exprs, Purpose::Comparison, scope)
    }

    /// Translates an expression by which rows are sorted or partitioned.
    pub(super) fn sort_key(&mut self, key: &mut Expr, scope: &Scope<'_>) {
        self.check_row_key(key, scope);
        let kind = self.comparable([&mut *key], scope);
        self.order_by_labels(&kind, [key]);
    }

    /// Translates `value IN (query)`.
    pub(super) fn in_query(&mut self, value: &mut Expr, query: &mut Query, scope: &Scope<'_>) {
        let is_row = matches!(value, Expr::Tuple(_));
        let kind = if is_row { self.typed_row(value, scope) } else { self.typed(value, scope) };
        let (kinds, values) = match kind {
            SqlType::Record(kinds) if is_row => (kinds, fields_of_mut(value)),
            kind => (vec![kind], vec![value]),
        };
        let is_char = |kind: &SqlType| matches!(kind, SqlType::Bpchar(_));
        if !kinds.iter().any(|kind| is_char(kind) || self.has_key(kind)) {
            return;
        }
        let listed = self.subquery_kinds(query, scope);
        if listed.len() != kinds.len() {
            return;
        }
        let mut functions = Vec::new();
        for ((value, kind), listed) in values.into_iter().zip(&kinds).zip(&listed) {
            let is_keyed = is_char(kind) || kind == listed && key_function(kind).is_some();
            if is_keyed {
                to_key(value, kind);
            }
            functions.push(
                key_function_of(listed, &SqlType::common([kind, listed])).filter(|_| is_keyed),
            );
        }
        select_with(query, &functions);
    }

    /// Refuses the least or the greatest of arrays or rows whose parts would be ordered as text.
    pub(super) fn check_extremum(&mut self, name: &str, kinds: &[SqlType], span: Span) {
        fn is_ordered_otherwise(kind: &SqlType) -> bool {
            match kind.leaf() {
                SqlType::Record(kinds) => kinds.iter().any(is_ordered_otherwise),
                leaf => leaf.is_enum() || *leaf == SqlType::Jsonb,
            }
        }
        let is_nested =
            |kind: &&SqlType| kind.element().is_some() || matches!(kind, SqlType::Record(_));
        if ["min", "max", "least", "greatest"].contains(&name)
            && self.version() >= SemanticsVersion::V5
            && kinds.iter().filter(is_nested).any(is_ordered_otherwise)
        {
            let message =
                format!("{name} of rows or arrays that have an enum or jsonb is not supported");
            self.errors.push(unsupported(span, message));
        }
    }

    /// Translates a call that compares its arguments, if they are `jsonb`.
    pub(super) fn jsonb_call(
        &self,
        expr: &mut Expr,
        name: &str,
        kinds: &[SqlType],
    ) -> Option<SqlType> {
        let Expr::Function(function) = expr else { return None };
        let kind = Some(SqlType::common(kinds)).filter(|kind| self.has_key(kind))?;
        let is_scalar = kind == SqlType::Jsonb;
        let normalized = |(value, kind): (&mut Expr, &SqlType)| match kind {
            SqlType::Untyped => self.filled("postgres_jsonb($0)", &[taken(value)]),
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
                values(function).for_each(|value| to_key(value, &kind));
                Some(SqlType::BigInt)
            }
            "array_agg" | "json_agg" | "jsonb_agg" if is_scalar && is_distinct(function) => {
                self.distinct_values(expr, name)
            }
            _ => None,
        }
    }

    /// Translates an aggregate of distinct values. DataFusion sorts them only by themselves, so they
    /// are collected as texts, and the array is then sorted and freed of equal values.
    fn distinct_values(&self, expr: &mut Expr, name: &str) -> Option<SqlType> {
        let Expr::Function(function) = expr else { return None };
        let mut key = values(function).next()?.clone();
        to_key(&mut key, &SqlType::Jsonb);
        let array = self.sorted_afterwards(expr, &key, "postgres_jsonb_distinct($0, $1, $2)")?;
        let (template, kind) = match name {
            "array_agg" => ("$0", SqlType::Jsonb.array()),
            "json_agg" => ("postgres_json_array($0, ', ')", SqlType::Json),
            _ => ("postgres_json_array($0, ', ')", SqlType::Jsonb),
        };
        *expr = self.filled(template, &[array]);
        Some(kind)
    }

    /// Returns an aggregate that is ordered by `key`, or by nothing, as an unordered ARRAY_AGG inside `template`.
    /// The template also gets whether the order descends, and whether NULL is first.
    pub(super) fn sorted_afterwards(
        &self,
        expr: &mut Expr,
        key: &Expr,
        template: &str,
    ) -> Option<Expr> {
        let Expr::Function(function) = expr else { return None };
        let FunctionArguments::List(list) = &mut function.args else { return None };
        let order = match &list.clauses[..] {
            [] => OrderByOptions::default(),
            [FunctionArgumentClause::OrderBy(keys)] if keys.iter().all(|by| by.expr == *key) => {
                keys.first()?.options
            }
            _ => return None,
        };
        list.clauses.clear();
        function.name = Ident::with_span(function.name.span(), "array_agg").into();
        let flags = [order.asc == Some(false), order.nulls_first == Some(true)];
        let [descends, nulls_first] = flags.map(|flag| Expr::value(Value::Boolean(flag)));
        Some(self.filled(template, &[taken(expr), descends, nulls_first]))
    }
}

/// Makes a resolved subquery of one column return the keys by which its values compare as the type `common`.
pub(super) fn select_keys(query: &mut Query, own: &SqlType, common: &SqlType) {
    select_with(query, &[key_function_of(own, common)]);
}

/// Returns the function that gives a value the key of the type `common`. A `char(n)` is its own key.
fn key_function_of(own: &SqlType, common: &SqlType) -> Option<&'static str> {
    key_function(common).filter(|_| !matches!(own.leaf(), SqlType::Bpchar(Some(_))))
}

/// Applies a function to each column of a resolved subquery that has one.
fn select_with(query: &mut Query, functions: &[Option<&str>]) {
    if functions.iter().all(Option::is_none) {
        return;
    }
    let suffix = |index: usize| if index == 0 { String::new() } else { format!(" {index}") };
    let names: Vec<_> =
        (0..functions.len()).map(|index| format!("`value{}`", suffix(index))).collect();
    let key = |(index, function): (usize, Option<&str>)| {
        format!("{}({}) AS `key{}`", function.unwrap_or_default(), names[index], suffix(index))
    };
    let keys: Vec<_> = functions.iter().copied().enumerate().map(key).collect();
    let mark = query.format_clause.take();
    let mut outer = snippet::query(&format!(
        "SELECT {} FROM (SELECT 1) AS `keyed` ({})",
        keys.join(", "),
        names.join(", ")
    ));
    if let Some(inner) = clauses::derived_table(&mut outer) {
        std::mem::swap(query, inner);
    }
    *query = Query { format_clause: mark, ..*outer };
}

pub(super) fn is_distinct(function: &Function) -> bool {
    matches!(&function.args, FunctionArguments::List(list)
        if list.duplicate_treatment == Some(DuplicateTreatment::Distinct))
}
