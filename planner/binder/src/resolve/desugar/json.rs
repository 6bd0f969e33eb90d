//! Checks JSON syntax, and rewrites it to calls with plain arguments.
//!
//! Aggregates are rewritten while a query is resolved. All other syntax stays as it was written
//! until it is bound, because it may be stored.

use arrow::datatypes::DataType;
use rainstorm_core::wording::json::{
    ABSENT_ON_NULL, IS_JSON, JSON_ARRAY_TEXT, JSON_ARRAYAGG_TEXT, JSON_GET, JSON_GET_TEXT,
    JSON_OBJECT_TEXT, JSON_OBJECTAGG_TEXT, JSON_QUERY_ARRAY, NULL_ON_NULL,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, unsupported};
use rainstorm_parser::parse::json::{Behavior, Clauses, JsonFunction, as_json_test};
use rainstorm_parser::parse::{call, cast, custom_type, type_from_text};
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, Ident, JsonNullClause, ObjectName, ObjectNamePart,
    Spanned, UnaryOperator, Value, VisitMut,
};
use sqlparser::tokenizer::Span;

use crate::context::QueryContext;
use crate::resolve::expression::plain_arguments;

/// The functions that the registry has only in their rewritten form, each with a function of the
/// same kind that it calls.
pub const JSON_CONSTRUCTORS: &[(&str, &str)] = &[
    ("JSON_ARRAY", JSON_ARRAY_TEXT),
    ("JSON_ARRAYAGG", "array_agg"),
    ("JSON_OBJECT", JSON_OBJECT_TEXT),
    ("JSON_OBJECTAGG", "array_agg"),
];

/// A call of a built-in function with JSON syntax.
struct JsonCall<'a> {
    function: JsonFunction,
    name: &'a Ident,
    list: &'a FunctionArgumentList,
}

impl<'a> JsonCall<'a> {
    fn of(context: QueryContext<'_>, call: &'a Function) -> Option<Self> {
        let (name, FunctionArguments::List(list)) = (built_in_name(context, call)?, &call.args)
        else {
            return None;
        };
        Some(Self { function: JsonFunction::named(&name.value)?, name, list })
    }

    /// Returns the arguments in their order. A member is two of them.
    fn arguments(&self) -> Vec<&'a Expr> {
        let parts = self.list.args.iter().flat_map(|argument| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => [None, Some(value)],
            FunctionArg::ExprNamed { name, arg: FunctionArgExpr::Expr(value), .. } => {
                [Some(name), Some(value)]
            }
            _ => [None, None],
        });
        parts.flatten().collect()
    }

    /// Returns the ON NULL clause as an argument.
    fn on_null(&self) -> Expr {
        let written = self.list.clauses.iter().find_map(|clause| match clause {
            FunctionArgumentClause::JsonNullClause(clause) => Some(clause),
            _ => None,
        });
        text(match (written, self.function) {
            (Some(JsonNullClause::NullOnNull), _) | (None, JsonFunction::Object) => NULL_ON_NULL,
            _ => ABSENT_ON_NULL,
        })
    }

    fn check(&self) -> Result<(), SqlError> {
        let arguments = self.arguments();
        let is_named = |argument: &FunctionArg| matches!(argument, FunctionArg::ExprNamed { .. });
        let is_mixed = self.list.args.iter().any(is_named) && !self.list.args.iter().all(is_named);
        let takes = match (self.function, arguments.as_slice()) {
            (JsonFunction::Value | JsonFunction::Query | JsonFunction::Exists, [_, path]) => {
                return self.check_clauses(&Clauses::detach(path).1);
            }
            (JsonFunction::Array, _)
            | (JsonFunction::ArrayAgg, [_])
            | (JsonFunction::ObjectAgg, [_, _]) => return Ok(()),
            (JsonFunction::Object, all) if all.len() % 2 == 0 && !is_mixed => return Ok(()),
            (JsonFunction::Object, _) => "a value for each key, as in 'a' VALUE 1, 'b' VALUE 2",
            (JsonFunction::ObjectAgg, _) => "one key and one value, as in k VALUE v",
            (JsonFunction::ArrayAgg, _) => "one argument",
            _ => "a document and a path",
        };
        let message = format!("{} takes {takes}", self.name.value.to_uppercase());
        Err(SqlError::at(SqlErrorCode::Type, self.name.span, message))
    }

    fn check_clauses(&self, clauses: &Clauses) -> Result<(), SqlError> {
        let Some((declared, span)) = &clauses.returning else { return Ok(()) };
        let name = self.name.value.to_uppercase();
        let refuse = |what: &str, help: &str| {
            Err(unsupported(*span, format!("{name} with {what} is not supported")).with_help(help))
        };
        let returning = format!("RETURNING {declared}");
        let mut behaviors = [&clauses.on_empty, &clauses.on_error].into_iter().flatten();
        match (self.function, type_from_text(declared).unwrap_or(DataType::Null)) {
            (_, DataType::Utf8View) => Ok(()),
            (JsonFunction::Query, DataType::List(item)) if item.data_type().is_string() => {
                if behaviors.any(|behavior| behavior.words == "EMPTY OBJECT") {
                    return refuse(&format!("{returning} and EMPTY OBJECT"), "use EMPTY ARRAY");
                }
                Ok(())
            }
            (JsonFunction::Query, _) => {
                refuse(&returning, "return STRING or ARRAY<STRING>, and cast the result")
            }
            (_, nested) if nested.is_nested() => refuse(&returning, "use JSON_QUERY"),
            (_, DataType::Binary | DataType::Timestamp(_, Some(_))) => {
                refuse(&returning, "return a STRING, and convert it")
            }
            _ => Ok(()),
        }
    }
}

fn built_in_name<'a>(context: QueryContext<'_>, call: &'a Function) -> Option<&'a Ident> {
    let [ObjectNamePart::Identifier(name)] = call.name.0.as_slice() else { return None };
    context.session.function(&name.value).is_none().then_some(name)
}

/// Checks a call with JSON syntax. An aggregate becomes a function of the result of ARRAY_AGG, so
/// it works wherever ARRAY_AGG does.
///
/// # Errors
/// If the arguments or clauses do not fit the function.
pub(in crate::resolve) fn resolve(
    context: QueryContext<'_>,
    expr: &mut Expr,
) -> Result<(), SqlError> {
    let Expr::Function(written) = &*expr else { return Ok(()) };
    let Some(json) = JsonCall::of(context, written) else { return Ok(()) };
    json.check()?;
    let span = json.name.span;
    let named = |name: &str| ObjectName::from(vec![Ident::with_span(span, name)]);
    let is_order = |clause: &_| matches!(clause, FunctionArgumentClause::OrderBy(_));
    let (order, on_null) = json.list.clauses.iter().cloned().partition(is_order);
    let array_agg = |value| {
        let args = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(value))];
        let duplicate_treatment = json.list.duplicate_treatment;
        let list = FunctionArgumentList { duplicate_treatment, args, clauses: order };
        let (name, args) = (named("array_agg"), FunctionArguments::List(list));
        Expr::Function(Function { name, args, ..written.clone() })
    };
    *expr = match (json.function, json.arguments().as_slice()) {
        (JsonFunction::ArrayAgg, [value]) => {
            let is_json = Expr::value(Value::Boolean(is_json(context, value)));
            let arguments = vec![array_agg((*value).clone()), json.on_null(), is_json];
            call(JSON_ARRAYAGG_TEXT, arguments, span)
        }
        (JsonFunction::ObjectAgg, _) => {
            let args = json.list.args.clone();
            let list = FunctionArgumentList { duplicate_treatment: None, args, clauses: on_null };
            let (name, args) = (named("json_object"), FunctionArguments::List(list));
            let object = Function { name, args, filter: None, over: None, ..written.clone() };
            call(JSON_OBJECTAGG_TEXT, vec![array_agg(Expr::Function(object))], span)
        }
        _ => return Ok(()),
    };
    Ok(())
}

/// Returns whether a constructor inserts a value as JSON, and not as a string.
fn is_json(context: QueryContext<'_>, value: &Expr) -> bool {
    let names = ["json", "json_array", "json_object", JSON_ARRAY_TEXT, JSON_OBJECT_TEXT, JSON_GET];
    match value {
        Expr::Nested(inner) => is_json(context, inner),
        Expr::BinaryOp { op, .. } => *op == BinaryOperator::Arrow,
        Expr::Function(call) => built_in_name(context, call)
            .is_some_and(|name| names.iter().any(|known| known.eq_ignore_ascii_case(&name.value))),
        _ => false,
    }
}

/// Rewrites the JSON syntax in a resolved tree. Doing so again changes nothing.
pub(crate) fn rewrite_json(context: QueryContext<'_>, node: &mut impl VisitMut) {
    change_expressions(node, |expr| {
        if let Some(rewritten) = rewritten(context, expr) {
            *expr = rewritten;
        }
    });
}

fn rewritten(context: QueryContext<'_>, expr: &mut Expr) -> Option<Expr> {
    if let Some((operand, kind, is_negated)) = as_json_test(expr) {
        let test = call(IS_JSON, vec![operand.clone(), text(kind)], expr.span());
        let not = |test| Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(test) };
        return Some(if is_negated { not(test) } else { test });
    }
    match expr {
        Expr::BinaryOp {
            left,
            op: op @ (BinaryOperator::Arrow | BinaryOperator::LongArrow),
            right,
        } => {
            let name = if *op == BinaryOperator::Arrow { JSON_GET } else { JSON_GET_TEXT };
            let span = right.span();
            let take = |operand: &mut Expr| std::mem::replace(operand, Expr::value(Value::Null));
            Some(call(name, vec![take(left), take(right)], span))
        }
        Expr::Function(written) if let Some(value) = json_of_json(context, written) => {
            Some(cast(value, custom_type("STRING".to_owned())))
        }
        Expr::Function(written) if written.over.is_none() => {
            rewritten_call(context, &JsonCall::of(context, written)?)
        }
        _ => None,
    }
}

/// Returns the argument of JSON_STRING, if it is JSON already.
fn json_of_json(context: QueryContext<'_>, call: &Function) -> Option<Expr> {
    built_in_name(context, call).filter(|name| name.value.eq_ignore_ascii_case("json_string"))?;
    let [value] = <[Expr; 1]>::try_from(plain_arguments(&call.args)?).ok()?;
    is_json(context, &value).then_some(value)
}

fn rewritten_call(context: QueryContext<'_>, json: &JsonCall<'_>) -> Option<Expr> {
    let (arguments, span) = (json.arguments(), json.name.span);
    let as_json = |value: &Expr| match value.clone() {
        value if is_json(context, &value) => value,
        value => call("json_string", vec![value], span),
    };
    let on_null = std::iter::once(json.on_null());
    match (json.function, arguments.as_slice()) {
        (JsonFunction::Array, values) => {
            let elements = values.iter().copied().map(as_json);
            Some(call(JSON_ARRAY_TEXT, on_null.chain(elements).collect(), span))
        }
        (JsonFunction::Object, parts) => {
            let member = |[key, value]: &[&Expr; 2]| [(*key).clone(), as_json(value)];
            let members = parts.as_chunks().0.iter().flat_map(member);
            Some(call(JSON_OBJECT_TEXT, on_null.chain(members).collect(), span))
        }
        (function, [document, path]) => with_clauses(function, document, path, span),
        _ => None,
    }
}

/// Turns the clauses after a path into arguments. Returns `None` if there are none.
fn with_clauses(function: JsonFunction, document: &Expr, path: &Expr, span: Span) -> Option<Expr> {
    let (path, clauses) = Some(Clauses::detach(path)).filter(|it| it.1 != Clauses::default())?;
    let Clauses { returning, wrapper, on_empty, on_error } = clauses;
    let returning = returning.map_or_else(|| "STRING".to_owned(), |(declared, _)| declared);
    let words = |behavior: Option<&Behavior>| text(behavior.map_or("NULL", |it| &it.words));
    let mut arguments = vec![document.clone(), path.clone()];
    let name = match function {
        JsonFunction::Value => {
            for behavior in [on_empty, on_error] {
                arguments.push(words(behavior.as_ref()));
                let value = behavior.and_then(|behavior| behavior.value);
                let value = value.unwrap_or_else(|| Expr::value(Value::Null));
                arguments.push(cast(value, custom_type(returning.clone())));
            }
            "json_value"
        }
        JsonFunction::Query => {
            arguments.push(text(wrapper.as_deref().unwrap_or("WITHOUT")));
            arguments.extend([words(on_empty.as_ref()), words(on_error.as_ref())]);
            let is_array = type_from_text(&returning).is_some_and(|it| it.is_nested());
            if is_array { JSON_QUERY_ARRAY } else { "json_query" }
        }
        _ => {
            arguments.push(words(on_error.as_ref()));
            "json_exists"
        }
    };
    Some(call(name, arguments, span))
}

fn text(value: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(value.to_owned()))
}
