//! Plans the statements about materialized views.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{
    Materialization, MaterializedView, Relation, RelationKind, TableDefinition,
};
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::OperatorSpec;
use rainstorm_core::wording::describe_ms;
use rainstorm_optimizer::steps::{CreatedTable, JobPlan, Step, ViewAction, ViewStep};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unplanned};
use rainstorm_parser::parse;
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::settings::{Settings, TimelineUse};
use rainstorm_parser::syntax::{
    CreateView, Drop, ObjectKind, Subscribe, TableName, ViewAlteration, ViewCommand,
};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, Dependency};
use crate::show;

pub(super) fn view_step(view: &MaterializedView, action: ViewAction) -> ViewStep {
    ViewStep::new(view.table.name.clone(), view.record.id.clone(), action)
}

impl ScriptPlanner<'_> {
    pub(super) fn view_command(
        &mut self,
        command: &ViewCommand,
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.flush()?;
        self.check_reached(span)?;
        match command {
            ViewCommand::Drop { view, .. } | ViewCommand::Alter(view, _)
                if view.if_exists && !define::is_own(&self.session, &view.name.value) =>
            {
                let message = format!("materialized view {} does not exist", view.name.value);
                self.push(Step::Done { message });
                Ok(())
            }
            ViewCommand::Create(create, freshness) => self.create_view(create, *freshness, None),
            ViewCommand::CreateOnError(create, freshness, limit) => {
                self.create_view(create, *freshness, Some(*limit))
            }
            ViewCommand::Drop { view, cascades } => self.drop_view(&view.name, *cascades),
            ViewCommand::DropWithDependents(drop) => self.drop_with_dependents(drop),
            ViewCommand::Alter(view, alteration) => self.alter_view(view, *alteration),
            ViewCommand::Show => {
                self.show_views();
                Ok(())
            }
            ViewCommand::Subscribe(name) => {
                self.subscribe(&Subscribe::to(name.clone()), None, true)
            }
            ViewCommand::Pipeline(command) => self.pipeline_command(command),
            ViewCommand::Index(command) => self.index_command(command),
            ViewCommand::Flush => {
                self.push(Step::Flush);
                Ok(())
            }
            _ => Err(unplanned().into()),
        }
    }

    /// Finds a view. `is_own` refuses one that a script has only inherited.
    pub(super) fn materialized(
        &self,
        name: &Ident,
        is_own: bool,
    ) -> Result<MaterializedView, SqlErrors> {
        self.view_of_kind(name, "materialized view", is_own)
    }

    /// Like [`materialized`](Self::materialized), for a view or a sink.
    pub(super) fn view_of_kind(
        &self,
        name: &Ident,
        kind: &str,
        is_own: bool,
    ) -> Result<MaterializedView, SqlErrors> {
        let refused = |why: &str| {
            let message = format!("'{}' {why}", name.value);
            SqlError::at(SqlErrorCode::InvalidStatement, name.span, message)
        };
        let view = Some(self.relation(name)?.kind())
            .filter(|found| found.name() == kind)
            .and_then(RelationKind::maintained)
            .ok_or_else(|| refused(&format!("is not a {kind}")))?;
        if is_own && !define::is_own(&self.session, &name.value) {
            let help = "a script changes only its own definitions: use `rainstorm sql`";
            return Err(refused("belongs to the catalog").with_help(help).into());
        }
        Ok(view)
    }

    pub(super) fn push_view_step(&mut self, view: &MaterializedView, action: ViewAction) {
        self.push(Step::View(view_step(view, action)));
    }

    /// Adds the step that waits for a build, and lets the later statements read that build.
    pub(super) fn build(&mut self, view: &MaterializedView, build: u64, is_forced: bool) {
        let mut step = view_step(view, ViewAction::Build(build));
        step.is_forced = is_forced;
        self.push(Step::View(step));
        self.assume_served(view, build);
    }

    /// Lets the later statements read a build that is not served yet.
    pub(super) fn assume_served(&mut self, view: &MaterializedView, build: u64) {
        self.unbuilt.entry(view.record.id.clone()).or_insert_with(|| Arc::clone(&view.table));
        self.session.catalog.put_table(view.serving(build).table);
    }

    /// Undoes what [`assume_served`](Self::assume_served) has done. Only the master serves a build.
    pub(super) fn forget_builds(&mut self) {
        for (id, stored) in std::mem::take(&mut self.unbuilt) {
            let now = self.session.catalog.exact_table(&stored.name);
            let Some(now) = now.filter(|now| now.view_id() == Some(&id)) else { continue };
            let mut table = Arc::unwrap_or_clone(stored);
            table.attributes.indexes.clone_from(&now.attributes.indexes);
            self.session.catalog.put_table(table);
        }
    }

    pub(super) fn create_view(
        &mut self,
        create: &CreateView,
        freshness: Option<Duration>,
        error_limit: Option<u64>,
    ) -> Result<(), SqlErrors> {
        let kind = "materialized view";
        if let Some(message) =
            define::relation_exists(&self.session, &create.name, create.mode, kind)?
        {
            self.push(Step::Done { message });
            return Ok(());
        }
        let view = self.definer(true).define_materialized(&self.session, create, freshness)?;
        let view = self.with_error_limit(&view, error_limit, create.name.span)?;
        let job = self.checked_job(&view, create.name.span)?;
        self.build(&view, 1, false);
        self.confirm_created(&view);
        self.warn_of_job(&view.table, job);
        Ok(())
    }

    /// Gives a new view the limit of its ON ERROR clause, which takes precedence over the session's setting.
    pub(super) fn with_error_limit(
        &self,
        view: &MaterializedView,
        limit: Option<u64>,
        span: Span,
    ) -> Result<MaterializedView, SqlError> {
        let mut record = view.record.clone();
        record.settings.remove(Materialization::ERROR_LIMIT);
        if let Some(limit @ 1..) = limit.or(view.record.error_limit()) {
            self.check_timeline("ON ERROR SKIP", span)?;
            record.settings.insert(Materialization::ERROR_LIMIT.to_owned(), limit.to_string());
        }
        Ok(view.with_record(&record))
    }

    /// Plans the job of a new view, whose name is at `span`.
    pub(super) fn checked_job(
        &self,
        view: &MaterializedView,
        span: Span,
    ) -> Result<JobPlan, SqlErrors> {
        self.job_of(&self.session, view).map_err(|mut errors| {
            // The positions refer to the text of the job.
            for error in &mut errors.0 {
                let help = error.help.take();
                *error = SqlError { help, ..SqlError::at(error.code, span, &error.message) };
            }
            errors
        })
    }

    /// Adds the step after which a new view stays, even if the script fails.
    pub(super) fn confirm_created(&mut self, view: &MaterializedView) {
        let table = Arc::clone(&view.table);
        let message = format!("{} {} created", table.kind_of_view(), table.name);
        self.push(Step::Created(CreatedTable { table, replaced: None, message }));
    }

    /// Warns of what a user may not expect of a new view's job.
    pub(super) fn warn_of_job(&mut self, table: &TableDefinition, job: JobPlan) {
        let kind = table.kind_of_view();
        let mut sources = job.graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let follows_table = sources.any(|source| {
            ManagedScan::ticked_relation(&source.options).is_some_and(|it| !it.is_log)
        });
        let complete = (job.bounded && !follows_table).then(|| {
            let mut operators = job.graph.stages.iter().flat_map(|stage| &stage.chain);
            if operators.any(|operator| matches!(operator.spec, OperatorSpec::Limit(_))) {
                return format!("{kind} {} stops changing when it reaches its LIMIT", table.name);
            }
            format!("{kind} {} is complete and will not change: its input is bounded", table.name)
        });
        let ttl = job.graph.settings.state_ttl.filter(|_| !job.bounded).map(|ttl| {
            format!(
                "{kind} {} has a state TTL of {}: it forgets keys that are idle for longer, and \
                 its rows may then differ from the result of its query",
                table.name,
                describe_ms(ttl.as_millis() as i64)
            )
        });
        for message in complete.into_iter().chain(ttl).chain(job.warnings) {
            self.push(Step::Warning { message });
        }
    }

    /// Plans the job of a view, as the master will.
    pub(super) fn job_of(
        &self,
        session: &Session,
        view: &MaterializedView,
    ) -> Result<JobPlan, SqlErrors> {
        let MaterializedView { table, record, .. } = view;
        let all = session.recording().catalog.inherited().catalog().cloned().unwrap_or_default();
        let timeline = session.settings.timeline();
        let (catalog, insert) = match timeline {
            TimelineUse::None => record.job(table, &all, &BTreeMap::new()),
            _ => record.ticked_job(table, &all, &BTreeMap::new()),
        };
        let settings = Settings::of_view(&record.settings, timeline).map_err(SqlError::from)?;
        let session = Session { catalog, settings, ..Session::default() };
        let mut planner = ScriptPlanner::new(self.planner, session, "/");
        for statement in &parse::parse_script_in(&insert, planner.context().is_postgres())? {
            planner.statement(statement)?;
        }
        let mut steps = planner.finish()?.1.into_iter();
        let job = steps.find_map(|it| if let Step::Job(job) = it.step { Some(*job) } else { None });
        Ok(job.ok_or_else(|| {
            SqlError::at(SqlErrorCode::Internal, Span::empty(), "a view has no job")
        })?)
    }

    fn alter_view(
        &mut self,
        name: &TableName,
        alteration: ViewAlteration,
    ) -> Result<(), SqlErrors> {
        let view = self.materialized(&name.name, true)?;
        let verb = match alteration {
            ViewAlteration::Suspend => {
                self.push_view_step(&view, ViewAction::Suspend);
                "suspended"
            }
            ViewAlteration::Resume => {
                self.push_view_step(&view, ViewAction::Resume);
                "resumed"
            }
            ViewAlteration::Refresh | ViewAlteration::ForcedRefresh => {
                self.build(
                    &view,
                    view.record.build + 1,
                    alteration == ViewAlteration::ForcedRefresh,
                );
                "refreshed"
            }
            _ => return Err(unplanned().into()),
        };
        self.push(Step::Done { message: format!("materialized view {} {verb}", view.table.name) });
        Ok(())
    }

    fn drop_view(&mut self, name: &Ident, cascades: bool) -> Result<(), SqlErrors> {
        let table = self.materialized(name, true)?.table;
        let object = Dependency::Relation(&table.name);
        let dependents = self.definer(true).dependents(&self.session, object);
        if let Some(dependent) = dependents.first().filter(|_| !cascades) {
            return Err(has_dependent(&table.name, dependent, name.span).into());
        }
        self.drop_cascading(&Relation::Table(table));
        Ok(())
    }

    /// Drops a table or view, after the views that use it.
    pub(super) fn drop_cascading(&mut self, view: &Relation) {
        let name = view.name();
        if self.session.catalog.relation(name) != Some(view) {
            return;
        }
        let dependents = self.definer(true).dependents(&self.session, Dependency::Relation(name));
        // Plain views may refer to each other.
        self.session.catalog.remove_exact_relation(name);
        for dependent in &dependents {
            self.drop_cascading(dependent);
        }
        if let Some(maintained) = view.kind().maintained() {
            self.push_view_step(&maintained, ViewAction::Remove);
        }
        self.push(Step::Done { message: format!("{} {name} dropped", view.kind().name()) });
    }

    pub(super) fn drop_with_dependents(&mut self, drop: &Drop) -> Result<(), SqlErrors> {
        let (before, name) = (self.session.clone(), &drop.name.value);
        let message = define::drop(&mut self.session, drop)?;
        let object = match drop.kind {
            _ if before.catalog == self.session.catalog => None,
            ObjectKind::Function => {
                before.catalog.function(name).map(|it| Dependency::Function(&it.name))
            }
            _ if before
                .relation(name)
                .and_then(Relation::table)
                .is_some_and(|it| it.is_materialized_view() || it.generation().is_some()) =>
            {
                return Ok(define::check_views_intact(&before.catalog, &self.session.catalog)?);
            }
            _ => before.catalog.relation(name).map(|it| Dependency::Relation(it.name())),
        };
        let dependents = object.map(|object| self.definer(true).dependents(&before, object));
        dependents.iter().flatten().for_each(|dependent| self.drop_cascading(dependent));
        self.push(Step::Done { message });
        Ok(())
    }

    fn show_views(&mut self) {
        let row = |name: &str| {
            let RelationKind::MaterializedView(view) = self.session.relation(name)?.kind() else {
                return None;
            };
            let freshness = describe_ms(view.record.freshness_ms as i64);
            Some([view.table.name.clone(), freshness, Passwords::find(&view.query).masked()])
        };
        let rows = self.session.relation_names().into_iter().filter_map(row);
        self.push(Step::Rows(show::text_rows(["name", "freshness", "query"], rows)));
    }
}

/// Returns the error of a DROP without CASCADE.
pub(super) fn has_dependent(name: &str, dependent: &Relation, span: Span) -> SqlError {
    let kind = if matches!(dependent, Relation::Sink(_)) { "sink" } else { "view" };
    let message = format!("cannot drop '{name}': {kind} '{}' depends on it", dependent.name());
    let error = SqlError::at(SqlErrorCode::HasDependents, span, message);
    error.with_help(format!("drop that {kind} first, or add CASCADE"))
}
