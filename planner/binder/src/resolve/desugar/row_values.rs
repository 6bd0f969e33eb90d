//! Rewrites the whole rows and the `ARRAY(query)` in an expression to forms that the
//! [translation](crate::resolve::postgres) handles.
//!
//! ```text
//! f(b.*)                  =>  f(b)
//! b                       =>  CASE WHEN b is matched THEN b END, if an outer join may pad b
//! ARRAY(SELECT … LIMIT 1) =>  ARRAY(SELECT element FROM (SELECT … LIMIT 1) AS elements (element))
//! ```

use std::ops::ControlFlow;

use rainstorm_parser::parse::{call, snippet};
use rainstorm_parser::visit::{visit_expressions, visit_mut};
use sqlparser::ast::{
    AccessExpr, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr,
    Ident, ObjectName, Query, SelectItem, SetExpr, Spanned as _, TableFactor, VisitMut, VisitorMut,
};

use super::whole_row::{if_matched, starred};
use crate::resolve::Resolver;
use crate::resolve::postgres::is_known;
use crate::resolve::scope::{OutputColumn, RelationScope, Scope};
use rainstorm_core::sql_type::SqlType;

impl Resolver<'_> {
    /// Rewrites a part of a statement before it is translated. Subqueries have their own turn.
    pub(in crate::resolve) fn prepare_rows<T: VisitMut>(&self, node: &mut T, scope: &Scope<'_>) {
        if self.corrects_relations() {
            let _ = visit_mut(node, &mut Rows { scope, is_postgres: self.is_postgres(), depth: 0 });
        }
    }

    /// Resolves a clause in which whole rows may occur.
    pub(in crate::resolve) fn clause<T: VisitMut>(&mut self, node: &mut T, scope: &Scope<'_>) {
        self.prepare_rows(node, scope);
        self.expressions(node, scope);
    }
}

struct Rows<'s> {
    scope: &'s Scope<'s>,
    is_postgres: bool,
    /// The number of enclosing subqueries.
    depth: usize,
}

impl Rows<'_> {
    /// Returns the relation whose whole row a name stands for.
    fn relation(&self, name: &str) -> Option<&RelationScope> {
        let relation = self.scope.chain().find_map(|scope| scope.relation(name))?;
        let is_value = relation.is_function && relation.columns.list.len() == 1;
        (!is_value && self.scope.kind_of(None, name).is_none()).then_some(relation)
    }

    /// Returns the name in a row that has been made NULL for the padding, and its relation.
    fn padded<'e>(&self, expr: &'e mut Expr) -> Option<(&'e mut Expr, &RelationScope)> {
        let Expr::Case { conditions, else_result: None, .. } = expr else { return None };
        let [only] = &mut conditions[..] else { return None };
        let Expr::Identifier(name) = &only.result else { return None };
        let relation = self.relation(&name.value)?;
        (relation.is_matched()? == only.condition).then_some((&mut only.result, relation))
    }

    /// Undoes that rewrite.
    fn restore(&self, expr: &mut Expr) {
        if let Expr::Nested(inner) = expr {
            self.restore(inner);
        } else if let Some((name, _)) = self.padded(expr) {
            *expr = name.clone();
        }
    }

    /// Replaces `relation.*` with the relation's name, if the function takes it as a row.
    fn name_starred_rows(&self, function: &mut Function) {
        let name = function.name.to_string().to_lowercase();
        let FunctionArguments::List(list) = &mut function.args else { return };
        let counts_all = name == "count" && list.duplicate_treatment.is_none();
        if counts_all || name == "row" || !(self.is_postgres || takes_json(&name)) {
            return;
        }
        for argument in &mut list.args {
            if let FunctionArg::Unnamed(argument) = argument
                && let Some(name) = starred(argument, self.scope).and_then(RelationScope::name)
                && self.relation(name).is_some()
            {
                *argument = FunctionArgExpr::Expr(Expr::Identifier(Ident::with_quote('`', name)));
            }
        }
    }

    /// Converts a padded row to JSON inside its CASE, if its Arrow type does not tell how to write a
    /// field. Only there does the translation see the fields.
    fn convert_to_json(&self, function: &mut Function) {
        let name = function.name.to_string().to_lowercase();
        let FunctionArguments::List(list) = &mut function.args else { return };
        let needs_kind = |column: &OutputColumn| {
            column.kind.is_logical()
                || matches!(column.kind.leaf(), SqlType::Numeric | SqlType::Bpchar(_))
        };
        for argument in list.args.iter_mut().filter(|_| takes_json(&name)) {
            if let FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)) = argument
                && let Some((row, relation)) = self.padded(argument)
                && relation.columns.list.iter().any(needs_kind)
            {
                let span = row.span();
                *row = call("to_json", vec![row.clone()], span);
                if name == "row_to_json" {
                    function.name = ObjectName::from(vec![Ident::with_span(span, "to_json")]);
                }
            }
        }
    }
}

fn takes_json(function: &str) -> bool {
    is_known(function) && function.contains("json")
}

impl VisitorMut for Rows<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let (Expr::Function(function), 0) = (expr, self.depth) {
            self.name_starred_rows(function);
            if let FunctionArguments::Subquery(query) = &mut function.args
                && self.is_postgres
            {
                select_from_unless_plain(query);
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            _ if self.depth > 0 => {}
            Expr::Identifier(name) => {
                if let Some(test) = self.relation(&name.value).and_then(RelationScope::is_matched) {
                    *expr = if_matched(test, expr.clone());
                }
            }
            // These test the fields, which are all NULL in the padding.
            Expr::IsNull(row) | Expr::IsNotNull(row) => self.restore(row),
            // These names are a qualifier and fields.
            Expr::CompoundFieldAccess { root, access_chain } => {
                self.restore(root);
                for access in access_chain {
                    if let AccessExpr::Dot(field) = access {
                        self.restore(field);
                    }
                }
            }
            Expr::Function(function) => self.convert_to_json(function),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// Moves the query of `ARRAY(query)` into FROM, unless an aggregate can be put around its value. The
/// aggregate then inherits the order of the query.
fn select_from_unless_plain(query: &mut Query) {
    if is_plain(query) {
        return;
    }
    let mut outer = snippet::query("SELECT `element` FROM (SELECT 1) AS `elements` (`element`)");
    if let SetExpr::Select(select) = &mut *outer.body
        && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
    {
        std::mem::swap(query, subquery);
        std::mem::swap(query, &mut outer);
    }
}

/// Returns whether a query selects one value from each row of its input.
fn is_plain(query: &Query) -> bool {
    let SetExpr::Select(select) = &*query.body else { return false };
    let [SelectItem::UnnamedExpr(value) | SelectItem::ExprWithAlias { expr: value, .. }] =
        &select.projection[..]
    else {
        return false;
    };
    let is_special = |part: &Expr| match part {
        Expr::Function(function) if function.over.is_some() || Resolver::returns_set(function) => {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    };
    query.limit_clause.is_none()
        && query.fetch.is_none()
        && select.distinct.is_none()
        && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && visit_expressions(value, is_special).is_continue()
}
