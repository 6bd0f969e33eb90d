//! Plans RETURNING as a query over the affected rows.
//!
//! A column of a table in FROM or USING is *carried*: the query that finds the rows selects it too, and
//! it becomes a further column of the affected rows.

use std::ops::ControlFlow;
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::{check_no_aggregates, resolve_result};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::postgres::label::Label;
use rainstorm_parser::error::{SqlError, SqlErrors, unsupported};
use rainstorm_parser::syntax::Write;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{Expr, Ident, Query, SelectItem, SetExpr, Spanned, VisitorMut};

use super::change::in_batch_mode;
use super::syntax::{add_transient, as_target, named, query_of};
use crate::query::batch::BatchPlan;
use crate::query::labels::label_query;
use crate::write::Transient;

/// A resolved RETURNING clause.
pub(super) struct Returning {
    query: Query,
    labels: Vec<Label>,
    /// The columns that it takes from other tables.
    pub(super) carried: Vec<Expr>,
}

/// Returns the name of a carried column.
pub(super) fn carried_name(index: usize) -> String {
    format!("returned value {}", index + 1)
}

impl Returning {
    /// Resolves the clause of a statement, if it has one.
    pub(super) fn resolve(
        context: QueryContext<'_>,
        write: &Write,
        table: &TableDefinition,
    ) -> Result<Option<Self>, SqlErrors> {
        if write.returning.is_empty() {
            return Ok(None);
        }
        check_no_aggregates(context, &write.returning, "RETURNING")?;
        let mut session = context.session.clone();
        add_transient(&mut session, Transient::Affected, table, &[]);
        let sql = format!("SELECT 1 FROM {}", as_target(Transient::Affected.name(), write));
        let mut query =
            query_of(write, &sql, |select| select.projection.clone_from(&write.returning));
        if let Some(Query { order_by, limit_clause, fetch, .. }) = write.locked.as_deref().cloned()
        {
            query = Query { order_by, limit_clause, fetch, ..query };
        }
        let (mut query, labels) =
            resolve_result(QueryContext { session: &session, ..context }, &query)?;
        let qualifier = &write.qualifier().value;
        let mut carrier = Carrier { table, qualifier, depth: 0, carried: Vec::new() };
        if let SetExpr::Select(select) = &mut *query.body
            && select.from.len() > 1
        {
            select.from.truncate(1);
            select.projection.iter_mut().try_for_each(|item| carrier.item(item))?;
        }
        Ok(Some(Self { query, labels, carried: carrier.carried }))
    }

    /// Plans it, now that the types of the carried columns are known.
    pub(super) fn plan(
        self,
        context: QueryContext<'_>,
        table: &TableDefinition,
        carried: &[FieldRef],
    ) -> Result<BatchPlan, SqlErrors> {
        let mut session = context.session.clone();
        add_transient(&mut session, Transient::Affected, table, carried);
        let context = QueryContext { session: &session, ..context };
        let mut planned = in_batch_mode(context, &self.query, &|_, typed| Ok(typed))?;
        // The rows keep their order.
        Arc::make_mut(&mut planned.query).parallelism = 1;
        label_query(Arc::make_mut(&mut planned.query), &self.labels);
        Ok(planned)
    }
}

/// Replaces the columns of other tables with carried ones, except in subqueries.
struct Carrier<'a> {
    table: &'a TableDefinition,
    qualifier: &'a str,
    /// The number of enclosing subqueries.
    depth: usize,
    carried: Vec<Expr>,
}

impl Carrier<'_> {
    fn item(&mut self, item: &mut SelectItem) -> Result<(), SqlError> {
        match item {
            SelectItem::UnnamedExpr(expr) => {
                let name = match &*expr {
                    Expr::Identifier(name) => Some(name),
                    Expr::CompoundIdentifier(names) => names.last(),
                    _ => None,
                };
                let name = name.map_or_else(|| expr.to_string(), |name| name.value.clone());
                *item = named(expr.clone(), name);
            }
            SelectItem::ExprWithAlias { .. } => {}
            _ => {
                let error = unsupported(item.span(), "this * in RETURNING is not supported");
                return Err(error.with_help("name the columns"));
            }
        }
        let _ = visit_mut(item, self);
        Ok(())
    }

    fn is_of_other_table(&self, expr: &Expr) -> bool {
        let column = |name: &Ident| self.table.columns.iter().find(|it| it.name == name.value);
        match expr {
            Expr::Identifier(name) => column(name).is_none(),
            Expr::CompoundIdentifier(names) => {
                let is_row =
                    column(&names[0]).is_some_and(|it| matches!(it.data_type, DataType::Struct(_)));
                names[0].value != self.qualifier && !is_row
            }
            _ => false,
        }
    }
}

impl VisitorMut for Carrier<'_> {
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
        if self.depth == 0 && self.is_of_other_table(expr) {
            let column = Ident::with_quote('`', carried_name(self.carried.len()));
            self.carried.push(std::mem::replace(expr, Expr::Identifier(column)));
        }
        ControlFlow::Continue(())
    }
}
