//! Moves the subqueries of VALUES into a SELECT list, because both engines take its cells for constants.
//!
//! ```text
//! VALUES (1, (q))          =>  SELECT 1 AS column1, (q) AS column2
//!
//! VALUES (1, (q)), (2, 5)  =>  SELECT a AS column1, CASE n WHEN 1 THEN (q) ELSE b END AS column2
//!                              FROM (VALUES (1, NULL, 1), (2, 5, 2)) AS v (a, b, n)
//! ```
//!
//! Unlike a UNION ALL, the second form keeps the order of the rows.

use std::ops::ControlFlow;

use rainstorm_parser::parse::snippet;
use rainstorm_parser::visit::{visit_expressions, visit_mut};
use sqlparser::ast::{
    CaseWhen, Expr, Ident, Query, SelectItem, SetExpr, TableFactor, Value, Values, VisitorMut,
};

/// The column that numbers the rows.
const NUMBER: &str = "`number of the row`";

pub(super) fn move_subqueries(query: &mut Query) {
    let _ = visit_mut(query, &mut Mover);
}

struct Mover;

impl VisitorMut for Mover {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let mut bodies = vec![&mut *query.body];
        while let Some(body) = bodies.pop() {
            match body {
                SetExpr::SetOperation { left, right, .. } => {
                    bodies.extend([&mut **left, &mut **right]);
                }
                SetExpr::Values(values)
                    if values.rows.iter().flat_map(|row| &row.content).any(has_subquery) =>
                {
                    *body = as_select(values.clone());
                }
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }
}

fn has_subquery(cell: &Expr) -> bool {
    let found = visit_expressions(cell, |expr| match expr {
        Expr::Subquery(_) | Expr::InSubquery { .. } | Expr::Exists { .. } => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    found.is_break()
}

fn as_select(mut values: Values) -> SetExpr {
    if let [row] = &values.rows[..] {
        return select("SELECT 1", row.content.clone(), None);
    }
    let width = values.rows[0].content.len();
    let names: Vec<_> = (1..=width).map(|number| format!("`cell {number}`")).collect();
    let columns = names.iter().enumerate().map(|(index, name)| column(&mut values, index, name));
    let columns = columns.collect();
    for (index, row) in values.rows.iter_mut().enumerate() {
        row.content.push(row_number(index));
    }
    let sql = format!("SELECT 1 FROM (SELECT 1) AS `listed rows` ({}, {NUMBER})", names.join(", "));
    select(&sql, columns, Some(values))
}

/// Returns the expression of a column, and leaves NULL in its cells that have a subquery.
fn column(values: &mut Values, index: usize, name: &str) -> Expr {
    let mut arms = Vec::new();
    for (row_index, row) in values.rows.iter_mut().enumerate() {
        if let Some(cell) = row.content.get_mut(index).filter(|cell| has_subquery(cell)) {
            let result = std::mem::replace(cell, Expr::value(Value::Null));
            arms.push(CaseWhen { condition: row_number(row_index), result });
        }
    }
    if arms.is_empty() {
        return snippet::parse_expression(name);
    }
    let mut case =
        snippet::parse_expression(&format!("CASE {NUMBER} WHEN 0 THEN 0 ELSE {name} END"));
    if let Expr::Case { conditions, .. } = &mut case {
        *conditions = arms;
    }
    case
}

fn row_number(index: usize) -> Expr {
    Expr::value(Value::Number((index + 1).to_string(), false))
}

/// Parses a SELECT, and replaces its list and the subquery in its FROM.
fn select(sql: &str, columns: Vec<Expr>, rows: Option<Values>) -> SetExpr {
    let mut body = *snippet::query(sql).body;
    if let SetExpr::Select(select) = &mut body {
        let named = |(expr, number): (Expr, usize)| SelectItem::ExprWithAlias {
            expr,
            alias: Ident::with_quote('`', format!("column{number}")),
        };
        select.projection = columns.into_iter().zip(1..).map(named).collect();
        if let Some(rows) = rows
            && let TableFactor::Derived { subquery, .. } = &mut select.from[0].relation
        {
            *subquery.body = SetExpr::Values(rows);
        }
    }
    body
}
