//! Makes each subquery with FOR UPDATE a part of its statement, which runs first and locks its rows.
//!
//! ```text
//! DELETE FROM t WHERE id IN (SELECT id FROM t LIMIT 1 FOR UPDATE SKIP LOCKED)
//!   =>  WITH `locked rows 1` AS (SELECT id FROM t LIMIT 1 FOR UPDATE SKIP LOCKED)
//!       DELETE FROM t WHERE id IN (SELECT * FROM `locked rows 1`)
//! ```

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{Cte, Ident, Query, TableAlias, VisitMut, VisitorMut, With};

use super::names::each_table;
use super::snippet;
use crate::syntax::{Statement, TableCommand, Verb, Write, WritingWith};
use crate::visit::visit_mut;

/// The WITH clause that a statement gets.
#[derive(Default)]
struct Parts {
    ctes: Vec<Cte>,
    writes: BTreeMap<usize, Write>,
    /// The number of enclosing subqueries with a WITH clause, whose names a part could not see.
    scopes: usize,
}

/// Returns a query that only locks rows as the write that it is planned as.
pub(super) fn locking(query: &mut Query) -> Option<Write> {
    if !query.locks.is_empty() {
        each_table(query, &mut |_, _| ());
    }
    Write::locking(query)
}

/// Returns the statement with parts for a query or a write, if it has a subquery with FOR UPDATE.
pub(super) fn with_locking_parts(
    mut query: Option<Box<Query>>,
    mut write: Option<Write>,
) -> Option<Statement> {
    let own =
        query.as_mut().map(|query| &mut query.with).or(write.as_mut().map(|write| &mut write.with));
    let (with, mut parts) = (own?.take(), Parts::default());
    let recursive = with.as_ref().is_some_and(|with| with.recursive);
    for mut cte in with.into_iter().flat_map(|with| with.cte_tables) {
        if let Some(write) = locking(&mut cte.query) {
            parts.writes.insert(parts.ctes.len(), write);
            cte.query = snippet::one_row(Vec::new());
        } else {
            parts.search(&mut *cte.query);
        }
        parts.ctes.push(cte);
    }
    parts.search(&mut query);
    if let Some(Write { verb, assignments, from, filter, .. }) = &mut write {
        if let Verb::Insert(insert, _) = verb {
            parts.search(&mut *insert.source);
        }
        parts.search(assignments);
        parts.search(from);
        parts.search(filter);
    }
    let Parts { ctes, mut writes, .. } = parts;
    (!writes.is_empty()).then_some(())?;
    writes.extend(write.map(|write| (ctes.len(), write)));
    let with = With { with_token: AttachedToken::empty(), recursive, cte_tables: ctes };
    Some(Statement::Table(Box::new(TableCommand::With(Box::new(WritingWith {
        with,
        writes,
        query,
    })))))
}

impl Parts {
    fn search(&mut self, node: &mut impl VisitMut) {
        let _ = visit_mut(node, self);
    }
}

impl VisitorMut for Parts {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let Some(write) = locking(query).filter(|_| self.scopes == 0) {
            let name = format!("locked rows {}", self.writes.len() + 1);
            *query = *snippet::query(&format!("SELECT * FROM `{name}`"));
            let alias = TableAlias {
                explicit: false,
                name: Ident::with_quote('`', name),
                columns: Vec::new(),
                at: None,
            };
            let (query, closing_paren_token) =
                (snippet::one_row(Vec::new()), AttachedToken::empty());
            self.writes.insert(self.ctes.len(), write);
            self.ctes.push(Cte {
                alias,
                query,
                from: None,
                materialized: None,
                closing_paren_token,
            });
        }
        self.scopes += usize::from(query.with.is_some());
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.scopes -= usize::from(query.with.is_some());
        ControlFlow::Continue(())
    }
}
