//! Binds calls of functions.

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::{Result, StatementError};
use sqlparser::ast::{
    self, DuplicateTreatment, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, OrderByExpr, WindowType,
};

use super::super::context::{Context, in_range};
use super::super::datum::{BOOL, Base, Datum, INT4, INT8, Kind, TEXT, UNKNOWN};
use super::super::error::{invalid, unsupported};
use super::super::functions::{self, Call};
use super::expression::{self, array_of, bind_all};
use super::operator;
use super::scope::{Expr, Extra, Fold, Order, Scope, parts, unify, values};

pub(super) const AGGREGATES: [&str; 8] =
    ["count", "sum", "min", "max", "bool_and", "bool_or", "array_agg", "string_agg"];
/// The functions that return a set of rows.
pub(super) const SETS: [&str; 4] =
    ["unnest", "generate_series", "generate_subscripts", "_pg_expandarray"];

pub(super) fn bind(function: &ast::Function, scope: &Scope<'_>) -> Result<Expr> {
    let name = parts(&function.name).pop().unwrap_or_default();
    let (given, clauses, is_distinct) = match &function.args {
        FunctionArguments::Subquery(query) if name == "array" => {
            return expression::column_of(query, scope);
        }
        FunctionArguments::Subquery(_) => return Err(unsupported(function)),
        FunctionArguments::None => (&[][..], &[][..], false),
        FunctionArguments::List(list) => {
            let is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
            (&list.args[..], &list.clauses[..], is_distinct)
        }
    };
    if function.filter.is_some() || !function.within_group.is_empty() {
        return Err(unsupported(function));
    }
    match (&function.over, clauses) {
        (Some(WindowType::WindowSpec(over)), []) if name == "row_number" => {
            scope.extra(&name, || {
                let partition = bind_all(&over.partition_by, scope)?;
                Ok((INT8, Extra::RowNumber { partition, order: order(&over.order_by, scope)? }))
            })
        }
        (None, [] | [FunctionArgumentClause::OrderBy(_)]) if AGGREGATES.contains(&&*name) => {
            let keys =
                if let [FunctionArgumentClause::OrderBy(keys)] = clauses { &keys[..] } else { &[] };
            let bind = || {
                let (all, used) = scope.tracked(|| arguments(given, scope))?;
                // It may belong to a query around this one.
                if used.is_empty() && all.iter().any(|it| it.constant.is_none()) {
                    return Err(unsupported("an aggregate without a column of its own query"));
                }
                let (kind, fold, arguments) = aggregate(&name, all, scope.context)?;
                Ok((
                    kind,
                    Extra::Aggregate { fold, arguments, order: order(keys, scope)?, is_distinct },
                ))
            };
            // The columns of its arguments may differ within a group.
            scope.tracked(|| scope.extra(&name, bind)).map(|(value, _)| value)
        }
        (None, []) if SETS.contains(&&*name) => scope.extra(&name, || {
            let all = set(&name, arguments(given, scope)?, scope.context)?;
            Ok((all.kind.base.single(), Extra::Set(all)))
        }),
        (None, []) => scalar(&name, arguments(given, scope)?, scope.context),
        _ => Err(unsupported(function)),
    }
}

pub(super) fn arguments(given: &[FunctionArg], scope: &Scope<'_>) -> Result<Vec<Expr>> {
    let bind = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(ast)) => expression::bind(ast, scope),
        // `count(*)` counts a value that is never NULL.
        FunctionArg::Unnamed(FunctionArgExpr::Wildcard) => Ok(Expr::constant(BOOL, true.into())),
        other => Err(unsupported(format!("the argument {other}"))),
    };
    given.iter().map(bind).collect()
}

fn order(keys: &[OrderByExpr], scope: &Scope<'_>) -> Result<Order> {
    let options = keys.iter().map(|key| key.options).collect();
    Ok(Order { keys: bind_all(keys.iter().map(|key| &key.expr), scope)?, options })
}

fn no_function(name: &str, arguments: &[Expr]) -> StatementError {
    let kinds: Vec<_> = arguments.iter().map(|it| it.kind.to_string()).collect();
    let message = format!("the PostgreSQL catalog has no function {name}({})", kinds.join(", "));
    invalid(SqlErrorCode::UnknownFunction, message)
}

/// Binds a function that returns one value.
pub(super) fn scalar(name: &str, arguments: Vec<Expr>, context: &Context) -> Result<Expr> {
    Ok(match (name, arguments.as_slice()) {
        ("coalesce", [_, ..]) => {
            let (kind, all) = unify(arguments, context)?;
            Expr::new(kind, move |env| {
                let mut values = all.iter().map(|it| it.value(env));
                values.find(|it| !matches!(it, Ok(Datum::Null))).unwrap_or(Ok(Datum::Null))
            })
        }
        ("nullif", [value, other]) => {
            let is_equal = operator::binary("=", value.clone(), other.clone(), context)?;
            let value = value.clone();
            Expr::new(value.kind.resolved(), move |env| {
                if is_equal.holds(env)? { Ok(Datum::Null) } else { value.value(env) }
            })
        }
        ("substring", [_, start, ..]) if start.kind == UNKNOWN => {
            return Err(unsupported("substring() with a pattern"));
        }
        ("array_length" | "array_lower" | "array_upper", [all, dimension])
            if all.kind.is_array() =>
        {
            let first = if name == "array_length" { 1 } else { all.kind.lower_bound() };
            let is_lower = name == "array_lower";
            let operands = [all.clone(), dimension.clone().coerce(INT8, context)?];
            Expr::strict(INT4, operands, move |[all, dimension], _| {
                let length = all.elements().len() as i64;
                let bound = if is_lower { first } else { first + length - 1 };
                Ok((length > 0 && dimension == Datum::Int(1)).then_some(bound).into())
            })
        }
        ("array_to_string", [all, separator])
            if all.kind.is_array() && all.kind.base != Base::Bool =>
        {
            let all = all.clone().cast(Base::Text.array(), context)?;
            Expr::strict(
                TEXT,
                [all, separator.clone().coerce(TEXT, context)?],
                |[all, by], context| {
                    context.hold(all.bytes() + all.elements().len() * by.bytes())?;
                    let texts: Vec<_> = all.elements().iter().filter_map(Datum::text).collect();
                    Ok(texts.join(by.text().unwrap_or_default()).into())
                },
            )
        }
        ("array_remove", [all, removed]) if all.kind.is_array() => {
            let (all, removed) =
                (all.clone(), removed.clone().coerce(all.kind.base.single(), context)?);
            Expr::new(all.kind, move |env| {
                let (all, removed) = (all.value(env)?, removed.value(env)?);
                let kept = all.elements().iter().filter(|it| **it != removed).cloned();
                Ok((!all.is_null()).then(|| kept.collect::<Datum>()).into())
            })
        }
        // These take names or ids.
        (_, [_, ..]) if functions::takes_any_as_text(name) => {
            let mut all = arguments
                .into_iter()
                .map(|it| it.cast(TEXT, context))
                .collect::<Result<Vec<_>>>()?;
            if name.starts_with("has_") && all.len() == 2 {
                all.insert(0, Expr::constant(TEXT, context.user.as_str().into()));
            }
            declared(name, all, context)?
        }
        // SQLAlchemy calls it only for identity columns and collations, which `pg_attribute` does not show.
        ("json_build_object", _) => Expr::new(TEXT, |_| Err(unsupported("json_build_object()"))),
        _ => declared(name, arguments, context)?,
    })
}

fn declared(name: &str, arguments: Vec<Expr>, context: &Context) -> Result<Expr> {
    let fits = |it: &&functions::Function| {
        (it.required..=it.parameters.len()).contains(&arguments.len())
            && arguments.iter().zip(it.parameters).all(|(it, kind)| it.kind.common(*kind).is_some())
    };
    let function =
        functions::find(name).filter(fits).ok_or_else(|| no_function(name, &arguments))?;
    let arguments = arguments.into_iter().zip(function.parameters);
    let arguments =
        arguments.map(|(it, kind)| it.cast(*kind, context)).collect::<Result<Vec<_>>>()?;
    Ok(Expr::new(function.result, move |env| {
        env.context.scoped(|| {
            let arguments = values(&arguments, env)?;
            if arguments[..function.required].contains(&Datum::Null) {
                return Ok(Datum::Null);
            }
            (function.body)(&Call { arguments: &arguments, context: env.context })
        })
    }))
}

/// Binds one of [`SETS`], as the array of its rows.
pub(super) fn set(name: &str, arguments: Vec<Expr>, context: &Context) -> Result<Expr> {
    let series = |kind: Kind, bounds: [Expr; 2]| {
        Expr::strict(kind.base.array(), bounds, |bounds, context| {
            let [first, last] = bounds.map(|it| it.int().unwrap_or_default());
            let length = usize::try_from(last.saturating_sub(first)).unwrap_or_default();
            context.hold(length.saturating_mul(size_of::<Datum>()))?;
            Ok((first..=last).collect())
        })
    };
    Ok(match (name, arguments.as_slice()) {
        ("unnest", [all]) if all.kind.is_array() => all.clone(),
        ("generate_series", [first, last]) => {
            let kind = if first.kind == INT8 || last.kind == INT8 { INT8 } else { INT4 };
            series(
                kind,
                [first.clone().coerce(kind, context)?, last.clone().coerce(kind, context)?],
            )
        }
        ("generate_subscripts", [_, _]) => {
            let first = scalar("array_lower", arguments.clone(), context)?;
            series(INT4, [first, scalar("array_upper", arguments, context)?])
        }
        ("_pg_expandarray", [all]) => {
            let all = all.clone().coerce(Base::Int4.array(), context)?;
            Expr::strict(Base::Numbered.array(), [all], |[all], context| {
                context.hold(3 * all.bytes())?;
                let numbered = all.elements().iter().zip(1_i64..);
                Ok(numbered
                    .map(|(it, place)| Datum::from_iter([it.clone(), place.into()]))
                    .collect())
            })
        }
        _ => return Err(no_function(name, &arguments)),
    })
}

/// Returns the type of an aggregate, its computation and its converted arguments.
fn aggregate(name: &str, all: Vec<Expr>, context: &Context) -> Result<(Kind, Fold, Vec<Expr>)> {
    let least: Fold = |rows| Ok(present(rows).min().cloned().into());
    let greatest: Fold = |rows| Ok(present(rows).max().cloned().into());
    let count: Fold = |rows| Ok((present(rows).count() as i64).into());
    let collect: Fold = |rows| {
        Ok((!rows.is_empty())
            .then(|| rows.iter().map(|it| it[0].clone()).collect::<Datum>())
            .into())
    };
    let kinds: Vec<_> = all.iter().map(|it| it.kind.resolved()).collect();
    let (parameter, kind, fold) = match (name, kinds.as_slice()) {
        ("count", &[of]) => (of, INT8, count),
        ("sum", [_]) => (INT8, INT8, sum as Fold),
        ("min", &[of]) => (of, of, least),
        ("max", &[of]) => (of, of, greatest),
        ("bool_and", [_]) => (BOOL, BOOL, least),
        ("bool_or", [_]) => (BOOL, BOOL, greatest),
        ("array_agg", &[of]) => (of, array_of(of)?, collect),
        ("string_agg", [_, _]) => (TEXT, TEXT, string_agg as Fold),
        _ => return Err(no_function(name, &all)),
    };
    Ok((
        kind,
        fold,
        all.into_iter().map(|it| it.coerce(parameter, context)).collect::<Result<_>>()?,
    ))
}

/// Returns the first arguments that are not NULL.
fn present(rows: &[Vec<Datum>]) -> impl Iterator<Item = &Datum> {
    rows.iter().map(|row| &row[0]).filter(|value| !value.is_null())
}

fn sum(rows: &[Vec<Datum>]) -> Result<Datum> {
    let mut numbers = present(rows).filter_map(Datum::int);
    let Some(first) = numbers.next() else { return Ok(Datum::Null) };
    in_range(numbers.try_fold(first, i64::checked_add), Base::Int8)
}

#[expect(clippy::unnecessary_wraps, reason = "it is a `Fold`")]
fn string_agg(rows: &[Vec<Datum>]) -> Result<Datum> {
    let mut parts = rows.iter().filter_map(|row| Some((row[0].text()?, row[1].text())));
    let append =
        |joined: String, (text, by): (&str, Option<&str>)| joined + by.unwrap_or("") + text;
    Ok(parts.next().map(|(first, _)| parts.fold(first.to_owned(), append)).into())
}
