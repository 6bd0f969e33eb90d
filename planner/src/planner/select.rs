//! Plans a query whose rows go to the client.

use rainstorm_binder::bind::RowOrder;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::resolve::{in_own_dialect, resolve_result};
use rainstorm_core::connector::named;
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::{Step, WHOLE_RESULT};
use rainstorm_parser::error::{SqlErrorCode, SqlErrors};
use rainstorm_parser::settings::{LogRows, TimelineUse};
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::pg_catalog::POSTGRES_PORT;

const SCRIPT_TABLES: &str = "SHOW TABLES lists the catalog; a table that a script of `rainstorm \
    run` or `submit` defines exists only in that script";

const WAITS_FOR_LIMIT: &str = "the query waits until enough rows are posted for its LIMIT; add \
    ORDER BY to read only the present rows";

impl ScriptPlanner<'_> {
    pub(super) fn select(&mut self, select: &Query, span: Span) -> Result<(), SqlErrors> {
        self.flush()?;
        self.check_reached(span)?;
        let (session, select) = in_own_dialect(&self.session, select);
        let context = QueryContext { session: &session, ..self.context() };
        let (resolved, labels) =
            resolve_result(context, &select).map_err(|errors| self.with_script_hint(errors))?;
        let mut planned = query::plan_select(context, &resolved, RowOrder::Shown);
        if self.variables.contains_key(WHOLE_RESULT) && !planned.as_ref().is_ok_and(is_bounded) {
            planned = over_present_rows(context, &resolved).map_or(planned, Ok);
        }
        let mut step = planned?;
        if self.variables.contains_key(WHOLE_RESULT) && is_bounded(&step) && follows_log(&step) {
            self.push(Step::Warning { message: WAITS_FOR_LIMIT.to_owned() });
        }
        query::label_step(&mut step, &labels);
        self.push(step);
        Ok(())
    }

    /// Tells a session why it may lack a table. PostgreSQL clients get only PostgreSQL's error.
    fn with_script_hint(&self, mut errors: SqlErrors) -> SqlErrors {
        if self.session.settings.timeline() == TimelineUse::Writes
            && !self.variables.contains_key(POSTGRES_PORT)
            && let Some(error) = errors.0.first_mut()
            && error.code == SqlErrorCode::UnknownTable
            // The error about a path says what is wrong with its files.
            && !error.message.contains('/')
        {
            error.help.get_or_insert_with(|| SCRIPT_TABLES.to_owned());
        }
        errors
    }
}

/// Plans a query over the rows that its `http` tables have now, if that makes it valid and bounded.
fn over_present_rows(context: QueryContext<'_>, query: &Query) -> Option<Step> {
    let mut session = Session::clone(context.session);
    session.settings.log_rows = LogRows::Present;
    let context = QueryContext { session: &session, ..context };
    query::plan_select(context, query, RowOrder::Shown).ok().filter(is_bounded)
}

fn is_bounded(step: &Step) -> bool {
    !matches!(step, Step::Job(job) if !job.bounded)
}

/// Returns whether a query also reads the rows that are posted to an `http` table later.
fn follows_log(step: &Step) -> bool {
    let Step::Job(job) = step else { return false };
    job.graph.stages.iter().filter_map(|stage| stage.source.as_ref()).any(|source| {
        named(&source.connector).is_some_and(|connector| connector.log().log_directory().is_some())
            && !source.options.contains_key("scan.bounded.mode")
    })
}
