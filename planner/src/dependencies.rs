//! Finds the objects that a definition uses.
//!
//! It runs for every view at each write of the catalog, so it binds nothing and only reads names.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use rainstorm_core::connector::{DEAD_LETTER_TABLE, SINK_DEAD_LETTER_TABLE};
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, ObjectName, ObjectNamePart, Query,
    TableFactor, Visitor,
};

use crate::catalog::{Catalog, Namespace, Relation, RelationKind, TableDefinition};
use crate::hint;
use crate::visit::visit;

/// Returns the sorted ids of the objects that a table or view names. Those of a materialized view
/// include the objects that it reads through plain views.
pub(crate) fn of(catalog: &Catalog, relation: &Relation) -> Vec<u64> {
    let mut uses = Uses { catalog, ids: BTreeSet::new(), queries: Vec::new() };
    match relation.kind() {
        RelationKind::Table(table) => uses.table(table),
        RelationKind::View(view) => drop(visit(&*view.query, &mut uses)),
        RelationKind::MaterializedView(view) => {
            view.record.relations.iter().for_each(|name| uses.add(Namespace::Relation, name));
            view.record.functions.iter().for_each(|name| uses.add(Namespace::Function, name));
        }
    }
    uses.ids.into_iter().collect()
}

/// Returns the names of the tables and views among those objects.
pub(crate) fn relations_used<'a>(catalog: &'a Catalog, relation: &Relation) -> Vec<&'a str> {
    let ids = of(catalog, relation);
    if ids.is_empty() {
        return Vec::new();
    }
    let used = catalog.ordered_relations().filter(|(id, _)| ids.contains(id));
    used.map(|(_, relation)| relation.name()).collect()
}

struct Uses<'a> {
    catalog: &'a Catalog,
    ids: BTreeSet<u64>,
    /// The queries around the visited node, outermost first.
    queries: Vec<OpenQuery>,
}

struct OpenQuery {
    /// The names that its WITH clause defines.
    names: Vec<String>,
    /// How many of its subqueries have been visited. Those of the WITH clause come first, and the
    /// name of each is in scope after it.
    visited: usize,
}

impl Uses<'_> {
    fn add(&mut self, namespace: Namespace, name: &str) {
        self.ids.extend(self.catalog.id(namespace, name));
    }

    fn table(&mut self, table: &TableDefinition) {
        for option in [DEAD_LETTER_TABLE.key, SINK_DEAD_LETTER_TABLE.key] {
            table.options.get(option).into_iter().for_each(|it| self.add(Namespace::Relation, it));
        }
    }

    /// Adds a table or view, unless a WITH query hides it.
    fn relation(&mut self, name: &str) {
        let is_exact = self.catalog.relation(name).is_some_and(|found| found.name() == name);
        let mut in_scope = self.queries.iter().flat_map(|it| it.names.iter().take(it.visited));
        if !in_scope.any(|it| it == name || (!is_exact && it.eq_ignore_ascii_case(name))) {
            self.add(Namespace::Relation, name);
        }
    }

    /// Adds the table of a windowing function that is named without the word TABLE.
    fn arguments(&mut self, arguments: &[FunctionArg]) {
        if let [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name))), ..] = arguments
        {
            self.relation(&name.value);
        }
    }
}

fn unqualified(name: &ObjectName) -> Option<&str> {
    let [ObjectNamePart::Identifier(name)] = name.0.as_slice() else { return None };
    Some(&name.value)
}

impl Visitor for Uses<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables);
        let names = tables.map(|table| table.alias.name.value.clone()).collect();
        self.queries.push(OpenQuery { names, visited: 0 });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.queries.pop();
        if let Some(outer) = self.queries.last_mut() {
            outer.visited += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Table { args: Some(call), .. } => self.arguments(&call.args),
            TableFactor::Table { name, .. } if let Some(name) = unqualified(name) => {
                self.relation(name);
            }
            TableFactor::TableFunction { expr: Expr::Function(call), .. } => {
                if let FunctionArguments::List(list) = &call.args {
                    self.arguments(&list.args);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        match expr {
            Expr::Prefixed { value, .. } if let Expr::Identifier(name) = hint::parts(value).0 => {
                self.relation(&name.value);
            }
            Expr::Function(call) if let Some(name) = unqualified(&call.name) => {
                self.add(Namespace::Function, name);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
