//! Plans a plain view, in its own dialect and time zone.

use std::sync::Arc;

use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableSource};
use rainstorm_catalog::ViewDefinition;
use rainstorm_core::semantics::Semantics;
use rainstorm_parser::error::{SqlError, SqlErrorCode, ViewError, fail};
use sqlparser::ast::{Query, Spanned as _};

use super::relation::PlannedRelation;
use super::{Binder, Pinned, barrier, plan_of};
use crate::context::{QueryContext, Session};
use crate::privileges;
use crate::resolve::resolve_query;

impl Binder<'_> {
    /// Binds a part of the query with other semantics, and marks it for the analyzer.
    pub(super) fn pinned_plan(
        &self,
        semantics: Semantics,
        bind: impl FnOnce(&Binder<'_>) -> Result<LogicalPlan>,
    ) -> Result<LogicalPlan> {
        let session = &self.context.session.with_semantics(semantics);
        Ok(plan_of(Pinned { input: bind(&self.within(session))?, semantics }))
    }

    /// Returns a binder for a part of the query that has another session.
    fn within<'s>(&'s self, session: &'s Session) -> Binder<'s> {
        let binder = Binder::new(QueryContext { session, ..self.context });
        Binder {
            open_views: self.open_views.clone(),
            follows: self.follows,
            scans: self.scans,
            versioned: self.versioned.clone(),
            ..binder
        }
    }

    pub(super) fn view(&self, view: &ViewDefinition) -> Result<Arc<dyn TableSource>> {
        let name = view.name.clone();
        if self.open_views.borrow().contains(&name) {
            let message = format!("view '{name}' refers to itself");
            let span = view.query.span();
            return Err(fail(SqlError::at(SqlErrorCode::InvalidStatement, span, message)));
        }
        self.open_views.borrow_mut().push(name);
        let plan =
            barrier::with_barrier(view, &self.context.session.settings, || self.view_plan(view));
        self.open_views.borrow_mut().pop();
        Ok(Arc::new(PlannedRelation::new(plan?)))
    }

    pub(super) fn view_plan(&self, view: &ViewDefinition) -> Result<LogicalPlan> {
        let outer = self.context.session.settings.semantics();
        let semantics = view.pin().within(outer);
        if semantics != outer {
            return self.pinned_plan(semantics, |binder| binder.view_plan(view));
        }
        if let Some(session) = self.context.session.for_view(view) {
            return self.within(&session).view_plan(view);
        }
        let _owner = privileges::as_owner_of(view);
        let in_view = |cause| fail(ViewError { view: view.name.clone(), cause });
        let context = QueryContext { base_directory: None, ..self.context };
        let query = Query { settings: None, ..(*view.query).clone() };
        let resolved = resolve_query(context, &query).map_err(fail).map_err(in_view)?;
        let plan = self.query(&resolved).map_err(in_view)?;
        if view.columns.is_empty() {
            return Ok(plan);
        }
        let columns = plan.schema().columns();
        if columns.len() != view.columns.len() {
            return plan_err!(
                "view '{}' names {} columns, but its query has {}",
                view.name,
                view.columns.len(),
                columns.len()
            );
        }
        let renamed = columns
            .into_iter()
            .zip(&view.columns)
            .map(|(column, name)| Expr::Column(column).alias(name));
        LogicalPlanBuilder::from(plan).project(renamed)?.build()
    }
}
