//! Fills the templates of `signatures.txt`, and those of casts.

use std::fmt::Display;
use std::ops::ControlFlow;

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sql_type::{MICROTIME, SqlType};
use rainstorm_parser::parse::{custom_type, snippet};
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArgumentClause, FunctionArguments, OrderByExpr,
    OrderByOptions, Value, VisitorMut,
};

use crate::context::QueryContext;
use crate::resolve::Resolver;
use crate::resolve::expression::plain_arguments;

impl Resolver<'_> {
    /// Fills a template without aggregates.
    pub(super) fn filled(&self, template: &str, arguments: &[Expr]) -> Expr {
        Template { context: self.context, arguments, rest: &[], call: None }.fill(template)
    }
}

/// What a template is filled with.
pub(super) struct Template<'a> {
    pub(super) context: QueryContext<'a>,
    pub(super) arguments: &'a [Expr],
    pub(super) rest: &'a [Expr],
    /// The call whose clauses the aggregates and window functions get.
    pub(super) call: Option<&'a Function>,
}

impl Template<'_> {
    pub(super) fn fill(mut self, template: &str) -> Expr {
        let mut expr = snippet::parse_expression(template);
        let _ = visit_mut(&mut expr, &mut self);
        // A sum binds as tightly as what it replaces, and a watermark must show its delay.
        if matches!(expr, Expr::BinaryOp { op: BinaryOperator::Plus | BinaryOperator::Minus, .. }) {
            expr
        } else {
            operand(expr)
        }
    }

    fn has_microtime(&self) -> bool {
        self.context.is_postgres() && self.context.semantics().version >= SemanticsVersion::V5
    }

    fn add_clauses(&self, function: &mut Function) {
        let (name, functions) = (function.name.to_string(), self.context.functions);
        let takes_clauses =
            functions.aggregate(&name).is_some() || functions.window(&name).is_some();
        let Some(call) = self.call.filter(|_| takes_clauses) else { return };
        function.filter.clone_from(&call.filter);
        function.over.clone_from(&call.over);
        if let (FunctionArguments::List(own), FunctionArguments::List(list)) =
            (&mut function.args, &call.args)
        {
            own.duplicate_treatment = list.duplicate_treatment;
            own.clauses.clone_from(&list.clauses);
        }
        order_distinct_values(function);
    }
}

impl VisitorMut for Template<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Array(array) if array.elem.first().and_then(placeholder) == Some("rest") => {
                array.elem = self.rest.to_vec();
            }
            Expr::Function(function) => self.add_clauses(function),
            Expr::Cast { data_type, .. }
                if self.has_microtime() && data_type.to_string() == "TIME" =>
            {
                *data_type = custom_type(SqlType::Time(None).exact_sql(&MICROTIME));
            }
            _ if placeholder(expr) == Some("zone") => {
                *expr = text(&self.context.semantics().zone.to_string());
            }
            _ => {
                let index = placeholder(expr).and_then(|name| name.parse::<usize>().ok());
                if let Some(argument) = index.and_then(|index| self.arguments.get(index)) {
                    *expr = operand(argument.clone());
                }
            }
        }
        ControlFlow::Continue(())
    }
}

/// Orders the values of an aggregate with DISTINCT, as PostgreSQL's way to find them does.
pub(super) fn order_distinct_values(function: &mut Function) {
    let is_ordered =
        ["array_agg", "string_agg"].contains(&&*function.name.to_string().to_lowercase());
    let value = plain_arguments(&function.args).and_then(|arguments| arguments.into_iter().next());
    if let (FunctionArguments::List(list), Some(expr)) = (&mut function.args, value)
        && is_ordered
        && list.duplicate_treatment.is_some()
        && list.clauses.is_empty()
    {
        let options = OrderByOptions { asc: None, nulls_first: Some(false) };
        list.clauses.push(FunctionArgumentClause::OrderBy(vec![OrderByExpr {
            expr,
            options,
            with_fill: None,
        }]));
    }
}

fn placeholder(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    let Value::Placeholder(name) = &value.value else { return None };
    name.strip_prefix('$')
}

/// Puts an expression in parentheses unless it needs none. Definitions are stored as text.
pub(super) fn operand(expr: Expr) -> Expr {
    match expr {
        Expr::Identifier(_)
        | Expr::CompoundIdentifier(_)
        | Expr::Value(_)
        | Expr::Function(_)
        | Expr::Cast { .. }
        | Expr::Nested(_)
        | Expr::Array(_)
        | Expr::Interval(_)
        | Expr::Subquery(_) => expr,
        _ => Expr::Nested(Box::new(expr)),
    }
}

pub(super) fn text(value: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(value.to_owned()))
}

pub(super) fn number(value: impl Display) -> Expr {
    Expr::value(Value::Number(format!("{value}"), false))
}

pub(super) fn taken(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, Expr::value(Value::Null))
}

/// Returns the literal that an expression is, perhaps in parentheses.
pub(super) fn literal(expr: &Expr) -> Option<&Value> {
    match expr {
        Expr::Nested(inner) => literal(inner),
        Expr::Value(value) => Some(&value.value),
        _ => None,
    }
}

/// Returns the value of a string literal.
pub(super) fn string(expr: &Expr) -> Option<&str> {
    match literal(expr)? {
        Value::SingleQuotedString(text) | Value::UnicodeStringLiteral(text) => Some(text),
        _ => None,
    }
}
