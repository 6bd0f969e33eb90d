//! The syntax of a statement whose WITH clause has INSERT, UPDATE or DELETE.

use std::collections::BTreeMap;

use sqlparser::ast::{Cte, Query, With};

use super::Write;

/// A statement whose WITH clause changes rows.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct WritingWith {
    /// The clause. In the place of each write, it has a query that reads nothing.
    pub with: With,
    /// The writes by their positions in the clause. The main statement has the position after the last.
    pub writes: BTreeMap<usize, Write>,
    /// The main statement, if it is a query.
    pub query: Option<Box<Query>>,
}

impl WritingWith {
    /// Returns the WITH clause of a part that sees the queries `outer` and has the clause `own`.
    pub(crate) fn scope(&self, outer: &[Cte], own: Option<&With>) -> Option<With> {
        let inner = own.iter().flat_map(|own| &own.cte_tables);
        let cte_tables: Vec<_> = outer.iter().chain(inner).cloned().collect();
        let recursive = self.with.recursive || own.is_some_and(|own| own.recursive);
        let with_token = self.with.with_token.clone();
        (!cte_tables.is_empty()).then_some(With { with_token, recursive, cte_tables })
    }

    /// Returns one of its writes as a statement that begins with the queries `outer`.
    pub fn write_after(&self, outer: &[Cte], write: &Write) -> Write {
        Write { with: self.scope(outer, write.with.as_ref()), ..write.clone() }
    }

    /// Returns a query that begins with the queries `outer`.
    pub fn query_after(&self, outer: &[Cte], query: &Query) -> Query {
        Query { with: self.scope(outer, query.with.as_ref()), ..query.clone() }
    }
}
