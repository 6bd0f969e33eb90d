//! Translates calls of functions.

use std::sync::Arc;

use arrow::datatypes::Field;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::ReturnFieldArgs;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use rainstorm_functions::function_for;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::call;
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause, FunctionArguments,
    SetExpr, Spanned as _, UnaryOperator, Value, WindowType,
};
use sqlparser::tokenizer::Span;

use super::characters::{KEEP_PADDING, match_padding, pad};
use super::floats::Purpose;
use super::jsonb::is_distinct;
use super::query::nulls_last;
use super::rows::is_constructor;
use super::signatures::{Match, Parameter};
use super::template::{Template, literal, number, order_distinct_values, string, taken, text};
use super::{each_operand, is_known};
use crate::resolve::Resolver;
use crate::resolve::expression::is_built_in;
use crate::resolve::scope::Scope;
use rainstorm_core::sql_type::SqlType;

/// The parameters of `make_interval`, which are all optional.
const INTERVAL_FIELDS: [&str; 7] = ["years", "months", "weeks", "days", "hours", "mins", "secs"];

impl Resolver<'_> {
    pub(super) fn function(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let Expr::Function(function) = expr else { return SqlType::Other };
        let name = function.name.to_string().replace(['"', '`'], "").to_lowercase();
        let span = function.name.span();
        let has_query = matches!(function.args, FunctionArguments::Subquery(_));
        if self.is_postgres() && name == "array" && has_query {
            return self.array_of_query(expr, scope);
        }
        if let Some(kind) = self.sql_json_call(function, &name, scope) {
            return kind;
        }
        let is_of_catalog = self.is_catalog_function(&name);
        if is_of_catalog {
            self.prepare_catalog_call(function, &name);
        }
        let kinds = self.arguments(function, &name, scope);
        if let Some(kind) = self.user_call(function, &name, &kinds) {
            return kind;
        }
        let special =
            self.special_call(expr, &name, &kinds).or_else(|| self.enum_call(expr, &name, &kinds));
        if let Some(kind) = special.or_else(|| self.jsonb_call(expr, &name, &kinds)) {
            return kind;
        }
        let Expr::Function(function) = expr else { return SqlType::Other };
        let is_new = is_known(&name) && !is_built_in(self.context.functions, &name);
        let Some(found) = Match::best(&name, &kinds, self.version()) else {
            if is_new {
                self.no_signature(&name, &kinds, span);
                *expr = Expr::value(Value::Null);
                return SqlType::Other;
            }
            for (argument, kind) in values(function).zip(&kinds) {
                match_padding(argument, kind, &SqlType::Text);
            }
            return self.built_in_kind(function, &name, &kinds);
        };
        let mut columns = found.columns();
        let (kind, has_more) = (columns.next().unwrap_or_default().1, columns.next().is_some());
        // An argument of another type may select a form that PostgreSQL lacks.
        let is_other = |at: usize| kinds[at] == SqlType::Other && found.wanted(at).is_some();
        // The other dialects have their own rules for a literal.
        let is_open = (0..kinds.len()).any(is_other)
            || (!self.is_postgres()
                && kinds.first() == Some(&SqlType::Untyped)
                && name == "to_char");
        if !is_new && (is_open || !self.applies(&found, &kinds)) {
            return if self.is_postgres() || found.signature.template.is_some() {
                SqlType::Other
            } else {
                kind
            };
        }
        let is_record = name == "_pg_expandarray";
        if has_more && !is_record {
            return self.refuse(expr, &format!("{} outside FROM", name.to_uppercase()));
        }
        self.convert_arguments(&found, values(function), &kinds);
        if found.signature.template.is_none() {
            order_distinct_values(function);
            if is_of_catalog {
                self.fold_constant(expr, &name, &kind);
            }
            return self.with_places(expr, &name).unwrap_or(kind);
        }
        let arguments: Vec<_> = values(function).map(taken).collect();
        let value = self.fill(&found, &arguments, Some(function));
        *expr = if found.signature.returns_set { call("unnest", vec![value], span) } else { value };
        if is_record { SqlType::Other } else { kind }
    }

    /// Converts the arguments of a function that a user has defined. Returns `None` for any other.
    fn user_call(
        &mut self,
        function: &mut Function,
        name: &str,
        kinds: &[SqlType],
    ) -> Option<SqlType> {
        let definition = self.context.session.function(name)?;
        for ((argument, kind), (_, wanted)) in values(function).zip(kinds).zip(&definition.args) {
            self.give_type(argument, kind, &SqlType::of_arrow(wanted));
            self.round_floats(argument, kind, &SqlType::of_arrow(wanted));
        }
        Some(SqlType::of_arrow(&definition.return_type))
    }

    /// Translates the arguments and the clauses of a call, and returns the types of the arguments.
    pub(super) fn arguments(
        &mut self,
        function: &mut Function,
        name: &str,
        scope: &Scope<'_>,
    ) -> Vec<SqlType> {
        if name == "make_interval" {
            order_interval_fields(function);
        }
        let outer =
            std::mem::replace(&mut self.takes_rows, is_known(name) && name.contains("json"));
        let compares = name == "count" && is_distinct(function);
        let typed = |argument: &mut Expr| {
            if compares && is_constructor(argument) {
                self.comparable([argument], scope)
            } else {
                self.typed(argument, scope)
            }
        };
        let kinds = values(function).map(typed).collect();
        self.takes_rows = outer;
        let mut orders = Vec::new();
        if let FunctionArguments::List(list) = &mut function.args {
            for clause in &mut list.clauses {
                each_operand(clause, 0, |key| self.sort_key(key, scope));
                if let FunctionArgumentClause::OrderBy(order) = clause {
                    orders.push(order);
                }
            }
        }
        each_operand(&mut function.filter, 0, |expr| drop(self.typed(expr, scope)));
        if let Some(WindowType::WindowSpec(window)) = &mut function.over {
            each_operand(&mut window.partition_by, 0, |key| self.sort_key(key, scope));
            each_operand(&mut window.order_by, 0, |key| self.sort_key(key, scope));
            orders.push(&mut window.order_by);
        }
        if self.is_postgres() {
            orders.into_iter().flatten().for_each(nulls_last);
        }
        kinds
    }

    /// Translates the functions whose types no signature can give.
    fn special_call(&mut self, expr: &mut Expr, name: &str, kinds: &[SqlType]) -> Option<SqlType> {
        let Expr::Function(function) = expr else { return None };
        match (name, kinds) {
            ("pg_typeof", [kind]) if *kind != SqlType::Other => {
                *expr = text(&kind.to_string());
                Some(SqlType::Text)
            }
            ("row", _) if self.takes_rows => {
                let fields = values(function)
                    .zip(1..)
                    .flat_map(|(value, n)| [text(&format!("f{n}")), taken(value)]);
                let fields = fields.collect();
                *expr = call("named_struct", fields, function.name.span());
                Some(SqlType::Record(kinds.iter().cloned().map(SqlType::settled).collect()))
            }
            _ => None,
        }
    }

    /// Gives the result of ROUND or TRUNC the places that a literal asks for.
    fn with_places(&self, expr: &mut Expr, name: &str) -> Option<SqlType> {
        let Expr::Function(function) = expr else { return None };
        let places = match values(function).nth(1).filter(|_| ["round", "trunc"].contains(&name))? {
            Expr::UnaryOp { op: UnaryOperator::Minus, expr } => literal(expr).map(|_| 0)?,
            other => {
                literal(other)?.to_string().parse::<u8>().ok().filter(|places| *places <= 18)?
            }
        };
        *expr = self.filled(&format!("CAST($0 AS DECIMAL(38, {places}))"), &[taken(expr)]);
        Some(SqlType::Decimal)
    }

    /// Translates `ARRAY(query)` to an aggregate over the query, in its order.
    fn array_of_query(&mut self, expr: &mut Expr, scope: &Scope<'_>) -> SqlType {
        let Expr::Function(Function { args: FunctionArguments::Subquery(query), .. }) = expr else {
            return SqlType::Other;
        };
        let is_plain = query.limit_clause.is_none() && query.fetch.is_none();
        let order = query.order_by.take().map(|order| order.kind);
        let aggregate = match &mut *query.body {
            SetExpr::Select(select) if is_plain => super::query::aggregate_as_array(select, order),
            _ => None,
        };
        if aggregate.is_none() {
            return self.refuse(expr, "ARRAY of a query with DISTINCT, GROUP BY, LIMIT or UNION");
        }
        let mut array = Expr::Subquery(query.clone());
        let kind = self.typed(&mut array, scope);
        *expr =
            self.filled("coalesce($0, $1)", &[array, super::casts::array_of(Vec::new(), &kind)]);
        kind
    }

    /// Returns whether the dialect follows a signature.
    pub(super) fn applies(&self, found: &Match, kinds: &[SqlType]) -> bool {
        self.is_postgres()
            || found.signature.is_in_all_dialects
            || kinds.iter().any(SqlType::is_logical)
    }

    /// Returns the translation of an operator or a special form, or reports that no signature fits.
    pub(super) fn called(
        &mut self,
        name: &str,
        mut arguments: Vec<Expr>,
        kinds: &[SqlType],
        span: Span,
    ) -> Option<(Expr, SqlType)> {
        let Some(found) = Match::best(name, kinds, self.version()) else {
            self.no_signature(name, kinds, span);
            return None;
        };
        self.convert_arguments(&found, arguments.iter_mut(), kinds);
        let value = match found.signature.template {
            Some(_) => self.fill(&found, &arguments, None),
            None => call(name, arguments, span),
        };
        Some((value, found.columns().next().unwrap_or_default().1))
    }

    /// Like [`called`](Self::called), with NULL in place of what has no translation.
    pub(super) fn required(
        &mut self,
        name: &str,
        arguments: Vec<Expr>,
        kinds: &[SqlType],
    ) -> (Expr, SqlType) {
        let span = Span::union_iter(arguments.iter().map(Expr::span));
        self.called(name, arguments, kinds, span)
            .unwrap_or_else(|| (Expr::value(Value::Null), SqlType::Other))
    }

    pub(super) fn no_signature(&mut self, name: &str, kinds: &[SqlType], span: Span) {
        let what = if name.starts_with(char::is_alphabetic) { "function" } else { "operator" };
        let kinds: Vec<_> = kinds.iter().map(SqlType::to_string).collect();
        let message = format!("there is no {what} {name} for ({})", kinds.join(", "));
        let error = SqlError::at(SqlErrorCode::UnknownFunction, span, message);
        self.errors.push(error.with_help("cast the arguments to other types"));
    }

    pub(super) fn convert_arguments<'e>(
        &mut self,
        found: &Match,
        arguments: impl Iterator<Item = &'e mut Expr>,
        kinds: &[SqlType],
    ) {
        for (index, (argument, kind)) in arguments.zip(kinds).enumerate() {
            match (found.signature.parameter(index), found.wanted(index)) {
                (Parameter::Shared { .. }, Some(wanted)) => {
                    self.give_type(argument, kind, &wanted);
                    self.match_float(argument, kind, &wanted, Purpose::Value);
                    match_padding(argument, kind, &wanted);
                }
                (_, Some(SqlType::Text))
                    if index == 0
                        && matches!(kind, SqlType::Bpchar(_))
                        && KEEP_PADDING.contains(&found.signature.name) =>
                {
                    pad(argument, kind);
                }
                // A function that reads JSON checks it, and binding converts what only it knows.
                (_, Some(SqlType::Json)) if kind.is_text() => {}
                (_, Some(wanted)) if *kind == SqlType::Other && wanted != SqlType::Jsonb => {}
                (_, Some(wanted)) => self.convert(argument, kind, &wanted),
                (Parameter::String, _) => self.convert(argument, kind, &SqlType::Text),
                (Parameter::Output, _) => *argument = self.output(taken(argument), kind),
                (Parameter::Outputs, _) => {
                    self.give_type(argument, kind, &SqlType::Text.array());
                    *argument = self.outputs(taken(argument), kind);
                }
                (Parameter::ToJson | Parameter::Record, _) => {
                    *argument = self.to_json(taken(argument), kind);
                }
                _ => {}
            }
        }
    }

    pub(super) fn fill(&self, found: &Match, arguments: &[Expr], call: Option<&Function>) -> Expr {
        let (arguments, rest) = arguments.split_at(found.signature.fixed_count());
        Template { context: self.context, arguments, rest, call }
            .fill(found.signature.template.unwrap_or("$0"))
    }

    /// Asks a scalar function that PostgreSQL lacks, or that is the same in it, for its type.
    fn built_in_kind(&self, function: &mut Function, name: &str, kinds: &[SqlType]) -> SqlType {
        let found = self.context.functions.scalar(function_for(name, self.context.semantics()));
        let Some(found) = found.filter(|_| !kinds.iter().any(|it| *it.leaf() == SqlType::Other))
        else {
            return SqlType::Other;
        };
        let fields: Vec<_> =
            kinds.iter().map(|kind| Arc::new(Field::new("", kind.arrow(), true))).collect();
        let literals: Vec<_> =
            values(function).map(|it| string(it).map(ScalarValue::from)).collect();
        let literals: Vec<_> = literals.iter().map(Option::as_ref).collect();
        let result = fields_with_udf(&fields, &*found).and_then(|fields| {
            found.return_field_from_args(ReturnFieldArgs {
                arg_fields: &fields,
                scalar_arguments: &literals,
            })
        });
        match result.map_or(SqlType::Other, |field| SqlType::of_arrow(field.data_type())) {
            SqlType::Numeric if !kinds.contains(&SqlType::Numeric) => SqlType::Decimal,
            kind => kind,
        }
    }
}

/// Returns the arguments of a call that are expressions, and then the values of WITHIN GROUP.
pub(super) fn values(function: &mut Function) -> impl Iterator<Item = &mut Expr> {
    let arguments = match &mut function.args {
        FunctionArguments::List(list) => &mut list.args[..],
        FunctionArguments::None | FunctionArguments::Subquery(_) => &mut [],
    };
    let arguments = arguments.iter_mut().filter_map(|argument| {
        let (FunctionArg::Unnamed(arg)
        | FunctionArg::Named { arg, .. }
        | FunctionArg::ExprNamed { arg, .. }) = argument;
        if let FunctionArgExpr::Expr(expr) = arg { Some(expr) } else { None }
    });
    arguments.chain(function.within_group.iter_mut().map(|key| &mut key.expr))
}

/// Gives a call of `make_interval` all its arguments, by position.
fn order_interval_fields(function: &mut Function) {
    let FunctionArguments::List(list) = &mut function.args else { return };
    let mut ordered =
        vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(number(0))); INTERVAL_FIELDS.len()];
    for (index, argument) in list.args.iter().enumerate() {
        let (place, value) = match argument {
            FunctionArg::Named { name, arg, .. } => (
                INTERVAL_FIELDS.iter().position(|field| field.eq_ignore_ascii_case(&name.value)),
                arg,
            ),
            FunctionArg::Unnamed(arg) => (Some(index), arg),
            FunctionArg::ExprNamed { .. } => return,
        };
        // An unknown name makes the call fit no signature.
        let Some(place) = place.and_then(|place| ordered.get_mut(place)) else {
            return list.args.clear();
        };
        *place = FunctionArg::Unnamed(value.clone());
    }
    list.args = ordered;
}
