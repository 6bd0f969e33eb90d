//! Expansions that copy their operands: SQL functions, and `CEIL(time TO unit)`.
//!
//! Nesting them makes the syntax tree exponential. In a query, a call with large operands is left
//! unexpanded; the binder expands it after it has replaced the operands with references.

use std::ops::ControlFlow;

use arrow::datatypes::DataType;
use rainstorm_catalog::FunctionDefinition;
use rainstorm_catalog::syntax::pin::{Pin, has_pin, of_caller};
use rainstorm_parser::error::{SqlError, unsupported};
use rainstorm_parser::parse::{cast, named_type};
use rainstorm_parser::visit::{visit_expressions, visit_mut};
use sqlparser::ast::{
    CeilFloorKind, DateTimeField, Expr, Function, Ident, ObjectNamePart, Spanned, Visit, VisitorMut,
};

use super::dates::rewrite_rounding;
use super::json::rewrite_json;
use crate::context::QueryContext;
use crate::resolve::expression::{plain_arguments, with_fields};

/// Operands with more nodes than this are not copied in a query.
const COPIED_NODES_MAX: usize = 1000;

/// The maximum number of nodes that an expression may expand to.
const EXPANDED_NODES_MAX: usize = 200_000;

/// The quote, which no script can write, around the name of a call that is left to the binder. An
/// inlined body may call a built-in function whose name a SQL function has taken since.
const UNEXPANDED: char = '[';

/// Marks an expression as left for the binder to expand.
pub(in crate::resolve) fn leave_unexpanded(expr: &mut Expr) {
    if let Expr::Function(call) = expr
        && let [ObjectNamePart::Identifier(name)] = call.name.0.as_mut_slice()
    {
        name.quote_style = Some(UNEXPANDED);
    }
}

/// Returns whether an expression was left for [`expansion`] to expand.
pub(crate) fn is_unexpanded(context: QueryContext<'_>, expr: &Expr) -> bool {
    let is_marked = |call: &Function| {
        let name = call.name.0.first().and_then(ObjectNamePart::as_ident);
        name.is_some_and(|name| name.quote_style == Some(UNEXPANDED))
    };
    !matches!(expr, Expr::Function(call) if !is_marked(call)) && can_stay_unexpanded(context, expr)
}

/// Returns whether an expression is of a kind that [`expansion`] expands. That does not include
/// pins, which the binder has handled by then.
pub(in crate::resolve) fn can_stay_unexpanded(context: QueryContext<'_>, expr: &Expr) -> bool {
    match expr {
        Expr::Function(call) => definition_of(context, call).is_some_and(|definition| {
            let (pin, body) = definition.pinned_body();
            pin == Pin::of(context.semantics()) && !has_pin(body)
        }),
        Expr::Ceil { field: CeilFloorKind::DateTimeField(field), .. } => {
            *field != DateTimeField::NoDateTime
        }
        _ => false,
    }
}

/// Returns the expansion of an expression that was left unexpanded.
pub(crate) fn expansion(context: QueryContext<'_>, expr: &Expr) -> Option<Expr> {
    let Expr::Function(call) = expr else {
        return rewrite_rounding(expr, context.semantics().dialect);
    };
    let mut body =
        expanded_body(definition_of(context, call)?, &plain_arguments(&call.args)?, false);
    rewrite_json(context, &mut body);
    Some(body)
}

pub(in crate::resolve) fn definition_of<'a>(
    context: QueryContext<'a>,
    call: &Function,
) -> Option<&'a FunctionDefinition> {
    let [ObjectNamePart::Identifier(name)] = call.name.0.as_slice() else { return None };
    context.session.function(&name.value).map(AsRef::as_ref).filter(|it| it.python.is_none())
}

/// Returns whether the operands of an expression are too large to be copied in a query.
pub(in crate::resolve) fn has_large_operands(expr: &Expr) -> bool {
    nodes(expr) > COPIED_NODES_MAX
}

/// Returns the number of nodes that a call expands to, without expanding it.
pub(in crate::resolve) fn expanded_nodes(
    definition: &FunctionDefinition,
    arguments: &[Expr],
) -> usize {
    let sizes: Vec<usize> = arguments.iter().map(nodes).collect();
    let mut count = 0;
    let _ = visit_expressions(&*definition.body, |part| {
        count += parameter(definition, part).map_or(1, |(index, _)| sizes[index]);
        ControlFlow::<()>::Continue(())
    });
    count
}

/// Rejects an expression that expands to too many nodes.
///
/// # Errors
/// `Unsupported`, naming the limit.
pub(in crate::resolve) fn check_nodes(
    count: usize,
    written: &impl Spanned,
) -> Result<(), SqlError> {
    if count <= EXPANDED_NODES_MAX {
        return Ok(());
    }
    let message = format!(
        "an expression that expands to more than {EXPANDED_NODES_MAX} terms is not supported"
    );
    Err(unsupported(written.span(), message).with_help("compute a part of it in a subquery"))
}

/// Counts the expressions in a tree.
pub(in crate::resolve) fn nodes(tree: &impl Visit) -> usize {
    let mut count = 0;
    let _ = visit_expressions(tree, |_| {
        count += 1;
        ControlFlow::<()>::Continue(())
    });
    count
}

/// Returns the body of a function with arguments in place of its parameters. If it `is_pinned`, the
/// body keeps the function's dialect and time zone, and the arguments keep the caller's.
pub(in crate::resolve) fn expanded_body(
    definition: &FunctionDefinition,
    arguments: &[Expr],
    is_pinned: bool,
) -> Expr {
    let (pin, body) = definition.pinned_body();
    let mut body = body.clone();
    let _ = visit_mut(&mut body, &mut Substitution { definition, arguments, is_pinned });
    let body = nested_cast(body, &definition.return_type);
    if is_pinned { pin.wrap(body) } else { body }
}

/// Returns the index of the parameter that an expression names, and the fields that it selects.
fn parameter<'a>(definition: &FunctionDefinition, expr: &'a Expr) -> Option<(usize, &'a [Ident])> {
    let (first, fields) = match expr {
        Expr::Identifier(name) => (name, &[][..]),
        Expr::CompoundIdentifier(names) => names.split_first()?,
        _ => return None,
    };
    Some((definition.args.iter().position(|(known, _)| *known == first.value)?, fields))
}

fn nested_cast(expr: Expr, data_type: &DataType) -> Expr {
    cast(Expr::Nested(Box::new(expr)), named_type(data_type))
}

/// Substitutes arguments for a function's parameters.
struct Substitution<'a> {
    definition: &'a FunctionDefinition,
    arguments: &'a [Expr],
    is_pinned: bool,
}

impl VisitorMut for Substitution<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some((index, fields)) = parameter(self.definition, expr) {
            let argument =
                nested_cast(self.arguments[index].clone(), &self.definition.args[index].1);
            let argument = if self.is_pinned { of_caller(argument) } else { argument };
            *expr = with_fields(argument, fields);
        }
        ControlFlow::Continue(())
    }
}
