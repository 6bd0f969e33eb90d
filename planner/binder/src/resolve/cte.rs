//! Resolves a WITH query, which may be recursive.

use std::ops::ControlFlow;

use rainstorm_parser::error::{SqlError, SqlErrorCode, unsupported};
use rainstorm_parser::parse::{cast, custom_type};
use rainstorm_parser::pg_schema::functions::has_effect;
use rainstorm_parser::visit::{visit, visit_expressions};
use sqlparser::ast::{
    Cte, Expr, Ident, LimitClause, ObjectName, Query, SelectItem, SetExpr, SetOperator,
    Spanned as _, TableAlias, Value, Visitor,
};
use sqlparser::tokenizer::Span;

use super::Resolver;
use super::scope::{Columns, Scope};
use rainstorm_core::sql_type::SqlType;

impl Resolver<'_> {
    /// Resolves a WITH query, and brings it into scope.
    pub(super) fn cte(&mut self, cte: &mut Cte, recursive: bool, outer: Option<&Scope<'_>>) {
        for scope in outer.into_iter().flat_map(Scope::chain) {
            scope.relations.iter().for_each(|relation| relation.is_seen_by_with.set(true));
        }
        let Query { with, body, order_by, limit_clause, fetch, .. } = &mut *cte.query;
        let columns = match &mut **body {
            SetExpr::SetOperation { op: SetOperator::Union, left, right, .. } if recursive => {
                if with.is_some() || order_by.is_some() || limit_clause.is_some() || fetch.is_some()
                {
                    let message = "WITH, ORDER BY or LIMIT in a recursive query is not supported";
                    self.errors.push(unsupported(cte.alias.name.span, message));
                }
                self.recursive_union(&cte.alias, [left, right], outer)
            }
            _ => {
                let columns = self.query(&mut cte.query, outer);
                keep_filters_out(&mut cte.query);
                columns
            }
        };
        let columns = self.aliased(None, columns, Some(&cte.alias)).columns;
        self.ctes.push((cte.alias.name.value.clone(), columns));
    }

    /// Resolves both parts of a recursive query. The first decides the types of its columns.
    fn recursive_union(
        &mut self,
        alias: &TableAlias,
        [first, repeated]: [&mut SetExpr; 2],
        outer: Option<&Scope<'_>>,
    ) -> Columns {
        let mut columns = self.set_expr(first, None, outer);
        for (index, column) in columns.list.iter_mut().enumerate() {
            column.kind = std::mem::take(&mut column.kind).settled().without_limits();
            if self.is_postgres()
                && matches!(column.kind, SqlType::Decimal | SqlType::Unconstrained)
            {
                // PostgreSQL's numeric would keep the places that later rows gain.
                if !widen(first, index, &column.name) {
                    let message = "* or UNION with a numeric in the first part of a recursive query is not supported";
                    self.errors.push(unsupported(alias.name.span, message));
                }
                column.kind = SqlType::Numeric;
            }
        }
        let own = self.aliased(None, columns.clone(), Some(alias)).columns;
        self.ctes.push((alias.name.value.clone(), own));
        if let Some(span) = read_in_subquery(repeated, &alias.name.value) {
            let message = "reading a recursive query in its own subquery is not supported";
            self.errors.push(unsupported(span, message).with_help("use a join"));
        }
        let later = self.set_expr(repeated, None, outer);
        self.ctes.pop();
        for (first, later) in columns.list.iter().zip(&later.list) {
            let (from, to) = (&later.kind, &first.kind);
            if to.is_number() && !from.widens_to(to) && !from.is_integer() {
                let message = format!(
                    "column '{}' of recursive query '{}' is {to} in its first part, but {from} in its second",
                    first.name, alias.name.value
                );
                let error = SqlError::at(SqlErrorCode::Type, repeated.span(), message);
                self.errors.push(error.with_help("cast the value in the first part"));
            }
        }
        columns
    }
}

/// Returns where the subquery of an expression reads the relation with this name.
fn read_in_subquery(body: &SetExpr, name: &str) -> Option<Span> {
    struct Named<'a>(&'a str);

    impl Visitor for Named<'_> {
        type Break = Span;

        fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<Span> {
            match &relation.0[..] {
                [only]
                    if only.as_ident().is_some_and(|it| it.value.eq_ignore_ascii_case(self.0)) =>
                {
                    ControlFlow::Break(relation.span())
                }
                _ => ControlFlow::Continue(()),
            }
        }
    }

    let found = visit_expressions(body, |expr| match expr {
        Expr::Subquery(_) | Expr::InSubquery { .. } | Expr::Exists { .. } => {
            visit(expr, &mut Named(name))
        }
        _ => ControlFlow::Continue(()),
    });
    found.break_value()
}

/// Casts a column of a resolved query to a bare `numeric`. Returns `false` if it cannot.
fn widen(body: &mut SetExpr, index: usize, name: &str) -> bool {
    let widened = |value: &mut Expr| {
        cast(
            std::mem::replace(value, Expr::value(Value::Null)),
            custom_type("DECIMAL(38, 18)".to_owned()),
        )
    };
    match body {
        SetExpr::Query(query) => widen(&mut query.body, index, name),
        SetExpr::Values(values) => {
            for value in values.rows.iter_mut().filter_map(|row| row.content.get_mut(index)) {
                *value = widened(value);
            }
            true
        }
        SetExpr::Select(select) => {
            let is_value = |item: &&mut SelectItem| {
                matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. })
            };
            let Some(item) = select.projection.iter_mut().take_while(is_value).nth(index) else {
                return false;
            };
            if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item {
                let (expr, alias) = (widened(expr), Ident::with_quote('`', name));
                *item = SelectItem::ExprWithAlias { expr, alias };
            }
            true
        }
        _ => false,
    }
}

/// Gives a resolved WITH query with effects a LIMIT, below which no filter moves. Its functions then run for
/// all its rows, as in PostgreSQL.
fn keep_filters_out(query: &mut Query) {
    let is_effect = |expr: &Expr| match expr {
        Expr::Function(call)
            if let Some(name) = call.name.0.last().and_then(|part| part.as_ident())
                && has_effect(&name.value.to_ascii_lowercase()) =>
        {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    };
    if query.limit_clause.is_none() && visit_expressions(&*query, is_effect).is_break() {
        let limit = Some(Expr::value(Value::Number(i64::MAX.to_string(), false)));
        query.limit_clause =
            Some(LimitClause::LimitOffset { limit, offset: None, limit_by: Vec::new() });
    }
}

/// Returns the refusal of a WITH query that calls `nextval` and is read twice. Each read would run it.
pub(super) fn repeated_nextval(query: &Query) -> Option<SqlError> {
    struct Reads<'a>(&'a str, usize);

    impl Visitor for Reads<'_> {
        type Break = ();

        fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<()> {
            let is_named = matches!(&relation.0[..], [only] if only.as_ident().is_some_and(|name| name.value.eq_ignore_ascii_case(self.0)));
            self.1 += usize::from(is_named);
            if self.1 > 1 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        }
    }

    let is_nextval = |expr: &Expr| match expr {
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("nextval") => {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    };
    let with = query.with.as_ref().filter(|with| !with.recursive)?;
    let cte = with.cte_tables.iter().find(|cte| {
        visit_expressions(&*cte.query, is_nextval).is_break()
            && visit(query, &mut Reads(&cte.alias.name.value, 0)).is_break()
    })?;
    let error = unsupported(
        cte.alias.name.span,
        "reading a WITH query that calls nextval twice is not supported",
    );
    Some(error.with_help("INSERT its rows in a WITH query, and read what that returns"))
}
