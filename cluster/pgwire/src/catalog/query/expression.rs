//! Binds expressions.

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_planner::prepared::{Value as Parameter, ValueType};
use rainstorm_sql_service::service::error::Result;
use sqlparser::ast::{
    AccessExpr, CaseWhen, DataType, Expr as Ast, Query, Subscript, TrimWhereField, UnaryOperator,
    Value,
};

use super::super::datum::{BOOL, Base, Datum, INT4, INT8, Kind, TEXT, UNKNOWN};
use super::super::error::{bad_data, invalid, unsupported};
use super::super::functions::BARE;
use super::scope::{Expr, Scope, folded, parts, unify, values};
use super::{call, operator, select};

pub(super) fn bind(ast: &Ast, scope: &Scope<'_>) -> Result<Expr> {
    scope.context.hold(size_of::<Expr>() + scope.group_keys.len())?;
    let node = || scope.context.nested(|| bind_node(ast, scope));
    if scope.group_keys.contains(ast) {
        // Its columns may differ within a group.
        return scope.tracked(node).map(|(bound, _)| bound);
    }
    node()
}

pub(super) fn bind_all<'a>(
    all: impl IntoIterator<Item = &'a Ast>,
    scope: &Scope<'_>,
) -> Result<Vec<Expr>> {
    all.into_iter().map(|ast| bind(ast, scope)).collect()
}

pub(super) fn bind_as(ast: &Ast, kind: Kind, scope: &Scope<'_>) -> Result<Expr> {
    bind(ast, scope)?.coerce(kind, scope.context)
}

fn bind_node(ast: &Ast, scope: &Scope<'_>) -> Result<Expr> {
    match ast {
        Ast::Nested(inner) => bind(inner, scope),
        // Strings are always compared by their bytes.
        Ast::Collate { expr, collation } => match parts(collation).concat().as_str() {
            "default" | "C" | "POSIX" => bind(expr, scope),
            _ => Err(unsupported(format!("COLLATE {collation}"))),
        },
        Ast::Value(value) => literal(&value.value, scope),
        Ast::Identifier(name) if name.quote_style.is_none() && BARE.contains(&&*folded(name)) => {
            call::scalar(&folded(name), Vec::new(), scope.context)
        }
        Ast::Identifier(name) => scope.column(None, &folded(name)),
        Ast::CompoundIdentifier(names) => match names.as_slice() {
            [table, name] | [_, table, name] => scope.column(Some(&folded(table)), &folded(name)),
            _ => Err(unsupported(ast)),
        },
        Ast::CompoundFieldAccess { root, access_chain } => access(root, access_chain, scope),
        Ast::Cast { expr, data_type, .. } => cast(bind(expr, scope)?, data_type, scope),
        Ast::Function(function) => call::bind(function, scope),
        Ast::Case { operand, conditions, else_result, .. } => {
            case(operand.as_deref(), conditions, else_result.as_deref(), scope)
        }
        Ast::Array(elements) => array(bind_all(&elements.elem, scope)?, scope),
        Ast::Subquery(query) => {
            let all = values_of(query, scope, Ok)?;
            Ok(Expr::strict(all.kind, [all], |[all], _| match all.elements() {
                [] => Ok(Datum::Null),
                [one] => Ok(one.clone()),
                _ => Err(bad_data("a subquery used as an expression returned more than one row")),
            }))
        }
        Ast::Trim { trim_where, trim_what, expr, trim_characters } => {
            let name = match trim_where {
                Some(TrimWhereField::Leading) => "ltrim",
                Some(TrimWhereField::Trailing) => "rtrim",
                Some(TrimWhereField::Both) | None => "btrim",
            };
            let characters =
                trim_what.as_deref().into_iter().chain(trim_characters.iter().flatten());
            call::scalar(
                name,
                bind_all([&**expr].into_iter().chain(characters), scope)?,
                scope.context,
            )
        }
        Ast::Substring { expr, substring_from: Some(from), substring_for, .. } => {
            let arguments = [&**expr, &**from].into_iter().chain(substring_for.as_deref());
            call::scalar("substring", bind_all(arguments, scope)?, scope.context)
        }
        Ast::BinaryOp { left, op, right } => {
            let (left, right) = (bind(left, scope)?, bind(right, scope)?);
            operator::binary(&operator::symbol(op), left, right, scope.context)
        }
        Ast::UnaryOp { op: UnaryOperator::Minus, expr } => {
            operator::binary("-", Expr::constant(INT4, 0.into()), bind(expr, scope)?, scope.context)
        }
        _ => predicate(ast, scope),
    }
}

fn predicate(ast: &Ast, scope: &Scope<'_>) -> Result<Expr> {
    let context = scope.context;
    let is = |operand: Expr, wanted: Datum| {
        Expr::new(BOOL, move |env| Ok((operand.value(env)? == wanted).into()))
    };
    let any = |left, symbol: &str, all| {
        operator::quantified(symbol, bind(left, scope)?, all, true, context)
    };
    let right_side = |right: &Ast| match right {
        Ast::Subquery(query) => column_of(query, scope),
        other => bind(other, scope),
    };
    let (test, is_negated) = match ast {
        Ast::UnaryOp { op: UnaryOperator::Not, expr } => (bind_as(expr, BOOL, scope)?, true),
        Ast::IsNull(it) => (is(bind(it, scope)?, Datum::Null), false),
        Ast::IsNotNull(it) => (is(bind(it, scope)?, Datum::Null), true),
        Ast::IsTrue(it) => (is(bind_as(it, BOOL, scope)?, true.into()), false),
        Ast::IsNotTrue(it) => (is(bind_as(it, BOOL, scope)?, true.into()), true),
        Ast::IsFalse(it) => (is(bind_as(it, BOOL, scope)?, false.into()), false),
        Ast::IsNotFalse(it) => (is(bind_as(it, BOOL, scope)?, false.into()), true),
        Ast::IsDistinctFrom(left, right) | Ast::IsNotDistinctFrom(left, right) => {
            let (_, sides) = unify(bind_all([&**left, &**right], scope)?, context)?;
            let is_same = Expr::new(BOOL, move |env| {
                Ok((sides[0].value(env)? == sides[1].value(env)?).into())
            });
            (is_same, matches!(ast, Ast::IsDistinctFrom(..)))
        }
        Ast::InList { expr, list, negated } => {
            let (kind, mut all) =
                unify(bind_all([&**expr].into_iter().chain(list), scope)?, context)?;
            let list = array(all.split_off(1), scope)?.cast(kind.base.array(), context)?;
            (operator::quantified("=", all.swap_remove(0), list, true, context)?, *negated)
        }
        Ast::InSubquery { expr, subquery, negated } => {
            (any(expr, "=", column_of(subquery, scope)?)?, *negated)
        }
        Ast::AnyOp { left, compare_op, right, .. } => {
            (any(left, &operator::symbol(compare_op), right_side(right)?)?, false)
        }
        Ast::AllOp { left, compare_op, right } => {
            let (symbol, left) = (operator::symbol(compare_op), bind(left, scope)?);
            (operator::quantified(&symbol, left, right_side(right)?, false, context)?, false)
        }
        Ast::Between { expr, negated, low, high } => {
            let value = bind(expr, scope)?;
            let above = operator::binary(">=", value.clone(), bind(low, scope)?, context)?;
            let below = operator::binary("<=", value, bind(high, scope)?, context)?;
            (operator::binary("AND", above, below, context)?, *negated)
        }
        Ast::Like { negated, any: false, expr, pattern, escape_char }
        | Ast::ILike { negated, any: false, expr, pattern, escape_char } => {
            let escape = escape_char.as_ref().and_then(|it| it.value.clone().into_string());
            let escape = escape.map_or(Some('\\'), |it| it.chars().next());
            let operands = [bind_as(expr, TEXT, scope)?, bind_as(pattern, TEXT, scope)?];
            (operator::like(operands, escape, matches!(ast, Ast::ILike { .. })), *negated)
        }
        Ast::Exists { subquery, negated } => {
            let rows = select::bind(subquery, scope)?.rows;
            let exists = Expr::new(BOOL, move |env| {
                env.context.scoped(|| Ok((!rows(env)?.is_empty()).into()))
            });
            (exists, *negated)
        }
        _ => return Err(unsupported(ast)),
    };
    Ok(if is_negated { operator::not(test) } else { test })
}

fn literal(value: &Value, scope: &Scope<'_>) -> Result<Expr> {
    Ok(match value {
        Value::Null => Expr::constant(UNKNOWN, Datum::Null),
        Value::Boolean(value) => Expr::constant(BOOL, (*value).into()),
        Value::Number(digits, _) => {
            let number: i64 =
                digits.parse().map_err(|_| unsupported(format!("the number {digits}")))?;
            Expr::constant(if i32::try_from(number).is_ok() { INT4 } else { INT8 }, number.into())
        }
        Value::Placeholder(name) => parameter(name, scope)?,
        other => {
            let text = other.clone().into_string().ok_or_else(|| unsupported(other))?;
            Expr::constant(UNKNOWN, text.into())
        }
    })
}

fn parameter(name: &str, scope: &Scope<'_>) -> Result<Expr> {
    let index = name.strip_prefix('$').and_then(|it| it.parse::<usize>().ok()?.checked_sub(1));
    let found = index.and_then(|index| scope.context.parameters.get(index)).ok_or_else(|| {
        invalid(SqlErrorCode::UnknownVariable, format!("parameter {name} has no value"))
    })?;
    let (Parameter::Scalar(of, _) | Parameter::Array(of, _)) = found;
    let base = match of {
        ValueType::Unknown | ValueType::String => Base::Unknown,
        ValueType::Boolean => Base::Bool,
        ValueType::SmallInt => Base::Int2,
        ValueType::Int => Base::Int4,
        ValueType::BigInt => Base::Int8,
        _ => return Err(unsupported(format!("the type of parameter {name}"))),
    };
    let (text, from) = match found {
        Parameter::Scalar(_, text) => (text.as_deref().into(), UNKNOWN),
        Parameter::Array(_, all) => {
            let all = all.as_ref().map(|all| all.iter().map(Option::as_deref).collect::<Datum>());
            (Datum::from(all), Base::Unknown.array())
        }
    };
    scope.context.hold(text.bytes())?;
    Expr::constant(from, text).cast(Kind { base, ..from }, scope.context)
}

fn cast(value: Expr, to: &DataType, scope: &Scope<'_>) -> Result<Expr> {
    let name = to.to_string().to_lowercase();
    let kind = Kind::named(&name).ok_or_else(|| unsupported(format!("the type {name}")))?;
    value.cast(kind, scope.context)
}

/// Binds subscripts, and the fields of a [numbered](Base::Numbered) element.
fn access(root: &Ast, chain: &[AccessExpr], scope: &Scope<'_>) -> Result<Expr> {
    let (mut value, chain) = match (root, chain) {
        (Ast::Identifier(table), [AccessExpr::Dot(Ast::Identifier(name)), rest @ ..]) => {
            (scope.column(Some(&folded(table)), &folded(name))?, rest)
        }
        _ => (bind(root, scope)?, chain),
    };
    for step in chain {
        if let (TEXT, AccessExpr::Subscript(Subscript::Index { index })) = (value.kind, step) {
            // The characters of a `name` are numbered from 0.
            value =
                Expr::strict(TEXT, [value, bind_as(index, INT8, scope)?], |[name, index], _| {
                    let index = index.int().and_then(|it| usize::try_from(it).ok());
                    Ok(name
                        .text()
                        .zip(index)
                        .and_then(|it| it.0.chars().nth(it.1))
                        .map(String::from)
                        .into())
                });
            continue;
        }
        let Kind { base, .. } = value.kind;
        let (kind, index, first) = match step {
            AccessExpr::Subscript(Subscript::Index { index }) if value.kind.is_array() => {
                (base.single(), bind_as(index, INT8, scope)?, value.kind.lower_bound())
            }
            AccessExpr::Dot(Ast::Identifier(name))
                if value.kind == Base::Numbered.single()
                    && let Some(index) = ["x", "n"].iter().position(|it| *it == folded(name)) =>
            {
                (INT4, Expr::constant(INT8, (index as i64).into()), 0)
            }
            _ => return Err(unsupported(format!("{root}{step}"))),
        };
        value = Expr::strict(kind, [value, index], move |[all, index], _| {
            let index = index.int().and_then(|it| usize::try_from(it.checked_sub(first)?).ok());
            Ok(index.and_then(|index| all.elements().get(index).cloned()).into())
        });
    }
    Ok(value)
}

fn case(
    operand: Option<&Ast>,
    branches: &[CaseWhen],
    otherwise: Option<&Ast>,
    scope: &Scope<'_>,
) -> Result<Expr> {
    let operand = operand.map(|operand| bind(operand, scope)).transpose()?;
    let test = |branch: &CaseWhen| match operand.clone() {
        Some(left) => operator::binary("=", left, bind(&branch.condition, scope)?, scope.context),
        None => bind_as(&branch.condition, BOOL, scope),
    };
    let tests = branches.iter().map(test).collect::<Result<Vec<_>>>()?;
    let results = bind_all(branches.iter().map(|it| &it.result).chain(otherwise), scope)?;
    let (kind, results) = unify(results, scope.context)?;
    Ok(Expr::new(kind, move |env| {
        for (test, result) in tests.iter().zip(&results) {
            if test.holds(env)? {
                return result.value(env);
            }
        }
        results.get(tests.len()).map_or(Ok(Datum::Null), |otherwise| otherwise.value(env))
    }))
}

fn array(elements: Vec<Expr>, scope: &Scope<'_>) -> Result<Expr> {
    let (kind, elements) = unify(elements, scope.context)?;
    let kind = array_of(kind)?;
    Ok(match elements.iter().map(|it| it.constant.clone()).collect::<Option<Datum>>() {
        Some(all) => Expr::constant(kind, all),
        None => Expr::new(kind, move |env| Ok(Datum::Array(values(&elements, env)?.into()))),
    })
}

pub(super) fn array_of(element: Kind) -> Result<Kind> {
    if element.is_array() {
        return Err(unsupported("an array of arrays"));
    }
    Ok(element.base.array())
}

/// Binds a subquery with one column, as an array of its values.
pub(super) fn column_of(query: &Query, scope: &Scope<'_>) -> Result<Expr> {
    values_of(query, scope, array_of)
}

/// Does the same, and derives the type of the expression from that of the column.
fn values_of(query: &Query, scope: &Scope<'_>, kind: fn(Kind) -> Result<Kind>) -> Result<Expr> {
    let relation = select::bind(query, scope)?;
    let [column] = relation.columns.as_slice() else {
        return Err(invalid(SqlErrorCode::Parse, "the subquery must return one column"));
    };
    let rows = relation.rows;
    Ok(Expr::new(kind(column.kind.resolved())?, move |env| {
        env.context.scoped(|| Ok(rows(env)?.iter().map(|row| row[0].clone()).collect()))
    }))
}

/// Returns the name of a result column that has no alias.
pub(super) fn name_of(ast: &Ast) -> Option<String> {
    match ast {
        Ast::Identifier(name) => Some(folded(name)),
        Ast::CompoundIdentifier(names) => names.last().map(folded),
        Ast::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|step| match step {
                AccessExpr::Dot(field) => Some(field),
                AccessExpr::Subscript(_) => None,
            });
            name_of(field.unwrap_or(root))
        }
        Ast::Function(function) => parts(&function.name).pop(),
        Ast::Nested(inner) | Ast::Collate { expr: inner, .. } => name_of(inner),
        Ast::Cast { expr, data_type, .. } => {
            name_of(expr).or_else(|| Some(data_type.to_string().to_lowercase()))
        }
        Ast::Exists { negated: false, .. } => Some("exists".to_owned()),
        Ast::Case { .. } => Some("case".to_owned()),
        _ => None,
    }
}
