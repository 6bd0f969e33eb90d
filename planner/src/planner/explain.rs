//! Plans the statements that describe a table or another statement.

use std::collections::BTreeSet;

use rainstorm_binder::infer::{FileColumns, file_table};
use rainstorm_binder::resolve::resolve_query;
use rainstorm_catalog::{MaterializedView, StoredForm};
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::delta_join::DeltaJoin;
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::{JobPlan, Step, TimedStep};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::syntax::{NameFilter, ParsedStatement, Statement, TableCommand};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::show;

impl ScriptPlanner<'_> {
    pub(super) fn describe(&mut self, name: &Ident) -> Result<(), SqlErrors> {
        if let Some(table) = file_table(self.context(), name, &[], FileColumns::Omitted)? {
            self.push(Step::Rows(show::describe_table(&table, &[])));
            return Ok(());
        }
        if self.session.external_table(&name.value).is_some() {
            rainstorm_binder::privileges::check_external(name.span)?;
        }
        if let Some(table) = rainstorm_binder::infer::external_table(&self.session, name, &[])? {
            self.push(Step::Rows(show::describe_table(&table, &[])));
            return Ok(());
        }
        let rows = match &self.relation(name)?.stored_form() {
            StoredForm::Table(table, _) => {
                let view = MaterializedView::of(table);
                let frozen =
                    view.and_then(|view| self.definer(false).frozen_columns(&self.session, &view));
                show::describe_table(table, &frozen.unwrap_or_default())
            }
            StoredForm::View(view) => {
                let schema = query::view_schema(self.context(), view, name.span)?;
                show::describe_schema(&schema)
            }
        };
        self.push(Step::Rows(rows));
        Ok(())
    }

    pub(super) fn filtered(
        &mut self,
        listing: &Statement,
        by: &NameFilter,
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.statement(&ParsedStatement { statement: listing.clone(), span, as_of: None })?;
        if let Some(TimedStep { step: Step::Rows(rows), .. }) = self.steps.last_mut() {
            *rows = show::filtered(rows, by).map_err(|error| {
                SqlError::at(SqlErrorCode::InvalidStatement, span, format!("invalid LIKE: {error}"))
            })?;
        }
        Ok(())
    }

    /// Plans EXPLAIN ANALYZE as a separate step.
    pub(super) fn analyze(&mut self, statement: &Statement, span: Span) -> Result<(), SqlErrors> {
        if self.needs_write(statement) {
            let message = "EXPLAIN ANALYZE of UPDATE, DELETE, ON CONFLICT, RETURNING or an INSERT \
                           with an enforced key is not supported";
            return Err(unsupported(span, message).with_help("use EXPLAIN").into());
        }
        self.flush()?;
        self.needs_jobs = true;
        let planned =
            self.statement(&ParsedStatement { statement: statement.clone(), span, as_of: None });
        self.needs_jobs = false;
        planned?;
        self.flush()?;
        match self.steps.last_mut().map(|timed| &mut timed.step) {
            Some(Step::Batch { analyzed, .. }) => *analyzed = true,
            Some(Step::Job(job)) if job.bounded => job.analyzed = true,
            _ => {
                let message = "EXPLAIN ANALYZE requires a bounded statement";
                let error = SqlError::at(SqlErrorCode::InvalidStatement, span, message);
                let help = "submit it, then use EXPLAIN ANALYZE JOB name";
                return Err(error.with_help(help).into());
            }
        }
        Ok(())
    }

    pub(super) fn explain(&mut self, statement: &Statement) -> Result<(), SqlErrors> {
        let context = self.context();
        let plans = match statement {
            Statement::Insert(inserts) => match self.bind_write(inserts)? {
                Some(write) => write.explain(context.session),
                None => query::explain_inserts(&self.session.settings, &self.bind(inserts)?)?,
            },
            Statement::Table(command) if let TableCommand::Write(write) = &**command => {
                let table = query::written_table(context, write)?;
                query::BoundWrite::bind(context, write, &table)?.explain(context.session)
            }
            Statement::Table(command) if let TableCommand::With(statement) = &**command => {
                query::plan_writing_with(context, statement)?.1
            }
            Statement::Query(select) => {
                query::explain_select(context, &resolve_query(context, select)?)?
            }
            _ if let Some((create, freshness, error_limit)) = statement.new_view() => {
                let view =
                    self.definer(true).define_materialized(&self.session, create, freshness)?;
                let view = self.with_error_limit(&view, error_limit, create.name.span)?;
                let job = self.checked_job(&view, create.name.span)?;
                let estimate = if rainstorm_binder::privileges::hidden_reads() == 0 {
                    rainstorm_binder::infer::estimate(&job.graph)?
                } else {
                    // The figures would tell of rows that a view hides.
                    Some(
                        "none, because you may not read all the tables behind its views".to_owned(),
                    )
                };
                let estimate = estimate.map(|text| ("estimates".to_owned(), text));
                plans_of_view(&job).into_iter().chain(estimate).collect()
            }
            _ => {
                let message = "EXPLAIN takes a SELECT or INSERTs";
                let code = SqlErrorCode::InvalidStatement;
                return Err(SqlError::at(code, Span::empty(), message).into());
            }
        };
        let text: Vec<String> =
            plans.into_iter().map(|(kind, text)| format!("== {kind} ==\n{text}")).collect();
        self.push(Step::Rows(show::lines("plan", &text.join("\n\n"))));
        Ok(())
    }
}

/// Describes the job of a materialized view, and the indexes that its joins may read.
fn plans_of_view(job: &JobPlan) -> Vec<(String, String)> {
    let mut lines = BTreeSet::new();
    for (relation, columns) in job.graph.delta_joins().values().flat_map(DeltaJoin::indexes) {
        let names = columns.iter().map(|column| shown_name(relation.schema.field(*column)));
        let kind = if relation.key.starts_with(&columns) { "its key" } else { "a shared index" };
        lines.insert(format!(
            "{} ({}): {kind}",
            relation.name,
            names.collect::<Vec<_>>().join(", ")
        ));
    }
    let mut plans = vec![query::job_graph(job)];
    plans.extend(
        (!lines.is_empty()).then(|| ("indexes".to_owned(), Vec::from_iter(lines).join("\n"))),
    );
    plans
}
