//! Builds, applies and discards the drafts of materialized views.
//!
//! A draft that is not served yet depends on its statement, which holds the original's checkpoint. Without
//! that statement its reconciler discards it, so a failure at any moment changes nothing.

use std::future::ready;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_catalog::{Catalog, Materialization, TableDefinition};
use rainstorm_core::{Error, Result};
use rainstorm_planner::Audience;
use rainstorm_planner::steps::{ViewAction, ViewStep};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Definition, Timeline};

use super::builds::{Build, Role, view_id};
use super::seed::{Basis, Start, seed_directory};
use super::stored::StoredBuild;
use super::{dropped, hand_over};
use crate::events::{Events, Stop, send, show};
use crate::quoting::Quoting;
use crate::script::ScriptRun;
use crate::script::pipelines::Pipelines;

/// How often a draft starts again because its original has replaced a state file in the meantime.
const SEEDS_MAX: usize = 5;

/// Marks a draft as having a statement.
pub(super) struct Drafting<'a>(&'a Pipelines, Materialization);

impl<'a> Drafting<'a> {
    /// `staged` has the definitions that the draft of a switch reads.
    pub(super) fn new(
        pipelines: &'a Pipelines,
        record: &Materialization,
        staged: Option<Arc<Catalog>>,
    ) -> Self {
        lock(&pipelines.views.drafting).insert(record.id.clone(), staged);
        Self(pipelines, record.clone())
    }
}

impl Drop for Drafting<'_> {
    fn drop(&mut self) {
        lock(&self.0.views.drafting).remove(&self.1.id);
        self.0.views.newest(&self.1).inspect(|build| build.wake.notify_one());
    }
}

impl ScriptRun {
    /// Says what a draft would keep and read again.
    pub(in crate::script) async fn explain_draft(
        &self,
        draft: &TableDefinition,
        keeps_state: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        let timeline = self.scripts.timeline().await?;
        let catalog = &self.scripts.planner.catalog.snapshot().await?.catalog;
        let basis = Basis::of(catalog, draft)?;
        let start =
            Box::pin(self.scripts.pipelines.start_of(&timeline, draft, basis, keeps_state)).await?;
        let lines =
            start.lines.into_iter().chain(start.refusal.map(|why| format!("refused: {why}")));
        let warnings = start.needs_stored_joins.into_iter().chain(start.warning.as_deref());
        let lines = lines.chain(warnings.map(|warning| format!("warning: {warning}")));
        let lines: ArrayRef = Arc::new(StringViewArray::from_iter_values(lines));
        let rows = RecordBatch::try_from_iter([("plan", lines)])
            .map_err(|it| Error::compute("explain", it))?;
        show(events, rows.schema(), vec![rows]).await
    }

    /// Builds a draft, and applies it if it is transient.
    pub(in crate::script) async fn build_draft(
        &self,
        draft: &Arc<TableDefinition>,
        keeps_state: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        let (scripts, is_transient) =
            (&self.scripts, draft.draft().is_some_and(|it| it.is_transient));
        let record = draft.materialization().ok_or_else(|| dropped(&draft.name))?;
        let _drafting = Drafting::new(&scripts.pipelines, &record, None);
        let work = async {
            if is_transient {
                scripts.pipelines.add_transient(draft).await?;
            }
            let audience = self.audience().await;
            Box::pin(scripts.pipelines.seed_and_build(draft, None, keeps_state, &audience, events))
                .await?;
            if is_transient { self.apply_draft(&record.id, events).await } else { Ok(()) }
        };
        let done = work.await;
        if done.is_err() {
            // Its reconciler repeats this if it fails.
            let _ = scripts.pipelines.discard_draft(&record.id).await;
        }
        done
    }

    /// Makes a draft its original. The session's later statements see the change, also through other views.
    pub(in crate::script) async fn apply_draft(
        &self,
        id: &str,
        events: &Events,
    ) -> Result<(), Stop> {
        let (scripts, planner) = (&self.scripts, &self.scripts.planner);
        let timeline = scripts.timeline().await?;
        let before = planner.catalog.snapshot().await?;
        let original =
            before.catalog.view_with_id(id).and_then(|draft| before.catalog.original_of(draft));
        let warnings = original.map(|view| scripts.pipelines.warnings_about_followers(view));
        let audience = &self.audience().await;
        let apply = |catalog| scripts.pipelines.applied(catalog, id, audience);
        planner.change_catalog(apply).await?;
        if let Some(view) = planner.catalog.snapshot().await?.catalog.view_with_id(id) {
            hand_over(&timeline, view).await?;
        }
        self.session.note_write();
        for warning in warnings.into_iter().flatten() {
            send(events, Event::Warning(warning)).await?;
        }
        Ok(())
    }
}

impl Pipelines {
    /// Returns a catalog in which the draft with this id has replaced its original.
    pub(in crate::script) async fn applied(
        &self,
        catalog: Catalog,
        id: &str,
        audience: &Audience,
    ) -> Result<Catalog> {
        let gone = || Error::Invalid("the draft has been dropped".to_owned());
        let draft = Arc::clone(
            catalog.view_with_id(id).filter(|it| it.draft().is_some()).ok_or_else(gone)?,
        );
        if let Some(why) = self.why_not_current(&draft, audience) {
            return Err(Error::Invalid(format!("cannot apply '{}': it {why}", draft.name)));
        }
        // A draft that has been rebuilt is a successor already, and cannot become another's.
        if draft.predecessor().is_some() {
            return Err(Error::Invalid(format!(
                "cannot apply '{}': it has been rebuilt; create it again",
                draft.name
            )));
        }
        if let Some(original) = catalog.original_of(&draft) {
            hand_over(&*self.runner.timeline().open().await?, original).await?;
        }
        let applied =
            self.planner.call(move |planner| planner.apply_draft(&catalog, &draft)).await?;
        applied.map_err(|error| Error::Invalid(error.message))
    }

    /// Returns whether a view is a draft that has lost the statement which it needs.
    pub(super) fn is_abandoned(&self, view: &TableDefinition, record: &Materialization) -> bool {
        let is_unbuilt = record.served.is_none() && !record.is_suspended;
        view.draft().is_some_and(|draft| draft.is_transient || is_unbuilt)
            && !lock(&self.views.drafting).contains_key(&record.id)
    }

    /// Drops a draft, unless it has been applied.
    pub(super) async fn discard_draft(&self, id: &str) -> Result<()> {
        let discard = |mut catalog: Catalog| {
            let draft = catalog.view_with_id(id).filter(|view| view.draft().is_some()).cloned();
            draft.inspect(|draft| drop(catalog.remove_relation(&draft.name)));
            ready(Ok(catalog))
        };
        self.planner.change_catalog(discard).await
    }

    pub(super) fn why_not_current(
        &self,
        draft: &TableDefinition,
        audience: &Audience,
    ) -> Option<String> {
        let record = draft.materialization()?;
        let quoting = Quoting::allowed_if(audience.may_read_inputs(&draft.name, &record));
        let fault = self.fault_of(&record).map(|fault| fault.shown(quoting).predicate());
        fault.or_else(|| (record.served != Some(record.build)).then(|| "is being built".to_owned()))
    }

    pub(super) async fn add_transient(&self, draft: &Arc<TableDefinition>) -> Result<()> {
        let add = |mut catalog: Catalog| {
            let other = catalog.exact_table(&draft.name);
            let is_left_over = |it: &Arc<TableDefinition>| {
                it.materialization().is_some_and(|record| self.is_abandoned(it, &record))
            };
            if catalog.relation(&draft.name).is_some() && !other.is_some_and(is_left_over) {
                return ready(Err(Error::Invalid(
                    "another statement is replacing the view".to_owned(),
                )));
            }
            catalog.put_table(Arc::clone(draft));
            ready(Ok(catalog))
        };
        self.planner.change_catalog(add).await
    }

    /// Notes in the definition of a draft which of its aggregates lack earlier rows.
    async fn record_late_aggregates(&self, id: &str, start: &Start) -> Result<()> {
        let (aggregates, columns) = &start.late;
        let record = |mut catalog: Catalog| {
            if let Some(mut draft) = catalog.view_with_id(id).cloned() {
                Arc::make_mut(&mut draft).set_late_aggregates(aggregates, columns);
                catalog.put_table(draft);
            }
            ready(Ok(catalog))
        };
        if aggregates.is_empty() { Ok(()) } else { self.planner.change_catalog(record).await }
    }

    /// Builds a draft that is in the catalog. The draft of a switch needs a `given` basis.
    pub(super) async fn seed_and_build(
        self: &Arc<Self>,
        draft: &TableDefinition,
        given: Option<Basis<'_>>,
        keeps_state: bool,
        audience: &Audience,
        events: &Events,
    ) -> Result<(), Stop> {
        let timeline = self.timeline().await?;
        let record = draft.materialization().ok_or_else(|| dropped(&draft.name))?;
        // The script may have renamed the draft or one of its inputs.
        let catalog = &self.planner.catalog.snapshot().await?.catalog;
        let draft = catalog.view_with_id(&record.id).ok_or_else(|| dropped(&draft.name))?;
        let original = given.map_or_else(|| catalog.original_of(draft), |basis| basis.original);
        let name = original.map_or(&draft.name, |original| &original.name);
        let refused =
            |why: &str| Error::Invalid(format!("cannot replace materialized view '{name}': {why}"));
        let build = Build::new(&record.build_name(record.build));
        for _ in 0..SEEDS_MAX {
            let now = self.planner.catalog.snapshot().await?;
            let basis = given.map_or_else(|| Basis::of(&now.catalog, draft), Ok)?;
            let mut start = Box::pin(self.start_of(&timeline, draft, basis, keeps_state)).await?;
            if let Some(why) = &start.refusal {
                return Err(refused(why).into());
            }
            if let Some(warning) = start.needs_stored_joins {
                send(events, Event::Warning(warning.to_owned())).await?;
                Box::pin(self.store_joins(name, audience, events)).await?;
                continue;
            }
            let stored = StoredBuild { pipelines: self, build: &build, timeline: &timeline };
            if !Box::pin(start.submit(stored, &timeline)).await? {
                continue;
            }
            self.record_late_aggregates(&record.id, &start).await?;
            let (name, id, action) =
                (draft.name.clone(), record.id.clone(), ViewAction::Build(record.build));
            Box::pin(self.apply(&ViewStep::new(name, id, action), audience, events)).await?;
            if let Some(warning) = start.warning.take() {
                send(events, Event::Warning(warning)).await?;
            }
            let files =
                self.node.files.list(Some(&seed_directory(&build.name))).map_ok(|it| it.location);
            // What is left is deleted with the job.
            self.node.files.delete_stream(files.boxed()).for_each(|_| ready(())).await;
            return Ok(());
        }
        Err(refused("its state changes faster than it can be copied; SUSPEND the view first")
            .into())
    }
}

/// Completes the replacements that concern the build at a URL. Returns its role after them.
pub(super) async fn after_handovers(
    timeline: &Timeline,
    url: &str,
    role: Role,
    catalog: &Catalog,
) -> Result<Role> {
    let tables: Vec<_> = match &role {
        Role::Newest(view, record) => record
            .followed
            .iter()
            .filter_map(|name| catalog.exact_table(name))
            .chain([view])
            .collect(),
        Role::Replaced | Role::Dropped if !timeline.is_replaced(url) => {
            catalog.tables().filter(|table| table.predecessor().as_deref() == Some(url)).collect()
        }
        _ => Vec::new(),
    };
    for table in tables {
        hand_over(timeline, table).await?;
    }
    // A view that a draft has replaced is missing from the catalog, as a dropped one is.
    let is_other = |current: Arc<Definition>| view_id(current.url()) != view_id(url);
    Ok(if matches!(role, Role::Dropped) && timeline.current(url).is_some_and(is_other) {
        Role::Replaced
    } else {
        role
    })
}
