//! Expands `row.*` if name resolution did not know the type of the ROW.
//!
//! The query is bound with a probe in place of each such item, which reveals its type. Binding may
//! fail where the fields are used, so this is repeated until none is left.

use std::convert::Infallible;
use std::ops::ControlFlow;

use arrow::datatypes::DataType;
use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ExprSchemable, LogicalPlan};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::types::type_sql;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    AccessExpr, Expr, Ident, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, Spanned,
    Value, VisitorMut,
};

use super::probe::Probes;
use crate::inspect::free_name;

/// Replaces each `expression.*` in a query with the fields of the expression.
///
/// # Errors
/// If an expression is not a ROW, or `bind` fails before it reaches one.
pub(super) fn expand(
    query: &mut Query,
    probes: &Probes,
    bind: &dyn Fn(Query) -> Result<LogicalPlan>,
) -> Result<()> {
    while replace_stars(query, &mut |_| None) > 0 {
        let (mut probed, mut numbers) = (query.clone(), Vec::new());
        replace_stars(&mut probed, &mut |row| {
            let mut expr = row.clone();
            numbers.push(probes.attach(&mut expr));
            let alias = Ident::with_quote('`', format!("*{}", numbers.len()));
            Some(vec![SelectItem::ExprWithAlias { expr, alias }])
        });
        let bound = bind(probed);
        let (count, mut numbers, mut error) = (numbers.len(), numbers.into_iter(), None);
        let left = replace_stars(query, &mut |row| {
            let (expr, schema) = probes.get(numbers.next()?)?;
            fields(row, &expr.get_type(&schema).ok()?).map_err(|found| error = Some(found)).ok()
        });
        if let Some(error) = error {
            return Err(fail(error));
        }
        if left == count {
            return bound.and_then(|_| internal_err!("the type of a ROW is unknown"));
        }
    }
    Ok(())
}

fn fields(row: &Expr, data_type: &DataType) -> Result<Vec<SelectItem>, SqlError> {
    let DataType::Struct(fields) = data_type else {
        let message = format!("'{row}' is of type {} and has no fields", type_sql(data_type));
        return Err(SqlError::at(SqlErrorCode::Type, row.span(), message));
    };
    let item = |name: &String| SelectItem::ExprWithAlias {
        expr: Expr::CompoundFieldAccess {
            root: Box::new(Expr::Nested(Box::new(row.clone()))),
            access_chain: vec![AccessExpr::Dot(Expr::value(Value::SingleQuotedString(
                name.clone(),
            )))],
        },
        alias: Ident::with_quote('`', name),
    };
    Ok(fields.iter().map(|field| item(field.name())).collect())
}

type Replace<'a> = &'a mut dyn FnMut(&Expr) -> Option<Vec<SelectItem>>;

/// Offers each `expression.*` to a function. Returns the number that it did not replace.
fn replace_stars(query: &mut Query, replace: Replace<'_>) -> usize {
    let mut stars = Stars { replace, left: 0 };
    let ControlFlow::Continue(()) = visit_mut(query, &mut stars);
    stars.left
}

struct Stars<'a> {
    replace: Replace<'a>,
    left: usize,
}

impl VisitorMut for Stars<'_> {
    type Break = Infallible;

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        let items = &mut select.projection;
        let mut index = 0;
        while let Some(item) = items.get(index) {
            index += 1;
            let SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(row), _) = item
            else {
                continue;
            };
            let Some(mut fields) = (self.replace)(row) else {
                self.left += 1;
                continue;
            };
            for field in &mut fields {
                if let SelectItem::ExprWithAlias { alias, .. } = field {
                    let is_taken = |name: &str| items.iter().any(|it| name_of(it) == Some(name));
                    if is_taken(&alias.value) {
                        alias.value = free_name(format!("{}0", alias.value), is_taken);
                    }
                }
            }
            let count = fields.len();
            items.splice(index - 1..index, fields);
            index = index - 1 + count;
        }
        ControlFlow::Continue(())
    }
}

fn name_of(item: &SelectItem) -> Option<&str> {
    match item {
        SelectItem::ExprWithAlias { alias: name, .. }
        | SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(&name.value),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(names)) => Some(&names.last()?.value),
        _ => None,
    }
}
