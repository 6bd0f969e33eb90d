//! Checks the tables that a query or an expression names, and their hints.
//!
//! Only the syntax counts. The names in a view are resolved again at each use, so a name that is a
//! table now could be a path later.

use std::ops::ControlFlow;

use rainstorm_binder::system_tables::system_tables;
use rainstorm_catalog::Relation;
use rainstorm_parser::error::SqlError;
use rainstorm_parser::hint;
use rainstorm_parser::syntax::{ColumnClause, ColumnClauseKind};
use rainstorm_parser::visit::visit;
use sqlparser::ast::{
    Expr, Ident, ObjectName, ObjectNamePart, Statement, TableFactor, Visit, Visitor,
};
use sqlparser::tokenizer::Span;

use super::options::check_hint;
use super::{Checked, only_admins};

/// The tables about the cluster that everyone may read. The others show files and logs.
const PUBLIC_TABLES: [&str; 9] = [
    "rainstorm.checkpoints",
    "rainstorm.jobs",
    "rainstorm.materialized_views",
    "rainstorm.metrics",
    "rainstorm.operators",
    "rainstorm.pipelines",
    "rainstorm.sessions",
    "rainstorm.sources",
    "rainstorm.tasks",
];

pub(super) fn check_tables(node: &impl Visit) -> Checked {
    visit(node, &mut Tables { open_calls: 0 }).break_value().map_or(Ok(()), Err)
}

/// Checks the expressions in the definition of a table.
pub(super) fn check_columns(
    columns: &[ColumnClause],
    watermark: Option<&(Ident, Expr)>,
) -> Checked {
    let computed = columns.iter().filter_map(|column| match &column.kind {
        ColumnClauseKind::Computed(expr) => Some(expr),
        ColumnClauseKind::Physical { .. } | ColumnClauseKind::Metadata { .. } => None,
    });
    computed.chain(watermark.map(|(_, expr)| expr)).try_for_each(check_tables)
}

/// Checks the parts of a name that may refer to a table.
pub(super) fn check_name(parts: &[&Ident]) -> Checked {
    for (index, part) in parts.iter().enumerate() {
        // Once a path is resolved, its table has the absolute path as its name.
        if part.quote_style == Some('\'') || part.value.contains('/') {
            return Err(only_admins(part.span, "name a path"));
        }
        let rest: Vec<_> = parts[index..].iter().map(|part| part.value.as_str()).collect();
        if let Some(Relation::Table(table)) = system_tables().relation(&rest.join("."))
            && table.is_system()
            && !PUBLIC_TABLES.contains(&table.name.as_str())
        {
            return Err(only_admins(part.span, &format!("read {}", table.name)));
        }
    }
    Ok(())
}

struct Tables {
    /// The number of table functions around the node. Any name in their arguments may be a table.
    open_calls: usize,
}

fn is_call(factor: &TableFactor) -> bool {
    matches!(
        factor,
        TableFactor::Table { args: Some(_), .. }
            | TableFactor::TableFunction { .. }
            | TableFactor::Function { .. }
    )
}

fn flow(checked: Checked) -> ControlFlow<SqlError> {
    checked.map_or_else(ControlFlow::Break, ControlFlow::Continue)
}

impl Visitor for Tables {
    type Break = SqlError;

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<SqlError> {
        flow(check_name(&name.0.iter().filter_map(ObjectNamePart::as_ident).collect::<Vec<_>>()))
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<SqlError> {
        self.open_calls += usize::from(is_call(factor));
        let TableFactor::Table { with_hints, .. } = factor else { return flow(Ok(())) };
        flow(check_hint(&hint::options(with_hints)))
    }

    fn post_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<SqlError> {
        self.open_calls -= usize::from(is_call(factor));
        flow(Ok(()))
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<SqlError> {
        flow(match expr {
            Expr::Prefixed { value, .. } => check_hint(&hint::options(hint::parts(value).1)),
            Expr::Identifier(name) if self.open_calls > 0 => check_name(&[name]),
            Expr::CompoundIdentifier(parts) if self.open_calls > 0 => {
                check_name(&parts.iter().collect::<Vec<_>>())
            }
            _ => Ok(()),
        })
    }

    fn pre_visit_statement(&mut self, _: &Statement) -> ControlFlow<SqlError> {
        flow(Err(only_admins(Span::empty(), "put a statement into a query")))
    }
}
