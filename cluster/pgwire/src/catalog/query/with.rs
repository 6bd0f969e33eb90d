//! Binds the tables of WITH, also recursive ones.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use rainstorm_sql_service::service::error::Result;
use sqlparser::ast::{Cte, Query, SetExpr, SetOperator, SetQuantifier, With};

use super::super::datum::Row;
use super::scope::{Column, Relation, Scope, folded};
use super::select;

/// Binds a query that has a WITH. The tables belong to a level of their own around the query.
pub(super) fn bind(with: &With, query: &Query, outer: &Scope<'_>) -> Result<Relation> {
    let mut scope = Scope::within(outer);
    for table in &with.cte_tables {
        let recursive = if with.recursive { recursive(table, &mut scope)? } else { None };
        let mut relation = recursive.map_or_else(|| select::bind(&table.query, &scope), Ok)?;
        rename(&mut relation.columns, table);
        scope.tables.push((folded(&table.alias.name), relation));
    }
    let Relation { columns, rows } = select::bind_body(query, &scope)?;
    Ok(Relation::new(columns, move |env| rows(&env.with(&[]))))
}

fn rename(columns: &mut [Column], table: &Cte) {
    for (column, renamed) in columns.iter_mut().zip(&table.alias.columns) {
        column.name = folded(&renamed.name);
    }
}

/// Binds a table of the form `first UNION step`, or returns `None` if the step does not read it.
fn recursive(table: &Cte, scope: &mut Scope<'_>) -> Result<Option<Relation>> {
    let Query { with: None, order_by: None, limit_clause: None, fetch: None, body, .. } =
        &*table.query
    else {
        return Ok(None);
    };
    let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } = &**body
    else {
        return Ok(None);
    };
    let Relation { mut columns, rows: first } = select::set(left, scope)?;
    rename(&mut columns, table);
    for column in &mut columns {
        column.kind = column.kind.resolved();
    }
    // The rows that the previous step has added.
    let latest = Rc::new(RefCell::new(Vec::<Row>::new()));
    let shared = Rc::clone(&latest);
    let previous = Relation::new(columns.clone(), move |_| Ok(shared.borrow().clone()));
    scope.tables.push((folded(&table.alias.name), previous));
    let step = select::set(right, scope)?;
    scope.tables.pop();
    if Rc::strong_count(&latest) == 1 {
        return Ok(None);
    }
    let none = Relation::new(columns.clone(), |_| Ok(Vec::new()));
    let step = select::union(vec![none, step], false)?.rows;
    let keeps_all = *set_quantifier == SetQuantifier::All;
    Ok(Some(Relation::new(columns, move |env| {
        let (mut all, mut seen, mut added) = (Vec::new(), BTreeSet::new(), first(env)?);
        loop {
            added.retain(|row| keeps_all || seen.insert(row.clone()));
            if added.is_empty() {
                return Ok(all);
            }
            all.extend_from_slice(&added);
            latest.replace(added);
            added = step(env)?;
        }
    })))
}
