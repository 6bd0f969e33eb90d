//! The names that PostgreSQL gives to columns without an alias.

use sqlparser::ast::{
    AccessExpr, BinaryOperator, DataType, Expr, SelectItem, SetExpr, TrimWhereField, Value,
};

use crate::resolve::types::named_type;

const UNNAMED: &str = "?column?";

pub(in crate::resolve) fn column_name(expr: &Expr) -> String {
    own_name(expr)
        .or_else(|| fallback(expr).map(str::to_owned))
        .unwrap_or_else(|| UNNAMED.to_owned())
}

/// Returns the name of a column or a function, which a cast keeps.
fn own_name(expr: &Expr) -> Option<String> {
    let name = match expr {
        Expr::Identifier(name) => &name.value,
        Expr::CompoundIdentifier(names) => &names.last()?.value,
        Expr::Function(call) => &call.name.0.last()?.as_ident()?.value,
        Expr::Nested(expr) | Expr::Cast { expr, .. } | Expr::Collate { expr, .. } => {
            return own_name(expr);
        }
        Expr::Case { else_result, .. } => return own_name(else_result.as_ref()?),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|access| match access {
                AccessExpr::Dot(field) => own_name(field),
                AccessExpr::Subscript(_) => None,
            });
            return field.or_else(|| own_name(root));
        }
        Expr::Subquery(query) => return first_name(&query.body),
        Expr::Array(_) => "array",
        Expr::Tuple(_) => "row",
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Extract { .. } => "extract",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Ceil { .. } => "ceil",
        Expr::Floor { .. } => "floor",
        Expr::Position { .. } => "position",
        Expr::Overlay { .. } => "overlay",
        Expr::Substring { shorthand: true, .. } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where: Some(TrimWhereField::Leading), .. } => "ltrim",
        Expr::Trim { trim_where: Some(TrimWhereField::Trailing), .. } => "rtrim",
        Expr::Trim { .. } => "btrim",
        Expr::BinaryOp { op: BinaryOperator::Overlaps, .. } => "overlaps",
        _ => return None,
    };
    Some(name.to_owned())
}

fn first_name(body: &SetExpr) -> Option<String> {
    match body {
        SetExpr::Select(select) => match select.projection.first()? {
            SelectItem::UnnamedExpr(expr) => Some(column_name(expr)),
            SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
            _ => None,
        },
        SetExpr::Query(query) => first_name(&query.body),
        SetExpr::SetOperation { left, .. } => first_name(left),
        _ => None,
    }
}

fn fallback(expr: &Expr) -> Option<&'static str> {
    let of_type = |data_type: &DataType| match (data_type, data_type.to_string().as_str()) {
        (DataType::Float(_), "FLOAT") => Some("float8"),
        (DataType::Float(_), _) => Some("float4"),
        (_, sql) if sql.starts_with("CHAR") && !sql.contains("VARYING") => Some("bpchar"),
        (_, "DECIMAL") => Some("numeric"),
        (_, "name") => Some("name"),
        (_, sql) => named_type(sql).short_name(),
    };
    match expr {
        Expr::Nested(expr) | Expr::CompoundFieldAccess { root: expr, .. } => fallback(expr),
        // A cast of a literal to `bytea` arrives in this form.
        Expr::Value(value) if matches!(value.value, Value::HexStringLiteral(_)) => Some("bytea"),
        Expr::Cast { data_type, .. } => of_type(data_type),
        Expr::TypedString(literal) => of_type(&literal.data_type),
        Expr::Interval(_) => Some("interval"),
        Expr::Case { .. } => Some("case"),
        _ => None,
    }
}
