//! Resolves the columns and functions in an expression, and desugars it.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use rainstorm_catalog::syntax::pin::{Pin, is_marker};
use rainstorm_functions::{
    Arithmetic, CHECKED_CHAIN, CHECKED_CONCAT, Registry, STAGED, WIDE_SUM, WRAPPING_SUM,
    is_non_deterministic,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, counted, nondeterministic_twice, suggest};
use rainstorm_parser::parse::interval;
use rainstorm_parser::parse::names::WINDOW_FUNCTIONS;
use rainstorm_parser::parse::pattern::PATTERN_FUNCTIONS;
use rainstorm_parser::syntax::ObjectKind;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{
    AccessExpr, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Ident, ObjectNamePart, Query, Spanned, Value, ValueWithSpan, VisitorMut,
};
use sqlparser::tokenizer::Span;

use super::Resolver;
use super::desugar::comparison::{rewrite_constant, rewrite_symmetric, rewrite_value_lists};
use super::desugar::dates::{rewrite_overlaps, rewrite_rounding};
use super::desugar::expansion::{
    can_stay_unexpanded, check_nodes, definition_of, expanded_body, expanded_nodes,
    has_large_operands, leave_unexpanded, nodes,
};
use super::desugar::functions::{
    RENAMED_FUNCTIONS, REWRITTEN_FUNCTIONS, quote_unit, rename, rewrite_call, rewrite_quantified,
};
use super::desugar::like::rewrite_escape;
use super::desugar::literal::rewrite_literal;
use super::desugar::{frame, group_concat, json, tuples, whole_row};
use super::flink_functions::refuse_function;
use super::names::{call_for_outer_elements, column_of_relation, of_merged};
use super::postgres::take_resolved_mark;
use super::scope::Scope;

/// Other functions that binding knows without a registry.
const SPECIAL_FUNCTIONS: &[&str] = &[
    "TUMBLE_START",
    "TUMBLE_END",
    "TUMBLE_ROWTIME",
    "TUMBLE_PROCTIME",
    "HOP_START",
    "HOP_END",
    "HOP_ROWTIME",
    "HOP_PROCTIME",
    "SESSION_START",
    "SESSION_END",
    "SESSION_ROWTIME",
    "SESSION_PROCTIME",
    "GROUPING",
    "UNNEST",
    "STRUCT",
    "ROW",
];

/// Resolves the expressions of a part of a statement in one scope. Subqueries are resolved in their
/// own scopes.
pub(super) struct ExpressionVisitor<'r, 'a, 's> {
    resolver: &'r mut Resolver<'a>,
    scope: &'s Scope<'s>,
    /// The number of enclosing subqueries, which are already resolved.
    depth: usize,
    /// The positions of names that are field accesses and not columns.
    fields: BTreeSet<(u64, u64)>,
}

impl<'r, 'a, 's> ExpressionVisitor<'r, 'a, 's> {
    pub(super) fn new(resolver: &'r mut Resolver<'a>, scope: &'s Scope<'s>) -> Self {
        Self { resolver, scope, depth: 0, fields: BTreeSet::new() }
    }
}

impl VisitorMut for ExpressionVisitor<'_, '_, '_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if self.depth == 0 && !take_resolved_mark(query) {
            self.resolver.query(query, Some(self.scope));
        }
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _query: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.depth > 0 {
            return ControlFlow::Continue(());
        }
        if matches!(expr, Expr::Identifier(name) if !self.fields.contains(&place(name.span))) {
            rewrite_constant(expr, self.scope);
        }
        if let Expr::Function(Function { name, .. }) = &*expr
            && let [ObjectNamePart::Identifier(name)] = &name.0[..]
            && name.value.eq_ignore_ascii_case("group_concat")
            && self.resolver.context.session.function(&name.value).is_none()
        {
            group_concat::rewrite(expr, self.scope);
        }
        self.resolver.errors.extend(json::resolve(self.resolver.context, expr).err());
        match expr {
            Expr::Identifier(name) if !self.fields.contains(&place(name.span)) => {
                self.resolver.identifier(name, self.scope);
                if let Some(qualified) = of_merged(name, self.scope) {
                    *expr = qualified;
                }
            }
            Expr::CompoundIdentifier(_) => {
                self.resolver.compound_identifier(expr, self.scope);
            }
            Expr::CompoundFieldAccess { root, access_chain } => {
                column_of_relation(root, access_chain, self.scope);
                for access in access_chain {
                    if let AccessExpr::Dot(Expr::Identifier(name)) = access {
                        self.fields.insert(place(name.span));
                    }
                }
            }
            Expr::InSubquery { expr, .. } => self.resolver.no_outer_operand(expr, self.scope),
            Expr::Like { .. } | Expr::ILike { .. } => {
                self.resolver.errors.extend(rewrite_escape(expr).err());
            }
            Expr::Function(function) => {
                if self.resolver.context.session.function(&function.name.to_string()).is_none() {
                    rename(function);
                }
                self.resolver.function_name(function);
                self.resolver.python_call(function);
                self.resolver.distinct_rows(function);
                whole_row::count_matched(function, self.scope);
                self.resolver.of_single_values(function);
                quote_unit(function);
                self.resolver.errors.extend(frame::of_call(function).err());
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.depth > 0 {
            return ControlFlow::Continue(());
        }
        if let Expr::CompoundFieldAccess { access_chain, .. } = expr {
            access_chain.iter_mut().for_each(quote_field);
        }
        if let Expr::Function(call) = expr {
            tuples::count_as_one(call);
        }
        if self.resolver.corrects_relations() {
            call_for_outer_elements(expr, self.scope);
        }
        if self.resolver.leaves_unexpanded(expr) {
            leave_unexpanded(expr);
            return ControlFlow::Continue(());
        }
        let rewritten = match &*expr {
            Expr::InSubquery { expr, subquery, negated } if let Expr::Tuple(values) = &**expr => {
                let test =
                    tuples::is_in(values, subquery, *negated, self.resolver.context.functions);
                test.map_err(|error| self.resolver.errors.push(error)).ok()
            }
            Expr::Function(function) => self.resolver.rewrite(function),
            other if let Some(overlaps) = rewrite_overlaps(other) => {
                overlaps.map_err(|error| self.resolver.errors.push(error)).ok()
            }
            other => rewrite_rounding(other, self.resolver.context.semantics().dialect)
                .or_else(|| rewrite_symmetric(other))
                .or_else(|| rewrite_value_lists(other))
                .or_else(|| rewrite_quantified(other))
                .or_else(|| tuples::rewrite_comparison(other))
                .or_else(|| rewrite_literal(other))
                .or_else(|| interval::multiply(other)),
        };
        if let Some(rewritten) = rewritten {
            if let Err(error) = check_nodes(nodes(&rewritten), expr) {
                self.resolver.errors.push(error);
                *expr = Expr::value(Value::Null);
                return ControlFlow::Continue(());
            }
            self.resolver.check_no_random_copies(expr, &rewritten);
            *expr = rewritten;
        }
        ControlFlow::Continue(())
    }
}

/// Rewrites the name in a field access to a string literal, as DataFusion expects.
pub(super) fn quote_field(access: &mut AccessExpr) {
    if let AccessExpr::Dot(field) = access
        && let Expr::Identifier(name) = field
    {
        let value = Value::SingleQuotedString(name.value.clone());
        *field = Expr::Value(ValueWithSpan { value, span: name.span });
    }
}

fn place(span: Span) -> (u64, u64) {
    (span.start.line, span.start.column)
}

impl Resolver<'_> {
    /// Reports a function that does not exist.
    fn function_name(&mut self, function: &Function) {
        let [ObjectNamePart::Identifier(name)] = function.name.0.as_slice() else { return };
        let functions = self.context.functions;
        let known = self.context.session.function(&name.value).is_some()
            || is_built_in(functions, &name.value)
            || self.is_catalog_function(&name.value)
            || is_marker(&name.value);
        if has_wildcard(&function.args) && !name.value.eq_ignore_ascii_case("count") {
            let message = format!("{} does not take *", name.value.to_uppercase());
            let error = SqlError::at(SqlErrorCode::Type, name.span, message);
            self.errors.push(error.with_help("only COUNT takes *"));
        }
        let ranks = self.context.session.function(&name.value).is_none()
            && functions.window(&name.value).is_some()
            && functions.scalar(&name.value).is_none()
            && functions.aggregate(&name.value).is_none();
        if ranks && function.over.is_none() {
            let message = format!("{} without OVER is not supported", name.value.to_uppercase());
            self.errors.push(SqlError::at(SqlErrorCode::Unsupported, name.span, message));
        }
        if known || (self.is_in_pattern && PATTERN_FUNCTIONS.contains(&&*name.value.to_uppercase()))
        {
            return;
        }
        if let Some(refusal) = refuse_function(&name.value, name.span) {
            self.errors.push(refusal);
            return;
        }
        let upper: Vec<String> = functions.names().iter().map(|name| name.to_uppercase()).collect();
        let own: Vec<String> =
            self.context.session.functions().map(|function| function.name.clone()).collect();
        let candidates = upper.iter().chain(&own).map(String::as_str).chain(special_functions());
        let message = format!("there is no function '{}'", name.value);
        let error = SqlError::at(SqlErrorCode::UnknownFunction, name.span, message);
        let unreadable = self.context.session.unreadable(ObjectKind::Function, &name.value);
        let error = error.with_suggestion(suggest(&name.value, candidates));
        self.errors.push(error.with_better_help(unreadable));
    }

    /// Rejects `count(DISTINCT *)`, which DataFusion treats as a distinct count of a constant.
    fn distinct_rows(&mut self, function: &Function) {
        let FunctionArguments::List(list) = &function.args else { return };
        let rows = list.args.iter().find_map(|argument| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(_)) => None,
            FunctionArg::Unnamed(rows) => Some(rows),
            _ => None,
        });
        if let (Some(DuplicateTreatment::Distinct), Some(rows)) = (list.duplicate_treatment, rows) {
            let message = format!("{}(DISTINCT {rows}) is not supported", function.name);
            let error = SqlError::at(SqlErrorCode::Unsupported, function.name.span(), message);
            self.errors.push(error.with_help("name one column"));
        }
    }

    /// Rejects FILTER and DISTINCT on scalar functions, which DataFusion ignores.
    fn of_single_values(&mut self, function: &Function) {
        let name = function.name.to_string();
        let functions = self.context.functions;
        if functions.aggregate(&name).is_some() || functions.window(&name).is_some() {
            return;
        }
        let is_distinct = matches!(&function.args, FunctionArguments::List(list)
            if list.duplicate_treatment == Some(DuplicateTreatment::Distinct));
        let clause = match (&function.filter, is_distinct) {
            (Some(_), _) => "FILTER",
            (None, true) => "DISTINCT",
            (None, false) => return,
        };
        let message = format!(
            "{} is not an aggregate function and does not accept {clause}",
            name.to_uppercase()
        );
        self.errors.push(SqlError::at(SqlErrorCode::Type, function.name.span(), message));
    }

    /// Returns whether the binder is to expand an expression, so that its operands are not copied.
    fn leaves_unexpanded(&self, expr: &Expr) -> bool {
        let has_its_arguments = || match expr {
            Expr::Function(call) => definition_of(self.context, call)
                .zip(plain_arguments(&call.args))
                .is_some_and(|(definition, arguments)| definition.args.len() == arguments.len()),
            _ => true,
        };
        !self.is_stored
            && can_stay_unexpanded(self.context, expr)
            && has_large_operands(expr)
            && has_its_arguments()
    }

    /// Inlines a SQL function, or rewrites a call that is shorthand for another expression.
    fn rewrite(&mut self, function: &Function) -> Option<Expr> {
        if let Some(expanded) = self.expand(function) {
            return Some(expanded);
        }
        let rewritten = rewrite_call(function, self.context.semantics().dialect)?;
        rewritten.map_err(|error| self.errors.push(error)).ok()
    }

    /// Rejects an expression whose rewrite would duplicate a call of RANDOM or UUID.
    fn check_no_random_copies(&mut self, written: &Expr, rewritten: &Expr) {
        let given = self.draws(written);
        if given == 0 {
            return;
        }
        let definition = match written {
            Expr::Function(call) => self.context.session.function(&call.name.to_string()),
            _ => None,
        };
        let own = definition.map_or(0, |definition| self.draws(&definition.body));
        if self.draws(rewritten) > given + own {
            self.errors.push(nondeterministic_twice(written.span()));
        }
    }

    fn draws(&self, expr: &Expr) -> usize {
        let mut count = 0;
        let _ = visit_expressions(expr, |part| {
            if let Expr::Function(call) = part {
                let function = self.context.functions.scalar(&call.name.to_string());
                count +=
                    usize::from(function.is_some_and(|function| is_non_deterministic(&function)));
            }
            ControlFlow::<()>::Continue(())
        });
        count
    }

    /// Inlines a call of a SQL function.
    fn expand(&mut self, function: &Function) -> Option<Expr> {
        let definition = definition_of(self.context, function)?;
        let arguments = plain_arguments(&function.args)?;
        if arguments.len() != definition.args.len() {
            let message = format!(
                "function '{}' takes {}, not {}",
                definition.name,
                counted(definition.args.len(), "argument"),
                arguments.len()
            );
            self.errors.push(SqlError::at(SqlErrorCode::Type, function.name.span(), message));
            return None;
        }
        if let Err(error) = check_nodes(expanded_nodes(definition, &arguments), &function.name) {
            self.errors.push(error);
            return Some(Expr::value(Value::Null));
        }
        let (pin, _) = definition.pinned_body();
        // A computed column is read in any time zone.
        let is_pinned = pin != Pin::of(self.context.semantics())
            || self.is_stored && pin.zone != Pin::IMPLICIT.zone;
        Some(expanded_body(definition, &arguments, is_pinned))
    }
}

/// Functions that the registry does not have.
fn special_functions<'a>() -> impl Iterator<Item = &'a str> {
    let rewritten = REWRITTEN_FUNCTIONS.iter().map(|(name, _)| *name);
    let renamed = RENAMED_FUNCTIONS.iter().chain(json::JSON_CONSTRUCTORS).map(|(name, _)| *name);
    WINDOW_FUNCTIONS.iter().chain(SPECIAL_FUNCTIONS).copied().chain(rewritten).chain(renamed)
}

/// Returns whether a name is that of a built-in function.
pub fn is_built_in(functions: &Registry, name: &str) -> bool {
    // Internal functions that replace operators cannot be called from SQL.
    let name = &name.to_lowercase();
    if Arithmetic::of(name).is_some()
        || rainstorm_functions::exact::is_exact_variant(name)
        || [CHECKED_CHAIN, CHECKED_CONCAT, STAGED, WIDE_SUM, WRAPPING_SUM].contains(&name.as_str())
    {
        return false;
    }
    functions.scalar(name).is_some()
        || functions.aggregate(name).is_some()
        || functions.window(name).is_some()
        || special_functions().any(|known| known.eq_ignore_ascii_case(name))
}

fn has_wildcard(arguments: &FunctionArguments) -> bool {
    let FunctionArguments::List(list) = arguments else { return false };
    let is_wildcard = |argument: &FunctionArg| {
        matches!(argument, FunctionArg::Unnamed(FunctionArgExpr::Wildcard))
    };
    list.args.iter().any(is_wildcard)
}

pub(super) fn plain_arguments(arguments: &FunctionArguments) -> Option<Vec<Expr>> {
    match arguments {
        FunctionArguments::None => Some(Vec::new()),
        FunctionArguments::Subquery(_) => None,
        FunctionArguments::List(list) => list
            .args
            .iter()
            .map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr.clone()),
                _ => None,
            })
            .collect(),
    }
}

pub(super) fn with_fields(root: Expr, fields: &[Ident]) -> Expr {
    if fields.is_empty() {
        return root;
    }
    let dot = |field: &Ident| {
        let mut access = AccessExpr::Dot(Expr::Identifier(field.clone()));
        quote_field(&mut access);
        access
    };
    Expr::CompoundFieldAccess {
        root: Box::new(root),
        access_chain: fields.iter().map(dot).collect(),
    }
}
