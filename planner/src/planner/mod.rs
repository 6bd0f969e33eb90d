//! The [`Planner`], which plans a script statement by statement and groups its INSERTs into jobs.

mod added_keys;
mod advice;
mod authorize;
mod cached;
mod check;
mod directories;
mod document_sinks;
mod explain;
mod external;
mod follow;
mod grants;
mod identities;
mod indexes;
mod inputs;
mod jobs;
mod letter_case;
mod listings;
mod materialized;
mod migrations;
mod mutable;
mod objects;
mod parameters;
mod past;
mod prepared;
mod references;
mod replace;
mod schemas;
mod select;
mod set;
mod sinks;
mod sources;
mod status;
mod subscriptions;
mod switch;
mod tables;
mod temporary;
mod transactions;
mod uncommitted;
mod undrop;
mod verify;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::privileges::{Accounts, Needs};
use rainstorm_catalog::{Catalog, Relation, TableDefinition};
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::ClockRef;
use rainstorm_functions::{Registry, registry};
use rainstorm_optimizer::query::BoundInsert;
use rainstorm_optimizer::steps::{PipelineStep, RUN_ID, Script, Step, TimedStep};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::parse::names::Qualified;
use rainstorm_parser::parse::{self, Template};
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::syntax::{
    DEFAULT_DATABASE, ObjectKind, ParsedStatement, Show, Statement, TableCommand,
};
use rainstorm_parser::transaction;
use rainstorm_parser::users::User;
use rainstorm_parser::visit::{CancelScope, check_cancelled};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use crate::define::{self, Definer};
use crate::pg_catalog::{Host, POSTGRES_PORT};
use crate::stored;
use crate::stored::StoredCatalog;

/// The minimum timeout for parsing, so that a tiny `statement-timeout` cannot prevent its own
/// RESET.
const PARSE_TIMEOUT_MIN: Duration = Duration::from_secs(1);

pub use self::follow::Followed;
pub use self::sources::{configure_mirror, table_of_generation};
pub use self::switch::{Switch, Switched};

/// Plans SQL scripts. The [crate documentation](crate) has an example.
#[derive(Debug, Clone)]
pub struct Planner {
    functions: Arc<Registry>,
    accounts: Accounts,
    needs: Needs,
    host: Option<Arc<dyn Host>>,
}

impl Planner {
    /// Creates a planner whose current-time functions read `clock`.
    #[must_use]
    pub fn new(clock: &ClockRef) -> Self {
        let (accounts, needs) = Default::default();
        Self { functions: Arc::new(registry(clock)), accounts, needs, host: None }
    }

    /// Returns a planner for one script, which knows the users and adds to `needs` the privileges that
    /// the script relies on.
    #[doc(hidden)]
    #[must_use]
    pub fn with_accounts(&self, accounts: &Accounts, needs: &Needs) -> Self {
        Self { accounts: accounts.clone(), needs: needs.clone(), ..self.clone() }
    }

    /// Returns a planner for one script, whose functions have their effects through `host`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_host(self, host: Arc<dyn Host>) -> Self {
        Self { host: Some(host), ..self }
    }

    /// Returns the registry of built-in functions, which plans refer to by name.
    #[must_use]
    pub fn functions(&self) -> &Arc<Registry> {
        &self.functions
    }

    /// Returns whether `text` is empty or ends with a complete statement.
    #[must_use]
    pub fn is_complete(text: &str) -> bool {
        parse::is_complete(text)
    }

    /// Plans a script that cannot be cancelled.
    #[cfg(test)]
    pub(crate) fn plan_steps(
        &self,
        session: &mut Session,
        script: &Script,
    ) -> Result<Vec<Step>, SqlErrors> {
        let steps = self.plan_script(session, script, &Arc::default(), &|_| {})?;
        Ok(steps.into_iter().map(|timed| timed.step).collect())
    }

    /// Does the work of [`plan_cancellable`](Self::plan_cancellable), with the planner's own types.
    #[doc(hidden)]
    pub fn plan_script(
        &self,
        session: &mut Session,
        script: &Script,
        cancelled: &Arc<AtomicBool>,
        begin: &dyn Fn(Option<Duration>),
    ) -> Result<Vec<TimedStep>, SqlErrors> {
        let _scope = CancelScope::enter(cancelled);
        begin(session.settings.statement_timeout().map(|timeout| timeout.max(PARSE_TIMEOUT_MIN)));
        let template = Template::new(&script.text, &script.variables)?;
        let plan = || {
            let is_postgres = session.settings.is_postgres();
            let annotate =
                |tokens: &[_]| (parse::has_bare_decimal(tokens), Qualified::among(tokens));
            let statements = parse::parse_annotated(
                template.text(),
                is_postgres,
                script.variables.contains_key(POSTGRES_PORT),
                annotate,
            )?;
            let mut run = ScriptPlanner::new(self, session.clone(), &script.base_directory);
            run.run_id = script.variables.get(RUN_ID).map(String::as_str);
            run.is_named = statements.iter().any(|(it, _)| writes::names_job(&it.statement));
            let is_implicit = script.variables.contains_key(transaction::IMPLICIT_VARIABLE);
            run.set_user(&script.variables);
            run.assume_uncommitted_served();
            for (statement, (has_bare_decimal, qualified)) in &statements {
                let place = |error| parse::placed(error, template.text(), statement.span);
                check_cancelled()?;
                // EXPLAIN shows the plan that a statement has by itself.
                run.is_implicit =
                    is_implicit && !matches!(statement.statement, Statement::Explain(_));
                begin(run.timeout_of(&statement.statement));
                for message in advice::warnings(statement, *has_bare_decimal, &run.session.settings)
                {
                    run.push(Step::Warning { message });
                }
                run.with_full_names(statement, qualified, ScriptPlanner::examined_statement)
                    .map_err(|errors| SqlErrors(errors.0.into_iter().map(place).collect()))?;
            }
            run.finish()
        };
        let planned = plan();
        // A rule that was interrupted may have been reported as another error, or ignored.
        check_cancelled()?;
        let (planned, steps) = planned.map_err(|mut errors| {
            let passwords = Passwords::find(template.text());
            errors.0.iter_mut().for_each(|error| passwords.mask_error(error));
            template.locate(errors)
        })?;
        *session = planned;
        Ok(steps)
    }

    /// Loads the definitions of a job.
    #[doc(hidden)]
    pub fn definitions(&self, text: &str) -> Result<Catalog, SqlErrors> {
        stored::definitions(&self.functions, text)
    }

    /// Loads a catalog from its head and from the texts of [its pages](StoredCatalog::pages_of).
    ///
    /// # Errors
    /// As [`catalog`](Self::catalog).
    #[doc(hidden)]
    pub fn stored_catalog(
        &self,
        head: &str,
        pages: &[String],
    ) -> Result<(Catalog, StoredCatalog), SqlErrors> {
        StoredCatalog::load(&self.functions, head, pages)
    }
}

/// Plans one script.
struct ScriptPlanner<'a> {
    planner: &'a Planner,
    base_directory: &'a str,
    /// The value of [`RUN_ID`].
    run_id: Option<&'a str>,
    /// The current user. It is `None` for a script with the rights of the cluster key.
    user: Option<User>,
    /// The variables of the script, which name its client.
    variables: BTreeMap<String, String>,
    /// What `$user` means in the search path.
    user_schema: Option<String>,
    /// The users, as the earlier statements leave them.
    accounts: Accounts,
    session: Session,
    steps: Vec<TimedStep>,
    /// INSERTs that will be one job.
    pending: Vec<BoundInsert>,
    /// The INSERTs of unbounded jobs, which keep running alongside later steps.
    unbounded: Vec<BoundInsert>,
    /// The builds that follow the steps of the current statement.
    rebuilds: Vec<mutable::Rebuild>,
    /// Whether the script sets `pipeline.name`. A restore must find all its jobs under their numbers.
    is_named: bool,
    /// Whether an INSERT is a job if it can be one, because EXPLAIN ANALYZE measures it.
    needs_jobs: bool,
    /// The AS OF of the current statement.
    past: Option<Timestamp>,
    /// Whether the script is part of an implicit transaction.
    is_implicit: bool,
    /// The stored definitions of the views that the script builds, by their ids.
    unbuilt: BTreeMap<String, Arc<TableDefinition>>,
    /// The views that the script replaces, as they are stored, by the ids of their last drafts.
    replaced: BTreeMap<String, Arc<TableDefinition>>,
}

impl<'a> ScriptPlanner<'a> {
    fn new(planner: &'a Planner, session: Session, base_directory: &'a str) -> Self {
        Self {
            planner,
            base_directory,
            run_id: None,
            user: None,
            variables: BTreeMap::new(),
            user_schema: None,
            accounts: planner.accounts.clone(),
            rebuilds: Vec::new(),
            is_named: false,
            needs_jobs: false,
            past: None,
            is_implicit: false,
            unbuilt: BTreeMap::new(),
            replaced: BTreeMap::new(),
            session,
            steps: Vec::new(),
            pending: Vec::new(),
            unbounded: Vec::new(),
        }
    }

    fn finish(mut self) -> Result<(Session, Vec<TimedStep>), SqlErrors> {
        self.flush()?;
        self.forget_replacements()?;
        self.forget_builds();
        Ok((self.session, self.steps))
    }

    fn context(&self) -> QueryContext<'_> {
        QueryContext {
            session: &self.session,
            functions: &self.planner.functions,
            base_directory: Some(self.base_directory),
        }
    }

    /// Plans a statement of the script, after the warnings about the tables that it reads.
    fn examined_statement(&mut self, parsed: &ParsedStatement) -> Result<(), SqlErrors> {
        self.serve_waiting_tables(&parsed.statement);
        rainstorm_binder::warnings::take();
        self.begin_statement(Some(&parsed.statement))?;
        let (first, pending) = (self.steps.len(), self.pending.len());
        self.authorized_statement(self.reading_identity(parsed).as_ref().unwrap_or(parsed))?;
        // The first job may be that of the earlier INSERTs.
        self.check_runs_on_leader(
            first + usize::from(pending > 0 && self.pending.is_empty()),
            pending,
        )?;
        let own = self.steps.split_off(first.min(self.steps.len()));
        for message in rainstorm_binder::warnings::take() {
            self.push(Step::Warning { message });
        }
        self.steps.extend(own);
        Ok(())
    }

    fn statement(&mut self, parsed: &ParsedStatement) -> Result<(), SqlErrors> {
        if prepared::is_named(&parsed.statement) {
            // The statement that EXECUTE runs comes here by itself.
            return self.dispatch(parsed);
        }
        self.check_allowed(parsed)?;
        let replaced = self.replaced_directory(&parsed.statement);
        let replaced = replaced.map(|table| (table, self.session.catalog.clone()));
        let checks_itself = match &parsed.statement {
            Statement::Query(_) | Statement::Materialized(_) | Statement::Catalog(_) => true,
            Statement::Table(command) => {
                matches!(
                    **command,
                    TableCommand::Purge { .. }
                        | TableCommand::Write(_)
                        | TableCommand::With(_)
                        | TableCommand::Alter(..)
                )
            }
            _ => false,
        };
        let before = (!checks_itself).then(|| self.session.catalog.clone());
        let temporary =
            uncommitted::reads_rows(&parsed.statement).then(|| self.inline_uncommitted());
        let earlier =
            (!uncommitted::reads_rows(&parsed.statement)).then(|| self.session.catalog.clone());
        self.dispatch(parsed)?;
        if let Some(earlier) = earlier {
            self.follow_dropped(&earlier);
            self.name_parts_apart(&earlier);
            self.check_sequences_kept(&earlier, parsed.span)?;
            self.definer(true).check_captures(&earlier, &self.session, parsed.span)?;
        }
        temporary.flatten().inspect(|before| self.forget_inlined(before));
        self.await_rebuilds();
        if let Some(before) = before {
            define::check_views_intact(&before, &self.session.catalog)?;
        }
        replaced.inspect(|(table, before)| self.warn_if_left(table, before));
        self.note_definition(&parsed.statement);
        Ok(())
    }

    fn dispatch(&mut self, parsed: &ParsedStatement) -> Result<(), SqlErrors> {
        match &parsed.statement {
            statement if let Some(at) = &parsed.as_of => self.as_of(statement, at, parsed.span),
            // A script with a copy of a session's temporary objects is a job, and so uses no sequence.
            statement if stored::temporary_sequence(statement).is_some() => Ok(()),
            Statement::CreateTable(create) if define::is_managed(create) => {
                self.create_managed(create)
            }
            Statement::Materialized(command) => self.view_command(command, parsed.span),
            Statement::CreateTable(_)
            | Statement::CreateView(_)
            | Statement::CreateFunction(_)
            | Statement::Drop(_) => self.define(&parsed.statement, true),
            Statement::Insert(inserts) => self.inserts(inserts, parsed.span),
            Statement::Transaction(command) => self.transaction(command, parsed.span),
            Statement::Table(command) => self.table_command(command, parsed.span),
            Statement::Query(select) => self.select(select, parsed.span),
            Statement::Set { .. } | Statement::Reset(_) => self.set(&parsed.statement),
            Statement::Show(Show::Jobs) => self.after_inserts(Step::ShowJobs, parsed.span),
            Statement::Show(Show::Members) => self.after_inserts(Step::ShowMembers, parsed.span),
            Statement::AlterJob { name, parallelism } => {
                let (name, parallelism) = (name.clone(), *parallelism);
                self.after_inserts(Step::AlterJob { name, parallelism }, parsed.span)
            }
            Statement::StopJob(name) => {
                self.after_inserts(Step::StopJob { name: name.clone() }, parsed.span)
            }
            Statement::DropJob { name, if_exists } => {
                let (name, if_exists) = (name.clone(), *if_exists);
                self.after_inserts(Step::DropJob { name, if_exists }, parsed.span)
            }
            Statement::Secret(command) => {
                self.flush()?;
                self.push(Step::Secret(command.clone()));
                Ok(())
            }
            Statement::User(command) => self.user_command(command, parsed.span),
            Statement::Catalog(command) => self.catalog_command(command, parsed.span),
            Statement::Show(what) => self.show(*what, None),
            Statement::ShowCreate(name) => self.show_create(name),
            Statement::Describe(name) => self.describe(name),
            Statement::Filtered(listing, filter) => self.filtered(listing, filter, parsed.span),
            Statement::Use => {
                self.push(Step::Done { message: format!("using {DEFAULT_DATABASE}") });
                Ok(())
            }
            Statement::Explain(statement) => match statement.replacement() {
                Some(replacement) => self.replace(replacement, true),
                None => self.explain(statement),
            },
            Statement::Analyze(statement) => self.analyze(statement, parsed.span),
            Statement::AnalyzeJob(name) => {
                self.flush()?;
                self.push(Step::AnalyzeJob { name: name.clone() });
                Ok(())
            }
        }
    }

    /// Adds a step that waits for all earlier INSERTs.
    fn after_inserts(&mut self, step: Step, span: Span) -> Result<(), SqlErrors> {
        self.flush()?;
        self.check_reached(span)?;
        self.push(step);
        Ok(())
    }

    fn push(&mut self, mut step: Step) {
        let settings = &self.session.settings;
        if let Step::Write(plan) = &mut step {
            plan.placement = Some(settings.placement());
        }
        let (timeout, semantics) = (settings.statement_timeout(), settings.semantics());
        self.steps.push(TimedStep { step, timeout, semantics, pool: settings.pool() });
    }

    /// Returns how long the planning of a statement may take. SET and RESET never time out, except
    /// while they complete the planning of earlier INSERTs.
    fn timeout_of(&self, statement: &Statement) -> Option<Duration> {
        let is_setting = matches!(statement, Statement::Set { .. } | Statement::Reset(_));
        let timeout = self.session.settings.statement_timeout();
        timeout.filter(|_| !is_setting || !self.pending.is_empty())
    }

    fn definer(&self, checked: bool) -> Definer<'a> {
        Definer { functions: &self.planner.functions, base_directory: self.base_directory, checked }
    }

    /// Earlier INSERTs are already bound, so a new definition does not affect them.
    fn define(&mut self, statement: &Statement, checked: bool) -> Result<(), SqlErrors> {
        let definer = self.definer(checked);
        let session = &mut self.session;
        let mut warnings = Vec::new();
        let message = match statement {
            Statement::CreateTable(create) => {
                let message = self.create_over_files(create, checked)?;
                warnings = define::warnings(&self.session, create);
                message
            }
            Statement::CreateView(create) => definer.create_view(session, create)?,
            Statement::CreateFunction(create) => {
                let message = definer.create_function(session, create)?;
                if let Some(function) = create.python.clone().filter(|_| checked) {
                    self.check_timeline("a Python function", create.name.span)?;
                    self.push(Step::Pipeline(PipelineStep::CheckPython(function)));
                }
                message
            }
            Statement::Drop(drop) => {
                definer.check_droppable(session, drop)?;
                define::drop(session, drop)?
            }
            _ => return Ok(()),
        };
        self.push(Step::Done { message });
        for message in warnings {
            self.push(Step::Warning { message });
        }
        Ok(())
    }

    fn relation(&self, name: &Ident) -> Result<&Relation, SqlErrors> {
        self.session.relation(&name.value).ok_or_else(|| {
            let message = format!("there is no table or view '{}'", name.value);
            let suggestion = suggest(&name.value, self.session.relation_names());
            let error = SqlError::at(SqlErrorCode::UnknownTable, name.span, message);
            let unreadable = self.session.unreadable(ObjectKind::Table, &name.value);
            error.with_suggestion(suggestion).with_better_help(unreadable).into()
        })
    }
}

#[cfg(test)]
mod tests;
