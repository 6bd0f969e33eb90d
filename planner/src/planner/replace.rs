//! Plans the statements that change a running materialized view.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_catalog::{
    Catalog, Column, Draft, Materialization, MaterializedView, Namespace, TableDefinition,
};
use rainstorm_optimizer::steps::{PipelineStep, Step, ViewAction};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::settings::{Settings, TimelineUse};
use rainstorm_parser::syntax::{CreateView, PipelineCommand, Replacement, TableName, ViewSetting};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::{Planner, ScriptPlanner};
use crate::{define, show};

fn invalid(span: Span, message: String) -> SqlError {
    SqlError::at(SqlErrorCode::InvalidStatement, span, message)
}

impl Planner {
    /// Returns the catalog in which a draft has replaced its original.
    ///
    /// # Errors
    /// If the original is gone, or one of its dependents cannot continue.
    #[doc(hidden)]
    pub fn apply_draft(
        &self,
        catalog: &Catalog,
        draft: &Arc<TableDefinition>,
    ) -> Result<Catalog, SqlError> {
        let (_, table) = applied(catalog, draft)?;
        let mut rest = catalog.clone();
        rest.remove_exact_relation(&draft.name);
        self.redefine(&rest, table)
    }
}

fn lacks_original(draft: &TableDefinition) -> SqlError {
    invalid(
        Span::empty(),
        format!("the view that '{}' replaces has been dropped or replaced", draft.name),
    )
}

/// Returns the original of a draft, and the definition that replaces it.
fn applied<'a>(
    catalog: &'a Catalog,
    draft: &TableDefinition,
) -> Result<(&'a Arc<TableDefinition>, TableDefinition), SqlError> {
    let refused = |why: String| invalid(Span::empty(), why);
    let original = catalog.original_of(draft).ok_or_else(|| lacks_original(draft))?;
    let name = &original.name;
    if let Some(view) = catalog.views_using(Namespace::Relation, &draft.name).first() {
        return Err(refused(format!("cannot apply '{}': {view} depends on the draft", draft.name)));
    }
    let mut inputs: Vec<_> =
        draft.materialization().into_iter().flat_map(|it| it.relations).collect();
    let mut seen = Vec::new();
    while let Some(input) = inputs.pop() {
        if input == *name {
            return Err(refused(format!(
                "the new query of '{name}' reads that view, or a view of it"
            )));
        } else if !seen.contains(&input) {
            let record = catalog.exact_table(&input).and_then(|table| table.materialization());
            inputs.extend(record.into_iter().flat_map(|record| record.relations));
            seen.push(input);
        }
    }
    let mut table = TableDefinition { name: name.clone(), ..draft.clone() };
    table.set_draft(None);
    table.succeed(original);
    table.inherit_from(original).map_err(refused)?;
    Ok((original, table))
}

impl ScriptPlanner<'_> {
    pub(super) fn pipeline_command(&mut self, command: &PipelineCommand) -> Result<(), SqlErrors> {
        match command {
            PipelineCommand::Apply(name)
            | PipelineCommand::Configure(name, _)
            | PipelineCommand::SuspendSink(name, _)
            | PipelineCommand::SetHistory(name, _)
            | PipelineCommand::DropSink(name)
                if name.if_exists && !define::is_own(&self.session, &name.name.value) =>
            {
                self.push(Step::Done { message: format!("{} does not exist", name.name.value) });
                Ok(())
            }
            PipelineCommand::Replace(replacement) => self.replace(replacement, false),
            PipelineCommand::Apply(name) => self.apply(&name.name),
            PipelineCommand::Diff(name) => self.diff(name),
            PipelineCommand::Configure(name, setting) => self.configure(name, setting),
            PipelineCommand::CreateSink(create) => self.create_sink(create),
            PipelineCommand::SuspendSink(name, suspends) => {
                self.suspend_sink(&name.name, *suspends)
            }
            PipelineCommand::DropSink(name) => {
                let sink = self.view_of_kind(&name.name, "sink", true)?;
                self.drop_cascading(&sink.table.into());
                Ok(())
            }
            PipelineCommand::Subscribe(subscribe) => self.subscribe(subscribe, None, false),
            PipelineCommand::SetHistory(name, length) => self.set_history(&name.name, *length),
            PipelineCommand::ShowHistory(name) => self.show_history(name),
            PipelineCommand::TerminateSession(id) => {
                self.push(Step::Pipeline(PipelineStep::TerminateSession(*id)));
                Ok(())
            }
            PipelineCommand::ShowSinks => {
                self.show_sinks();
                Ok(())
            }
            PipelineCommand::Status(name) => self.explain_status(name),
            PipelineCommand::ResetWatermark(name) => self.reset_watermark(name),
            PipelineCommand::Source(name, command) => self.source_command(name, command),
            PipelineCommand::Verify { name, is_sink, repairs, deletes_extra_rows } => {
                self.verify(name, *is_sink, *repairs, *deletes_extra_rows)
            }
            PipelineCommand::ShowSources => {
                self.push(Step::Pipeline(PipelineStep::ShowSources));
                Ok(())
            }
        }
    }

    /// Refuses a statement that needs the timeline, in a session that plans tables as files.
    pub(super) fn check_timeline(&self, statement: &str, span: Span) -> Result<(), SqlError> {
        if self.session.settings.timeline() == TimelineUse::None {
            return Err(unsupported(
                span,
                format!("{statement} needs a cluster of release 0.3 or later"),
            ));
        }
        Ok(())
    }

    /// Plans another query for a view. If it `explains`, nothing is changed.
    pub(super) fn replace(
        &mut self,
        replacement: &Replacement,
        explains: bool,
    ) -> Result<(), SqlErrors> {
        let Replacement { create, freshness, original, keeps_state, error_limit } = replacement;
        let (CreateView { name, mode, .. }, is_transient) = (create, original.is_none());
        self.flush()?;
        let skipped = match self.session.relation(&name.value) {
            None if is_transient && mode.or_replace && explains => {
                let line = ["read: all inputs, because the view does not exist yet".to_owned()];
                self.push(Step::Rows(show::text_rows(["plan"], [line])));
                return Ok(());
            }
            None if is_transient && mode.or_replace => {
                return self.create_view(create, *freshness, *error_limit);
            }
            None if is_transient && mode.if_not_exists => {
                Some(format!("{} does not exist", name.value))
            }
            _ if is_transient => None,
            _ => define::relation_exists(&self.session, name, *mode, "materialized view")?,
        };
        if let Some(message) = skipped {
            self.push(Step::Done { message });
            return Ok(());
        }
        self.check_timeline("replacing a materialized view", name.span)?;
        let old = self.materialized(original.as_ref().unwrap_or(name), !explains)?;
        let draft = self.draft_of(&old, replacement)?;
        let job = self.checked_job(&draft, name.span)?;
        let served = draft.serving(1);
        let catalog =
            self.session.recording().catalog.inherited().catalog().cloned().unwrap_or_default();
        let new =
            applied(&catalog, &served.table).and_then(|(_, new)| self.with_version(&catalog, new));
        let new = new.map_err(|error| error.or_at(name.span))?;
        let is_broken = catalog.why_broken(&old.record).is_some();
        if is_transient && !explains && !is_broken && is_unchanged(&old, &draft) {
            self.push(Step::Done {
                message: format!("materialized view {} is unchanged", old.table.name),
            });
            return Ok(());
        }
        let (keeps_state, table) = (*keeps_state, Arc::clone(&draft.table));
        self.push(Step::Pipeline(PipelineStep::Draft { draft: table, keeps_state, explains }));
        if explains {
            return Ok(());
        } else if is_transient {
            self.assume_applied(&old.table, &new);
            self.warn_of_job(&old.table, job);
        } else {
            self.assume_served(&draft, 1);
            self.confirm_created(&draft);
            self.warn_of_job(&draft.table, job);
        }
        Ok(())
    }

    /// Defines the draft that has the new query of a view.
    fn draft_of(
        &self,
        old: &MaterializedView,
        replacement: &Replacement,
    ) -> Result<MaterializedView, SqlErrors> {
        let Replacement { create, freshness, original, .. } = replacement;
        if old.record.served.is_none() || old.table.draft().is_some() {
            let what = if old.record.served.is_none() {
                "has not been populated yet"
            } else {
                "is a draft"
            };
            return Err(
                invalid(create.name.span, format!("{old} {what}, and cannot be replaced")).into()
            );
        }
        let mut session = self.session.clone();
        session.settings.keep_placement(&old.record.settings).map_err(SqlError::from)?;
        // Its jobs and directories are named after the view that it becomes.
        let named = CreateView {
            name: Ident::with_span(create.name.span, &old.table.name),
            ..create.clone()
        };
        let freshness = freshness.unwrap_or(old.record.freshness());
        let view = self.definer(true).define_materialized(&session, &named, Some(freshness))?;
        let error_limit =
            replacement.error_limit.or(view.record.error_limit()).or(old.record.error_limit());
        let view = self.with_error_limit(&view, error_limit, create.name.span)?;
        let is_transient = original.is_none();
        let name = if is_transient {
            format!("{} (replacement)", old.table.name)
        } else {
            create.name.value.clone()
        };
        let mut table = TableDefinition { name, ..(*view.table).clone() };
        table.set_draft(Some(&Draft { original: old.record.id.clone(), is_transient }));
        Ok(MaterializedView { table: Arc::new(table), ..view })
    }

    fn draft(&self, name: &Ident, is_own: bool) -> Result<MaterializedView, SqlErrors> {
        let view = self.materialized(name, is_own)?;
        if view.table.draft().is_none_or(|draft| draft.is_transient) {
            let error = invalid(name.span, format!("{view} is not a draft"));
            return Err(error
                .with_help("CREATE MATERIALIZED VIEW … REPLACES creates a draft")
                .into());
        } else if view.record.served.is_none() {
            return Err(invalid(name.span, format!("{view} has not been populated yet")).into());
        }
        Ok(view)
    }

    fn diff(&mut self, name: &Ident) -> Result<(), SqlErrors> {
        let draft = self.draft(name, false)?.table;
        let original = self.session.layers().find_map(|layer| layer.original_of(&draft)).cloned();
        let original = original.ok_or_else(|| lacks_original(&draft).or_at(name.span))?;
        let (mut fields, mut left_out) =
            (vec![Field::new("op", DataType::Utf8View, false)], Vec::new());
        for column in &draft.columns {
            match original.columns.iter().find(|old| old.name == column.name) {
                Some(old) if old.data_type == column.data_type => fields.push(column.field()),
                Some(_) => fields.push(Field::new(&column.name, DataType::Utf8View, true)),
                None => left_out.push(format!("'{}' is added", column.name)),
            }
        }
        let is_removed = |old: &&Column| draft.columns.iter().all(|column| column.name != old.name);
        left_out.extend(
            original
                .columns
                .iter()
                .filter(is_removed)
                .map(|it| format!("'{}' is removed", it.name)),
        );
        if !left_out.is_empty() {
            let message =
                format!("only the columns of both versions are compared: {}", left_out.join(", "));
            self.push(Step::Warning { message });
        }
        let schema = Arc::new(Schema::new(fields));
        self.push(Step::Pipeline(PipelineStep::Diff { views: [original, draft], schema }));
        Ok(())
    }

    fn apply(&mut self, name: &Ident) -> Result<(), SqlErrors> {
        let (draft, catalog) = (self.draft(name, true)?, self.session.catalog.clone());
        let (original, _) =
            applied(&catalog, &draft.table).map_err(|error| error.or_at(name.span))?;
        let new = self
            .planner
            .apply_draft(&catalog, &draft.table)
            .map_err(|error| error.or_at(name.span))?;
        self.push(Step::Pipeline(PipelineStep::Apply(draft.record.id)));
        self.assume_applied(original, &new);
        Ok(())
    }

    /// Lets the later statements read the version of a view in a catalog that is not committed yet.
    fn assume_applied(&mut self, old: &Arc<TableDefinition>, after: &Catalog) {
        self.push(Step::Done { message: format!("materialized view {} replaced", old.name) });
        let Some(new) = after.exact_table(&old.name) else { return };
        let stored = self.replaced.remove(old.view_id().unwrap_or_default());
        let id = new.view_id().unwrap_or_default().to_owned();
        self.replaced.insert(id, stored.unwrap_or_else(|| Arc::clone(old)));
        self.session.catalog.put_table(Arc::clone(new));
        self.warn_of_sinks(&old.name);
        self.warn_of_append_only_sinks(old);
    }

    /// Undoes what [`assume_applied`](Self::assume_applied) has done. Only the master applies a draft.
    pub(super) fn forget_replacements(&mut self) -> Result<(), SqlError> {
        for (id, stored) in std::mem::take(&mut self.replaced) {
            let now = self
                .session
                .catalog
                .exact_table(&stored.name)
                .filter(|it| it.view_id() == Some(&id));
            let mut table = TableDefinition::clone(&stored);
            table.attributes.indexes.clear();
            table.comment = now.and_then(|now| now.comment.clone());
            if now.is_none_or(|now| table.inherit_from(now).is_err()) {
                let message = format!(
                    "one script cannot both replace '{}' and drop, rename or index its new version",
                    stored.name
                );
                return Err(unsupported(Span::empty(), message)
                    .with_help("run those statements afterwards"));
            }
            self.session.catalog.put_table(table);
        }
        Ok(())
    }

    fn configure(&mut self, name: &TableName, setting: &ViewSetting) -> Result<(), SqlErrors> {
        self.check_timeline("ALTER MATERIALIZED VIEW … SET", name.name.span)?;
        let view = self.materialized(&name.name, true)?;
        let changed = |record: &Materialization| -> Result<Materialization, SqlError> {
            let mut record = record.clone();
            let mut settings = Settings::of_view(&record.settings, TimelineUse::Reads)?;
            match *setting {
                ViewSetting::Freshness(freshness) => {
                    record.freshness_ms = freshness.as_millis() as u64;
                }
                ViewSetting::Parallelism(tasks) => settings.choose_parallelism(tasks)?,
                ViewSetting::Pool(ref pool) => settings.choose_pool(pool),
                ViewSetting::ErrorLimit(0) if record.error_limit().is_none() => {}
                ViewSetting::ErrorLimit(limit) => {
                    self.check_timeline("ON ERROR SKIP", name.name.span)?;
                    settings.set(Materialization::ERROR_LIMIT, &limit.to_string())?;
                }
            }
            record.settings = settings.for_view(record.freshness_ms);
            Ok(record)
        };
        let new =
            view.with_record(&changed(&view.record).map_err(|error| error.or_at(name.name.span))?);
        self.checked_job(&new, name.name.span)?;
        if self.replaced.contains_key(&view.record.id) {
            let message = format!("one script cannot both replace and alter {view}");
            return Err(unsupported(name.name.span, message)
                .with_help("run this statement afterwards")
                .into());
        }
        if let Some(stored) = self.unbuilt.get(&view.record.id).and_then(MaterializedView::of) {
            self.unbuilt.insert(
                view.record.id.clone(),
                stored.with_record(&changed(&stored.record)?).table,
            );
        }
        if new.record.error_limit() != view.record.error_limit() && !view.record.is_suspended {
            // This waits until the job has the new limit, and has caught up.
            self.push_view_step(&new, ViewAction::Resume);
        }
        if let ViewSetting::Pool(pool) = setting
            && self.session.settings.is_empty_pool(pool)
        {
            self.push(Step::Warning { message: format!("{view} is {}", pool.awaited()) });
        }
        self.session.catalog.put_table(new.table);
        self.push(Step::Done { message: format!("materialized view {} altered", view.table.name) });
        Ok(())
    }
}

/// Returns whether a draft would only repeat a view that is running.
fn is_unchanged(old: &MaterializedView, draft: &MaterializedView) -> bool {
    let columns = |view: &MaterializedView| {
        view.table
            .columns
            .iter()
            .map(|it| (it.name.clone(), it.data_type.clone()))
            .collect::<Vec<_>>()
    };
    (&old.query, &old.record.settings, old.record.freshness_ms, columns(old))
        == (&draft.query, &draft.record.settings, draft.record.freshness_ms, columns(draft))
        && draft.table.comment.as_ref().is_none_or(|it| old.table.comment.as_ref() == Some(it))
}
